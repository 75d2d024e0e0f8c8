# SPDX-License-Identifier: MIT
"""Freed rings return their memory to the kernel. Versions of mimalloc differ in this, so each system runs it."""

import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from harness import until

pytestmark = [pytest.mark.quick, pytest.mark.unsanitized]


def resident_mib(process):
    return int(re.search(r"RssAnon:\s+(\d+)", Path(f"/proc/{process.pid}/status").read_text())[1]) / 1024


# A member has 0.75 MiB of ring. Rings of four members and more are built on another thread.
@pytest.mark.parametrize("groups, members", [(1, 200), (25, 8), (100, 2), (200, 1)])
def test_the_memory_of_departed_groups_is_returned(cluster, groups, members):
    registry = cluster.registry("-allow-leases", "-workers", "1", "-placement", "crc32")  # one lookup builds its table
    paths = [f"/v1/groups/g{group}/members/m{group}-{member}" for group in range(groups) for member in range(members)]

    def for_all(method, body=None):
        with ThreadPoolExecutor(25) as pool:  # a DELETE waits for the next ring
            assert set(pool.map(lambda path: registry.request(method, path, body).status, paths)) == {200}

    registry.await_alive(registry.id)
    idle = resident_mib(registry)
    for_all("PUT", {"addr": "a:1", "weight": 65535, "ttl": 600})
    assert resident_mib(registry) < idle + 25
    for group in range(groups):
        until(lambda: "id" in registry.get(f"/v1/match/g{group}/alice"), "the ring is built")
    assert resident_mib(registry) > idle + 100
    for_all("DELETE")
    until(lambda: resident_mib(registry) < idle + 25, "the memory is returned")
