# SPDX-License-Identifier: MIT
"""How long a good client waits beside hostile ones.

    python3 -m pytest -qs bench/measurements/measure_hostile.py

Run it on a quiet machine, with a release build. The registry has one worker on a CPU of its own. The good client asks by
HTTP/1.1 and checks each answer. It pauses 1 ms between lookups, and a slow answer also counts for the lookups that it has
delayed. The hostile clients share its CPU, and run only while it is idle. A case fails if its p99 has more than doubled.
"""

import contextlib
import itertools
import multiprocessing
import os
import resource
import select
import socket
import time

import pytest
from harness import hostile_inputs as inputs
from harness import raw
from harness.hostile import LARGE, OWNER, memory_mib
from harness.raw import block, frame, headers, request, streams, u32

SECONDS, PAUSE, CROWD = 2, 0.001, 5000


def pour(port, pieces):
    """Sends as fast as the server takes it, and drops the replies."""
    with socket.create_connection(("127.0.0.1", port)) as peer, contextlib.suppress(ConnectionError):
        peer.setblocking(False)
        for rest in map(memoryview, pieces):
            while rest:
                can_read, can_write, _ = select.select([peer], [peer], [])
                if can_read and not peer.recv(65536):
                    return
                if can_write:
                    rest = rest[peer.send(rest[:16384]) :]


def flood(first, more):
    def run(port, ready):
        ready.set()
        while True:
            pour(port, itertools.chain([first], itertools.repeat(more * (16384 // len(more) + 1))))

    return run


def flood_of_streams(make):
    def run(port, ready):
        data = raw.PREFACE + b"".join(map(make, streams(200000)))
        ready.set()
        while True:
            pour(port, [data])

    return run


def each_of(first, *tables):
    def run(port, ready):
        ready.set()
        for data, _ in itertools.cycle(row for table in tables for row in table.values()):
            pour(port, [first, data[:65536]])
            time.sleep(PAUSE)

    return run


def crowd(first, more=b""):
    """Clients that never read. Each sends `more` once a second."""

    def run(port, ready):
        clients = [raw.Connection(port, 4096) for _ in range(CROWD)]
        for client in clients:
            client.send(first)
        time.sleep(4)  # the registry answers until their buffers are full
        ready.set()
        for client in itertools.cycle(clients):
            client.send(more)
            time.sleep(1 / CROWD)

    return run


GET = block()
KINDS = {
    "http1_malformed": each_of(b"", inputs.HTTP1_FATAL, inputs.HTTP1),
    "http1_pipeline": flood(b"", request()),
    "http1_head_of_metrics": flood(b"", request(method=b"HEAD", target=b"/metrics")),
    "http1_huge_headers": flood(b"", request(*[b"X: " + b"a" * 1000] * 30)),
    "http1_tiny_chunks": flood(inputs.post(inputs.CHUNKED), b"1\r\na\r\n"),
    "http1_json_of_many_objects": flood(b"", inputs.HTTP1["json_of_many_objects"][0]),
    "http1_5000_slow_heads": crowd(b"GET /", b"a"),
    "http1_5000_do_not_read": crowd(request(target=LARGE) * 20),
    "http2_malformed": each_of(raw.PREFACE, inputs.HTTP2),
    "http2_pings": flood(raw.PREFACE, frame(raw.PING, 0, 0, bytes(8))),
    "http2_settings": flood(raw.PREFACE, raw.setting(raw.INITIAL_WINDOW, 100)),
    "http2_continuations": flood(raw.PREFACE + inputs.HALF_HEAD, frame(raw.CONTINUATION, 0, 1)),
    "http2_empty_data": flood(raw.PREFACE + inputs.OPEN, frame(raw.DATA, 0, 1)),
    "http2_rapid_reset": flood_of_streams(lambda i: headers(GET, i) + frame(raw.RST_STREAM, 0, i, u32(8))),
    "http2_5000_zero_windows": crowd(raw.PREFACE + inputs.NO_WINDOW + b"".join(headers(GET, i) for i in streams(20))),
    "http2_5000_do_not_read": crowd(raw.PREFACE + b"".join(headers(block(LARGE), i) for i in streams(20))),
}


def latency_us(client):
    """The median and the 99th percentile."""
    times, data = [], request()
    end = time.monotonic() + SECONDS
    while (begin := time.monotonic()) < end:
        client.send(data)
        client.is_at_end()
        took = time.monotonic() - begin
        assert (client.next(), client.body) == ("200", OWNER)
        times += [took - i * PAUSE for i in range(int(took / PAUSE) + 1)]
        time.sleep(PAUSE)
    times.sort()
    return times[len(times) // 2] * 1e6, times[len(times) * 99 // 100] * 1e6


@pytest.mark.parametrize("kind", KINDS)
def test_latency(cluster, kind):
    resource.setrlimit(resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2)
    cpus = sorted(os.sched_getaffinity(0))
    cluster.defer(os.sched_setaffinity, 0, cpus)
    os.sched_setaffinity(0, cpus[:1])
    registry = cluster.registry("-workers", "1", "-stall-timeout", "60s")
    os.sched_setaffinity(0, cpus[-1:])
    registry.service("web", "web-1", "10.0.0.1:80")
    client = raw.Http1(registry.port)
    cluster.defer(client.close)
    alone = latency_us(client)
    ready = multiprocessing.Event()
    hostile = multiprocessing.get_context("fork").Process(target=KINDS[kind], args=(registry.port, ready))
    hostile.start()
    cluster.defer(hostile.kill)
    assert ready.wait(60)
    os.sched_setscheduler(hostile.pid, os.SCHED_IDLE, os.sched_param(0))
    beside = latency_us(client)
    assert hostile.is_alive()
    print(
        f"\n{kind}: p50 and p99 alone {alone[0]:.0f} and {alone[1]:.0f} us, beside {beside[0]:.0f} and {beside[1]:.0f} us,"
        f" peak {memory_mib(registry, 'VmHWM'):.0f} MiB"
    )
    hostile.kill()
    registry.kill()
    assert beside[1] <= 2 * alone[1]
