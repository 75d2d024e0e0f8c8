# SPDX-License-Identifier: MIT
"""Ends a WebSocket whose key has to move as a stopping server would, so that its handler can clean up."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any

from ._gate import Gate
from ._request import CutShortError, Request
from ._scope import Message, Receive, Send

SERVICE_RESTART = 1012  # the code with which a WebSocket is closed
REPEAT_DELAY_S = 0.01


class Calls:
    """Calls of the server that can be interrupted."""

    def __init__(self) -> None:
        self.is_interrupted = False
        self._timeouts: set[asyncio.Timeout] = set()

    async def run(self, function: Callable[..., Awaitable[Any]], *arguments: object) -> Any:
        """Raises CutShortError if `interrupt` is called before or during the call."""
        if self.is_interrupted:
            raise CutShortError
        timeout = asyncio.timeout(None)
        self._timeouts.add(timeout)
        try:
            async with timeout:
                return await function(*arguments)
        except TimeoutError:
            if not timeout.expired():
                raise
            raise CutShortError from None
        finally:
            self._timeouts.discard(timeout)

    def interrupt(self) -> None:
        self.is_interrupted = True
        while self._timeouts:
            self._timeouts.pop().reschedule(0)


class WebSocket(Request):
    """Once its key has stopped, `receive` reports a disconnect. Then the connection is closed, and `send` fails.
    A handler that still runs is canceled, and finally loses its key."""

    def __init__(self, gate: Gate, key: bytes | str, scope: Message, receive: Receive, send: Send) -> None:
        super().__init__(gate, key, scope, receive, send)
        self._receives = Calls()
        self._sends = Calls()
        self._has_connected = False
        self._is_accepted = False
        self._is_closed = False
        self._is_listening = False  # The handler has asked for a message, so it is likely to ask again.
        self._has_reported_disconnect = False
        self._timers: list[asyncio.TimerHandle] = []
        self._closing: asyncio.Task[None] | None = None

    def grace(self) -> float | None:
        if self._is_listening or self._is_closed or self._has_reported_disconnect:
            return self._gate.handover_timeout / 2
        return super().grace()

    async def run(self, function: Callable[..., Awaitable[object]], *arguments: object) -> None:
        try:
            await super().run(function, *arguments)
        except CutShortError:  # Servers do not log the error of their own `send` either.
            if self._stopped_at is None:
                raise
        finally:
            for timer in self._timers:
                timer.cancel()

    async def receive(self) -> Message:
        if not self._has_connected:  # Frameworks insist on websocket.connect as the first message.
            self._has_connected = True
            return await self._receive()
        self._is_listening = True
        self.apply_grace()
        try:
            message: Message = await self._receives.run(self._receive)
        except CutShortError:
            await self._report_disconnect()
            return {"type": "websocket.disconnect", "code": SERVICE_RESTART, "reason": ""}
        self._note(message)
        return message

    async def send(self, message: Message) -> None:
        if message["type"] == "websocket.send":
            await self._send_data(message)
            return
        if message["type"] == "websocket.close" and self._is_accepted and self._stopped_at is not None:
            self._close()
            return
        await super().send(message)

    async def _send_data(self, message: Message) -> None:
        try:
            await self._sends.run(self._send, message)
        except CutShortError:
            await self._report_disconnect()
            raise

    async def _report_disconnect(self) -> None:
        if self._has_reported_disconnect:  # A handler that retries in a loop must not block the event loop.
            await asyncio.sleep(REPEAT_DELAY_S)
        self._has_reported_disconnect = True
        self.apply_grace()

    def _note(self, message: Message) -> None:
        match message["type"]:
            case "websocket.accept":
                self._has_connected = True
                self._is_accepted = True
            case "websocket.close" | "websocket.disconnect":
                self._is_closed = True
        super()._note(message)

    def _on_stop(self) -> None:
        super()._on_stop()
        self._receives.interrupt()
        # A handler that receives may still acknowledge its last write. Any other learns of the move only by sending.
        only_sends = self._is_accepted and not self._is_listening
        delay = 0 if only_sends else self._gate.handover_timeout / 10
        self._timers.append(self._loop.call_later(delay, self._close))

    def _close(self) -> None:
        self._sends.interrupt()
        if self._is_accepted and not self._is_closed and self._closing is None:
            self._closing = self._loop.create_task(self._send_close())

    async def _send_close(self) -> None:
        with suppress(Exception):  # Each server raises another error if the client has just gone.
            await self._send({"type": "websocket.close", "code": SERVICE_RESTART})

    def _cancel(self) -> None:
        super()._cancel()
        self._close()
        remaining = 0.7 * self._gate.handover_timeout - (self.grace() or 0)
        self._timers.append(self._loop.call_later(remaining, self._abandon))

    def _abandon(self) -> None:
        """Lets the key move without the handler, whose later writes a map refuses."""
        super()._cancel()
        self._gate.release(self)

    async def end(self) -> None:
        """Closes the connection after the handler has ended, if the key has to move."""
        if self._stopped_at is None:
            return
        self._close()
        if self._closing is not None:
            await self._closing

    def has_ended_handshake(self) -> bool:
        return self._is_accepted or self._is_closed
