# SPDX-License-Identifier: MIT
"""Admits the work on the keys of an exclusive member."""

import asyncio
import ctypes
import errno
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Self

from ._guard import ClosedError, Guard
from ._library import EMISDIRECTED, KEY_SIZE_MAX, MisdirectedError, error_of, lib, local, text_of

SLICE_S = 0.5  # maximum time in one blocking call, so that Python can handle signals


def check_key(key: bytes) -> None:
    if len(key) > KEY_SIZE_MAX:
        raise ValueError(f"a key of {len(key)} bytes is too long; it may have at most {KEY_SIZE_MAX} bytes")


class Permit:
    """Keeps a key at this member during a `with` or `async with` block. Exclusive.acquire creates it.

    Entering raises MisdirectedError if another member should serve the key, and UnavailableError if
    the key has not arrived in time. It raises ValueError for a key above 65264 bytes.
    """

    def __init__(self, exclusive: "Gate", key: bytes, timeout: float) -> None:
        self._gate = exclusive
        self._key = key
        self._timeout = timeout
        self._handle: int | None = None

    @property
    def is_stopped(self) -> bool:
        """Whether the key is to move. It is then unavailable until the end of the block."""
        with self._gate.lock:
            return not self._handle or bool(local.regfast_permit_is_stopped(self._handle))

    def _try_acquire(self, deadline: float, wait: float) -> bool:
        """Waits for the key for up to `wait` seconds, and returns whether it is admitted."""
        time_left = max(0, deadline - time.monotonic())
        code = self._gate.acquire(self, int(min(wait, time_left) * 1000))
        if code == -errno.ETIMEDOUT and time.monotonic() >= deadline:
            raise error_of(code, f"the key has not arrived at this member within {self._timeout:g} s; see its log")
        if code < 0 and code != -errno.ETIMEDOUT:
            raise error_of(code, text_of(lib.regfast_strerror(code)))
        return code == 0

    def __enter__(self) -> Self:
        deadline = time.monotonic() + self._timeout
        is_admitted = False
        while not is_admitted:
            is_admitted = self._try_acquire(deadline, SLICE_S)
        return self

    async def __aenter__(self) -> Self:
        deadline = time.monotonic() + self._timeout
        is_admitted = self._try_acquire(deadline, 0)
        if is_admitted:
            return self
        has_changed = asyncio.Event()
        with self._gate.listening(has_changed.set):
            is_admitted = self._try_acquire(deadline, 0)  # The key may have arrived before the listener was added.
            while not is_admitted:
                with suppress(TimeoutError):
                    async with asyncio.timeout(deadline - time.monotonic()):
                        await has_changed.wait()
                has_changed.clear()
                is_admitted = self._try_acquire(deadline, 0)
        return self

    def __exit__(self, *_: object) -> None:
        self._gate.release(self)

    async def __aexit__(self, *_: object) -> None:
        self._gate.release(self)


class Access(Permit):
    """An access to a map. Any admitted request for its key admits it too, even if the key has stopped. Another access
    does not, so that accesses cannot keep a key from moving by overlapping each other."""

    def mark_written(self) -> None:
        with self._gate.lock:
            local.regfast_permit_mark_written(self._handle)

    def check_open(self) -> None:
        if self._gate.has_left():
            text = "the map is closed, because its member has left its group; retry at the key's owner"
            raise error_of(-errno.ESHUTDOWN, text) from None

    def _try_acquire(self, deadline: float, wait: float) -> bool:
        try:
            return super()._try_acquire(deadline, wait)
        except MisdirectedError:
            self.check_open()
            raise


class Gate:
    """Knows the permits of one member. Several of them can share a permit of the library."""

    def __init__(self) -> None:
        self.handover_timeout = 10.0  # The unit is seconds.
        self.registration: int | None = None
        self.guard = Guard("the registration", is_exclusive=False)
        self.is_started = threading.Event()
        # The lock guards the handles of the permits, `_permits`, `_requests_by_key` and `_users_by_handle`.
        self.lock = threading.RLock()
        self._permits: set[Permit] = set()
        # Accesses to a map are not listed as requests, because they admit no other access.
        self._requests_by_key: dict[bytes, set[Permit]] = {}
        self._users_by_handle: Counter[int | None] = Counter()
        self._listeners: dict[Callable[[], object], asyncio.AbstractEventLoop] = {}
        # These event loops have been woken, and have yet to call their listeners.
        self._woken_loops: set[asyncio.AbstractEventLoop] = set()

    def start(self, registration: int | None) -> None:
        self.registration = registration
        self.is_started.set()
        self.notify()

    def stop(self) -> None:
        self.guard.close(self.is_started.set)
        with self.lock:
            for permit in self._permits.copy():
                self.release(permit)
        self.notify()

    def serves(self, key: bytes) -> bool:
        return self._serving_code(key) == 1

    def has_left(self) -> bool:
        return self._serving_code(b"") < 0

    def _serving_code(self, key: bytes) -> int:
        """Returns the code of regfast_exclusive_serves."""
        if not self.is_started.is_set():
            return 0
        try:
            return int(self.guard.run(local.regfast_exclusive_serves, self.registration, key, len(key)))
        except ClosedError:
            return -errno.ESHUTDOWN

    # ---- permits ----

    def acquire(self, permit: Permit, timeout_ms: int) -> int:
        """Returns the code of regfast_acquire."""
        check_key(permit._key)
        if permit._handle:
            raise RuntimeError("the permit is in use: call acquire again")
        if isinstance(permit, Access):
            has_joined = self._join_request(permit)
            if has_joined:
                return 0
        if not self.is_started.is_set():
            self.is_started.wait(timeout_ms / 1000)
        if not self.is_started.is_set():
            return -errno.ETIMEDOUT
        try:
            return self.guard.run(self._acquire_handle, permit, timeout_ms)
        except ClosedError:
            return EMISDIRECTED

    def _acquire_handle(self, permit: Permit, timeout_ms: int) -> int:
        key = permit._key
        handle = ctypes.c_void_p()
        code: int = local.regfast_acquire(self.registration, key, len(key), 0, handle)
        if code == -errno.ETIMEDOUT and timeout_ms > 0:  # Only a call that waits releases the GIL.
            code = lib.regfast_acquire(self.registration, key, len(key), timeout_ms, handle)
        if code == 0:
            self._add(permit, handle.value)
        return code

    def _join_request(self, access: Access) -> bool:
        with self.lock:
            requests = self._requests_by_key.get(access._key)
            if requests:
                self._add(access, next(iter(requests))._handle)
            return bool(requests)

    def duplicate(self, permit: Permit) -> Permit:
        """Returns a permit that keeps the key until its own release, unless the given one has been released."""
        copy = Permit(self, permit._key, 0)
        with self.lock:
            if permit._handle:
                self._add(copy, permit._handle)
        return copy

    def _add(self, permit: Permit, handle: int | None) -> None:
        with self.lock:
            permit._handle = handle
            self._users_by_handle[handle] += 1
            self._permits.add(permit)
            if not isinstance(permit, Access):
                self._requests_by_key.setdefault(permit._key, set()).add(permit)

    def release(self, permit: Permit) -> None:
        with self.lock:
            handle = permit._handle
            permit._handle = None
            if handle is None:
                return
            self._permits.remove(permit)
            if not isinstance(permit, Access):
                self._requests_by_key[permit._key].remove(permit)
                if not self._requests_by_key[permit._key]:
                    del self._requests_by_key[permit._key]
            self._users_by_handle[handle] -= 1
            if self._users_by_handle[handle] == 0:
                self._users_by_handle.pop(handle)
                local.regfast_release(handle)

    # ---- event loops ----

    async def until(self, condition: Callable[[], bool]) -> None:
        """Waits for a condition that changes only when keys stop or arrive, or when the member leaves."""
        is_met = asyncio.Event()

        def check() -> None:
            if condition():
                is_met.set()

        with self.listening(check):
            check()
            await is_met.wait()

    @contextmanager
    def listening(self, listener: Callable[[], object]) -> Iterator[None]:
        """During the block, the running event loop calls `listener` when keys have stopped or arrived."""
        self._listeners[listener] = asyncio.get_running_loop()
        try:
            yield
        finally:
            del self._listeners[listener]

    def notify(self) -> None:
        """Wakes each loop once. Signals reach a loop through the same socket, and are lost while it is full."""
        for loop in set(self._listeners.copy().values()) - self._woken_loops:
            self._woken_loops.add(loop)
            with suppress(RuntimeError):  # The event loop may be closed.
                loop.call_soon_threadsafe(self._call_listeners, loop)

    def _call_listeners(self, loop: asyncio.AbstractEventLoop) -> None:
        self._woken_loops.discard(loop)
        for listener, its_loop in self._listeners.copy().items():
            if its_loop is loop:
                listener()
