# SPDX-License-Identifier: MIT
"""Work that is spread over rounds and threads, so that no group delays another, changes no answer."""

import json
import re
import resource
import struct
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from pathlib import Path

import pytest
from harness import assert_in_time, lists, raw, until
from harness.lists import binary, name, put, write_all
from rings import KEYS, owners, start, used

pytestmark = pytest.mark.threads

ETCD_SHOW_WAIT_S = 1.5  # After this time, a write that etcd has stored is confirmed in any case.


@contextmanager
def repeating(function):
    """Calls the function again and again on another thread."""
    stop = threading.Event()

    def repeat():
        while not stop.wait(0.005):
            function()

    with ThreadPoolExecutor(1) as pool:
        result = pool.submit(repeat)
        try:
            yield
        finally:
            stop.set()
        result.result()


@pytest.mark.realtime
@pytest.mark.both_backends
def test_lookups_show_what_was_confirmed_or_listed_while_many_tables_change(cluster):
    registry = start(cluster)
    groups = [f"g{i}" for i in range(8)]
    for group in groups:
        registry.put(group, "m0", weight=10000)
        assert set(owners(registry, group)) == {"m0"}

    def grow(group):
        for i in range(1, 5):
            began = time.monotonic()
            registry.put(group, f"m{i}", weight=10000, instance=1)
            seconds = time.monotonic() - began
            if f"m{i}" not in owners(registry, group):
                assert cluster.lease_store and seconds > ETCD_SHOW_WAIT_S, f"confirmed after {seconds:.3f} s"
                assert_in_time(seconds, ETCD_SHOW_WAIT_S)

    def list_and_look_up():
        for group in groups:
            assert set(registry.members(group)) <= set(owners(registry, group))

    with repeating(list_and_look_up), ThreadPoolExecutor(len(groups)) as pool:
        list(pool.map(grow, groups))


@pytest.mark.extended  # A group gets its table only at a high rate of lookups.
def test_a_table_that_jobs_patch_has_the_owners_of_a_scan(cluster):
    patched = start(cluster, placement="v2")
    scanned = start(cluster, "-max-ring-memory", "1MiB", placement="v2")
    for registry in patched, scanned:  # so many light members make the scans expensive, and the table cheap
        write_all(registry, [put("web", f"m{i}", weight=5000 if i < 30 else 1) for i in range(400)])
    client = cluster.enter(closing(raw.Connection(patched.port)))
    client.send(lists.PREFACE)
    keys = struct.pack("<H", 1024) + b"".join(b"\4\0%04d" % i for i in range(1024))

    def load():
        client.send(binary(lists.MATCH_MANY, name(b"web") + keys) * 16)
        assert {lists.read_frame(client)[0] for _ in range(16)} == {0}

    def answers(registry):
        in_zone = registry.request("POST", "/v1/match/web", {"keys": KEYS, "zone": "a"})
        return owners(registry, "web"), json.loads(in_zone.body)["owners"]

    with repeating(load):
        until(lambda: used(patched) > 0, "the busy group has a table")
        for i in range(6):
            for registry in scanned, patched:
                registry.put("web", f"m{i}", weight=6000, instance=1, meta={"zone": "ab"[i % 2]})
            during = answers(patched)
            patched.get("/v1/groups/web?shares=true")  # waits for the table
            assert during == answers(patched) == answers(scanned)


def test_the_table_of_descriptors_need_not_grow_under_load(cluster):
    registry = start(cluster, "-max-connections", 2000)
    size = int(re.search(r"FDSize:\s*(\d+)", Path(f"/proc/{registry.pid}/status").read_text())[1])
    assert size >= min(2000, resource.getrlimit(resource.RLIMIT_NOFILE)[1])
