# SPDX-License-Identifier: MIT
"""How long a lookup waits during a flood of other requests, and what a change costs for each watch and long poll.

    python3 -m pytest -qs bench/measurements/measure_turns.py

Use a release build. The registry has one worker. A wait is the CPU time that the worker uses between a lookup and its
reply. The client shares the worker's CPU at a higher priority, so it reads that time as soon as the reply is sent.
"""

import contextlib
import itertools
import json
import multiprocessing
import os
import resource
import selectors
import statistics
import struct
import time
from pathlib import Path

import pytest
from harness import lists, raw, until
from harness.lists import binary, name, put, write_all
from harness.raw import block, frame, headers, request, streams

SECONDS, WAIT_MS_MAX = 1.5, 10


def threads(registry, *names):
    return [
        task for task in Path(f"/proc/{registry.pid}/task").iterdir() if (task / "comm").read_text().strip() in names
    ]


def cpu_ns(tasks):
    return sum(int((task / "schedstat").read_text().split()[0]) for task in tasks)


def start(cluster):
    resource.setrlimit(resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2)
    return cluster.registry("-allow-leases", "-workers", "1", "-busy-poll", "0")


@pytest.fixture(scope="module")
def registry(module_cluster):
    registry = start(module_cluster)
    write_all(registry, [put("web", "web-1")])
    write_all(registry, [put("big", f"m{i}", weight=1) for i in range(65535)])
    write_all(registry, [put("meta", f"m{i}", meta={"pad": "<" * 4000}) for i in range(1000)])
    write_all(registry, [put("skewed", f"m{i}", weight=65535 if i < 100 else 1) for i in range(1200)])
    write_all(registry, [put("ketama", f"m{i}", addr=f"10.0.0.1:{i + 1}", placement="ketama") for i in range(400)])
    write_all(
        registry,
        [
            put("hashed", f"m{i}", addr=f"10.0.0.1:{i + 1}", placement="nginx", weight=400 if i < 100 else 1)
            for i in range(1100)
        ],
    )
    write_all(registry, [put(f"g{i}", "m") for i in range(20000)])
    for group in "web", "big", "skewed", "ketama", "hashed":
        until(lambda: "id" in registry.get(f"/v1/match/{group}/alice"), "the ring is built")
    return registry


def get(target, *lines):
    return lambda: (b"", request(*lines, target=target) * 50)


def post(target, body):
    return lambda: (b"", request(b"Content-Length: %d" % len(body), target=target, method=b"POST") + body)


def multiplexed(target):
    return lambda: (raw.PREFACE + b"".join(headers(block(target), i) for i in streams(200)), b"")


def grpc(method, message, count=200):
    data = raw.message(message)
    parts = [data[at : at + raw.FRAME_MAX] for at in range(0, len(data), raw.FRAME_MAX)]
    return lambda: (
        raw.PREFACE
        + b"".join(
            headers(raw.grpc_block(b"/regfast.v1.Registry/" + method), i, 0)
            + b"".join(frame(raw.DATA, n == len(parts), i, part) for n, part in enumerate(parts, 1))
            for i in streams(count)
        ),
        b"",
    )


def pipeline(operation, payload, count=1000):
    return lambda: (lists.PREFACE, binary(operation, payload) * count)


KEYS = [b"%0120d" % i for i in range(1000)]
# Each gives the first bytes of a connection, and what it then sends again and again.
LOADS = {
    "list": get(b"/v1/groups/big"),
    "list_with_metadata": get(b"/v1/groups/meta"),
    "list_of_groups": get(b"/v1/groups"),
    "legacy_list": get(b"/members?group=big"),
    "targets": get(b"/v1/sd/prometheus"),
    "metrics": get(b"/metrics"),
    "status": get(b"/v1/status"),
    "history": get(b"/v1/history?limit=1000"),
    "samples": get(b"/v1/ring/skewed"),
    "events": lambda: (request(b"Accept: text/event-stream", target=b"/v1/groups/big"), b""),
    "match": get(b"/v1/match/ketama/alice"),
    "without": get(b"/v1/match/ketama/alice?without=m1"),
    "owners": get(b"/v1/owners/skewed/alice?n=1024"),
    "match_many": post(b"/v1/match/ketama", json.dumps({"keys": [key.decode() for key in KEYS]}).encode()),
    "http2_list": multiplexed(b"/v1/groups/big"),
    "http2_owners": multiplexed(b"/v1/owners/hashed/alice?n=1024"),
    "grpc_list": grpc(b"Members", b"\x0a\x03big"),
    "grpc_watch": grpc(b"Watch", b"\x0a\x03big"),
    "grpc_match_many": grpc(b"MatchMany", b"\x0a\x06ketama" + b"\x12\x01k" * 1024, 10),
    "binary_match": pipeline(lists.MATCH, name(b"ketama") + b"k", 10000),
    "binary_match_many": pipeline(lists.MATCH_MANY, name(b"ketama") + struct.pack("<H", 1024) + b"\1\0k" * 1024, 50),
    "binary_owners": pipeline(lists.OWNERS, name(b"skewed") + struct.pack("<H", 1024) + b"alice"),
    "binary_members": pipeline(lists.MEMBERS, name(b"big") + name(b"")),
    "binary_groups": pipeline(lists.GROUPS, name(b"")),
    "binary_info": pipeline(lists.INFO, b""),
    "binary_watch": lambda: (lists.PREFACE + binary(lists.WATCH, name(b"big") + bytes(16)) * 256, b""),
}


def flood(port, load, count, ready):
    """Sends as fast as the registry reads, and drops the replies. The group "big" keeps changing."""
    first, more = load()
    selector, writer, buffer = selectors.DefaultSelector(), raw.Http1(port), bytearray(2**20)
    for client in [raw.Connection(port) for _ in range(count)]:
        client.socket.setblocking(False)
        selector.register(
            client.socket, selectors.EVENT_READ | selectors.EVENT_WRITE, [client, memoryview(first or more)]
        )
    ready.set()
    change_at = 0
    for turn in itertools.count():
        if time.monotonic() > change_at:
            change_at = time.monotonic() + 0.2
            writer.send(put("big", "m0", weight=1, meta={"turn": str(turn)}))
        for key, events in selector.select(0.2):
            with contextlib.suppress(BlockingIOError):
                assert not events & selectors.EVENT_READ or key.fileobj.recv_into(buffer), "the registry has closed"
                if events & selectors.EVENT_WRITE:
                    key.data[1] = key.data[1][key.fileobj.send(key.data[1][:65536]) :] or memoryview(more)
                    if not key.data[1]:
                        selector.modify(key.fileobj, selectors.EVENT_READ, key.data)


@contextlib.contextmanager
def ahead_of(worker):
    """This process runs on the worker's CPU, and preempts it."""
    cpus = os.sched_getaffinity(0)
    for task in 0, int(worker.name):
        os.sched_setaffinity(task, {min(cpus)})
    try:
        os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
    except PermissionError:
        os.sched_setscheduler(int(worker.name), os.SCHED_IDLE, os.sched_param(0))
    try:
        yield
    finally:
        os.sched_setscheduler(0, os.SCHED_OTHER, os.sched_param(0))
        os.sched_setaffinity(0, cpus)


@pytest.mark.parametrize("connections", [1, 20, 200])
@pytest.mark.parametrize("kind", LOADS)
def test_wait_of_a_lookup(registry, kind, connections):
    worker, waits_ms, ready = threads(registry, "rf-worker"), [], multiprocessing.Event()
    with contextlib.closing(raw.Http1(registry.port)) as client:
        assert client.look_up() == "200"
        load = multiprocessing.get_context("fork").Process(
            target=flood, args=(registry.port, LOADS[kind], connections, ready)
        )
        load.start()
        try:
            assert ready.wait(60)
            with ahead_of(worker[0]):
                end = time.monotonic() + SECONDS
                while time.monotonic() < end:
                    before = cpu_ns(worker)
                    assert client.look_up() == "200"
                    waits_ms.append((cpu_ns(worker) - before) / 1e6)
                    time.sleep(0.001)
            assert load.is_alive()
        finally:
            load.kill()
            load.join()
    until(lambda: registry.info()["connections_open"] < 3, "the connections are gone", 120)
    print(
        f"\nRESULT {kind}, {connections} connections: median {statistics.median(waits_ms):.2f} ms, "
        f"longest {max(waits_ms):.2f} ms of {len(waits_ms)}"
    )
    assert max(waits_ms) <= WAIT_MS_MAX


def test_cpu_per_update(cluster):
    """500 clients follow a group of 1000. The CPU time is that of the worker and the encoder."""
    registry = start(cluster)
    write_all(registry, [put("web", f"m{i}") for i in range(1000)])
    tasks, turns = threads(registry, "rf-worker", "rf-encoder"), itertools.count()
    registry.get("/v1/match/web/alice")

    def cost_us(begin, ask, receive):
        clients, costs = [raw.Http1(registry.port) for _ in range(500)], []
        for client in clients:
            begin(client)
        for _ in range(9):
            version = registry.request("HEAD", "/v1/groups/web/members/m0").headers["ETag"].strip('"').encode()
            before = cpu_ns(tasks)
            for client in clients:
                ask(client, version)
            time.sleep(0.1)
            write_all(registry, [put("web", "m0", meta={"turn": str(next(turns))})])
            for client in clients:
                receive(client)
            costs.append((cpu_ns(tasks) - before) / 1000 / len(clients))
        for client in clients:
            client.close()
        return statistics.median(costs)

    def begin_watch(client):
        client.send(lists.PREFACE + binary(lists.WATCH, name(b"web") + bytes(16)))
        while b"m999" not in lists.read_frame(client)[1]:
            pass

    def nothing(*_):
        pass

    def poll(query):
        return lambda client, version: client.send(request(target=b"/v1/groups/web?wait=1m&since=" + version + query))

    watch_us = cost_us(begin_watch, nothing, lists.read_frame)
    delta_us = cost_us(nothing, poll(b"&delta=true"), raw.Http1.next)
    list_us = cost_us(nothing, poll(b""), raw.Http1.next)
    print(
        f"\nRESULT binary watch {watch_us:.1f} us; long poll of the changes {delta_us:.1f} us "
        f"({delta_us / watch_us:.1f} watches), of the whole list {list_us:.1f} us ({list_us / watch_us:.1f} watches)"
    )
    assert delta_us <= 8 * watch_us
