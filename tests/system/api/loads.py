# SPDX-License-Identifier: MIT
"""Clients that take a registry's buffers, until they are killed. A connection that is closed comes back.

    loads.py KIND PORT CONNECTIONS

The group "big" must exist. Prints a line when each connection has been opened once.
"""

import resource
import select
import socket
import struct
import sys
import time
from typing import NamedTuple

from harness import raw
from harness.lists import MATCH_MANY, MEMBERS, PREFACE, WATCH, binary, name


class Load(NamedTuple):
    first: bytes
    again: bytes = b""  # sent for as long as the registry takes it
    read_size: int = 0  # per pass over the connections
    pause: float = 0.05  # between passes
    lifetime: float = 8  # less than -stall-timeout, so that the registry never rests


def unfinished_streams():
    head, part = raw.grpc_block(b"/grpc.health.v1.Health/Check"), raw.message(bytes(16000))[:15000]
    return Load(
        raw.PREFACE + b"".join(raw.headers(head, i, 0) + raw.frame(raw.DATA, 0, i, part) for i in raw.streams(500)),
        read_size=65536,
    )


def pipelined_lookups():
    keys = struct.pack("<H", 1024) + b"".join(struct.pack("<H", 4) + b"%04d" % i for i in range(1024))
    return Load(PREFACE, binary(MATCH_MANY, name(b"big") + keys) * 200, read_size=1 << 20, pause=0, lifetime=1000)


LOADS = {
    "unfinished_streams": unfinished_streams,
    "pipelined_lookups": pipelined_lookups,
    "unread_lists": lambda: Load(PREFACE + binary(MEMBERS, name(b"big") + name(b"")) * 2000),
    "slow_watchers": lambda: Load(
        PREFACE + binary(WATCH, name(b"big") + bytes(16)), read_size=16384, pause=1, lifetime=1000
    ),
}


class Client:
    def __init__(self, port, load):
        self.socket, self.load = raw.connect(port, 4096 if load.read_size < 65536 else None), load
        self.socket.setblocking(False)
        self.unsent, self.end = memoryview(load.first), time.monotonic() + load.lifetime

    def step(self):
        """False: the connection is over."""
        poller = select.poll()
        poller.register(self.socket, select.POLLIN | select.POLLOUT | select.POLLRDHUP)
        events = sum(mask for _, mask in poller.poll(0))
        try:
            if self.unsent and events & select.POLLOUT:
                self.unsent = self.unsent[self.socket.send(self.unsent) :] or memoryview(self.load.again)
            if self.load.read_size and events & select.POLLIN:
                self.socket.recv(self.load.read_size, socket.MSG_TRUNC)
        except OSError:
            return False
        return not events & (select.POLLERR | select.POLLHUP | select.POLLRDHUP) and time.monotonic() < self.end


def main(kind, port, count):
    resource.setrlimit(resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2)
    load, clients = LOADS[kind](), [None] * count
    for number in range(sys.maxsize):
        for i, client in enumerate(clients):
            if client and client.step():
                continue
            if client:
                client.socket.close()
            clients[i] = Client(port, load)
            clients[i].step()
        if number == 0:
            print("connected", flush=True)
        time.sleep(load.pause)


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]), int(sys.argv[3]))
