# SPDX-License-Identifier: MIT
"""Counts the requests for each key in memory, and loses none when its members restart:

    HANDOVER_SECRET=... python3 counter.py counter-1 10.0.3.7:8080 10.0.0.1:9800,10.0.0.2:9800

A variable such as LIMIT=60s sets the time limit of a handover, in seconds.
"""

import os
import sys

import uvicorn

import regfast

member_id, addr, registries = sys.argv[1:]
limit = int(os.environ.get("LIMIT", "10s").removesuffix("s"))
counts: dict[bytes, int] = {}


def pack(keys):
    return ((key, b"%d" % count) for key, count in counts.copy().items() if key in keys)


def install(key, value):
    counts[key] = int(value)


def drop(keys):
    for key in counts.copy():
        if key in keys:
            del counts[key]


def key_of(scope):
    return scope["path"][1:].encode()


async def count(scope, receive, send):
    key = key_of(scope)
    counts[key] = counts.get(key, 0) + 1
    body = f"{member_id} {counts[key]}\n".encode()
    await send({"type": "http.response.start", "status": 200})
    await send({"type": "http.response.body", "body": body})


state = regfast.Exclusive(pack=pack, install=install, drop=drop, secret=os.environ.get("HANDOVER_SECRET"))
app = regfast.ASGIMiddleware(count, exclusive=state, key=key_of)


class Server(uvicorn.Server):
    async def main_loop(self):  # the port is open from before it until after it
        async with regfast.register(
            "counters", id=member_id, addr=addr, registries=registries, lease=True, exclusive=state, handover_timeout=limit
        ):
            await super().main_loop()


host, port = addr.rsplit(":", 1)
# A POST fails if the server closes an idle connection just as the client reuses it. Go's clients keep one for 90 s.
config = uvicorn.Config(app, host=host, port=int(port), lifespan="off", log_level="warning", timeout_keep_alive=120)
Server(config).run()
