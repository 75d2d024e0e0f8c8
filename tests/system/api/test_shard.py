# SPDX-License-Identifier: MIT
"""client/examples/shard.c and shard.py lose no update while workers join, drain, die and hang."""
import os
import random
import re
import signal
import socket
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import TOP, until

pytestmark = [pytest.mark.full, pytest.mark.realtime]

PYTHON = [sys.executable, "-B", TOP / "client/examples/shard.py"]
PAUSE_S = float(os.environ.get("SHARD_PAUSE_S", 0.05))  # of a router after each answer; 0: full load
HOT = [f"hot-{i}" for i in range(12)]
COLD = [f"cold-{i}" for i in range(12)]  # written once: only the handover keeps them
WAIT_S = 120


class Load:
    """Routers add 1 to the same keys. An update is lost if a later answer does not include it."""

    def __init__(self):
        self.answers = {key: [0] for key in HOT + COLD}
        self.unknown = []
        self.lost = 0
        self.longest_s = 0
        self.lock = threading.Lock()
        self.ended = threading.Event()

    @staticmethod
    def ask(router, key, amount):
        print(key, amount, file=router.stdin, flush=True)
        return router.stdout.readline().split()[1]

    def add(self, router, key):
        before, began = max(self.answers[key]), time.monotonic()
        answer = self.ask(router, key, 1)
        with self.lock:
            self.longest_s = max(self.longest_s, time.monotonic() - began)
            if answer == "unknown":
                self.unknown.append(key)
            elif answer != "unavailable":
                self.lost += int(answer) <= before or int(answer) in self.answers[key]
                self.answers[key].append(int(answer))

    def run(self, router):
        while not self.ended.wait(PAUSE_S):
            self.add(router, random.choice(HOT))

    def count(self):
        return sum(len(answers) - 1 for answers in self.answers.values())


class TestShard:
    @pytest.fixture(autouse=True)
    def start_up(self, cluster):
        self.cluster, self.c = cluster, [cluster.build.dir / "examples/shard"]

    def command(self, number):
        return [*self.programs[number % len(self.programs)], self.registries[number // 2 % 2].addr]

    def start(self, number):
        self.workers[number] = self.cluster.start(*self.command(number), f"w{number}", "127.0.0.1",
                                                  stderr=subprocess.STDOUT)

    def router(self, number):
        pipe = subprocess.PIPE
        return self.cluster.start(*self.command(number), stdin=pipe, stdout=pipe, text=True).popen

    def is_settled(self):
        """The registry lists just our workers, and all have handed over."""
        group = self.registries[0].get("/v1/groups/shard")
        running = {m["id"] for m in group.get("members", []) if m["state"] not in ("left", "failed")}
        return running == {f"w{number}" for number in self.workers} and all(
            worker.output().endswith(f"digest {group['digest']}\n") for worker in self.workers.values())

    def settle(self, what):
        until(lambda: time.sleep(0.2) or self.is_settled(), what, WAIT_S)
        count = self.load.count()
        until(lambda: not self.runs or self.load.count() > count + 12, "updates go on", WAIT_S)
        print(f"{what}: {count} updates, {self.load.lost} lost, {len(self.load.unknown)} unknown, "
              f"longest wait {self.load.longest_s:.1f} s")
        self.load.longest_s = 0

    def refuse_other_views_and_old_copies(self):
        """Rules 1 and 2 often cover for each other under load, so each is also tried alone."""
        group = self.registries[0].get("/v1/groups/shard")
        digest = int(group["digest"], 16)
        dialogue = [(f"P k {digest ^ 1} 5 1\n", b"R"), (f"P k {digest} 5 1\n", b"D"),
                    (f"P k {digest} 5 2\n", b"R"), (f"P k {digest} 6 1", b"")]  # the last is cut off
        for member in group["members"]:
            for line, answer in dialogue:
                with socket.create_connection(member["addr"].split(":"), WAIT_S) as connection:
                    connection.sendall(line.encode())
                    connection.shutdown(socket.SHUT_WR)
                    assert connection.recv(256)[:1] == answer, line

    def join_while_views_differ(self):
        """Workers and routers that watch the second registry do not hear of the new workers."""
        with self.registries[1].paused():
            self.start(8)
            self.start(9)
            until(lambda: {"w8", "w9"} <= self.registries[0].states("shard").keys(), "joined", WAIT_S)
            time.sleep(1.5)
        self.settle("two join")

    def drain_half(self):
        leaving = [self.workers.pop(number) for number in (0, 1, 2, 3)]
        for worker in leaving:
            worker.terminate()
        for worker in leaving:
            assert worker.wait(WAIT_S) == 0, worker.output()
            assert re.search("leaves with 0 copies\n$", worker.output())
        self.settle("four drain")

    def hang(self):
        worker = self.workers.pop(8)
        worker.send_signal(signal.SIGSTOP)
        self.settle("one hangs")
        worker.send_signal(signal.SIGCONT)
        self.workers[8] = worker
        self.settle("it comes back with old copies")

    def die(self):
        for number in (4, 5):
            self.workers.pop(number).kill()
            self.settle("one dies")

    def check(self, *programs, placement="v1"):
        first = self.cluster.registry("-placement", placement)
        second = self.cluster.registry("-placement", placement, join=first)
        self.registries = [first, second]
        self.programs, self.workers, self.load, self.runs = programs, {}, Load(), []
        routers = [self.router(number) for number in range(4)]
        for router in routers:
            assert self.load.ask(router, "alice", 1) == "unavailable"
        for number in range(6):
            self.start(number)
        self.settle("six start")
        self.refuse_other_views_and_old_copies()
        for key in COLD:
            self.load.add(routers[0], key)
        with ThreadPoolExecutor(len(routers)) as pool:
            self.runs = [pool.submit(self.load.run, router) for router in routers]
            try:
                self.settle("the load begins")
                self.join_while_views_differ()
                self.drain_half()
                self.hang()
                self.die()
            finally:
                self.load.ended.set()
        for run in self.runs:
            run.result()
        assert self.load.lost == 0
        assert sum(max(self.load.answers[key]) for key in COLD) > 0
        for key, answers in self.load.answers.items():
            most = len(answers) - 1 + self.load.unknown.count(key)
            assert int(self.load.ask(routers[0], key, 0)) in range(max(answers), most + 1), key
        for worker in self.workers.values():
            worker.stop()

    def test_c(self):
        self.check(self.c)

    @pytest.mark.unsanitized
    def test_c_beside_python(self, regfast):
        self.check(self.c, PYTHON, placement="haproxy")  # the backup often does not take over
