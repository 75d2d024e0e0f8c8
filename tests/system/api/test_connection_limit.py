# SPDX-License-Identifier: MIT
"""One address cannot keep the others out, however it holds its connections. Nor can clients without a token."""

import contextlib
import json
import os
import resource
import select
import socket
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import lists, raw, until, until_equal
from harness.lists import binary, read_frame
from harness.raw import request
from probes import renew_on_new_connections, start_member

LIMIT = 24
HOG, OTHER = "127.0.0.2", "127.0.0.3"
LIVE = request(target=b"/livez")
HOLDS = {
    "silence": b"",
    "partial_request": LIVE[:-2],
    "idle_http": LIVE,
    "http2_magic": raw.MAGIC,
    "idle_http2": raw.PREFACE,
    "idle_binary": lists.PREFACE,
    "event_stream": request(b"Accept: text/event-stream", target=b"/v1/groups/registry-group"),
    "binary_watch": lists.PREFACE + binary(lists.WATCH, lists.name(b"web") + bytes(16)),
    "unread_replies": request(target=b"/openapi.json") * 100,
}


def start(cluster, workers, *options):
    return cluster.registry("-max-connections", LIMIT, "-workers", workers, "-stall-timeout", "10m", *options)


def connect(stack, registry, source, data):
    client = raw.Http1(registry.connect_tcp(source))
    stack.callback(client.close)
    client.send(data)
    return client


def is_closed(client):
    poll = select.poll()
    poll.register(client.socket, select.POLLRDHUP)
    return bool(poll.poll(0))


def counter(monitor, series):
    monitor.send(request(target=b"/metrics"))
    assert monitor.next() == "200"
    return int(monitor.body.split(b"\nregfast_%s " % series)[1].split()[0])


@pytest.fixture(scope="module", params=[1, 8])
def limited(module_cluster, request):
    registry = start(module_cluster, request.param)
    with contextlib.closing(raw.Http1(registry.port)) as monitor:
        yield registry, monitor


@pytest.mark.both_engines
@pytest.mark.parametrize("kind", HOLDS)
def test_the_address_with_most_connections_loses_one(limited, kind):
    registry, monitor = limited
    until(lambda: counter(monitor, b"connections_open") == 1)
    evicted = counter(monitor, b'connections_closed_total{reason="evicted"}')
    with contextlib.ExitStack() as stack:
        for count in range(2, LIMIT + 1):
            connect(stack, registry, HOG, HOLDS[kind])
        until(lambda: counter(monitor, b"connections_open") == count)
        assert connect(stack, registry, HOG, LIVE).next() == "closed"
        for count in 1, 2, 3:
            assert connect(stack, registry, f"127.0.1.{count}", LIVE).next() == "200"
            until(lambda: counter(monitor, b'connections_closed_total{reason="evicted"}') == evicted + count)
            until(lambda: counter(monitor, b"connections_open") == LIMIT)
    registry.wait_for(rf"warn connection_evicted from={HOG}:\d+ .*-max-connections")


@pytest.mark.threads
@pytest.mark.both_engines
def test_a_worker_without_connections_has_another_evict(cluster):
    registry = start(cluster, 16, "-max-connections", 17)  # so some worker has two
    for _ in range(5):
        with contextlib.ExitStack() as stack:
            hogs = []
            while len(hogs) < 17:  # those of the last round may still count
                hogs.append(until(lambda: (client := connect(stack, registry, HOG, LIVE)).next() == "200" and client))
            assert connect(stack, registry, OTHER, LIVE).next() == "200"
            until(lambda: any(map(is_closed, hogs)))


def test_idle_connections_go_before_watches_and_eviction_ends_at_equal_shares(cluster):
    registry = start(cluster, 1)
    with contextlib.ExitStack() as stack:
        watchers = [connect(stack, registry, HOG, HOLDS["binary_watch"]) for _ in range(LIMIT // 2)]
        for watcher in watchers:
            read_frame(watcher)
        idle = [connect(stack, registry, HOG, LIVE) for _ in range(LIMIT // 2)]
        assert {client.next() for client in idle} == {"200"}
        for _ in idle:
            assert connect(stack, registry, OTHER, LIVE).next() == "200"
        assert {client.next() for client in idle} == {"closed"}
        assert connect(stack, registry, OTHER, LIVE).next() == "closed"
        assert not any(map(is_closed, watchers))


@pytest.mark.both_engines
def test_a_connection_that_does_not_begin_its_protocol_is_closed(cluster):
    registry = cluster.registry("-stall-timeout", "200ms")
    with contextlib.ExitStack() as stack:
        http2 = raw.Http2(registry.port, raw.MAGIC)
        stack.callback(http2.close)
        beginnings = [
            b"",
            b"P",
            b"GET ",
            b"GET / HTTP/1.1\r\n",
            raw.MAGIC[:-1],
            raw.PREFACE[: len(raw.MAGIC) + 9],
            lists.PREFACE[:-1],
        ]
        for client in [connect(stack, registry, HOG, data) for data in beginnings]:
            until(lambda: is_closed(client))
        assert (http2.next(), http2.next()) == ("goaway ENHANCE_YOUR_CALM", "closed")


# ---- with tokens ----

TOKENLESS = HOLDS | {
    "partial_handshake": b"\x16\x03\x01",
    "unknown_token": request(b"Authorization: Bearer rft_unknown", target=b"/livez"),
}
SOURCES = {
    "the_members_address": lambda number: "127.0.0.1",
    "another_address": lambda number: HOG,
    "many_addresses": lambda number: f"127.0.{1 + number // 250}.{1 + number % 250}",
}


def start_secured(cluster, workers, *options):
    secure = cluster.secure(name=f"secure-{len(cluster.secures)}")
    secure.add("anonymous", "read:*")
    return start(cluster, workers, *secure.options, "-plaintext", "allow", *options)


def metric_over(holder, registry, series):
    """Reads a metric without a further connection."""
    holder.request("GET", "/metrics", headers=registry.secure.header())
    return int(holder.getresponse().read().decode().split(f"\nregfast_{series} ")[1].split()[0])


def is_held(connection):
    return not select.select([connection.sock], [], [], 0)[0]


@pytest.fixture(scope="module", params=[1, pytest.param(4, marks=pytest.mark.extended)])
def secured(module_cluster, request):
    """A registry, and the connections that hold its leases."""
    registry = start_secured(module_cluster, request.param)
    return registry, [registry.hold("web", f"held-{number}") for number in range(LIMIT // 3)]


@pytest.mark.threads
@pytest.mark.both_engines
@pytest.mark.parametrize("source", SOURCES)
def test_connections_without_a_token_make_room_for_members(secured, source):
    registry, holders = secured
    for kind, data in TOKENLESS.items():
        until(lambda: metric_over(holders[0], registry, "connections_open") == len(holders))
        accepted = metric_over(holders[0], registry, "connections_accepted_total")
        with contextlib.ExitStack() as stack:
            for number in range(LIMIT):
                connect(stack, registry, SOURCES[source](number), data)
            until(lambda: metric_over(holders[0], registry, "connections_accepted_total") == accepted + LIMIT, kind)
            until(
                lambda: metric_over(holders[0], registry, "connections_open") <= LIMIT + 4, kind
            )  # one more for each worker
            assert registry.try_put("web", "new").status == 200, kind
            assert all(map(is_held, holders)), kind


@pytest.mark.parametrize("source", SOURCES)
def test_a_handshake_is_no_token_and_every_protocol_gets_a_place(cluster, source):
    registry = start_secured(cluster, 1)
    holders = [registry.hold("web", f"held-{number}") for number in range(4)]
    for number in range(2 * LIMIT):
        cluster.enter(registry.secure.wrap(registry.connect_tcp(SOURCES[source](number))))
    renew_on_new_connections(registry, 600)
    assert all(map(is_held, holders))


@pytest.mark.realtime
@pytest.mark.parametrize("kind", ["idle_http", "silence", "partial_handshake"])
def test_members_that_connect_together_do_not_evict_each_other(cluster, kind):
    registry = start_secured(cluster, 1)
    stack = cluster.enter(contextlib.ExitStack())
    for number in range(LIMIT):
        connect(stack, registry, SOURCES["many_addresses"](number), TOKENLESS[kind])
    time.sleep(2.5)  # then they are no longer new
    members = [connect(stack, registry, "127.0.0.1", b"") for _ in range(LIMIT // 3)]
    assert registry.try_put("web", "new").status == 200
    assert not any(map(is_closed, members))


@pytest.mark.parametrize("kind", ["silence", "idle_http"])
def test_one_address_does_not_displace_anonymous_watches(cluster, kind):
    registry = start_secured(cluster, 1)
    stack = cluster.enter(contextlib.ExitStack())
    watchers = [connect(stack, registry, OTHER, HOLDS["binary_watch"]) for _ in range(4)]
    for watcher in watchers:
        read_frame(watcher)
    hogs = [connect(stack, registry, HOG, HOLDS[kind]) for _ in range(3 * LIMIT)]
    until(lambda: sum(map(is_closed, hogs + watchers)) == 2 * LIMIT + len(watchers))
    assert not any(map(is_closed, watchers))


def test_a_client_with_a_token_leaves_a_few_places_to_others(cluster):
    registry = start_secured(cluster, 1)
    stack = cluster.enter(contextlib.ExitStack())
    holders = [registry.hold("web", f"held-{number}") for number in range(LIMIT)]
    for number in range(LIMIT):
        assert connect(stack, registry, SOURCES["many_addresses"](number), LIVE).next() == "200"
    until(lambda: sum(map(is_held, holders)) == LIMIT - 2)


@pytest.mark.unsanitized  # a sanitizer needs descriptors of its own
def test_connections_without_a_token_yield_their_descriptors(cluster):
    registry = start_secured(cluster, 1, "-max-connections", 1000, "-io", "epoll")  # io_uring would keep the old limit
    stack = cluster.enter(contextlib.ExitStack())
    holder = registry.hold("web", "held")
    count = len(os.listdir(f"/proc/{registry.pid}/fd")) + 40
    resource.prlimit(registry.pid, resource.RLIMIT_NOFILE, (count, count))
    for _ in range(60):
        assert connect(stack, registry, HOG, LIVE).next() == "200"
    assert registry.try_put("web", "new").status == 200 and is_held(holder)
    registry.wait_for("accept_paused")


@pytest.mark.realtime
def test_the_lease_of_an_evicted_holder_lasts_another_ttl(cluster):
    registry = start(cluster, 1, "-allow-leases", "-max-connections", 2)
    holders = {name: registry.hold("web", name, ttl=5) for name in ("evicted", "silent")}
    time.sleep(3)
    with contextlib.ExitStack() as stack:
        assert connect(stack, registry, OTHER, LIVE).next() == "200"
    until(lambda: not any(map(is_held, holders.values())))
    # Each new connection could find the limit reached, if the registry has not yet seen the close of the previous one.
    with contextlib.ExitStack() as stack:
        monitor = connect(stack, registry, OTHER, b"")

        def state(name):
            monitor.send(request(target=b"/v1/groups/web/members/" + name))
            assert monitor.next() == "200"
            return json.loads(monitor.body)["state"]

        until(lambda: state(b"silent") == "failed")
        assert state(b"evicted") == "alive"


@pytest.mark.realtime
@pytest.mark.parametrize("source", ["many_addresses", pytest.param("the_members_address", marks=pytest.mark.full)])
def test_no_lease_expires_while_connections_without_a_token_fill_every_port(cluster, source):
    limit, ttl = 100, 9
    registries = cluster.registries(
        3, *cluster.secure().options, "-max-connections", limit, "-workers", 2, "-dns", f"{cluster.ip}:0"
    )
    for number in range(16):
        start_member(cluster, registries[number % 3], f"held-{number}", ttl)
    until_equal(lambda: registries[0].try_put("web", "unheld", ttl=ttl).status, 200)
    before = registries[0].members("web")

    targets = []
    for registry in registries:
        gossip_ip, gossip_port = registry.gossip.split(":")
        dns_port = registry.wait_for(r"dns addr=\S+:(\d+)")[1]
        targets += [
            ((registry.ip, registry.port), LIVE),
            ((gossip_ip, int(gossip_port)), b""),
            ((cluster.ip, int(dns_port)), b""),
        ]
    resource.setrlimit(resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2)
    clients = {}

    def fill(address, data):
        for number in range(3 * limit):
            old = clients.get((address, number))
            if old and not is_closed(old):
                continue
            if old:
                old.close()
            clients[address, number] = raw.Connection(
                socket.create_connection(address, source_address=(SOURCES[source](number), 0))
            )
            clients[address, number].send(data)

    def flood():
        """Has its own thread, because one pass over all ports can take longer than the TTL on a busy host."""
        end = time.monotonic() + 2 * ttl
        while time.monotonic() < end:
            for target in targets:
                fill(*target)
            time.sleep(0.5)

    try:
        with ThreadPoolExecutor(1) as pool:
            flooding = pool.submit(flood)
            while not flooding.done():
                time.sleep(ttl / 6)
                with contextlib.suppress(OSError):
                    registries[0].try_put("web", "unheld", ttl=ttl)
        flooding.result()
    finally:
        for client in clients.values():
            client.close()
    time.sleep(1)  # for the registries to see these connections end
    after = registries[0].members("web")
    expired = [name for name in before if after[name] != before[name]]
    assert len(before) == 17 and not expired, f"{len(expired)} of {len(before)} leases expired"
    assert registries[0].metric('connections_closed_total{reason="evicted"}') > limit
