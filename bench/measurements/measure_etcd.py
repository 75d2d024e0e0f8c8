# SPDX-License-Identifier: MIT
"""Measures the time from a put in etcd to a watcher, lookups, and writes through a registry.

    python3 -m pytest -qs bench/measurements/measure_etcd.py

Use a release build.
"""

import json
import select
import socket
import statistics
import struct
import time

import pytest
from harness import until
from harness.fencing import await_agreement, await_token, endpoint, key

PUTS = 500


def field(number, value):
    """A protobuf field of up to 127 bytes."""
    return bytes([number << 3 | 2, len(value)]) + value


class Grpc:
    """A connection that only sends, so that a response costs this process as little as the registry's event does."""

    def __init__(self, node):
        self.sock = socket.create_connection((node.ip, node.port))
        self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        window = (1 << 30).to_bytes(4, "big")
        self.sock.sendall(
            b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + self.frame(4, 0, 0, b"\0\4" + window) + self.frame(8, 0, 0, window)
        )
        self.sock.recv(65536)
        self.sock.sendall(self.frame(4, 1, 0, b""))
        self.stream = -1

    @staticmethod
    def frame(kind, flags, stream, payload):
        return len(payload).to_bytes(3, "big") + bytes([kind, flags]) + stream.to_bytes(4, "big") + payload

    def call(self, method, message, is_last):
        self.stream += 2
        headers = {
            ":method": "POST",
            ":scheme": "http",
            ":path": "/etcdserverpb." + method,
            ":authority": "etcd",
            "content-type": "application/grpc",
            "te": "trailers",
        }
        block = b"".join(
            bytes([0, len(name)]) + name.encode() + bytes([len(value)]) + value.encode()
            for name, value in headers.items()
        )
        self.sock.sendall(
            self.frame(1, 4, self.stream, block)
            + self.frame(0, int(is_last), self.stream, len(message).to_bytes(5, "big") + message)
        )


@pytest.mark.parametrize("fsync", [True, False], ids=["fsync", "no-fsync"])
@pytest.mark.parametrize(("nodes", "count", "members"), [(1, 1, 10), (3, 1, 10), (3, 3, 10), (3, 3, 1000)])
def test_from_a_put_to_a_watcher(cluster, fsync, nodes, count, members):
    etcd = cluster.etcd(nodes, fsync=fsync)
    names = [f"m{number}" for number in range(members)]
    for start in range(0, members, 100):
        etcd.put_all({key(name): endpoint() for name in names[start : start + 100]})
    node = etcd.leader()
    registries = [
        cluster.registry("-etcd", each.url) for each in sorted(etcd.nodes, key=lambda each: each is not node)[:count]
    ]
    await_agreement(registries, *names)
    writer, direct, ours = Grpc(node), Grpc(node), cluster.enter(registries[0].connect())
    direct.call("Watch/Watch", field(1, field(1, key("m0").encode())), False)
    ours.sendall(b"GET /v1/groups/web HTTP/1.1\r\nHost: localhost\r\nAccept: text/event-stream\r\n\r\n")
    times = {direct.sock: [], ours: []}
    for number in range(PUTS):
        time.sleep(0.02)
        addr = f"10.0.0.2:{10000 + number}".encode()
        received = dict.fromkeys(times, b"")
        begin = time.perf_counter()
        writer.call("KV/Put", field(1, key("m0").encode()) + field(2, b'{"Addr":"%s"}' % addr), True)
        while received:
            ready = select.select(list(received), [], [], 10)[0]
            now = time.perf_counter()
            assert ready
            for sock in ready:
                received[sock] += sock.recv(1 << 20)
                if addr in received[sock]:
                    assert sock is not ours or b"fencing_token" in received[sock]
                    times[sock].append(now - begin)
                    del received[sock]
        writer.sock.recv(65536)
    theirs, mine = (1000 * statistics.median(each) for each in times.values())
    print(
        f"\n{nodes} etcd nodes, {count} registries, {members} members, fsync {fsync}: medians of {PUTS}: "
        f"direct watch {theirs:.2f} ms, registry {mine:.2f} ms, ratio {mine / theirs:.1f}"
    )


def test_lookups(cluster):
    etcd = cluster.etcd()
    names = [f"member-{number}" for number in range(100)]
    etcd.put_all({key(name, "sealed"): endpoint() for name in names})
    registry = cluster.registry("-etcd", etcd.urls, "-workers", 1)
    cluster.start(
        cluster.build.regfast, "bench", "members", "-group", "gossip", "-members", 100, "-gossip", registry.gossip
    )
    await_token(registry, *names, group="sealed")
    until(lambda: len(registry.alive("gossip")) == 100)
    rates = {"sealed": [], "gossip": []}
    for _ in range(15):
        for group, found in rates.items():
            report = cluster.regfast(
                "bench", "load", "-s", registry.addr, "-group", group, "-duration", "1s", "-json"
            ).stdout
            found.append(json.loads(report)["results"][0]["requests_per_second"])
    sealed, gossip = map(statistics.median, rates.values())
    print(
        f"\nlookups per second, medians of 15: etcd group {sealed:.0f}, gossip group {gossip:.0f}, ratio {sealed / gossip:.2f}"
    )


def register(group, name):
    """A frame of the binary protocol."""

    def sized(text):
        return bytes([len(text)]) + text.encode()

    payload = (
        sized(group)
        + sized(name)
        + struct.pack("<Q", 1)
        + sized("10.0.0.1:80")
        + struct.pack("<8xBHHH11x", 0, 0, 600, 0)
        + bytes(4)
    )
    return struct.pack("<IBBHI", len(payload), 9, 0, 0, 1) + payload


@pytest.mark.parametrize("nodes", [0, 1, 3], ids=["embedded", "1-node", "3-nodes"])
def test_writes(cluster, nodes):
    """The registry's first endpoint is a follower, if there is one."""
    etcd = nodes and cluster.etcd(nodes, fsync=True)
    urls = etcd and ",".join(node.url for node in sorted(etcd.nodes, key=lambda node: node is etcd.leader()))
    connection = cluster.enter(cluster.registry("-allow-leases", *(("-etcd", urls) if etcd else ())).connect())
    replies = cluster.enter(connection.makefile("rb"))
    connection.sendall(b"\xabRFB\x01\0\0\0")

    def seconds(frames):
        begin = time.perf_counter()
        connection.sendall(b"".join(frames))
        for _ in frames:
            size, _, status, _, _ = struct.unpack("<IBBHI", replies.read(12))
            payload = replies.read(size)
            assert (status, payload[0]) == (0, 0), payload
        return time.perf_counter() - begin

    single = [register("single", f"m{number}") for number in range(200)]
    batches = [[register(f"g{group}", f"m{number}") for number in range(100)] for group in range(100)]
    for what in "registration", "renewal":
        median = 1000 * statistics.median(seconds([frame]) for frame in single)
        print(
            f"\n{nodes} etcd nodes: {what}: median {median:.2f} ms; 100 at a time: {10000 / sum(map(seconds, batches)):.0f} per second"
        )
