# SPDX-License-Identifier: MIT
"""ASGI middleware that refuses the keys of other members."""

import asyncio
from collections.abc import Awaitable, Callable, MutableMapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Any, Literal

from ._connection import PATH
from ._exclusive import Exclusive
from ._gate import Permit
from ._library import Error, MisdirectedError
from ._load import Meter, meters
from ._threads import running_loop
from ._values import Member, WatchState
from ._watch import Watch

Message = MutableMapping[str, Any]  # also a scope
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]
Application = Callable[[Message, Receive, Send], Awaitable[None]]

BAD_REQUEST, MISDIRECTED, UNAVAILABLE = 400, 421, 503
MISDIRECTED_HEADER = b"regfast-misdirected"
# The texts name no address, since a proxy may pass them to a visitor.
TEXTS = {
    BAD_REQUEST: b"regfast: the key is invalid; it may have at most 65264 bytes\n",
    MISDIRECTED: b"regfast: this member does not own the key; retry at its owner\n",
    UNAVAILABLE: b"regfast: this member cannot find the owner of the key; it has no copy of its group\n",
}
NOT_ARRIVED = b"regfast: the state of the key has not arrived at this member; see its log\n"
CANCELED = b"regfast: the request was canceled because its key has moved\n"
SERVICE_RESTART = 1012  # the code with which a WebSocket is closed


class ASGIMiddleware:
    """Passes a request or WebSocket to `app` only if the member `id` owns its key:

        app.add_middleware(regfast.ASGIMiddleware, watch=regfast.watch("web"), id="web-1", key=key_of)

    `key` gets the ASGI scope. It returns the key, or None or an empty key for a request that any
    member may serve, such as a health check or a transfer. The caller closes `watch`.

    Other requests get the status 421 with the header "Regfast-Misdirected: 1", on which the Go
    module's Transport repeats them at the owner. Before the first copy of the group, the status is
    503. While the registries are unreachable, the last copy decides. A request that has reached
    `app` may finish, even if its key moves. If it has a key, that header is removed from its response,
    so that no client repeats it.

    `accept` is for clients that use `match_with`. With "zone" the member also serves the keys that
    it owns within its zone. With "spread" it serves all keys while it is in the ring.

    With `exclusive` in place of `watch`, `id` and `accept`, a request passes only if the member holds
    its key, and waits while the key is on its way. The middleware then also receives the transfers.
    When a key is to move, the task of a WebSocket or of a request that accepts text/event-stream is
    canceled at once, and that of another request after a tenth of `handover_timeout`. A handler in a
    thread cannot be canceled, so keep it short. A key above 65264 bytes gets the status 400.

    If this process has registered the member by lease, each request with a key that passes counts
    toward its load: see Registration.served. `cost` gets the scope, and returns the request's cost
    instead of 1. With 0 the application can report it later.
    """

    def __init__(
        self,
        app: Application,
        *,
        watch: Watch | None = None,
        id: str | None = None,
        key: Callable[[Message], bytes | str | None],
        accept: Literal["zone", "spread"] | None = None,
        cost: Callable[[Message], int] | None = None,
        exclusive: Exclusive | None = None,
    ) -> None:
        if (watch is None or id is None) if exclusive is None else (watch, id, accept) != (None, None, None):
            raise TypeError("expected either `watch` and `id`, or `exclusive` without them and `accept`")
        if accept not in (None, "zone", "spread"):
            raise ValueError(f"accept {accept!r}: expected 'zone', 'spread' or None")
        if not callable(key):
            raise TypeError(f"key {key!r}: expected a function that takes the ASGI scope")
        self._app, self._key, self._accept, self._exclusive = app, key, accept, exclusive
        if watch is not None and id is not None:
            self._watch, self._id = watch, id
        self._cost = cost
        self._self: tuple[int, Member | None] = (0, None)  # with the watch's count of updates

    async def __call__(self, scope: Message, receive: Receive, send: Send) -> None:
        if self._exclusive is not None and is_message(scope):
            await receive_message(self._exclusive, scope, receive, send)
            return
        key = self._key(scope) if scope["type"] in ("http", "websocket") else None
        if not key:
            await self._app(scope, receive, send)
        elif self._exclusive is not None:
            await self._serve_exclusively(self._exclusive, key, scope, receive, send)
        elif (status := self._refusal(key)) is not None:
            await respond(scope, send, status, TEXTS[status])
        else:
            self._count(meters.get((self._watch.group, self._id)), key, scope)
            await self._app(scope, receive, without_refusal(send))

    async def _serve_exclusively(
        self, exclusive: Exclusive, key: bytes | str, scope: Message, receive: Receive, send: Send
    ) -> None:
        permit = exclusive.acquire(key)
        try:
            await permit.__aenter__()
        except MisdirectedError:
            await respond(scope, send, MISDIRECTED, TEXTS[MISDIRECTED])
        except Error:
            await respond(scope, send, UNAVAILABLE, NOT_ARRIVED)
        except ValueError:
            await respond(scope, send, BAD_REQUEST, TEXTS[BAD_REQUEST])
        else:
            try:
                self._count(exclusive._meter, key, scope)
                grace = 0 if is_stream(scope) else exclusive._gate.limit / 10
                await run_until_stopped(self._app, permit, grace, scope, receive, without_refusal(send))
            finally:
                await permit.__aexit__()

    def _count(self, meter: Meter | None, key: bytes | str, scope: Message) -> None:
        if meter is not None:
            meter.served(key, self._cost(scope) if self._cost is not None else 1)

    def _refusal(self, key: bytes | str) -> int | None:
        """Returns the status of the refusal, or None if this member should serve the key."""
        try:
            ownership = self._watch.ownership(self._id, key)
            if ownership.is_mine or self._is_accepted(key):
                return None
            return MISDIRECTED if ownership.owner or self._watch.status.state is not WatchState.EMPTY else UNAVAILABLE
        except Error:  # a forked child has got no copy
            return UNAVAILABLE

    def _is_accepted(self, key: bytes | str) -> bool:
        member = self._member() if self._accept else None
        if member is None or not member.in_ring:
            return False
        return self._accept == "spread" or self._watch.match_with(key, zone=member.meta.get("zone")).id == self._id

    def _member(self) -> Member | None:
        updates = self._watch.status.updates
        if updates != self._self[0]:
            self._self = updates, next((member for member in self._watch.members() if member.id == self._id), None)
        return self._self[1]


def is_message(scope: Message) -> bool:
    """Some servers put their option root_path before each path, also if no proxy has removed it."""
    if scope["type"] != "http" or scope["path"] not in (PATH, scope.get("root_path", "") + PATH):
        return False
    # A proxy that blocks the path may not recognize another spelling of it.
    raw_path: bytes | None = scope.get("raw_path")
    return raw_path is None or raw_path.endswith(PATH.encode())


def without_refusal(send: Send) -> Send:
    """Keeps a response from looking like a refusal, even if the application relays one from another service."""

    async def filter_and_send(message: Message) -> None:
        if "headers" in message:
            headers = [(name, value) for name, value in message["headers"] if name.lower() != MISDIRECTED_HEADER]
            message = {**message, "headers": headers}
        await send(message)

    return filter_and_send


def is_stream(scope: Message) -> bool:
    headers = scope.get("headers", ())
    return scope["type"] == "websocket" or any(name == b"accept" and b"text/event-stream" in value for name, value in headers)


async def run_until_stopped(
    app: Application, permit: Permit, grace: float, scope: Message, receive: Receive, send: Send
) -> None:
    """Runs `app`, and cancels it `grace` seconds after its key has stopped."""
    loop, limit = asyncio.get_running_loop(), asyncio.timeout(None)
    has_responded = False

    def check() -> None:
        if limit.when() is None and permit.is_stopped:
            limit.reschedule(loop.time() + grace)

    async def note_and_send(message: Message) -> None:
        nonlocal has_responded
        has_responded = True
        await send(message)

    try:
        async with limit:
            with permit._gate.listening(check):
                check()
                await app(scope, receive, note_and_send)
    except TimeoutError:
        if not limit.expired():
            raise
        if not has_responded:  # not 421, because the request may have had effects
            await respond(scope, send, UNAVAILABLE, CANCELED)
        elif scope["type"] == "websocket":
            await send({"type": "websocket.close", "code": SERVICE_RESTART})


class IncomingMessage:
    """Passes the body of a request to a Receiver. Offers, answers and messages that have not proved the secret
    stay in the event loop. A message with entries calls the application, and so gets a thread of its own: those
    of a pool may all be waiting for the keys that it brings."""

    def __init__(self, exclusive: Exclusive) -> None:
        self._loop = asyncio.get_running_loop()
        self._limit: asyncio.Timeout | None = None  # during `read`
        self._thread: ThreadPoolExecutor | None = None
        self._receiver = exclusive.receiver(self._on_abort)

    async def read(self, receive: Receive) -> bool:
        """Returns whether the whole body has been read."""
        try:
            async with asyncio.timeout(None) as self._limit:
                while (event := await receive())["type"] == "http.request" and await self._write(event.get("body", b"")):
                    if not event.get("more_body"):
                        return True
                return False
        except TimeoutError:
            return False
        finally:
            self._limit = None

    async def finish(self) -> tuple[int, bytes]:
        if self._thread is None:
            return self._receiver.finish()
        reply = self._loop.run_in_executor(self._thread, self._receiver.finish)  # a write may still be running
        self._thread.shutdown(wait=False)
        return await asyncio.shield(reply)

    async def _write(self, data: bytes) -> bool:
        while data and self._thread is None:
            size = self._receiver._nonblocking_size()
            if size == 0:
                self._thread = ThreadPoolExecutor(1, "regfast-receiver")
            elif not self._receiver.write(data[:size]):
                return False
            data = data[size:]
        return not data or await self._loop.run_in_executor(self._thread, self._receiver.write, data)

    def _on_abort(self) -> None:
        if running_loop() is self._loop:  # a wake-up for each eviction could fill the socket that also carries signals
            self._loop.call_soon(self._end_read)
            return
        with suppress(RuntimeError):  # the loop is closed
            self._loop.call_soon_threadsafe(self._end_read)

    def _end_read(self) -> None:
        if self._limit is not None:
            self._limit.reschedule(self._loop.time())


async def receive_message(exclusive: Exclusive, scope: Message, receive: Receive, send: Send) -> None:
    message = IncomingMessage(exclusive)
    try:
        is_read = await message.read(receive)
    finally:
        status, body = await message.finish()
    await respond(scope, send, status, body, must_close=not is_read)  # the server would wait for the rest


async def respond(scope: Message, send: Send, status: int, body: bytes, *, must_close: bool = False) -> None:
    is_websocket = scope["type"] == "websocket"
    if is_websocket and "websocket.http.response" not in (scope.get("extensions") or {}):
        await send({"type": "websocket.close"})  # the server then answers 403
        return
    prefix = "websocket.http.response" if is_websocket else "http.response"
    headers = [(b"content-type", b"text/plain"), (b"cache-control", b"no-store"), (b"content-length", b"%d" % len(body))]
    if status == MISDIRECTED:
        headers.append((MISDIRECTED_HEADER, b"1"))
    if must_close and scope.get("http_version") == "1.1":
        headers.append((b"connection", b"close"))
    await send({"type": f"{prefix}.start", "status": status, "headers": headers})
    await send({"type": f"{prefix}.body", "body": body})
