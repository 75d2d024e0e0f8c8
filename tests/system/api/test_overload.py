# SPDX-License-Identifier: MIT
"""While other clients take a registry's buffers, it renews leases, and answers probes and scrapes."""

import itertools
import json
import os
import sys
import time
from pathlib import Path

import pytest
from harness import lists, until
from probes import renew_on_new_connections, start_member
from protocols import Client


def start(cluster, is_secured, *options):
    secure = cluster.secure() if is_secured else None
    registry = cluster.registry(*options, *(secure.options if secure else ["-allow-leases"]))
    if not secure:
        lists.write_all(registry, [lists.put("big", f"m{i}", meta={"pad": "x" * 3000}) for i in range(300)])
    return registry


def start_load(cluster, registry, kind, count):
    return cluster.start(
        sys.executable,
        Path(__file__).with_name("loads.py"),
        kind,
        registry.port,
        count,
        env={"PYTHONPATH": os.pathsep.join(sys.path)},
    )


@pytest.mark.parametrize(
    "kind, count, is_secured",
    [
        ("unfinished_streams", 4, True),
        ("unfinished_streams", 60, False),
        ("pipelined_lookups", 250, False),
        ("unread_lists", 150, False),
        ("slow_watchers", 200, False),
    ],
)
def test_readers_are_shed_before_renewals(cluster, kind, count, is_secured):
    registry = start(cluster, is_secured, "-workers", "1", "-max-buffer-memory", "8MiB")
    load = start_load(cluster, registry, kind, count)
    until(lambda: registry.metric('worker_events_total{event="memory_shortage"}'), "the shortage is counted")
    for _ in range(3):
        renew_on_new_connections(registry, 600)
        registry.metric("ready")
    start_member(cluster, registry, "binary", 600).stop()
    assert load.running()
    load.kill()
    registry.wait_for("memory_shortage worker=0")


def test_scrapes_are_not_shed_for_the_replies_of_one_round(cluster):
    """These replies fill the buffers although their clients read them at once."""
    registry = start(cluster, False, "-workers", "1", "-max-buffer-memory", "8MiB")
    load = start_load(cluster, registry, "pipelined_lookups", 100)
    load.wait_for("connected")
    for _ in range(60):
        registry.metric("ready")
    assert load.running()
    load.kill()


def test_clients_without_a_token_leave_most_buffers_to_the_others_and_doctor_tells(cluster):
    registry = start(cluster, True, "-workers", "1", "-max-buffer-memory", "8MiB")
    load = start_load(cluster, registry, "unfinished_streams", 10)
    client = Client(registry.connect, registry.secure.token())
    while registry.metric('connections_closed_total{reason="buffer_limit"}') < 30:
        # A watch is the first request that a registry refuses as its buffers fill.
        assert client.http1("GET", "/v1/groups/web", b"", (b"accept", b"text/event-stream")).code == "ok"
        assert load.running()
    load.kill()
    findings = json.loads(registry.regfast("doctor", "-json", code=None).stdout)["findings"]
    assert ("memory", "RegfastMemoryShortage") in {(finding["check"], finding.get("runbook")) for finding in findings}


def keep_leases_under_load(cluster, kind, count, is_secured):
    """Checks for 100 s that no lease expires, with default options. Returns the number of shortages."""
    registry = start(cluster, is_secured)
    members = [start_member(cluster, registry, f"held-{i}", 9) for i in range(4)]
    load = start_load(cluster, registry, kind, count)
    begin, slowest = time.monotonic(), 0
    for turn in itertools.takewhile(lambda _: time.monotonic() - begin < 100, itertools.count(1)):
        before = time.monotonic()
        renew_on_new_connections(registry, 9)
        registry.metric("ready")
        slowest = max(slowest, time.monotonic() - before)
        time.sleep(max(0, begin + 3 * turn - time.monotonic()))
    assert load.running() and all(member.running() for member in members)
    assert registry.metric('member_exits_total{group="web",reason="expired"}') == 0
    shortages = registry.metric('worker_events_total{event="memory_shortage"}')
    print(f"\n{kind}: {shortages} shortages; the slowest round of renewals and probes took {slowest:.1f} s")
    load.kill()
    return shortages


@pytest.mark.serial
@pytest.mark.unsanitized
@pytest.mark.realtime
@pytest.mark.parametrize(
    "kind, count, is_secured",
    [
        ("unfinished_streams", 100, True),
        ("unfinished_streams", 100, False),
        ("unread_lists", 6000, False),
        ("slow_watchers", 9000, False),
    ],
)
def test_no_lease_expires_with_default_options(cluster, kind, count, is_secured):
    assert keep_leases_under_load(cluster, kind, count, is_secured) > 0


@pytest.mark.serial
@pytest.mark.unsanitized
@pytest.mark.realtime
@pytest.mark.both_engines
def test_no_lease_expires_among_pipelining_clients(cluster, engine):
    shortages = keep_leases_under_load(cluster, "pipelined_lookups", 500, False)
    # With epoll, most requests wait in the kernel, so 500 clients fill only small buffers, as in the first test.
    assert shortages > 0 or engine == "epoll"
