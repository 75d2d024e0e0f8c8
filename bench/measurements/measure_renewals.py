# SPDX-License-Identifier: MIT
"""The CPU time of a renewal and of a PING.

    python3 -m pytest -qs bench/measurements/measure_renewals.py

Three registries hold 100 000 leases, six on each connection. Each member sends a request every 10 s, as the libraries do.
"""

import itertools
import resource
import select
import socket
import statistics
import struct
import time
from pathlib import Path

from harness import until
from harness.lists import PING, PREFACE, REGISTER, binary, name

MEMBERS, PER_CONNECTION, PERIOD_S, TTL_S = 100_000, 6, 10, 30


def renewal(number, sequence, ttl):
    names = name(b"group-%d" % (number // 100)) + name(b"member-%d" % number) + struct.pack("<Q", 1)
    addr = name(b"10.%d.%d.%d:80" % (number >> 16, number >> 8 & 255, number & 255))
    return binary(
        REGISTER, names + addr + struct.pack("<QBHHH15x", sequence, 1, 0, ttl, 0) + b"zone=zone-%d\n" % (number % 3)
    )


def cpu_s(registries):
    return (
        sum(
            int(path.read_text().split()[0])
            for registry in registries
            for path in Path(f"/proc/{registry.pid}/task").glob("*/schedstat")
        )
        / 1e9
    )


def test_a_renewal_costs_little_more_than_a_ping(cluster):
    resource.setrlimit(resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2)
    registries = cluster.registries(3, "-allow-leases", "-workers", "1", "-busy-poll", "0")
    until(lambda: all(registry.info()["registries_connected"] == 3 for registry in registries), "all streams are open")
    connections = [cluster.enter(registries[i % 3].connect()) for i in range(MEMBERS // PER_CONNECTION + 1)]
    by_fd, poller = {connection.fileno(): connection for connection in connections}, cluster.enter(select.epoll())
    for connection in connections:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        connection.sendall(PREFACE)
        poller.register(connection, select.EPOLLIN)

    def run_period(request):
        """Returns the registries' CPU time for one request, in microseconds."""
        before, begin, sent = cpu_s(registries), time.monotonic(), 0
        while sent < MEMBERS:
            for number in range(sent, min(MEMBERS, int((time.monotonic() - begin) / PERIOD_S * MEMBERS))):
                connections[number % len(connections)].send(request(number))
                sent += 1
            for fd, _ in poller.poll(0.001):
                assert by_fd[fd].recv(4096)[5] == 0  # the status of the first reply
        return (cpu_s(registries) - before) / MEMBERS * 1e6

    def measure(request):
        return statistics.median(
            run_period(lambda number: request(number, sequence)) for sequence in itertools.islice(sequences, 3)
        )

    sequences = itertools.count(2)
    run_period(lambda number: renewal(number, 1, TTL_S))
    renewal_us = measure(lambda number, sequence: renewal(number, sequence, TTL_S))
    sequence = next(sequences)
    run_period(lambda number: renewal(number, sequence, 3600))  # a PING renews nothing
    ping_us = measure(lambda *_: binary(PING))
    print(
        f"\nRESULT a renewal takes {renewal_us:.1f} us, and a PING {ping_us:.1f} us; ratio {renewal_us / ping_us:.2f}"
    )
    for registry in registries:  # or they would probe every member
        registry.kill()
    assert renewal_us / ping_us <= 1.3
