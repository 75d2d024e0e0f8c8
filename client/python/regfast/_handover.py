# SPDX-License-Identifier: MIT
"""The callback of a handover: regfast_hand_over(3)."""

import ctypes
import errno
import logging
import threading
from collections.abc import Callable
from typing import Any

from . import _library
from ._client import Client
from ._library import Error, error_of, key_of, local, text_of


class Transfer:
    """The keys that move from this member to one other: test `key in transfer`.

    `id` and `addr` are the receiver's. The callback should return within `timeout` seconds. The
    test raises Error with the name "ECANCELED" when the time is up or either member has ended; let
    that leave the callback.
    """

    def __init__(self, handle: "ctypes._Pointer[_library.CTransfer]") -> None:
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
        self.callback: Any = _library.HandoverSend(self._call)

    def _call(self, _context: int | None, handle: "ctypes._Pointer[_library.CTransfer]") -> int:
        self.thread = threading.get_ident()
        transfer = Transfer(handle)
        try:
            self._send(transfer)
            return 0
        except BaseException as error:  # none can pass through the library
            if not (isinstance(error, Error) and error.code == -errno.ECANCELED):
                logging.getLogger("regfast").exception("the transfer to '%s' has failed", transfer.id)
            return -1
        finally:
            with transfer._lock:
                transfer._handle = None
            self.thread = None

    def close(self) -> None:
        """Call after the registration is freed."""
        self.callback = None
        self.client.close()
