# SPDX-License-Identifier: MIT
"""client/examples/shard under overlapping pauses, partitions and kills of all its parts, checked against its history.

pytest tests/system/sharding/test_shard_random_faults.py -s --soak seconds=600,seed=7
"""

import collections
import contextlib
import http.client
import random
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import until
from shard_history import check, new_amount
from shard_lab import FENCE, Router, Store, await_ring, start_worker

pytestmark = [pytest.mark.long, pytest.mark.unsanitized]

KEYS = [f"key-{number}" for number in range(6)]
WORKERS = [f"w{number}" for number in range(1, 7)]


class Part:
    """A process on a host of its own, across its restarts. `start` returns the new Process."""

    def __init__(self, kind, host, start, process=None):
        self.kind, self.host, self.start = kind, host, start
        self.process = process or start()
        self.lock = threading.Lock()  # one fault at a time

    def revive(self):
        """A worker or a router also ends by itself, if it reaches no registry after its start."""
        if not self.process.running():
            self.process = self.start()


class Run:
    def __init__(self, cluster, seed):
        self.cluster, self.seed, self.ended = cluster, seed, threading.Event()
        self.history, self.faults = [], collections.Counter()
        self.etcd, self.store = cluster.etcd(3, hosts=True), Store(cluster, cluster.host())
        self.registries = []
        for number in range(3):
            self.registries.append(
                cluster.registry(
                    "-allow-leases",
                    "-workers",
                    1,
                    "-etcd",
                    self.etcd.urls,
                    "-data-dir",
                    cluster.dir / f"r{number}",
                    host=cluster.host(),
                    join=self.registries[0] if self.registries else None,
                )
            )
        self.parts = [
            Part("store", self.store.host, lambda: self.store.start() or self.store.process, self.store.process)
        ]
        self.parts += [
            Part("etcd", node.host, lambda node=node: node.start() or node.process, node.process)
            for node in self.etcd.nodes
        ]
        self.parts += [Part("registry", registry.host, registry.again, registry) for registry in self.registries]
        self.parts += [self.worker(name) for name in WORKERS]
        await_ring(self.registries[0], *WORKERS)

    def addrs(self):
        return ",".join(registry.addr for registry in random.sample(self.registries, 3))

    def worker(self, name):
        host = self.cluster.host()
        return Part("worker", host, lambda: start_worker(self.cluster, self.addrs(), name, self.store.addr, host))

    def router(self, host):
        def start():
            router = Router(self.cluster, self.addrs(), host)
            router.process.router = router
            return router.process

        self.parts.append(Part("router", host, start))
        return self.parts[-1]

    def of(self, *kinds):
        return [part for part in self.parts if part.kind in kinds]

    def load(self, part, key, rng):
        """A router keeps to one key. Otherwise a partition would at once block it on an owner that it cannot reach."""
        while not self.ended.wait(0.06):
            if part.process.running():
                self.history.append(part.process.router.operate(key, new_amount(rng) if rng.random() < 0.8 else None))

    def set_drain(self, method, name):
        with contextlib.suppress(OSError, http.client.HTTPException):
            return (
                random.choice(self.registries).request(method, f"/v1/groups/shard/members/{name}/drain").status == 200
            )
        return False

    def move_keys(self, rng):
        """Drains take keys also from workers that are paused, or that have not yet noticed a partition."""
        while not self.ended.wait(rng.uniform(0, 1)):
            name = rng.choice(WORKERS)
            self.faults["drain"] += self.set_drain("PUT", name)
            self.ended.wait(rng.uniform(0.2, 3))
            self.set_drain("DELETE", name)

    def disturb_processes(self, kinds, rng):
        while not self.ended.wait(rng.uniform(0, 5)):
            part = rng.choice(self.of(rng.choice(kinds)))
            fault = rng.choice(["pause", "kill", *(["stop", "twin"] if part.kind == "worker" else [])])
            # A fault of the store stops everything, so a long one tests little.
            seconds = rng.choice([0.2, 1, 3] if part.kind == "store" else [0.2, 1, 3, 6, 14])
            with part.lock:
                part.revive()
                self.faults[f"{fault} {part.kind}"] += 1
                if fault == "pause":
                    with part.process.paused():
                        self.ended.wait(seconds)
                elif fault == "twin":  # a second process with the same id
                    twin = part.start()
                    self.ended.wait(seconds)
                    twin.kill()
                else:
                    part.process.send_signal(signal.SIGKILL if fault == "kill" else signal.SIGTERM)
                    self.ended.wait(seconds)
                    part.process.kill()
                part.revive()

    def disturb_network(self, rng):
        def some(kind, count):
            return set(rng.sample(list(dict.fromkeys(part.host for part in self.of(kind))), count))

        while not self.ended.wait(rng.uniform(1, 5)):
            store = self.store.host
            side = some("worker", rng.randint(1, 3)) | some("router", 1)
            fault = rng.choice(["clients", "clients", "with a registry", "with a registry", "any", "lost replies"])
            if fault == "with a registry":
                side |= some("registry", 1) | some("etcd", rng.randint(0, 1))
            elif fault == "any":
                side = {part.host for part in self.parts if rng.random() < 0.4}

            def is_cut(source, target):
                if fault == "lost replies":
                    return source is store and target in side
                # The fence matters most if both sides reach the store.
                return (source in side) != (target in side) and (fault == "any" or store not in (source, target))

            self.faults[f"partition, {fault}"] += 1
            with self.cluster.cut(is_cut, rng.choice(["drop", "drop", "reject"])):
                self.ended.wait(rng.choice([3, 3, 6, 6, 15, 25]))

    def run(self, seconds, is_over=lambda: False):
        """Returns the violations."""
        hosts = [self.cluster.host() for _ in range(3)]
        jobs = [(self.load, self.router(host), key) for key in KEYS for host in hosts] + [
            (self.move_keys,),
            (self.disturb_network,),
            (self.disturb_processes, ["worker"]),
            (self.disturb_processes, ["worker"]),
            (self.disturb_processes, ["store", "etcd", "registry", "router"]),
        ]
        with ThreadPoolExecutor(len(jobs)) as pool, contextlib.ExitStack() as stack:
            stack.callback(self.ended.set)
            futures = [pool.submit(*job, random.Random(f"{self.seed} {number}")) for number, job in enumerate(jobs)]
            deadline = time.monotonic() + seconds
            while time.monotonic() < deadline and not any(future.done() for future in futures) and not is_over():
                time.sleep(1)
        for future in futures:
            future.result()
        for part in self.parts:
            part.revive()
        for name in WORKERS:
            until(lambda name=name: self.set_drain("DELETE", name), f"{name} is undrained")
        await_ring(self.of("registry")[0].process, *WORKERS)

        # Adding 0 shows that each key can be written again. Its claim also ends the writes that are still under way.
        router = Router(self.cluster, self.addrs(), self.store.host)
        assert all(router.operate(key, 0).result is not None for key in KEYS)
        for part in self.of("worker"):
            part.process.kill()
        violations = check(self.history, {key: self.store.value(key) for key in KEYS})
        counts = collections.Counter(
            ("unknown " if operation.result is None else "confirmed ") + ("updates" if operation.amount else "reads")
            for operation in self.history
        )
        print(
            f"faults: {sum(self.faults.values())}, {dict(sorted(self.faults.items()))}\noperations: {dict(counts)}\n"
            f"violations: { {kind: len(found) for kind, found in violations.items()} }"
        )
        return violations

    def confirmed(self):
        return [operation for operation in self.history if operation.amount and operation.result is not None]


def test_no_confirmed_update_is_lost_or_applied_twice(cluster, settings):
    options = settings(seconds=600)
    run = Run(cluster, options.seed)
    assert run.run(options.seconds) == {}
    assert len(run.confirmed()) > options.seconds


def test_without_the_fence_updates_are_lost(cluster, settings):
    """Ends as soon as two updates have the same predecessor, unless `whole` is set."""

    def has_fork():
        predecessors = [(update.key, update.result - update.amount) for update in run.confirmed()]
        return not options.whole and len(set(predecessors)) < len(predecessors)

    options = settings(seconds=1200, whole=0)
    run = Run(cluster, options.seed)
    run.store.load(without=FENCE)
    assert "lost" in run.run(options.seconds, has_fork)
