# SPDX-License-Identifier: MIT
"""Decides when an ASGI request ends if its key has to move."""

import math

from ._gate import Permit
from ._scope import Message, Receive, Send, header_values
from ._work import Work

SERVICE_RESTART = 1012  # the code with which a WebSocket is closed
READ_ONLY_METHODS = "GET", "HEAD", "OPTIONS"


class CutShortError(ConnectionAbortedError):
    """An exception is how an ASGI application makes its server abort a response."""

    def __init__(self) -> None:
        super().__init__("regfast: the response is aborted, because its key has to move")


class Request(Work):
    """An admitted request or WebSocket. The application gets its `receive` and `send`."""

    def __init__(self, permit: Permit, scope: Message, receive: Receive, send: Send) -> None:
        super().__init__(permit)
        self._scope, self._receive, self._send = scope, receive, send
        self._is_stream = scope["type"] == "websocket"
        self._may_write = scope.get("method", "GET") not in READ_ONLY_METHODS
        self._bytes_left = math.inf  # until the client has the whole response, which can precede the last message
        self._is_sending = False
        self.has_responded = False
        self.is_open_websocket = False
        self.is_closed_websocket = False

    def grace(self) -> float | None:
        limit = self._gate.handover_timeout
        if self._bytes_left <= 0 and not self._is_sending:  # Background tasks do what the response has promised.
            return None
        if self._may_write:
            return limit
        if self._bytes_left <= 0:  # A client must not stall the last message.
            return limit / 2
        if self.is_closed_websocket:  # its handler is cleaning up, or has not noticed
            return limit / 2
        if self._is_stream:
            return 0
        # Canceling would not stop a thread, so its caller may as well get the result.
        return limit / 2 if self._has_used_thread_since_stop else limit / 10

    async def receive(self) -> Message:
        message = await self._receive()
        if message["type"] == "websocket.disconnect":
            self._note(message)
        return message

    async def send(self, message: Message) -> None:
        # A handler that catches its cancellation must not turn it into a success.
        if self.is_canceled and not self.is_open_websocket:
            if message.get("more_body"):
                raise CutShortError
            return
        if self.is_canceled and message["type"] == "websocket.close":
            message = {**message, "code": SERVICE_RESTART}
        self.has_responded = self._is_sending = True
        self.apply_grace()
        try:
            await self._send(message)
        finally:
            self._is_sending = False
        self._note(message)

    def _note(self, message: Message) -> None:
        match message["type"]:
            case "http.response.start" | "websocket.http.response.start":
                self._bytes_left = body_size(self._scope, message)
                self._is_stream = self._scope.get("method") == "GET" and is_event_stream(message)
            case (
                "http.response.body"
                | "http.response.pathsend"
                | "http.response.zerocopysend"
                | "websocket.http.response.body"
            ):
                self._bytes_left = self._bytes_left - len(message.get("body", b"")) if message.get("more_body") else 0
            case "websocket.accept":
                self.is_open_websocket = True
            case "websocket.close" | "websocket.disconnect":
                self.is_open_websocket, self.is_closed_websocket = False, True
        self.apply_grace()


def body_size(scope: Message, start: Message) -> float:
    if scope.get("method") == "HEAD" or start["status"] in (204, 304):
        return 0
    lengths = header_values(start, "Content-Length")
    return int(lengths[0]) if lengths and lengths[0].isdigit() else math.inf


def is_event_stream(start: Message) -> bool:
    return any(value.lower().startswith(b"text/event-stream") for value in header_values(start, "Content-Type"))
