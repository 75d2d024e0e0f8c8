#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Saves and restores a map of small JSON values with regfast.saving, and prints the time of both.

The group has one member, and the registry is that of regfast.testing. The benchmark fails if a value is lost.
"""

import argparse
import asyncio
import json
import logging
import tempfile
import time

import regfast
import regfast.testing
from regfast import saving


def new_member(registry, directory):
    values = regfast.Map(lambda value: json.dumps(value).encode(), json.loads)
    state = regfast.Exclusive(map=values, secret="the secret of a benchmark")
    options = {"id": "web-1", "addr": "127.0.0.1:1", "registries": registry, "exclusive": state}
    return values, saving.register("web", directory=directory, should_stop=lambda: False, drain=0, **options)


class Stopwatch:
    def __init__(self):
        self._wall = time.monotonic()
        self._cpu = time.process_time()

    def __str__(self):
        return f"{time.monotonic() - self._wall:.1f} s, with {time.process_time() - self._cpu:.1f} s of CPU time"


async def measure(registry, directory, count):
    values, member = new_member(registry, directory)
    async with member:
        for number in range(count):
            await values.aupdate(f"user-{number}", lambda _, number=number: {"visits": number})
        stopping = Stopwatch()
    print(f"leaving and saving: {stopping}")

    values, member = new_member(registry, directory)
    starting = Stopwatch()
    async with member:
        print(f"joining and restoring: {starting}")
        for number in range(count):
            if await values.aget(f"user-{number}") != {"visits": number}:
                raise RuntimeError(f"the value of user-{number} is lost")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--entries", type=int, default=1_000_000, help="the number of values")
    count = parser.parse_args().entries
    logging.basicConfig(level=logging.ERROR)  # A single member needs no server.
    with regfast.testing.Registry() as registry, tempfile.TemporaryDirectory() as directory:
        asyncio.run(measure(registry.addr, directory, count))


if __name__ == "__main__":
    main()
