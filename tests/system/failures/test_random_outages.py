# SPDX-License-Identifier: MIT
"""Stateful services under random faults of the registries only: no key moves, no request fails, no state is deleted.

All members hold leases through a library, with one TTL, on three hosts. Their lookups are local, and etcd stays up.
docs/reference/failures.md lists the cases that are left out. The seed fixes the faults, but not their exact timing.

pytest tests/system/failures/test_random_outages.py -s -k long --soak seconds=1200,seed=7
"""

import concurrent.futures
import math
import threading
from time import monotonic as now
from time import sleep, time

import pytest
from faults import TTL, Faults, request, view_of
from harness import until
from services import GROUP

pytestmark = [
    pytest.mark.unsanitized,
    pytest.mark.extended,
    pytest.mark.both_backends,
    pytest.mark.also_probing,
    pytest.mark.usefixtures("regfast"),
]

SHORT_CUT_S = (TTL - 1) // 2
LONGEST_CUT_S = 300


class Outages(Faults):
    def __init__(self, cluster, seed):
        super().__init__(cluster, seed, member_hosts_count=3)
        self.services = self.start_services()
        until(self.are_current, "all registries are current")
        self.has_ended = threading.Event()
        pool = cluster.enter(concurrent.futures.ThreadPoolExecutor(2))
        cluster.defer(self.has_ended.set)
        self.requests_began = now()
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

    def short_cut(self, seconds=None):
        """Members that are still looking for a registry after the last fault would be cut off for longer."""
        until(self.are_current, "all registries are current")
        # Keys may move if a cut exceeds half a TTL for only some members, so the kernel ends this one for all at once.
        begin = math.ceil(time() + TTL / 2)
        end = begin + (seconds or self.random.randint(1, SHORT_CUT_S))
        with self.cut_members(between=(begin, end)):
            sleep(max(0, end - time()))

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
        assert set(outcomes) == {"requests served"}, outcomes
        assert outcomes["requests served"] > 50 * (now() - self.requests_began), outcomes
        until(self.are_current, "all registries are current")


@pytest.mark.full_with("etcd")
def test_short(cluster):
    outages = Outages(cluster, seed=1)
    outages.pause([0], 6)
    outages.restart("crash", [1, 2], 2 * TTL)
    outages.long_cut(2 * TTL)
    outages.judge()


@pytest.mark.full
def test_a_short_cut_stays_short_on_a_busy_machine(cluster, monkeypatch):
    outages = Outages(cluster, seed=1)
    host = outages.member_hosts[-1]
    set_rules = host.filter

    def remove_rules_late(*rules):
        if not rules:
            sleep(TTL)
        set_rules(*rules)

    def is_cut():
        return request(host, outages.registries[0], "GET", "/readyz") is None

    monkeypatch.setattr(host, "filter", remove_rules_late)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        cut = pool.submit(outages.short_cut, SHORT_CUT_S)
        until(is_cut, "the cut has begun")
        cut.result()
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
