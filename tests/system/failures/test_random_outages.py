# SPDX-License-Identifier: MIT
"""Stateful services under random faults of the registries only: no key moves, no request fails, no state is deleted.

All members hold leases through a library, with one TTL, on three hosts. Their lookups are local, and etcd stays up.
docs/reference/failures.md lists the cases that are left out. The seed fixes the faults, but not their exact timing.

pytest tests/system/failures/test_random_outages.py -s -k long --soak seconds=1200,seed=7
"""

import concurrent.futures
import threading
from time import monotonic as now
from time import sleep

import pytest
from faults import TTL, Faults, view_of
from harness import until
from services import GROUP

pytestmark = [
    pytest.mark.unsanitized,
    pytest.mark.extended,
    pytest.mark.both_backends,
    pytest.mark.also_probing,
    pytest.mark.usefixtures("regfast"),
]

LONGEST_CUT_S = 300


class Outages(Faults):
    def __init__(self, cluster, seed):
        super().__init__(cluster, seed, member_hosts_count=3)
        self.services = self.start_services()
        until(self.are_current, "all registries are current")
        self.has_ended = threading.Event()
        pool = cluster.enter(concurrent.futures.ThreadPoolExecutor(2))
        cluster.defer(self.has_ended.set)
        self.tasks = [pool.submit(self.repeat, action) for action in (self.services.count_all, self.check_rings)]

    def repeat(self, action):
        while not self.has_ended.wait(0.1):
            action()

    def are_current(self):
        return all((view := view_of(registry, GROUP)) and view.state == "current" for registry in self.registries)

    def check_rings(self):
        """Clients without a local copy believe every ring that is not marked stale."""
        for registry in set(self.registries) - self.paused:
            view = view_of(registry, GROUP)
            if (
                view
                and view.state in ("current", "alone")
                and (missing := self.services.services.keys() - view.members)
            ):
                self.services.judge("partial rings", f"{registry.id} is {view.state}, and lacks {sorted(missing)}")

    # ---- faults ----

    def some(self, most=3):
        return self.random.sample(range(3), self.random.randint(1, most))

    def seconds(self):
        return self.random.uniform(1, 3 * TTL)

    def crash(self):
        self.restart("crash", self.some(), self.seconds())

    def crash_all(self):
        self.restart("crash", self.random.sample(range(3), 3), self.seconds())

    def freeze(self):
        self.pause(self.some(), self.seconds())

    def rolling_restart(self):
        for index in self.random.sample(range(3), 3):
            self.restart("restart", [index], self.random.uniform(0, 2))
            sleep(self.random.uniform(0, 3))

    def split(self, during=None):
        sides = self.random.sample(self.random.choice(((0, 0, 1), (0, 1, 2))), 3)
        with self.cut(self.random.choice(("drop", "reject", "one_way")), sides, [None]):
            sleep(self.seconds())
            if during:
                during()

    def split_and_fail(self):
        self.split(self.random.choice((self.crash, self.freeze)))

    def short_cut(self):
        """Members that are still looking for a registry after the last fault would be cut off for longer."""
        until(self.are_current, "all registries are current")
        sleep(TTL / 2)
        with self.cut_members():
            sleep(self.random.uniform(1, TTL / 2 - 0.5))

    def long_cut(self, seconds=None, during=None):
        with self.cut_members():
            sleep(seconds or self.random.uniform(2 * TTL, 4 * TTL))
            if during:
                during()

    def long_cut_and_fail(self):
        """Some registry must remember the members, since they cannot register again."""

        def crash():
            indexes = self.some()
            self.restart("crash", indexes, self.seconds(), keeps_data=len(indexes) > 1)

        self.long_cut(during=self.random.choice((crash, self.freeze)))

    def longest_cut(self):
        self.long_cut(LONGEST_CUT_S)

    def run(self, faults):
        for fault in faults:
            sleep(self.random.uniform(0, TTL))
            fault()
            self.counts[fault.__name__ + " scenarios"] += 1

    def judge(self):
        """Some harm begins only after the last fault, when the leases from before it expire."""
        sleep(3 * TTL)
        self.has_ended.set()
        for task in self.tasks:
            task.result()
        outcomes = self.services.outcomes
        print(f"{now() - self.began:.0f} s:", dict(self.counts), dict(outcomes))
        assert set(outcomes) == {"requests served"} and outcomes["requests served"] > 50 * (now() - self.began), (
            outcomes
        )
        until(self.are_current, "all registries are current")


@pytest.mark.full_with("etcd")
def test_short(cluster):
    outages = Outages(cluster, seed=1)
    outages.pause([0], 6)
    outages.restart("crash", [1, 2], 2 * TTL)
    outages.long_cut(2 * TTL)
    outages.judge()


@pytest.mark.long
def test_long(cluster, settings):
    def faults():
        kinds = [
            outages.crash,
            outages.crash_all,
            outages.freeze,
            outages.rolling_restart,
            outages.split,
            outages.split_and_fail,
            outages.short_cut,
            outages.long_cut,
            outages.long_cut_and_fail,
        ]
        yield from outages.random.sample(kinds, len(kinds))
        if values.seconds >= 4 * LONGEST_CUT_S:
            yield outages.longest_cut
        while now() < outages.began + values.seconds:
            yield outages.random.choice(kinds)

    values = settings(seconds=1200)
    outages = Outages(cluster, values.seed)
    outages.run(faults())
    outages.judge()
