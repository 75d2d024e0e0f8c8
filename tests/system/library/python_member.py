# SPDX-License-Identifier: MIT
"""An exclusive member with uvicorn, in the process of a test."""

import asyncio
import collections
import threading

import pytest
from harness import TIMEOUT_S, until
from harness.handover import GROUP, SECRET

KEYS = [b"key-%d" % number for number in range(200)]


class Member:
    """Keeps a list of values for each key, behind the middleware. A request for /KEY?hang does not end by itself."""

    def __init__(
        self, regfast, cluster, registry, name, certificate=None, limit=TIMEOUT_S, register=None, app=None, **options
    ):
        self.regfast, self.entries, self.resets, self.hanging = (
            regfast,
            collections.defaultdict(list),
            [],
            threading.Event(),
        )
        self.port = cluster.reserve_port()
        self.addr = f"{cluster.ip}:{self.port}"
        defaults = {
            "pack": self.pack,
            "install": self.install,
            "drop": self.drop,
            "reset": self.reset,
            "conflict": self.reset,
            "secret": SECRET,
        }
        if "map" in options:
            self.map, defaults = options["map"], {"secret": SECRET}
        self.state = regfast.Exclusive(**defaults | options)
        self.app = regfast.ASGIMiddleware(self.serve, exclusive=self.state, key=lambda scope: scope["path"][1:])
        if app is not None:
            self.app = app(self)
        files = {"ssl_certfile": certificate.cert, "ssl_keyfile": certificate.key} if certificate else {}
        uvicorn = pytest.importorskip("uvicorn")
        server = uvicorn.Server(
            uvicorn.Config(
                self.app, host=cluster.ip, port=self.port, lifespan="on" if app else "off", log_config=None, **files
            )
        )
        thread = threading.Thread(target=server.run, daemon=True)
        thread.start()
        cluster.defer(thread.join)
        cluster.defer(setattr, server, "should_exit", True)
        until(lambda: server.started, "the server listens")  # messages arrive as soon as the member is in the ring
        self.registration = regfast.register(
            GROUP,
            id=name,
            addr=self.addr,
            registries=registry.addr,
            drain=0,
            exclusive=self.state,
            handover_timeout=limit,
            **register or {},
        )
        cluster.defer(self.registration._abandon)

    def pack(self, keys):
        return ((key, value) for key, values in self.entries.copy().items() if key in keys for value in values.copy())

    def install(self, key, value):
        self.entries[key].append(value)

    def drop(self, keys):
        for key in self.entries.copy():
            if key in keys:
                del self.entries[key]

    def reset(self, keys, reason):
        self.resets.append((reason, {key for key in KEYS if key in keys}))

    async def serve(self, scope, receive, send):
        if scope["query_string"] == b"hang":
            if scope["type"] == "websocket":
                await send({"type": "websocket.accept"})
            self.hanging.set()
            await asyncio.Event().wait()
        await send({"type": "http.response.start", "status": 200})
        await send({"type": "http.response.body"})

    def fill(self, *values):
        for key in KEYS:
            with self.state.acquire(key, TIMEOUT_S):
                self.entries[key] += values
        return self

    def why_unready(self):
        try:
            self.state.check_ready()
        except self.regfast.Error as error:
            assert error.name == "REGFAST_ENOTREADY"
            return str(error)
        return ""

    def await_keys(self):
        until(lambda: not self.why_unready() and self.state.status.held_share > 0.3, "it holds its keys")
        return self
