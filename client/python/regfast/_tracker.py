# SPDX-License-Identifier: MIT
"""The keys that a member loses and gains: regfast_local_ownership(3)."""

import asyncio
import ctypes
import errno
import math
import os
import select
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Protocol, Self

from . import _library
from ._library import bytes_of, call, error_of, key_of, lib, local, text_of
from ._values import entries_of

SLICE_S = 0.5  # a wait notices within this time that the tracker was closed


@dataclass(frozen=True, slots=True)
class Move:
    """Keys that have moved to or from one other member."""

    id: str | None  # None: there is none or it is unknown, as with the first copy or an empty ring
    addr: str | None
    share: float  # of all the group's keys: 0..1


def move_of(move: _library.CMove) -> Move:
    return Move(text_of(move.id) or None, text_of(move.addr) or None, move.share)


class Moves:
    """What has happened since the previous result of a Tracker.

    lost, gained   a Move for each other member. A key that went away and came back is in both
    is_current     as in Ownership
    was_stale      the copy has become current again after a gap, whose moves may be missing. It stays
                   false after a failover in time, and after a pause during which the updates have waited
    fencing_token  of the copy after these moves, as in Owner

    Delete the state of the keys that `lost_to` finds, and keep the rest whatever `is_current` and
    `was_stale` say. All keys are lost if the member's `since` shows that it was out of the ring.
    """

    def __init__(self) -> None:
        self._handle = ctypes.POINTER(_library.CMoves)()

    def _read(self) -> Self:
        read = self._handle.contents
        self.lost = tuple(map(move_of, entries_of(read.lost, read.lost_count)))
        self.gained = tuple(map(move_of, entries_of(read.gained, read.gained_count)))
        self.is_current = bool(read.is_current)
        self.was_stale = bool(read.was_stale)
        self.fencing_token: int | None = read.fencing_token or None
        return self

    def __del__(self, free: Callable[..., None] = lib.regfast_moves_free) -> None:
        free(self._handle)

    def __reduce__(self) -> str:
        raise TypeError("Moves cannot be copied or pickled")

    def __repr__(self) -> str:
        return f"Moves({', '.join(f'{k}={v}' for k, v in vars(self).items() if k != '_handle')})"

    def _find(self, function: Callable[..., Any], key: bytes | str) -> Move | None:
        data = key_of(key)
        move = function(self._handle, data, len(data))
        return move_of(move.contents) if move else None

    def lost_to(self, key: bytes | str) -> Move | None:
        """The entry of `lost` that includes the key, if any."""
        return self._find(local.regfast_moves_lost, key)

    def gained_from(self, key: bytes | str) -> Move | None:
        """The entry of `gained` that includes the key, if any."""
        return self._find(local.regfast_moves_gained, key)


class TrackerOwner(Protocol):
    """The part of a Watch that a Tracker uses."""

    _lock: threading.RLock
    _trackers: set[Tracker]

    def _run(self, function: Callable[..., Any], *arguments: object) -> Any: ...


class Tracker:
    """Collects the keys that one member loses and gains. Watch.track creates it.

    Call `wait`, or iterate with `for` or `async for`, which end when the tracker is closed. Close
    it, or use it in a `with` statement. Closing the watch also closes it. In a forked child it
    raises ForkedError.
    """

    def __init__(self, watch: TrackerOwner, id: str) -> None:
        self._watch = watch
        self._handle = ctypes.c_void_p()
        watch._run(self._start, id)

    def _start(self, watch_handle: ctypes.c_void_p, id: str) -> None:
        name = bytes_of(id, "id")
        if not 0 < len(name) < _library.NAME_SIZE:
            raise ValueError(f"id {id!r}: allowed 1..{_library.NAME_SIZE - 1} bytes")
        self._watch._trackers.add(self)
        try:
            call("regfast_tracker_new", watch_handle, name, ctypes.byref(self._handle))
        except BaseException:
            self.close()
            raise

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Closes the tracker. Idempotent."""
        with self._watch._lock:
            handle, self._handle.value = self._handle.value, None  # no call, and so no exception, in between
            lib.regfast_tracker_free(handle)
            self._watch._trackers.discard(self)

    def _call(self, function: Callable[..., int], *arguments: object) -> int:
        with self._watch._lock:
            code = function(self._handle, *arguments)
        if code == -errno.EINVAL:
            raise ValueError("the tracker is closed")
        if code < 0:
            raise error_of(code, text_of(lib.regfast_strerror(code)))
        return code

    def fileno(self) -> int:
        """A descriptor that is readable while `wait` would return at once. Do not read it."""
        return self._call(lib.regfast_tracker_fd)

    def wait(self, timeout: float | None = None) -> Moves | None:
        """Waits until keys have moved or `is_current` has changed. Returns None after `timeout`
        seconds; with 0 it only checks."""
        deadline = math.inf if timeout is None else time.monotonic() + timeout
        moves = Moves()
        while not self._call(lib.regfast_tracker_next, ctypes.byref(moves._handle)):
            if (left := deadline - time.monotonic()) <= 0:
                return None
            poller = select.poll()
            poller.register(self, select.POLLIN)
            poller.poll(1000 * min(left, SLICE_S))
        return moves._read()

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Moves:
        try:
            moves = self.wait()
        except ValueError:
            if self._handle:
                raise
            raise StopIteration from None
        assert moves is not None
        return moves

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Moves:
        try:
            while (moves := self.wait(0)) is None:
                await self._readable()
        except ValueError:
            if self._handle:
                raise
            raise StopAsyncIteration from None
        return moves

    async def _readable(self) -> None:
        loop, event = asyncio.get_running_loop(), asyncio.Event()
        with self._watch._lock:
            fd = os.dup(self.fileno())  # another task may close the tracker while the loop polls
        try:
            loop.add_reader(fd, event.set)
            with suppress(TimeoutError):
                async with asyncio.timeout(SLICE_S):
                    await event.wait()
        finally:
            loop.remove_reader(fd)
            os.close(fd)
