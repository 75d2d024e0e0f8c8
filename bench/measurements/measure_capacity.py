# SPDX-License-Identifier: MIT
"""The CPU time of a request that writes to a map, in each language, and the memory of a registry's workers.

    python3 -m pytest -qs bench/measurements/measure_capacity.py

It needs wrk. The time includes the HTTP server, which is net/http, uvicorn or that of the JDK.
"""

import statistics

from harness.hostile import memory_mib
from request_cost import microseconds_per_request

from tests.system.sharding.maps import LANGUAGES, member_command

ROUNDS = 7
WARM_UP_S = 15  # Java needs this time to compile the code.
WRITES = 'request = function() return wrk.format("PUT", "/key-" .. math.random(200), nil, "value") end'


def test_a_request_to_a_map(new_group, tmp_path):
    script = tmp_path / "writes.lua"
    script.write_text(WRITES)
    members = []
    for language in LANGUAGES:
        group = new_group(languages=[language], TTL_SECONDS=60, TIMEOUT_SECONDS=10, TASKS=0)
        group.commands = {language: member_command(language, tmp_path)}
        (member,) = group.start(language)
        group.await_rest(member)
        microseconds_per_request(member.addr, [member], script, seconds=WARM_UP_S)
        members.append(member)
    rounds = [[microseconds_per_request(member.addr, [member], script) for member in members] for _ in range(ROUNDS)]
    for language, times in zip(LANGUAGES, zip(*rounds)):
        print(f"\nRESULT {language}: {statistics.median(times):.0f} us ({min(times):.0f} to {max(times):.0f})")


def test_the_memory_of_a_worker(cluster):
    sizes = {}
    for count in 1, 64:
        registry = cluster.registry("-allow-leases", "-workers", count, "-busy-poll", 0)
        registry.put("web", "web-1", "10.0.0.1:80")
        sizes[count] = memory_mib(registry, "VmRSS")
    print(f"\nRESULT 64 workers: {sizes[64]:.0f} MiB, or {(sizes[64] - sizes[1]) / 63:.2f} MiB for each further one")
