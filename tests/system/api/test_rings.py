# SPDX-License-Identifier: MIT
"""Placements that need a table: waiting for it, its budget, and the members that exceed it. test_scans.py covers v2."""

import json
import re
import signal
import socket
import struct
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest
from harness import lists, raw, refuses, until
from harness.lists import binary, name, put, write_all
from rings import KEYS, lease, owners, start, used

HEAVY = 30000  # points: two such rings fit 1 MiB, and three do not
LARGE = 5  # members of weight 65535 whose ring is built by a job


def has_ring(registry, group):
    return "share" in registry.get(f"/v1/groups/{group}")["members"][0]


def dns_query(text):
    return struct.pack(">6H", 1, 0, 1, 0, 0, 0) + b"".join(map(name, text.encode().split(b"."))) + b"\0\0\1\0\1"


def test_lists_watches_and_metrics_build_no_ring(cluster):
    registry = start(cluster, "-dns", "127.0.0.1:0")
    write_all(registry, [put("web", f"m{i}") for i in range(3)])
    for path in "/v1/groups", "/v1/groups/web", "/v1/groups/web/members/m0", "/members?group=web", "/metrics":
        assert registry.request("GET", path).status == 200
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.settimeout(60)
        client.sendto(dns_query("web.regfast"), ("127.0.0.1", int(re.search(r"dns addr=\S+:(\d+)", registry.log())[1])))
        assert client.recv(1232)[3] & 15 == 0
    assert used(registry) == 0 and not has_ring(registry, "web")
    version = registry.get("/v1/groups/web")["version"]
    assert sum(member["share"] for member in registry.get("/v1/groups/web?shares=true")["members"]) == pytest.approx(
        1, abs=1e-4
    )
    assert used(registry) > 0 and has_ring(registry, "web")
    assert registry.get("/v1/groups/web")["version"] == version


@pytest.mark.both_engines
@pytest.mark.parametrize("count", [1, LARGE])
def test_the_first_lookup_of_every_protocol_waits_for_the_ring(cluster, count):
    registry = start(cluster, "-dns", "127.0.0.1:0")
    dns = ("127.0.0.1", int(re.search(r"dns addr=\S+:(\d+)", registry.log())[1]))
    groups = "match many owners http legacy connect grpc udp tcp cli".split()
    write_all(registry, [put(group, f"m{i}", weight=65535) for group in groups for i in range(count)])

    for group, operation, payload in (
        (b"match", lists.MATCH, b"k"),
        (b"many", lists.MATCH_MANY, b"\1\0\1\0k"),
        (b"owners", lists.OWNERS, b"\1\0k"),
    ):
        client = cluster.enter(closing(raw.Connection(registry.port)))
        client.send(lists.PREFACE + binary(operation, name(group) + payload) * 3000 + binary(lists.PING, b"last"))
        client.socket.shutdown(socket.SHUT_WR)
        assert {lists.read_frame(client)[0] for _ in range(3000)} == {0}
        assert lists.read_frame(client) == (0, b"last")

    client = cluster.enter(closing(raw.Http1(registry.port)))
    client.send(raw.request(target=b"/v1/match/http/k") * 1000)  # more than a connection buffers behind a long poll
    client.socket.shutdown(socket.SHUT_WR)
    assert {client.next() for _ in range(1000)} == {"200"}
    assert registry.get("/match?group=legacy&key=k")["code"] == 0
    assert registry.request("POST", "/R/Match", '{"group":"connect","key":"k"}').status == 200

    grpc = cluster.enter(closing(raw.Http2(registry.port).settle()))
    grpc.send(raw.headers(raw.grpc_block(b"/regfast.v1.Registry/Match"), 1, 0))
    grpc.upload(1, raw.message(b"\x0a\x04grpc\x12\x01k"))
    assert grpc.next() == "grpc 0"

    def ask(kind, query):
        with socket.socket(type=kind) as client:
            client.settimeout(60)
            client.connect(dns)
            client.send(query)
            return client.recv(2000).endswith(socket.inet_aton("10.0.0.1"))

    query = dns_query("k.tcp.regfast")
    # A query waits for only 2 s, which a sanitizer on a busy machine may exceed.
    for kind, message in (
        (socket.SOCK_DGRAM, dns_query("k.udp.regfast")),
        (socket.SOCK_STREAM, struct.pack(">H", len(query)) + query),
    ):
        assert ask(kind, message) or (count == LARGE and until(lambda: ask(kind, message)))
    until(lambda: registry.regfast("match", "cli", "k", code=None).returncode == 0)


@pytest.mark.both_engines
def test_a_registry_that_stops_answers_the_lookups_that_wait_for_rings(cluster):
    registry = start(cluster)
    write_all(registry, [put(group, f"m{i}", weight=65535) for group in ("http", "binary") for i in range(LARGE)])
    http, client = (cluster.enter(closing(kind(registry.port))) for kind in (raw.Http1, raw.Connection))
    http.send(raw.request(target=b"/livez"))
    client.send(lists.PREFACE + binary(lists.PING))
    assert (http.next(), lists.read_frame(client)) == ("200", (0, b""))
    client.send(binary(lists.MATCH, name(b"binary") + b"k") + binary(lists.PING, b"last"))
    http.send(raw.request(target=b"/v1/match/http/k"))
    registry.send_signal(signal.SIGTERM)
    assert (http.next(), lists.read_frame(client)[0], lists.read_frame(client)) == ("200", 0, (0, b"last"))
    http.close()
    client.close()
    assert registry.wait() == 0


@pytest.mark.both_engines
def test_a_connection_keeps_its_lease_and_its_watch_while_a_lookup_waits(cluster):
    registry = start(cluster)
    write_all(registry, [put("large", f"m{i}", weight=65535) for i in range(LARGE)] + [put("web", "a")])
    client = cluster.enter(closing(raw.Connection(registry.port)))
    held = (
        name(b"web") + name(b"held") + struct.pack("<Q", 1) + name(b"h:80") + struct.pack("<QBHHH15x", 1, 1, 0, 600, 0)
    )
    client.send(
        lists.PREFACE
        + binary(lists.WATCH, name(b"web") + bytes(16))
        + binary(lists.REGISTER, held)
        + binary(lists.MATCH, name(b"large") + b"k")
        + binary(lists.PING, b"last")
    )
    assert lease(registry, "web", "other").status == 200
    received = b""
    while not all(word in received for word in (b"last", b"held", b"other")):
        status, payload = lists.read_frame(client)
        assert status == 0
        received += payload
    assert registry.alive("web") == {"a", "held", "other"}


def test_the_least_recently_used_ring_is_dropped_and_built_again(cluster):
    registry = start(cluster, "-max-ring-memory", "1MiB")
    write_all(registry, [put(group, "m", weight=HEAVY) for group in "abc"])
    for group in "abac":
        assert owners(registry, group) == ["m"] * len(KEYS)
    assert [has_ring(registry, group) for group in "abc"] == [True, False, True]
    assert registry.metric('reply_cache_total{reply="ring",result="miss"}') == 3
    assert used(registry) <= registry.metric('ring_memory_bytes{kind="max"}') == 1 << 20


def test_the_log_a_metric_and_doctor_name_the_option_when_rings_evict_each_other(cluster):
    registry = start(cluster, "-max-ring-memory", "1MiB")
    write_all(registry, [put(group, "m", weight=HEAVY) for group in "abc"])

    def findings():
        report = json.loads(registry.regfast("doctor", "-json", "-wait", "0", code=None).stdout)
        return [finding for finding in report["findings"] if finding["check"] == "ring_memory"]

    for group in "abc":  # evicting a ring that is not needed again is harmless
        owners(registry, group)
    assert not has_ring(registry, "a")
    misses = 'reply_cache_total{reply="ring",result="miss"}'
    first_misses = registry.metric(misses)
    assert findings() == []

    for group in "abc":
        owners(registry, group)
    assert registry.metric(misses) >= first_misses + 3
    assert json.loads(registry.regfast("info", "-json").stdout)["ring_rebuilds"] == 3
    assert re.search(rb"HELP regfast_reply_cache_total .*-max-ring-memory", registry.request("GET", "/metrics").body)
    registry.wait_for("warn rings_evicted rebuilds=1 max_bytes=1048576 .*raise -max-ring-memory")
    [finding] = findings()
    assert (finding["severity"], finding["runbook"]) == ("warning", "RegfastRingsEvicted")
    assert "-max-ring-memory" in finding["advice"]


def test_lookups_succeed_when_their_rings_do_not_fit_together(cluster):
    registry = start(cluster, "-max-ring-memory", "1MiB", "-workers", "2")
    write_all(registry, [put(f"g{i}", "m", weight=65535) for i in range(6)])
    with ThreadPoolExecutor(6) as pool:
        assert list(pool.map(lambda i: owners(registry, f"g{i % 6}"), range(30))) == [["m"] * len(KEYS)] * 30
    assert used(registry) <= 1 << 20


def test_only_a_put_that_makes_one_ring_too_large_is_refused(cluster):
    registry = start(cluster, "-max-ring-memory", "1MiB")
    assert [lease(registry, group, "a", weight=50000).status for group in "wxyz"] == [200] * 4
    assert lease(registry, "w", "b", weight=20000).status == 200
    before = registry.get("/v1/groups/w")
    for member in "b", "c":  # a change, and a new member
        refusal = lease(registry, "w", member, weight=40000)
        assert refusal.status == 429 and b"allowed 1.00; use smaller weights, or raise -max-ring-memory" in refusal.body
    assert registry.get("/v1/groups/w") == before


def test_an_unhealthy_member_is_refused_if_the_ring_has_no_room_for_its_recovery(cluster):
    registry = start(cluster, "-max-ring-memory", "1MiB")
    assert lease(registry, "w", "a", weight=50000).status == 200
    assert lease(registry, "w", "b", weight=40000, healthy=False).status == 429
    assert lease(registry, "w", "b", weight=20000, healthy=False).status == 200


def test_registries_leave_out_the_same_members_whenever_they_came(cluster):
    first = start(cluster, "-max-ring-memory", "1MiB")
    services = {}
    for member in "cba":
        services[member] = first.service("web", member, f"{member}:80", "-weight", str(HEAVY))
    second = start(cluster, "-max-ring-memory", "1MiB", join=first)
    for registry in first, second:
        registry.await_alive("a", "b", group="web")
        assert "c" not in registry.states("web")
    assert "group_too_large group='web' omitted_count=1" in first.log()
    foretold = owners(first, "web", "?without=a")
    assert owners(second, "web") == owners(first, "web") and set(foretold) == {"b", "c"}
    services["a"].stop()
    for registry in first, second:
        registry.await_alive("b", "c", group="web")
        assert owners(registry, "web") == foretold


def test_any_number_of_placements_gives_all_registries_the_same_owners(cluster):
    first = start(cluster)
    specs = "crc32 nginx ketama haproxy ring_hash uhashring ketama_plain ketama:npm v2 v2".split()
    assert {lease(first, "web", f"m{i}", placement=spec).status for i, spec in enumerate(specs)} == {200}
    second = start(cluster, join=first)
    until(lambda: owners(second, "web") == owners(first, "web"), "both have the same owners")
    assert second.get("/v1/groups/web")["placement"] == "v2"


def test_without_foretells_a_departure_that_changes_the_placement(cluster):
    registry = start(cluster)
    for i, spec in enumerate(["v2", "v2", "nginx"]):
        assert lease(registry, "web", f"m{i}", placement=spec).status == 200
    foretold = owners(registry, "web", "?without=m0")
    assert registry.request("DELETE", "/v1/groups/web/members/m0?instance=1").status == 200
    assert registry.get("/v1/groups/web")["placement"] == "nginx"
    assert owners(registry, "web") == foretold


@pytest.mark.parametrize("placement", ["v2", "crc32"])
def test_without_the_last_healthy_member_the_unhealthy_ones_get_its_keys(cluster, placement):
    registry = start(cluster, placement=placement)
    registry.service("web", "healthy", "healthy:80")
    assert owners(registry, "web", "?without=healthy") == 404
    registry.service("web", "never", "127.0.0.1:1", "-check", "tcp")
    assert owners(registry, "web", "?without=healthy") == 404
    registry.failing_service("web", "failing")
    assert set(owners(registry, "web")) == {"healthy"}
    assert set(owners(registry, "web", "?without=healthy")) == {"failing"}


def test_without_builds_a_ring_once_per_version_and_not_the_groups_own(cluster):
    registry = start(cluster)
    write_all(registry, [put("web", f"m{i}", placement="ketama", addr=f"m{i}:80") for i in range(50)])
    client = cluster.enter(closing(raw.Http1(registry.port)))
    for version in 1, 2:
        client.send(raw.request(target=b"/v1/match/web/k?without=m1") * 40)
        assert {client.next() for _ in range(40)} == {"200"}
        assert registry.metric('reply_cache_total{reply="ring",result="miss"}') == version
        assert lease(registry, "web", "new", placement="ketama").status == 200
    assert not has_ring(registry, "web")


@pytest.mark.parametrize("value", ["1000KiB", "64", "1.5GiB", "-1M", "1XB", "99999999999999999999G"])
def test_a_bad_budget_is_refused(build, value):
    refuses(
        2,
        f"-max-ring-memory '{value}': expected a whole number with KiB, MiB or GiB, allowed 1MiB..1024GiB",
        build.registry,
        "-config",
        "none",
        "-check-config",
        f"-max-ring-memory={value}",
    )
