# SPDX-License-Identifier: MIT
"""One address cannot keep the others out, however it holds its connections."""
import contextlib
import select

import lists
import pytest
import raw
from harness import until
from lists import binary, read_frame
from raw import request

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
        beginnings = [b"", b"P", b"GET ", b"GET / HTTP/1.1\r\n", raw.MAGIC[:-1], raw.PREFACE[:len(raw.MAGIC) + 9], lists.PREFACE[:-1]]
        for client in [connect(stack, registry, HOG, data) for data in beginnings]:
            until(lambda: is_closed(client))
        assert (http2.next(), http2.next()) == ("goaway ENHANCE_YOUR_CALM", "closed")
