#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Measures the lookups a second of regfast.AsyncClient, or the GETs of redis.asyncio with hiredis.
libraries.py runs it."""

import argparse
import asyncio
import functools
import json
import random
import sys
import time

KEYS = [f"key-{number}" for number in range(1024)]
WARM_UP_S = 0.2
MAX_PAUSE_S = 0.02


def connect(side, addr, group):
    """Returns a client and its function for one lookup. Each side needs only its own module."""
    if side != "redis":
        import regfast

        client = regfast.AsyncClient(addr)
        return client, functools.partial(client.match, group)
    import redis.asyncio

    if not redis.utils.HIREDIS_AVAILABLE:
        sys.exit("the module hiredis is missing: run `pip install hiredis`")
    client = redis.asyncio.from_url(f"redis://{addr}")
    return client, client.get


async def print_latency(find, key):
    await asyncio.sleep(random.uniform(0, MAX_PAUSE_S))
    start = time.monotonic()
    owner = await find(key)
    print(json.dumps({"latency_ms": (time.monotonic() - start) * 1000}))
    return owner


async def repeat(find, first, deadline):
    count = 0
    while time.monotonic() < deadline:
        key = KEYS[(first + count) % len(KEYS)]
        if await find(key) is None:
            raise LookupError(f"Redis has no key {key}: SET it first")
        count += 1
    return count


async def measure(find, callers, seconds):
    start = time.monotonic()
    counts = await asyncio.gather(*(repeat(find, caller, start + seconds) for caller in range(callers)))
    return sum(counts) / (time.monotonic() - start)


async def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("side", choices=["regfast", "latency", "redis"])
    parser.add_argument("addr", metavar="HOST:PORT")
    parser.add_argument("group")
    parser.add_argument("callers", type=int)
    parser.add_argument("seconds", type=float)
    options = parser.parse_args()
    client, find = connect(options.side, options.addr, options.group)
    async with client:
        await measure(find, options.callers, WARM_UP_S)
        if options.side == "latency":
            find = functools.partial(print_latency, find)
        print(json.dumps({"per_second": round(await measure(find, options.callers, options.seconds))}))


if __name__ == "__main__":
    asyncio.run(main())
