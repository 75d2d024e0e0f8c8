# SPDX-License-Identifier: MIT
"""callers.py threads|tasks REGISTRIES TIMEOUT_S OWNER... - see test_concurrent_lookups.py."""

import asyncio
import contextlib
import os
import sys
import threading
import traceback
from concurrent.futures import ThreadPoolExecutor

import regfast

mode, registries, timeout, *owners = sys.argv[1:]
options = {"call_timeout": int(timeout), "discover": False}
positions = []
stopping = threading.Event()


@contextlib.contextmanager
def exit_on_failure():
    try:
        yield
    except Exception:
        traceback.print_exc()
        os._exit(1)


def cases(caller):
    while not stopping.is_set():
        number = positions[caller] % len(owners)
        yield f"key-{number}", owners[number]
        positions[caller] += 1


def call_in_thread(client, caller):
    with exit_on_failure():
        for key, owner in cases(caller):
            assert client.match("web", key).id == owner, "a call got a wrong owner"


async def call_in_task(client, caller):
    with exit_on_failure():
        for key, owner in cases(caller):
            assert (await client.match("web", key)).id == owner, "a call got a wrong owner"


async def run_commands(start_caller):
    callers = []
    while words := (await asyncio.to_thread(sys.stdin.readline)).split():
        if words[0] == "callers":
            for caller in range(len(callers), int(words[1])):
                positions.append(caller)
                callers.append(start_caller(caller))
        else:
            for caller, position in enumerate(positions.copy()):
                while positions[caller] < position + 2:
                    await asyncio.sleep(0.001)
        print(flush=True)
    stopping.set()
    await asyncio.gather(*callers)


async def main():
    if mode == "tasks":
        async with regfast.AsyncClient(registries, **options) as client:
            await run_commands(lambda caller: asyncio.create_task(call_in_task(client, caller)))
    else:
        with regfast.Client(registries, **options) as client, ThreadPoolExecutor(len(owners)) as pool:
            await run_commands(lambda caller: asyncio.wrap_future(pool.submit(call_in_thread, client, caller)))


asyncio.run(main())
