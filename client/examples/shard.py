#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""shard.py - workers that keep a number for each key in memory, and a router that finds them:

    for i in 1 2 3 4 5 6; do shard.py 127.0.0.1:9800 w$i 127.0.0.1 & done    # the workers
    echo alice 5 | shard.py 127.0.0.1:9800                                   # adds 5 to alice

The number follows its key when a worker joins, drains (SIGTERM) or dies. The rules are those of
regfast_local_replica_set(3). They work for any state: nothing here merges two numbers. The messages are
those of shard.c, so both kinds of workers can be in one group.
"""
import asyncio
import re
import signal
import sys
import time
from contextlib import closing, suppress
from typing import NamedTuple

import regfast

GROUP = "shard"
ANSWER_TIMEOUT_S = 5
RETRY_S = 30  # longer than the cluster needs to detect a failed worker
PAUSE_S_MAX = 0.2

# ---- messages: one request line and one reply line per connection ----

ADD = b"A"  # to the primary: add `value`
GET = b"G"  # from the primary: return your copy
PUT = b"P"  # from the primary: store this copy
DONE = b"D"  # reply: success, with `revision` and `value`
REFUSED = b"R"  # reply: nothing has changed, retry
UNKNOWN = b"U"  # no reply: the outcome is unknown


class Copy(NamedTuple):
    revision: int = 0
    value: int = 0


def send(writer, kind, key, digest, copy):
    writer.write(b"%s %s %d %d %d\n" % (kind, key, digest, *copy))
    writer.write_eof()


async def receive(reader):
    async with asyncio.timeout(ANSWER_TIMEOUT_S):
        kind, key, digest, revision, value = (await reader.readuntil()).split()
    return kind, key, int(digest), Copy(int(revision), int(value))


async def call_worker(addr, kind, key, digest, copy=Copy()):
    result = REFUSED
    with suppress(OSError, EOFError, ValueError):
        async with asyncio.timeout(ANSWER_TIMEOUT_S):
            reader, writer = await asyncio.open_connection(*addr.rsplit(":", 1))
        with closing(writer):
            result = UNKNOWN
            send(writer, kind, key, digest, copy)
            result, _, _, copy = await receive(reader)
    return result, copy


# ---- the router ----


async def route(group, key, amount):
    """Rule 5: sends ADD to the key's primary, and repeats the lookup after each refusal."""
    deadline = time.monotonic() + RETRY_S
    pause = 0.001
    with suppress(regfast.NotFoundError):  # no worker is left
        while time.monotonic() < deadline:
            replicas = group.replica_set(key)
            result, copy = await call_worker(replicas.primary.addr, ADD, key, replicas.digest, Copy(0, amount))
            if result == DONE or (result == UNKNOWN and amount != 0):  # only adding 0 is safe to retry
                return result, copy.value, replicas.primary.id
            await asyncio.sleep(pause)
            pause = min(2 * pause, PAUSE_S_MAX)
    return REFUSED, None, None


async def run_router(group):
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    for line in sys.stdin.buffer:
        if not (words := re.fullmatch(rb"\s*(\S{1,63}) +(\d{1,18})\s*", line)):
            print("expected KEY AMOUNT: at most 63 bytes and 18 digits")
            continue
        result, value, owner = await route(group, words[1], int(words[2]))
        texts = {DONE: f"{value} {owner}", UNKNOWN: "unknown", REFUSED: "unavailable"}
        print(words[1].decode(errors="replace"), texts[result])


# ---- a worker ----


class Worker:
    def __init__(self, group):
        self.group = group
        self.addr = None
        self.copies = {}
        self.taken = {}  # key: the digest under which we took it over
        self.busy = set()  # keys with an ADD in progress
        self.stopping = asyncio.Event()

    async def store(self, key, copy, replicas):
        """Rule 2: a change is committed once the backup has it."""
        result = DONE
        self.taken.pop(key, None)
        if replicas.backup:
            result, _ = await call_worker(replicas.backup.addr, PUT, key, replicas.digest, copy)
        if result == DONE:
            self.copies[key], self.taken[key] = copy, replicas.digest
        return result

    async def take_over(self, key, replicas):
        """Rule 3: queries every running worker, and continues with the newest copy."""
        members = self.group.members()
        if members.digest != replicas.digest:
            return False
        newest = self.copies.setdefault(key, Copy())
        for member in members:
            if member.is_running and member.addr != self.addr:
                result, copy = await call_worker(member.addr, GET, key, replicas.digest)
                if result != DONE:
                    return False
                newest = copy if copy.revision > newest.revision else newest
        return await self.store(key, Copy(newest.revision + 2, newest.value), replicas) == DONE

    async def add(self, key, amount, replicas):
        if self.taken.get(key) != replicas.digest and not await self.take_over(key, replicas):
            return REFUSED
        revision, value = self.copies[key]
        value = (value + amount) % 2**64  # your own work goes here
        return await self.store(key, Copy(revision + 1, value), replicas)

    async def handle(self, kind, key, digest, copy):
        try:
            replicas = self.group.replica_set(key)
        except regfast.NotFoundError:
            return REFUSED
        if replicas.digest != digest or key in self.busy or (self.stopping.is_set() and kind != GET):
            return REFUSED  # rules 1 and 6
        if kind == ADD and replicas.primary.addr == self.addr:
            self.busy.add(key)
            try:
                return await self.add(key, copy.value, replicas)
            finally:
                self.busy.remove(key)
        if kind == PUT and copy.revision > self.copies.get(key, Copy()).revision:
            self.copies[key] = copy
        elif kind != GET:
            return REFUSED
        self.taken.pop(key, None)
        return DONE

    async def hand_over(self):
        """Rule 4: adds 0 to each local key, which refreshes its primary and backup."""
        for key, before in list(self.copies.items()):
            result, _, _ = await route(self.group, key, 0)
            if result != DONE:
                return False
            if self.copies[key] == before and key not in self.busy:
                del self.copies[key]
                self.taken.pop(key, None)
        return True

    async def serve(self, reader, writer):
        with closing(writer), suppress(OSError, EOFError, ValueError):
            kind, key, digest, copy = await receive(reader)
            result = await self.handle(kind, key, digest, copy)
            send(writer, result, key, digest, self.copies.get(key, Copy()))

    async def follow(self, name):
        async for change in self.group:
            while not await self.hand_over():
                await asyncio.sleep(PAUSE_S_MAX)
            print(f"{name} has {len(self.copies)} copies, digest {change.members.digest:016x}")

    async def run(self, registries, name, host):
        for number in (signal.SIGTERM, signal.SIGINT):
            asyncio.get_running_loop().add_signal_handler(number, self.stopping.set)
        # Rule 7: a new port changes the digest, so the other workers notice the restart.
        server = await asyncio.start_server(self.serve, host, 0)
        self.addr = f"{host}:{server.sockets[0].getsockname()[1]}"
        async with server, regfast.register(
            GROUP, id=name, addr=self.addr, bind=f"{host}:0", registries=registries, drain=0
        ) as registration:
            following = asyncio.create_task(self.follow(name))
            await self.stopping.wait()
            following.cancel()
            # Rule 6: give the keys away, then the state, and leave last.
            registration.set_weight(0)
            while self.copies and await self.hand_over():
                pass
            print(f"{name} leaves with {len(self.copies)} copies")


async def main(registries, *worker):
    async with regfast.watch(GROUP, registries=registries) as group:
        await (Worker(group).run(registries, *worker) if worker else run_router(group))


if __name__ == "__main__":
    if len(sys.argv) not in (2, 4):
        sys.exit("usage: shard.py REGISTRIES (the router), shard.py REGISTRIES ID HOST (a worker)")
    sys.stdout.reconfigure(line_buffering=True)
    try:
        asyncio.run(main(*sys.argv[1:]))
    except (regfast.Error, OSError) as error:
        sys.exit(f"shard.py: {error}")
