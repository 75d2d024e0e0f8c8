# SPDX-License-Identifier: MIT
"""The speed of the Java library: see "Java" in docs/internals/benchmarks.md.

    python3 -m pytest -qs bench/measurements/measure_java.py

Use a release build.
"""

import json
import operator
import statistics

import pytest
from harness import run
from harness.java import bench_jvm

pytestmark = [pytest.mark.full, pytest.mark.unsanitized]


@pytest.fixture(scope="module")
def java(tmp_path_factory):
    return bench_jvm(tmp_path_factory.mktemp("bench"))


def register(registry, group, members):
    for number in range(members):
        registry.put(group, f"web-{number}", "h:80", ttl=3600)


@pytest.fixture
def jmh(cluster, java, members):
    """Runs a method of MatchBenchmark in a group of `members`, and returns its result."""
    registry, results = cluster.registry("-allow-leases"), cluster.dir / "results.json"
    register(registry, f"of-{members}", members)

    def jmh(benchmark, *options):
        run(
            *java,
            "org.openjdk.jmh.Main",
            f"MatchBenchmark.{benchmark}",
            "-p",
            f"registries={registry.addr}",
            "-p",
            f"members={members}",
            "-f",
            1,
            "-wi",
            40,
            "-w",
            "200ms",
            "-rf",
            "json",
            "-rff",
            results,
            *options,
            timeout=600,
        )
        return json.loads(results.read_text())[0]

    return jmh


@pytest.mark.parametrize("members", [10, 100, 1000])
def test_a_local_match(jmh, members):
    times = jmh("inTurns", "-i", 200, "-r", "50ms")["primaryMetric"]["rawData"][0]
    ours, theirs = times[0::2], times[1::2]
    ratio = statistics.median(map(operator.truediv, ours, theirs))
    allocated = jmh("regfast", "-i", 3, "-r", "1s", "-prof", "gc")["secondaryMetrics"]["gc.alloc.rate.norm"]["score"]
    print(
        f"\n{members} members: {statistics.median(ours):.0f} ns, TreeMap {statistics.median(theirs):.0f} ns, "
        f"ratio {ratio:.2f}; {allocated:.3f} bytes for each match"
    )
    assert ratio <= 0.5 and allocated < 0.1  # the heartbeats and JMH itself allocate a little


@pytest.mark.parametrize("members", [100, 1000])
def test_three_owners(jmh, members):
    times = jmh("threeOwners", "-i", 40, "-r", "50ms")["primaryMetric"]["rawData"][0]
    print(f"\nthree owners among {members} members: {statistics.median(times):.0f} ns")


def test_the_heap_with_many_groups(cluster, java):
    registry = cluster.registry("-allow-leases")
    for number in range(200):
        register(registry, f"web-{number}", 100)
    for burst in 1, 25_000:
        output = run(*java, "regfast.bench.ManyGroups", registry.addr, burst, timeout=600).stdout
        before, after = map(float, output.split())
        print(f"\n{burst} lookups at a time: {before:.0f} MiB before, {after:.0f} MiB after")
        assert after <= 2 * before


def test_grpc_calls(cluster, java):
    output = run(*java, "regfast.bench.CallRates", cluster.registry("-allow-leases").addr, timeout=900).stdout
    for side, rate, ratio in map(str.split, output.splitlines()):
        print(f"\n{side}: {float(rate):.0f} calls/s, {float(ratio):.3f} of round_robin", end="")
    assert [float(line.split()[2]) >= 0.95 for line in output.splitlines()] == [True] * 3


def test_a_leave(build, java):
    for store in ["scan", "map"] * 3:
        result = run(
            *java,
            "-Xms2g",
            "-Xmx2g",
            "regfast.bench.Leave",
            store,
            1_000_000,
            env={"REGFAST_TEST_REGISTRY": build.registry},
            timeout=600,
        )
        print(f"{store}: {result.stdout}", end="")
        assert result.stdout.endswith("lost 0\n")
