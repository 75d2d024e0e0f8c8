# SPDX-License-Identifier: MIT
"""The member that tests/system/sharding/maps.py describes."""

import asyncio
import contextlib
import functools
import os
import signal
import sys
import threading
import time

import regfast
import uvicorn


def say(line):
    """One system call keeps the lines of several threads apart."""
    os.write(sys.stdout.fileno(), f"{line}\n".encode())


def decode(encoded):
    if encoded == b"new" and os.environ.get("OLD_FORMAT"):
        raise ValueError("the value has an unknown format")
    return encoded.decode()


def due(value):
    return int(value.removeprefix("due ")) / 1000 if value.startswith("due ") else None


connections = threading.Semaphore(10)


def on_due(key, _value):
    say(f"fired {key.decode()} {time.time_ns() // 1_000_000}")
    if os.environ.get("TIMER_MILLIS"):
        with connections:
            time.sleep(int(os.environ["TIMER_MILLIS"]) / 1000)
    return "fired"


member_id, addr, registries = sys.argv[1:]
rooms = regfast.Map(str.encode, decode, due=due, on_due=on_due)
state = regfast.Exclusive(map=rooms, secret=os.environ["HANDOVER_SECRET"])


def key_of(scope):
    return None if scope["path"] == "/ready" else regfast.key_from_path(scope)


def put_all(lines):
    for line in lines.splitlines():
        key, _, value = line.partition(" ")
        with contextlib.suppress(regfast.MisdirectedError):
            rooms.update(key, lambda _, value=value: value)


async def handle(method, key, body):
    match method, key:
        case "GET", "ready":
            state.check_ready()
        case "GET", "":
            return "".join(f"{listed.decode()}\n" for listed in rooms.keys())
        case "PUT", "":
            await asyncio.to_thread(put_all, body)
        case "GET", _:
            return await rooms.aget(key) or ""
        case "PUT", _:
            await rooms.aupdate(key, lambda _: body)
        case "POST", _:
            await rooms.aupdate(key, lambda old: (old or "") + body)
        case "DELETE", _:
            await rooms.aupdate(key, lambda _: regfast.DELETE)
    return ""


async def read_body(receive):
    body = b""
    while True:
        event = await receive()
        body += event.get("body", b"")
        if not event.get("more_body"):
            return body.decode()


async def serve(scope, receive, send):
    body = await read_body(receive)
    try:
        text = await handle(scope["method"], regfast.key_from_path(scope), body)
        status = 200
    except regfast.Error as error:
        text = str(error)
        status = 503
    await send({"type": "http.response.start", "status": status})
    await send({"type": "http.response.body", "body": text.encode()})


async def task(key):
    say(f"task {key}")
    await asyncio.Event().wait()


class Server(uvicorn.Server):
    async def main_loop(self):
        times = {
            "ttl": int(os.environ["TTL_SECONDS"]),
            "handover_timeout": int(os.environ["TIMEOUT_SECONDS"]),
            "drain": 0.1,
        }
        async with asyncio.TaskGroup() as runs:
            for number in range(int(os.environ["TASKS"])):
                key = f"key-{number}"
                runs.create_task(state.run(key, functools.partial(task, key)))
            async with regfast.register(
                "counters", id=member_id, addr=addr, registries=registries, exclusive=state, **times
            ):
                await super().main_loop()


signal.signal(signal.SIGTERM, lambda *_: None)  # uvicorn raises the signal again after its shutdown.
host, _, port = addr.rpartition(":")
app = regfast.ASGIMiddleware(serve, exclusive=state, key=key_of)
try:
    Server(uvicorn.Config(app, host=host, port=int(port), lifespan="off", log_level="warning")).run()
finally:
    for entry in rooms.remaining():
        say(f"remaining {entry.key.decode()} {'doubtful' if entry.in_doubt else 'certain'} {entry.value}")
