# SPDX-License-Identifier: MIT
"""The callback of a handover: regfast_handover(3)."""

import asyncio
import ctypes
import errno
import inspect
import logging
import threading
from collections.abc import Awaitable, Callable
from typing import Any

from . import _library
from ._client import Client
from ._library import Error, error_of, key_of, local, text_of
from ._threads import running_loop

CANCEL_POLL_S = 0.05
NEEDS_LOOP = "handover is asynchronous: call regfast.register in the event loop that is to run it"


class Transfer:
    """The keys that move from this member to one other: test `key in transfer`.

    `id` and `addr` are the receiver's. The callback should return within `timeout` seconds. The
    test raises Error with the name "ECANCELED" when the time is up or either member has ended; let
    that leave the callback. The task of an `async def` callback is canceled then too.
    """

    def __init__(self, handle: "ctypes._Pointer[_library.CTransfer]") -> None:  # noqa: UP037
        self._handle: Any = handle
        self._lock = threading.Lock()  # the callback may pass the transfer to other threads
        self.id = text_of(handle.contents.id)
        self.addr = text_of(handle.contents.addr)
        self.timeout: float = handle.contents.timeout_ms / 1000

    def __contains__(self, key: bytes | str) -> bool:
        data = key_of(key)
        with self._lock:
            if self._handle is None:
                raise ValueError(f"the transfer to '{self.id}' has ended")
            code = local.regfast_transfer_includes(self._handle, data, len(data))
        if code == -errno.ECANCELED:
            raise error_of(code, f"the transfer to '{self.id}' was canceled")
        if code < 0:
            raise ValueError(f"a key of {len(data)} bytes is too long")
        return bool(code)


class Sender:
    """Owns the watch that handover needs, so that it cannot be closed too early. It holds no
    reference to its Registration, so dropping that still ends it."""

    def __init__(self, send: Callable[[Transfer], object], client: Client, group: str) -> None:
        self.client = client
        self.watch = client.watch(group)
        self.thread: int | None = None  # while it is in the callback
        self._send = send
        self._loop = running_loop()
        self.callback: Any = _library.HandoverSend(self._call)

    def _call(self, _context: int | None, handle: "ctypes._Pointer[_library.CTransfer]") -> int:  # noqa: UP037
        self.thread = threading.get_ident()
        transfer = Transfer(handle)
        try:
            if inspect.isawaitable(result := self._send(transfer)):
                self._await(result, transfer)
            return 0
        except BaseException as error:  # none can pass through the library
            if not (isinstance(error, Error) and error.code == -errno.ECANCELED):
                logging.getLogger("regfast").exception("the transfer to '%s' has failed", transfer.id)
            return -1
        finally:
            with transfer._lock:
                transfer._handle = None
            self.thread = None

    def _await(self, result: Awaitable[object], transfer: Transfer) -> None:
        async def send() -> None:
            await result

        if self._loop is None:
            raise TypeError(NEEDS_LOOP)
        future = asyncio.run_coroutine_threadsafe(send(), self._loop)
        done = threading.Event()
        future.add_done_callback(lambda _: done.set())
        try:
            while not done.wait(CANCEL_POLL_S):
                _ = b"" in transfer  # raises once the transfer is canceled
            if future.cancelled():
                raise error_of(-errno.ECANCELED, "the event loop has canceled the transfer")
            future.result()
        finally:
            future.cancel()

    def check_may_block(self) -> None:
        """Call before waiting for transfers."""
        if inspect.iscoroutinefunction(self._send) and running_loop() is self._loop:
            raise RuntimeError(
                "this would block the event loop that runs `handover`: use `async with` or asyncio.to_thread"
            )

    def close(self) -> None:
        """Call after the registration is freed."""
        self.callback = None
        self.client.close()
