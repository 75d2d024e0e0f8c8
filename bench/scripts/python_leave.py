#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Stops a Python member whose entries are being read, and prints the longest wait of a read.

With "map" the members have a regfast.Map, and with "scan" a dict that `pack` and `drop` scan. Each member is a process with
uvicorn. The registry is that of regfast.testing. The benchmark fails if an entry is lost.
"""

import argparse
import asyncio
import contextlib
import itertools
import multiprocessing
import random
import socket
import time

import regfast
import regfast.testing
import uvicorn

GROUP, LEAVER, VALUE = "web", "web-0", bytes(100)
FILL_SIZE = 5000  # entries in one command, which blocks the event loop
SECRET = "the secret of a benchmark"


class ScannedDict(dict):
    def pack(self, keys):
        return ((key, value) for key, value in self.copy().items() if key in keys)

    def drop(self, keys):
        for key, _ in self.pack(keys):
            del self[key]

    async def aget(self, key):
        return self.get(key)

    async def aupdate(self, key, change):
        self[key] = change(self.get(key))


def keys_of_leaver(registry, options):
    with regfast.watch(GROUP, registries=registry) as watch:
        while (status := watch.status).in_ring_count < options.members:
            watch.wait(status.updates, 60)
        keys = (b"user-%d" % number for number in itertools.count())
        return list(itertools.islice((key for key in keys if watch.match(key).id == LEAVER), options.entries))


class Member:
    def __init__(self, store):
        if store == "map":
            self.values = regfast.Map(bytes, bytes)
            functions = {"map": self.values}
        else:
            self.values = ScannedDict()
            functions = {"pack": self.values.pack, "install": self.values.__setitem__, "drop": self.values.drop}
        self.state = regfast.Exclusive(secret=SECRET, **functions)

    async def serve(self, scope, _receive, send):
        value = await self.values.aget(scope["query_string"])
        await send({"type": "http.response.start", "status": 200 if value == VALUE else 404})
        await send({"type": "http.response.body"})

    async def run(self, name, registry, pipe):
        """Answers each command from the pipe with the number of its entries."""
        listener = socket.create_server(("127.0.0.1", 0))
        app = regfast.ASGIMiddleware(self.serve, exclusive=self.state, key=lambda scope: scope["query_string"])
        server = uvicorn.Server(uvicorn.Config(app, lifespan="off", log_level="warning"))
        self.serving = asyncio.create_task(server.serve([listener]))
        addr = f"127.0.0.1:{listener.getsockname()[1]}"
        member = regfast.register(GROUP, id=name, addr=addr, registries=registry, exclusive=self.state, drain=0)
        while True:
            command, *keys = await asyncio.to_thread(pipe.recv)
            if command == "leave":
                await asyncio.to_thread(member.leave)
            for key in keys:
                await self.values.aupdate(key, lambda _: VALUE)
            pipe.send(len(self.values))


def run_member(store, *arguments):
    asyncio.run(Member(store).run(*arguments))


def ask(pipe, *command):
    pipe.send(command)
    return pipe.recv()


async def read(watch, key, due):
    """Repeats a refused request as a client does, and returns the time since it was due."""
    while True:
        reader, writer = await asyncio.open_connection(*watch.match(key).addr.split(":"))
        with contextlib.closing(writer):
            writer.write(b"GET /?%b HTTP/1.0\r\n\r\n" % key)
            status = int((await reader.read()).split()[1])
        if status == 200:
            return time.monotonic() - due
        if status != 421:
            raise RuntimeError(f"the key {key} has got the status {status}")
        await asyncio.sleep(0.002)


async def read_while_leaving(watch, pipe, keys, rate):
    leaving = asyncio.create_task(asyncio.to_thread(ask, pipe, "leave"))
    reads, due = [], time.monotonic()
    while not leaving.done():
        reads.append(asyncio.create_task(read(watch, random.choice(keys), due)))
        due += 1 / rate
        await asyncio.sleep(due - time.monotonic())
    await leaving
    return await asyncio.gather(*reads)


def measure(options, stack):
    registry = stack.enter_context(regfast.testing.Registry()).addr
    pipes = []
    context = multiprocessing.get_context("spawn")  # so that a member inherits no pipe, and ends with this process
    for number in range(options.members):
        ours, theirs = context.Pipe()
        process = context.Process(target=run_member, args=(options.store, f"web-{number}", registry, theirs))
        process.start()
        stack.enter_context(ours)
        stack.callback(process.kill)
        theirs.close()
        pipes.append(ours)
    keys = keys_of_leaver(registry, options)
    for first in range(0, len(keys), FILL_SIZE):
        ask(pipes[0], "fill", *keys[first : first + FILL_SIZE])
    watch = stack.enter_context(regfast.watch(GROUP, registries=registry))
    start = time.monotonic()
    waits = asyncio.run(read_while_leaving(watch, pipes[0], keys, options.rate))
    print(f"{options.store}: longest wait {max(waits):.2f} s, leaving {time.monotonic() - start:.1f} s")
    moved = sum(ask(pipe, "count") for pipe in pipes[1:])
    if moved != len(keys):
        raise RuntimeError(f"{moved} of {len(keys)} entries have arrived")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("store", choices=["map", "scan"])
    parser.add_argument("--members", type=int, default=5, help="the size of the group")
    parser.add_argument("--entries", type=int, default=300_000, help="values of 100 bytes at the member that leaves")
    parser.add_argument("--rate", type=int, default=100, help="reads a second")
    with contextlib.ExitStack() as stack:
        measure(parser.parse_args(), stack)


if __name__ == "__main__":
    main()
