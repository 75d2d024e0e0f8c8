# SPDX-License-Identifier: MIT
"""The time of a local lookup in Python, beside uhashring.

    python3 -m pytest -qs bench/measurements/measure_python.py

Run it with a release build, and the packages of tests/requirements/full.txt.
"""

import statistics
import time

import pytest
from harness.gossip import NO_PROBES, announce

KEYS = [f"user-{number}" for number in range(20000)]


def time_ns(match):
    began = time.thread_time_ns()
    for key in KEYS:
        match(key)
    return (time.thread_time_ns() - began) / len(KEYS)


@pytest.mark.parametrize("count", [10, 100, 1000])
def test_local_match_beside_uhashring(regfast, cluster, count):
    ring = pytest.importorskip("uhashring").HashRing([f"web-{number}" for number in range(count)])
    registry = cluster.registry(*NO_PROBES)
    announce(registry, [("web", f"web-{number}", f"10.0.{number >> 8}.{number & 255}:80") for number in range(count)])
    with regfast.Client(registry.addr) as client, client.watch("web") as watch:
        watch.wait()
        rounds = [(time_ns(watch.match), time_ns(ring.get_node)) for _ in range(15)]
    ratio = statistics.median(ours / theirs for ours, theirs in rounds)
    ours, theirs = map(statistics.median, zip(*rounds))
    print(f"\nRESULT {count} members: {ours:.0f} ns, uhashring {theirs:.0f} ns; ratio {ratio:.2f}")
    assert ratio <= 0.6
