# SPDX-License-Identifier: MIT
"""The member program of docs/internals/conformance.md."""

import asyncio
import sys
import threading

import uvicorn

import regfast

ERRORS = {"EINVAL": "invalid", "ESHUTDOWN": "closed", "REGFAST_ESTATELOST": "state_lost"}


def increment(count):
    return (count or 0) + 1


def ignore_loss(keys, reason):
    pass


class Member:
    """Each public method is a command."""

    def __init__(self, registries, group):
        self._registries = registries
        self._group = group
        self._counts = regfast.Map(lambda count: b"%d" % count, int)
        self._servers = []

    def join(self, id, addr, limit, secret, second_secret, parts):
        available = {"map": self._counts, "reset": ignore_loss, "conflict": ignore_loss}
        options = {name: available[name] for name in parts.split(",")}
        self._state = regfast.Exclusive(secret=secret, second_secret=second_secret, **options)
        self._registration = regfast.register(
            self._group,
            id=id,
            addr=addr,
            registries=self._registries,
            exclusive=self._state,
            handover_timeout=int(limit),
            drain=0.1,
        )
        host, port = addr.split(":")
        app = regfast.ASGIMiddleware(None, exclusive=self._state)
        config = uvicorn.Config(app, host=host, port=int(port), lifespan="off", log_config=None)
        server = uvicorn.Server(config)
        thread = threading.Thread(target=server.run)
        thread.start()
        self._servers.append((server, thread))

    def ready(self):
        self._state.check_ready()

    def add(self, count):
        for key in range(int(count)):
            self._counts.update(str(key), increment)

    def sum(self, count):
        return str(sum(self._counts.get(str(key)) or 0 for key in range(int(count))))

    def nest(self):
        try:
            self._counts.update("0", lambda _: self._counts.update("0", increment))
        except RuntimeError:
            return "error nested"

    def hold(self):
        self._state.acquire("0").__enter__()

    def stop_server(self):
        for server, thread in self._servers:
            server.force_exit = True
            server.should_exit = True
            thread.join()

    def leave(self):
        with self._registration:
            pass

    def leave_async(self):
        async def block():
            async with self._registration:
                pass

        asyncio.run(block())

    def leave_now(self):
        self._registration.leave(drain=0, timeout=0)


def answer(member, command, *arguments):
    try:
        return getattr(member, command.replace("-", "_"))(*arguments) or ""
    except regfast.Error as error:
        return f"error {ERRORS.get(error.name, error)}"
    except TypeError, ValueError:
        return "error invalid"


member = Member(*sys.argv[1:])
try:
    for line in sys.stdin:
        print(answer(member, *line.split()), flush=True)
finally:
    member.stop_server()
