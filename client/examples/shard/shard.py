#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""shard.py - workers that keep a counter per key in Redis and a copy in memory, and their router:

    shard.py 127.0.0.1:9800 w1 127.0.0.1 127.0.0.1:6379 &    # a worker
    echo alice 5 | shard.py 127.0.0.1:9800                   # adds 5 to alice
    echo alice | shard.py 127.0.0.1:9800                     # reads the owner's copy

The registries need -etcd, and Redis needs shard.lua. docs/reference/fencing-tokens.md explains why no confirmed
update is lost or applied twice.

A connection has one request, "GET KEY" or "ADD KEY AMOUNT REQUEST_ID", and one reply, "OK VALUE" or
"RETRY REASON". Each is a line.
"""

import re
import secrets
import signal
import socket
import sys
import threading
import time
from contextlib import suppress

import redis
import regfast

GROUP = "shard"
TTL_S = 10
TIMEOUT_S = 2  # of a call to a worker or to the store
RETRY_S = 30  # longer than the keys of a dead worker need to move
REQUEST_LIFE_S = 600  # RETRY_S, and room for clocks that differ
BACKOFF_S_MAX = 0.2
THREADS = 8
COPIES = 16384
DURABLE = {"appendonly": "yes", "appendfsync": "always", "maxmemory-policy": "noeviction"}


def receive_line(connection):
    """Raises OSError unless a whole line arrives: a truncated number would look valid."""
    with connection.makefile("rb") as file:
        line = file.readline(256)
    if not line.endswith(b"\n"):
        raise ConnectionError("incomplete line")
    return line[:-1]


# ---- the router ----


def call_worker(addr, request):
    try:
        with socket.create_connection(tuple(addr.rsplit(":", 1)), TIMEOUT_S) as connection:
            connection.sendall(request + b"\n")
            return receive_line(connection).decode(errors="replace")
    except OSError:
        return f"RETRY no reply from {addr}"


def route(watch, key, request):
    """Repeats the same request, with the same id, until the key's owner confirms it."""
    reply = "RETRY the group has no worker"
    deadline, backoff = time.monotonic() + RETRY_S, 0.001
    while time.monotonic() < deadline:
        with suppress(regfast.NotFoundError):
            owner = watch.match(key)
            reply = call_worker(owner.addr, request)
            if reply.startswith("OK "):
                return f"{reply[3:]} {owner.id}"
        time.sleep(backoff)
        backoff = min(2 * backoff, BACKOFF_S_MAX)
    return f"unknown ({reply})"


def run_router(watch):
    watch.wait(timeout=RETRY_S)
    for line in sys.stdin.buffer:
        if not (words := re.fullmatch(rb"\s*(\S{1,63})(?: +(\d{1,18}))?\s*", line)):
            print("expected KEY or KEY AMOUNT: at most 63 bytes and 18 digits")
            continue
        key, amount = words.groups()
        request_id = b"%d-%016x" % (time.time() + REQUEST_LIFE_S, secrets.randbits(64))
        request = b"ADD %s %s %s" % (key, amount, request_id) if amount else b"GET " + key
        print(key.decode(errors="replace"), route(watch, key, request))


# ---- a worker ----


class Refused(Exception):
    pass


class Copy:
    """Keys with the same hash displace each other, which costs only another claim."""

    def __init__(self):
        self.lock = threading.Lock()  # held while the store is called
        self.key = self.claim = self.value = None
        self.token = None  # under which the key was claimed; None: there is no copy


def check_settings(connection):
    """With other settings, Redis may forget an update that it has confirmed."""
    connection.on_connect()
    for name, wanted in DURABLE.items():
        connection.send_command("CONFIG", "GET", name)
        if (value := connection.read_response()[1].decode()) != wanted:
            raise redis.RedisError(f"{name} is {value}; set it to {wanted}")


class Worker:
    def __init__(self, watch, name, host, store):
        self.watch, self.id = watch, name
        self.listener = socket.create_server((host, 0))
        self.addr = f"{host}:{self.listener.getsockname()[1]}"
        # check_settings reads the replies of protocol 2.
        self.store = redis.from_url(
            f"redis://{store}", protocol=2, socket_timeout=TIMEOUT_S, redis_connect_func=check_settings
        )
        self.copies = [Copy() for _ in range(COPIES)]

    def call_store(self, function, keys, *arguments):
        """Calls a function of shard.lua, each of which returns a number and the key's value."""
        try:
            return map(int, self.store.execute_command("FCALL", function, len(keys), *keys, *arguments))
        except redis.RedisError as error:
            raise Refused(f"store: {error}") from error

    def load(self, copy, key):
        """Makes sure that this worker owns the key, and has claimed it under the present token."""
        ownership = self.watch.ownership(self.id, key)
        # The address tells this process from another one with the same id.
        if not ownership.is_mine or ownership.owner.addr != self.addr:
            raise Refused("not the owner")
        if (token := ownership.owner.fencing_token) is None:
            raise Refused("the group has no fencing token; its members must be in etcd")
        # Under another token the key may have been away, even if this worker never saw that.
        # Without a current registry, only the store can tell whether another worker has claimed it.
        if not ownership.is_current or (copy.key, copy.token) != (key, token):
            copy.token = None
            copy.claim, copy.value = self.call_store("claim", [b"counter:" + key], token)
            copy.key, copy.token = key, token

    def add(self, copy, amount, request_id):
        value = (copy.value + amount) % 2**64  # your own work goes here
        keys = [b"counter:" + copy.key, b"request:" + request_id]
        try:
            result, copy.value = self.call_store("write", keys, copy.claim, value)
        except Refused:
            copy.token = None  # the write may have happened, or may still: the next claim settles that
            raise
        return result

    def handle(self, request):
        if not (words := re.fullmatch(rb"GET (\S{1,63})|ADD (\S{1,63}) (\d{1,18}) (\S{1,40})", request)):
            raise Refused("expected GET KEY or ADD KEY AMOUNT REQUEST_ID")
        key = words[1] or words[2]
        copy = self.copies[hash(key) % COPIES]
        with copy.lock:
            self.load(copy, key)
            return copy.value if words[1] else self.add(copy, int(words[3]), words[4])

    def serve(self):
        while True:
            with suppress(OSError), self.listener.accept()[0] as connection:
                connection.settimeout(TIMEOUT_S)
                try:
                    reply = f"OK {self.handle(receive_line(connection))}\n"
                except Refused as reason:
                    reply = f"RETRY {reason}\n"
                except ValueError:  # the watch is closed: the process is ending
                    return
                connection.sendall(reply.encode())

    def drop_lost(self, moves):
        """Larger state would be freed here. Safety does not depend on it: load() compares the tokens."""
        count = 0
        for copy in self.copies:
            with copy.lock:
                if copy.token and moves.lost_to(copy.key):
                    copy.token = None
                    count += 1
        if count:
            print(f"{self.id} dropped {count} copies")

    def run(self, registries):
        for _ in range(THREADS):
            threading.Thread(target=self.serve, daemon=True).start()
        # It leaves at the end of the block. There is nothing to hand over: the store has every confirmed update.
        with (
            regfast.register(
                GROUP,
                id=self.id,
                addr=self.addr,
                registries=registries,
                lease=True,
                ttl=TTL_S,
                drain=0,
                timeout=RETRY_S,
            ),
            self.watch.track(self.id) as tracker,
        ):
            for moves in tracker:
                self.drop_lost(moves)


def main(registries, *worker):
    with regfast.Client(registries) as client, client.watch(GROUP, timeout=0) as watch:
        if worker:
            Worker(watch, *worker).run(registries)
        else:
            run_router(watch)


if __name__ == "__main__":
    if len(sys.argv) not in (2, 5):
        sys.exit("usage: shard.py REGISTRIES (a router), shard.py REGISTRIES ID HOST REDIS (a worker)")
    sys.stdout.reconfigure(line_buffering=True)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        with suppress(KeyboardInterrupt):
            main(*sys.argv[1:])
    except (regfast.Error, OSError, ValueError) as error:
        sys.exit(f"shard.py: {error}")
