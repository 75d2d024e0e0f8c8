# SPDX-License-Identifier: MIT
"""One task for each key, in every library that has Run.

A member takes the arguments ID HOST:PORT REGISTRIES. It joins the group "tasks" with the exclusive handover over HTTP, the
secret in HANDOVER_SECRET, the TTL in TTL_MS, and a drain delay of 100 ms. It calls Run for the first TASKS of the keys task-0,
task-1 and so on. On SIGTERM it leaves, waits for its tasks, and exits with 0. If leaving fails, it logs the error, and exits
with another code.

A task prints "start KEY TIME COUNT", and waits until it is canceled. It then works for another 100 ms, or SLOW_STOP_MS for
task-0, and prints "stop KEY TIME". TIME is the wall clock in microseconds, and each line is flushed.

If WITH_MAP is 1, the member has a map with numbers in decimal digits. COUNT is the key's value, or 0 if it has none, and the
task adds 1 to it just before it prints "stop". It only logs a failure of that update. Otherwise the member has no state, and
COUNT is 0.
"""

import collections
import itertools
import math
import sys
import time

import pytest
from harness import TOP, until
from harness.go import go
from harness.handover import SECRET
from harness.java import java_program

pytestmark = [
    pytest.mark.extended,
    pytest.mark.realtime,
    pytest.mark.unsanitized,
]  # a member without CPU loses its lease

KEYS = [f"task-{number}" for number in range(200)]

Run = collections.namedtuple("Run", "start stop member count")


def go_command(directory):
    go("build", "-o", directory / "tasks", "./internal/testprog/tasks")
    return [directory / "tasks"]


def python_command(_directory):
    return [sys.executable, "-B", TOP / "tests/system/sharding/tasks.py"]


def java_command(_directory):
    return java_program("regfast.programs.Tasks")


# Each gets a directory for its files, and returns its command.
PROGRAMS = {"go": go_command, "python": python_command, "java": java_command}
GROUPS = [[language] for language in PROGRAMS] + [list(PROGRAMS)]  # the members of a group take its languages in turn


@pytest.fixture(scope="module", params=GROUPS, ids="-".join)
def programs(request, regfast, tmp_path_factory):
    return [PROGRAMS[language](tmp_path_factory.mktemp(language)) for language in request.param]


class Workers:
    def __init__(self, cluster, programs, **env):
        self.cluster, self.programs = cluster, itertools.cycle(programs)
        self.registry = cluster.registry("-allow-leases", "-workers", 1, "-busy-poll", 0)
        self.env = {
            "HANDOVER_SECRET": SECRET,
            "TASKS": len(KEYS),
            "TTL_MS": 30_000,
            "SLOW_STOP_MS": 100,
            "WITH_MAP": 0,
        } | env
        self.members = []

    def start(self, name, **env):
        addr = f"{self.cluster.ip}:{self.cluster.reserve_port()}"
        member = self.cluster.start(*next(self.programs), name, addr, self.registry.addr, name=name, env=self.env | env)
        member.id, member.addr, member.killed_at = name, addr, math.inf
        self.members.append(member)
        return member

    def runs(self):
        """The runs of each key, in the order of their starts. One that goes on stops at infinity."""
        runs = {key: [] for key in KEYS}
        for member in self.members:
            for line in member.output().split("\n")[:-1]:
                event, key, microseconds, *count = line.split()
                if event == "start":
                    runs[key].append(Run(int(microseconds) / 1e6, member.killed_at, member, int(*count)))
                else:
                    runs[key][-1] = runs[key][-1]._replace(stop=int(microseconds) / 1e6)
        return {key: sorted(of_key, key=lambda run: run.start) for key, of_key in runs.items()}

    def await_rest(self, *members):
        """Waits until these members are the ring, and each key has one task among them, at its owner."""

        def ring():
            return {listed["addr"] for listed in self.registry.members("tasks").values() if listed["in_ring"]}

        def running():
            return {
                key: [run.member.addr for run in runs if run.stop == math.inf and run.member in members]
                for key, runs in self.runs().items()
            }

        until(lambda: ring() == {member.addr for member in members}, "the ring has changed")
        owners = {key: [self.registry.get(f"/v1/match/tasks/{key}")["addr"]] for key in KEYS}
        until(lambda: running() == owners, "each task runs at its owner")

    def overlaps(self):
        """The keys that have had two tasks at once."""
        return [
            key
            for key, runs in self.runs().items()
            if any(second.start < first.stop for first, second in zip(runs, runs[1:]))
        ]

    def count_starts(self):
        return sum(map(len, self.runs().values()))


@pytest.mark.parametrize("with_map", [0, 1], ids=["stateless", "map"])
def test_no_tasks_overlap_in_a_rolling_restart(cluster, programs, with_map):
    workers = Workers(cluster, programs, WITH_MAP=with_map, SLOW_STOP_MS=2500)
    members = [workers.start(f"worker-{number}") for number in range(3)]
    workers.await_rest(*members)
    before = workers.count_starts()
    for _ in range(3):
        old = members.pop(0)
        old.stop()
        workers.await_rest(*members)
        members.append(workers.start(old.id))
        workers.await_rest(*members)
    assert (workers.count_starts() - before, workers.overlaps()) == (2 * len(KEYS), [])
    for key, runs in workers.runs().items():
        assert [run.count for run in runs] == [number * with_map for number in range(len(runs))], key


def test_only_a_paused_member_overlaps_with_those_that_take_over(cluster, programs):
    workers = Workers(cluster, programs)
    survivor, killed = workers.start("survivor"), workers.start("killed")
    workers.await_rest(survivor, killed)
    killed.killed_at = time.time()
    killed.kill()
    workers.await_rest(survivor)

    paused = workers.start("paused", TTL_MS=5000)
    workers.await_rest(survivor, paused)
    assert workers.overlaps() == []
    its_keys = [key for key, runs in workers.runs().items() if runs[-1].member is paused]
    with paused.paused():
        workers.await_rest(survivor)
    workers.await_rest(survivor, paused)
    assert workers.overlaps() == its_keys


@pytest.mark.full
def test_a_successor_waits_for_a_task_that_outlasts_the_time_limit(cluster, programs):
    workers = Workers(cluster, programs, SLOW_STOP_MS=15_000)
    old = workers.start("worker")
    workers.await_rest(old)
    successor = workers.start("worker")
    until(successor.output, "the first tasks have moved")
    old.stop()
    workers.await_rest(successor)
    assert workers.overlaps() == []


@pytest.mark.full
def test_a_member_without_state_fails_to_leave_if_it_gives_up_on_a_task(cluster, programs):
    workers = Workers(cluster, programs, SLOW_STOP_MS=600_000)
    old = workers.start("worker")
    workers.await_rest(old)
    successor = workers.start("worker")
    until(successor.output, "the first tasks have moved")
    old.terminate()
    old.wait_for("has left without handing over all keys; busy: ", seconds=120)
    assert old.wait() != 0
    workers.await_rest(successor)
