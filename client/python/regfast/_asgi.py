# SPDX-License-Identifier: MIT
"""ASGI middleware that refuses the keys of other members."""

import asyncio
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Literal

from ._connection import PATH
from ._exclusive import Exclusive
from ._library import Error, MisdirectedError
from ._load import Meter, meters
from ._request import SERVICE_RESTART, CutShortError, Request
from ._scope import KEY_HEADER, Application, Message, Receive, Send, header_values
from ._threads import running_loop
from ._values import Member, WatchState
from ._watch import Watch

BAD_REQUEST, MISDIRECTED, UNAVAILABLE = 400, 421, 503
NOT_LOGGED_IN = 401, 403
MISDIRECTED_HEADER = b"regfast-misdirected"
# The texts name no address, since a proxy may pass them to a visitor.
TEXTS = {
    BAD_REQUEST: b"regfast: the key is invalid; it may have at most 65264 bytes, and its header one value in ASCII\n",
    MISDIRECTED: b"regfast: this member does not own the key; retry at its owner\n",
    UNAVAILABLE: b"regfast: this member cannot find the owner of the key; it has no copy of its group\n",
}
NOT_ARRIVED = b"regfast: the state of the key has not arrived at this member; see its log\n"
CANCELED = b"regfast: the request was canceled because its key has moved\n"
ON_ABORT = "regfast.on_abort"  # in a scope: the function that tells an outer middleware of an aborted response
FIRST_COPY_TIMEOUT_S = 10.0
FIRST_COPY_POLL_S = 0.02


class ASGIMiddleware:
    """Passes a request or WebSocket to `app` only if the member `id` owns its key:

        app.add_middleware(regfast.ASGIMiddleware, watch=regfast.watch("web"), id="web-1", key=key_of)

    `key` gets the ASGI scope. It returns the key, or None or an empty key for a request that any
    member may serve, such as a health check or a transfer. key_from_path and key_from_header are such
    functions. After its ValueError, or with a repeated header Regfast-Key, the status is 400. The caller
    closes `watch`.

    Other requests get the status 421 with the header "Regfast-Misdirected: 1", on which the Go
    module's Transport repeats them at the owner. A request waits up to 10 seconds for the first copy
    of the group, and then gets 503.

    While the registries are unreachable, the last copy decides. A request that has reached
    `app` may finish, even if its key moves. If it has a key, that header is removed from its response,
    so that no client repeats it.

    `accept` is for clients that use `match_with`. With "zone" the member also serves the keys that
    it owns within its zone. With "spread" it serves all keys while it is in the ring.

    With `exclusive` in place of `watch`, `id` and `accept`, a request passes only if the member holds
    its key, and waits while the key is on its way. The middleware then also receives the transfers.
    Without `key` it does only that, so that it can wrap a login, or an application with mounts. Within
    Starlette or FastAPI, a member with a secret receives them ahead of all other middleware by itself.
    A key above 65264 bytes gets the status 400.

    A key moves only after its requests have ended, with their background tasks and their calls in thread
    pools. A WebSocket, or a GET that is answered with an event stream, is canceled at once. Another request
    is canceled after a tenth of `handover_timeout`, or half if it uses a thread, unless its response is
    complete. It gets the status 503, or its response is aborted by raising ConnectionAbortedError.

    If this process has registered the member by lease, each request with a key that passes counts
    toward its load: see Registration.served. `cost` gets the scope, and returns the request's cost
    instead of 1. With 0 the application can report it later. The statuses 401 and 403 count nothing.
    """

    def __init__(
        self,
        app: Application,
        *,
        watch: Watch | None = None,
        id: str | None = None,
        key: Callable[[Message], bytes | str | None] | None = None,
        accept: Literal["zone", "spread"] | None = None,
        cost: Callable[[Message], int] | None = None,
        exclusive: Exclusive | None = None,
    ) -> None:
        if (watch is None or id is None) if exclusive is None else (watch, id, accept) != (None, None, None):
            raise TypeError("expected either `watch` and `id`, or `exclusive` without them and `accept`")
        if accept not in (None, "zone", "spread"):
            raise ValueError(f"accept {accept!r}: expected 'zone', 'spread' or None")
        if not callable(key) and (key is not None or exclusive is None):
            raise TypeError(f"key {key!r}: expected a function that takes the ASGI scope")
        self._app, self._key, self._accept, self._exclusive = app, key, accept, exclusive
        if watch is not None and id is not None:
            self._watch, self._id = watch, id
        self._cost = cost
        self._has_copy = self._has_been_called = False
        self._self: tuple[int, Member | None] = (0, None)  # with the watch's count of updates

    async def __call__(self, scope: Message, receive: Receive, send: Send) -> None:
        if not self._has_been_called:
            self._has_been_called = True
            self._receive_ahead(scope)
        if scope["type"] not in ("http", "websocket"):
            await self._app(scope, receive, send)
        elif self._exclusive is not None and is_message(scope):
            await receive_message(self._exclusive, scope, receive, send)
        elif self._key is None:
            await pass_on_aborts(self._app, scope, receive, send)
        else:
            await self._serve(self._key, scope, receive, send)

    def _receive_ahead(self, scope: Message) -> None:
        """Lets transfers bypass the middleware of Starlette that was added later, usually from the event lifespan on.
        Without a secret, that middleware may be their only protection."""
        if self._key is None or self._exclusive is None or self._exclusive._options.secret is None:
            return
        if (stack := getattr(scope.get("app"), "middleware_stack", None)) is not None:
            scope["app"].middleware_stack = ASGIMiddleware(stack, exclusive=self._exclusive)

    async def _serve(
        self, key_of: Callable[[Message], bytes | str | None], scope: Message, receive: Receive, send: Send
    ) -> None:
        try:
            key, is_valid = key_of(scope), len(header_values(scope, KEY_HEADER)) <= 1
        except ValueError:
            key, is_valid = None, False
        if not is_valid:
            await respond(scope, send, BAD_REQUEST, TEXTS[BAD_REQUEST])
        elif not key:
            await self._app(scope, receive, send)
        elif self._exclusive is not None:
            await self._serve_exclusively(self._exclusive, key, scope, receive, send)
        elif (status := await self._refusal(key)) is not None:
            await respond(scope, send, status, TEXTS[status])
        else:
            await self._call_app(meters.get((self._watch.group, self._id)), key, scope, receive, send)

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
            request = Request(permit, scope, receive, send)
            try:
                await request.run(lambda: self._call_app(exclusive._meter, key, scope, request.receive, request.send))
            finally:
                await permit.__aexit__()  # first, so that the key does not wait for a slow client
                if request.is_canceled:
                    await end_canceled(request, scope, send)

    async def _call_app(
        self, meter: Meter | None, key: bytes | str, scope: Message, receive: Receive, send: Send
    ) -> None:
        """Counts the request when its status is known, or else at its end."""
        cost = 1 if meter is None or self._cost is None else self._cost(scope)

        def count_once(status: int | None) -> None:
            nonlocal meter
            if meter is not None and status not in NOT_LOGGED_IN:
                meter.served(key, cost)
            meter = None

        async def count_and_send(message: Message) -> None:
            count_once(403 if message["type"] == "websocket.close" else message.get("status"))
            await send(message)

        try:
            await self._app(scope, receive, without_refusal(count_and_send))
        finally:
            count_once(None)

    async def _await_copy(self) -> None:
        """It polls, so that the requests of a new worker take no threads."""
        deadline = time.monotonic() + FIRST_COPY_TIMEOUT_S
        while (status := self._watch.status).state is WatchState.EMPTY:
            if status.is_refused or time.monotonic() >= deadline or running_loop() is None:
                return
            await asyncio.sleep(FIRST_COPY_POLL_S)
        self._has_copy = True

    async def _refusal(self, key: bytes | str) -> int | None:
        """Returns the status of the refusal, or None if this member should serve the key."""
        try:
            if not self._has_copy:
                await self._await_copy()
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


async def end_canceled(request: Request, scope: Message, send: Send) -> None:
    if request.is_closed_websocket:
        return
    if request.is_open_websocket:
        await send({"type": "websocket.close", "code": SERVICE_RESTART})
        return
    if not request.has_responded:  # not 421, because the request may have had effects
        await respond(scope, send, UNAVAILABLE, CANCELED)
        return
    if ON_ABORT in scope:
        scope[ON_ABORT]()
    raise CutShortError


async def pass_on_aborts(app: Application, scope: Message, receive: Receive, send: Send) -> None:
    """Keeps the middleware in between from completing a response that an inner ASGIMiddleware has aborted."""
    is_aborted = asyncio.Event()

    async def send_unless_aborted(message: Message) -> None:
        if is_aborted.is_set() and message["type"] != "http.response.start":
            raise CutShortError
        await send(message)

    scope.setdefault(ON_ABORT, is_aborted.set)
    await app(scope, receive, send_unless_aborted)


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
                while (event := await receive())["type"] == "http.request" and await self._write(
                    event.get("body", b"")
                ):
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
    headers = [
        (b"content-type", b"text/plain"),
        (b"cache-control", b"no-store"),
        (b"content-length", b"%d" % len(body)),
    ]
    if status == MISDIRECTED:
        headers.append((MISDIRECTED_HEADER, b"1"))
    if must_close and scope.get("http_version") == "1.1":
        headers.append((b"connection", b"close"))
    await send({"type": f"{prefix}.start", "status": status, "headers": headers})
    await send({"type": f"{prefix}.body", "body": body})
