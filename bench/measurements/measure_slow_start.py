# SPDX-License-Identifier: MIT
"""The load on the store when a cold cache joins ten, for docs/internals/benchmarks.md.

    python3 -m pytest -qs bench/measurements/measure_slow_start.py --soak rounds=3,seconds=300,rate=5000

The caches are processes of client/examples/cache.c, without handover. Two groups run side by side, and get the same
requests for 200 000 keys with Zipf exponent 0.9. All keys are cached beforehand, so every request to the store is extra.
"""

import statistics
import time

from harness import Cluster, until
from harness.caches import GROUP, Caches

KEYS = 200000
BATCHES_PER_S = 10


def store_loads(cluster, seed, seconds, rate):
    """Without and with slow start: the requests to the store in each batch, from the start of the eleventh cache."""
    groups = []
    for _ in range(2):
        caches = Caches(cluster, [cluster.registry("-allow-leases")], 10, ["lease"], KEYS, handover=False, seed=seed)
        caches.request()
        until(lambda: caches.request().store_requests == 0, "all keys are cached at their owners")
        groups.append(caches)
    name = f"cold-{seed}"
    for caches, slow_start_s in zip(groups, (0, seconds)):
        caches.kinds[name] = "lease"
        caches.start(name, "-s", slow_start_s)
    begun, loads = time.monotonic(), []
    for batch in range((seconds + 10) * BATCHES_PER_S):
        time.sleep(max(0, begun + batch / BATCHES_PER_S - time.monotonic()))
        loads.append([caches.request(rate // BATCHES_PER_S).store_requests for caches in groups])
    assert time.monotonic() - begun < seconds + 12, "this machine is too slow for the rate"
    for caches in groups:
        assert caches.counts.failed == 0 and caches.registries[0].members(GROUP)[name]["weight"] == 1000
    return zip(*loads)


def peak(batches):
    """The most requests in any second."""
    return max(sum(batches[first : first + BATCHES_PER_S]) for first in range(len(batches)))


def test_a_cold_cache_joins_ten(cluster, settings):
    given = settings(rounds=3, seconds=300, rate=5000)
    peaks = []
    for seed in range(1, given.rounds + 1):
        (cluster.dir / str(seed)).mkdir()
        with Cluster(cluster.build, cluster.engine, cluster.dir / str(seed)) as own:
            peaks.append([peak(loads) for loads in store_loads(own, seed, given.seconds, given.rate)])
    print(
        f"\nthe peak of the store's requests a second, at {given.rate} requests a second and a slow start of {given.seconds} s"
    )
    for at_once, slowly in peaks:
        print(f"  at once {at_once}, with slow start {slowly}: {slowly / at_once:.2f}")
    print(f"  median ratio {statistics.median(slowly / at_once for at_once, slowly in peaks):.2f}")
