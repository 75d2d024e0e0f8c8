# SPDX-License-Identifier: MIT
"""Rebalancing with real processes: members in Go with the exclusive handover, and all timers a hundred times shorter.

Each member makes up its own requests, 1000 in each second of the unshortened time. An observer adds up the true loads
after each change of the ring. `-m full -s` prints the figures, which are means of `--soak seeds=5`. With `--soak plot=1`,
test_tenants also draws docs/images/rebalancing.svg.
"""

import collections
import re
import signal
import statistics
import time

import pytest
from harness import TOP, Cluster, until, until_equal
from harness.go import go

pytestmark = [pytest.mark.serial, pytest.mark.unsanitized, pytest.mark.timeout(3600)]

MINUTE = 0.6  # seconds
Ring = collections.namedtuple("Ring", "time moved shares")


class Group:
    def __init__(self, cluster, program, size, *options):
        cluster.has_data_dirs = True
        self.cluster, self.registry, self.size = cluster, cluster.registry("-allow-leases"), size
        self.command = (
            program,
            "-registry",
            self.registry.addr,
            "-requests",
            10_000 * size,
            "-gate",
            cluster.dir / "gate",
            *options,
        )
        self.observer = cluster.start(*self.command[:3], *options[:6], name="observer")
        self.members = {f"m{number}": self.start(f"m{number}") for number in range(size)}
        self.departed = []
        self.await_rest()
        (cluster.dir / "gate").touch()
        self.started = time.time()
        self.heaviest = float(self.observer.wait_for(r"heaviest (\S+)\n")[1]) * size

    def start(self, name):
        return self.cluster.start(*self.command, "-serve", name, name=name, env={"GOMAXPROCS": 1})

    def await_rest(self):
        def is_at_rest():
            members = self.registry.members("tenants").values()
            return [member.get("in_ring") and member["meta"]["exclusive-handover"] for member in members] == [
                "0"
            ] * self.size

        until(is_at_rest, "all members are in the ring, and have handed over")

    def rings(self):
        lines = (line.split() for line in self.observer.output().split("\n")[1:-1])
        return [
            Ring(float(at), float(moved), {name: float(share) for name, share in (pair.split("=") for pair in pairs)})
            for at, moved, *pairs in lines
        ]

    def loads(self, at=None):
        """Of each member, over the mean."""
        ring = [ring for ring in self.rings() if ring.time <= (at or time.time())][-1]
        return [share * self.size for share in ring.shares.values()]

    def busiest(self, at=None):
        """Over the mean. Where one tenant is too heavy for 1.15, it is scaled so that 1.15 is 10 % above that tenant."""
        return max(self.loads(at)) / max(1, self.heaviest * 1.10 / 1.15)

    def run(self, minutes):
        """Returns the share of the load that moves meanwhile."""
        start = time.time()
        time.sleep(minutes * MINUTE)
        return sum(ring.moved for ring in self.rings() if ring.time > start)

    def signal(self, number):
        for member in self.members.values():
            member.send_signal(number)

    def restart(self, name):
        self.members[name].stop()
        self.departed.append(self.members[name])
        self.members[name] = self.start(name)
        self.registry.await_state("tenants", name, "alive")

    def lost_writes(self):
        """Ends the requests."""
        self.registry.regfast("rebalancing", "tenants", "off")  # this moves keys once more, and then no more
        self.signal(signal.SIGUSR2)
        made = sum(int(member.wait_for(r"made (\d+)\n")[1]) for member in (*self.members.values(), *self.departed))
        time.sleep(2)  # the metadata is up to a second late
        self.await_rest()
        self.signal(signal.SIGUSR2)
        assert made > 0 and not any(
            re.search("without their state.* reason=(?!new_group)", member.log()) for member in self.members.values()
        )
        return made - sum(int(member.wait_for(r"has (\d+)\n")[1]) for member in self.members.values())


def capacity(loads):
    """The requests that the group can get until 1 % are refused, if each member serves at most 1."""
    low, high = 0, len(loads)
    while high - low > 1e-6:
        total = (low + high) / 2
        refused = sum(max(0, total * load / len(loads) - 1) for load in loads)
        low, high = (total, high) if refused < 0.01 * total else (low, total)
    return low


def plot(group, minutes):
    def y(load):
        return round(250 - 110 * load)

    rings = [ring for ring in group.rings() if ring.time < group.started + minutes * MINUTE]
    rings = rings[sum(ring.time <= group.started for ring in rings) - 1 :]
    parts = [
        f'<path d="M40 {y(n / 2)}H710" stroke="#ddd"/><text x="12" y="{y(n / 2) + 4}">{n / 2}</text>' for n in range(5)
    ]
    parts += [f'<text x="{36 + 670 * n // minutes}" y="268">{n} min</text>' for n in range(0, minutes, 10)]
    for name in group.members:
        steps = "".join(
            f"H{round(40 + 670 * (ring.time - group.started) / MINUTE / minutes)}V{y(ring.shares[name] * group.size)}"
            for before, ring in zip(rings, rings[1:])
            if ring.shares[name] != before.shares[name]
        )
        parts.append(
            f'<path d="M40 {y(rings[0].shares[name] * group.size)}{steps}H710" fill="none" stroke="#3b7ddd" stroke-opacity=".55"/>'
        )
    (TOP / "docs/images/rebalancing.svg").write_text(
        "\n".join(
            [
                '<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 720 280" font-family="sans-serif" font-size="13">',
                '<rect width="720" height="280" fill="#fff"/>',
                '<text x="12" y="20">Load of each of 20 members over the mean, with 2000 tenants of unequal size, from the start of rebalancing.</text>',
                *parts,
                "</svg>\n",
            ]
        )
    )


@pytest.fixture
def options(settings):
    return settings(seeds=5, plot=0)


@pytest.fixture
def measure(build, engine, options, tmp_path):
    """measure(scenario, ...) calls scenario(group) for each seed, and returns the means of the figures in its dict."""
    go("build", "-o", tmp_path / "tenants", "./internal/testprog/tenants")

    def measure(scenario, size, tenants, sigma, *arguments):
        results = []
        for seed in range(1, options.seeds + 1):
            (tmp_path / str(seed)).mkdir()
            with Cluster(build, engine, tmp_path / str(seed)) as cluster:
                group = Group(
                    cluster, tmp_path / "tenants", size, "-seed", seed, "-tenants", tenants, "-sigma", sigma, *arguments
                )
                group.seed = seed
                results.append(scenario(group))
                assert group.lost_writes() == 0
        means = {name: statistics.mean(result[name] for result in results) for name in results[0]}
        for name, mean in means.items():
            print(f"result: {name} {mean:.3f}, the mean of", *(f"{result[name]:.3f}" for result in results))
        return means

    return measure


def test_tenants(measure, options):
    def scenario(group):
        group.run(60)
        before, after = group.loads(group.started), group.loads()
        figures = {
            "ring alone": max(before),
            "unscaled": max(after),
            "busiest": group.busiest(),
            "capacity": capacity(after) / capacity(before),
        }
        if options.plot and group.seed == 1:
            plot(group, 60)
        figures["moved by a surge"] = 0
        for _ in range(2):  # all load triples, and returns
            group.signal(signal.SIGUSR1)
            figures["moved by a surge"] += group.run(5)
        for name in group.members:
            group.restart(name)
        group.await_rest()
        return figures | {"after restarts": group.busiest()}

    means = measure(scenario, 20, 2000, 1.5)
    assert (
        means["busiest"] <= 1.15
        and means["capacity"] >= 1.25
        and means["moved by a surge"] <= 0.03
        and means["after restarts"] <= 1.2
    )


def test_late_reports_and_cold_keys(measure):
    def scenario(group):
        return {
            "moved in the first hour": group.run(60),
            "moved in the second hour": group.run(60),
            "busiest": group.busiest(),
        }

    means = measure(scenario, 20, 2000, 1.5, "-late", 2, "-cold", 30)
    assert means["moved in the second hour"] <= 0.03 < means["moved in the first hour"]


def test_equal_shards(measure):
    shards, members = 128, 30

    def scenario(group):
        def most_shards(at=None):
            return round(max(group.loads(at)) * shards / members)

        group.run(60)
        # Even a balanced group can give one member more shards for a few seconds: see docs/internals/benchmarks.md.
        until_equal(most_shards, 5, "the shards of the busiest member", seconds=15)
        return {"ring alone": most_shards(group.started)}

    measure(scenario, members, shards, 0)


def test_uniform_keys(measure):
    assert (
        measure(lambda group: {"ring alone": max(group.loads()), "moved": group.run(15)}, 20, 200_000, 0)["moved"] == 0
    )
