# SPDX-License-Identifier: MIT
"""The member that test_tasks.py describes."""

import asyncio
import functools
import logging
import os
import signal
import sys
import time

import regfast
import uvicorn

member_id, addr, registries = sys.argv[1:]
stops = regfast.Map(lambda count: b"%d" % count, int) if os.environ["WITH_MAP"] == "1" else None
state = regfast.Exclusive(map=stops, secret=os.environ["HANDOVER_SECRET"])


async def work(key):
    count = None if stops is None else await stops.aget(key)
    print("start", key, time.time_ns() // 1000, count or 0, flush=True)
    try:
        await asyncio.Event().wait()
    finally:
        await asyncio.sleep(int(os.environ["SLOW_STOP_MS"]) / 1000 if key == "task-0" else 0.1)
        try:
            if stops is not None:
                await stops.aupdate(key, lambda count: (count or 0) + 1)
        except regfast.Error as error:
            logging.warning("%s", error)
        print("stop", key, time.time_ns() // 1000, flush=True)


class Server(uvicorn.Server):
    async def main_loop(self):
        member = regfast.register(
            "tasks",
            id=member_id,
            addr=addr,
            registries=registries,
            lease=True,
            exclusive=state,
            ttl=int(os.environ["TTL_MS"]) // 1000,
            drain=0.1,
        )
        async with asyncio.TaskGroup() as runs, member:
            for number in range(int(os.environ["TASKS"])):
                key = f"task-{number}"
                runs.create_task(state.run(key, functools.partial(work, key)))
            await super().main_loop()


signal.signal(signal.SIGTERM, signal.SIG_IGN)  # newer versions of uvicorn raise the signal again
host, port = addr.rsplit(":", 1)
app = regfast.ASGIMiddleware(None, exclusive=state)
Server(uvicorn.Config(app, host=host, port=int(port), lifespan="off", log_level="warning")).run()
