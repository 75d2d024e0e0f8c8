# SPDX-License-Identifier: MIT
"""Load reports and rebalancing: regfast_served(3)."""

import ctypes
import logging
import operator
import threading
import time
import weakref
from collections.abc import Callable

from . import _library
from ._client import Client
from ._guard import renew_in_children
from ._library import key_of, local, unchecked_served
from ._watch import Watch

COST_MAX = 1000000
LARGEST_KEY_INTERVAL_S = 1.0


class Meter:
    """Passes requests to the library, and owns the watch that rebalancing needs. It holds no
    reference to its Registration."""

    def __init__(self, group: str, id: str, connect: Callable[[], Client] | None) -> None:
        self._group, self._id, self._connect = group, id, connect
        self._handle = ctypes.c_void_p()
        self._lock = threading.RLock()  # It keeps the registration from being freed during a call.
        self._client: Client | None = None
        self._watch: Watch | None = None
        self._largest_key = b"", 0
        self._largest_key_due = 0.0
        renew_in_children(self)

    def _renew(self) -> None:
        self._lock = threading.RLock()

    def attach(self, options: _library.RegisterOptions) -> None:
        """Turns on rebalancing if there is `connect`. A handover's watch serves both."""
        if self._connect is None:
            return
        if options.handover_watch:
            options.rebalance_watch = options.handover_watch
            return
        self._client = self._connect()
        self._watch = self._client.watch(self._group)
        options.rebalance_watch = self._watch._handle

    def start(self, handle: int | None) -> None:
        self._handle.value = handle
        meters[self._group, self._id] = self

    def served(self, key: bytes | str, cost: int) -> None:
        if cost < 0:
            raise ValueError(f"cost {cost}: allowed 0 or more")
        cost = COST_MAX if cost > COST_MAX else operator.index(cost)
        data = key_of(key)
        with self._lock:
            unchecked_served(self._handle, data, ctypes.c_size_t(len(data)), cost)
        if time.monotonic() >= self._largest_key_due:
            self._log_largest_key()

    def _log_largest_key(self) -> None:
        self._largest_key_due = time.monotonic() + LARGEST_KEY_INTERVAL_S
        key, size = ctypes.create_string_buffer(_library.NAME_SIZE), ctypes.c_size_t()
        with self._lock:
            percent = local.regfast_largest_key(self._handle, key, ctypes.byref(size))
        previous, self._largest_key = self._largest_key, (key.raw[: size.value], percent)
        if percent > 0 and self._largest_key != previous:
            logging.getLogger("regfast").info(
                "the largest key of '%s' is %r, with %d %% of its load", self._id, *self._largest_key
            )

    def stop(self) -> None:
        """Call before the registration is freed."""
        with self._lock:
            self._handle.value = None  # The library ignores calls without a registration.

    def close(self) -> None:
        """Call after the registration is freed."""
        if self._client is not None:
            self._client.close()


# The leased members of this process by group and id, for the middleware.
meters: weakref.WeakValueDictionary[tuple[str, str], Meter] = weakref.WeakValueDictionary()
