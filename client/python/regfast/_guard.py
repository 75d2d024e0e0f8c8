# SPDX-License-Identifier: MIT
"""Guards for library handles that threads share."""

import os
import threading
import time
import weakref
from collections.abc import Callable
from typing import Any, Protocol, TypeVar

T = TypeVar("T")
CLOSE_POLL_S = 0.001


class HasLocks(Protocol):
    def _renew(self) -> None:
        """Resets locks in a forked child, where the parent's other threads do not exist."""


_having_locks: "weakref.WeakSet[HasLocks]" = weakref.WeakSet()


def renew_in_children(owner: HasLocks) -> None:
    _having_locks.add(owner)


def _renew_all() -> None:
    for owner in list(_having_locks):
        owner._renew()


os.register_at_fork(after_in_child=_renew_all)


class Guard:
    """Protects a handle that may be closed while other threads use it: closing rejects new users
    and waits for current ones. `is_exclusive` allows one user at a time. A signal handler
    interrupts its own thread, so it never waits for that thread.

    A handler may also raise an exception, which Python delivers at calls and in loops. So a user
    enters and leaves by statements without a call, and not by a context manager written in Python.
    """

    def __init__(self, what: str, *, is_exclusive: bool) -> None:
        self._what = what
        self._turn = threading.RLock() if is_exclusive else None
        self._inside: dict[object, int] = {}  # a thread id for each user
        self._is_closed = False
        self._closings = [True]  # taken by the first close
        self._deferred: list[Callable[[], None]] = []  # taken by the last user
        renew_in_children(self)

    def _renew(self) -> None:
        thread = threading.get_ident()
        ours = {user: inside for user, inside in self._inside.items() if inside == thread}
        if self._turn is not None:
            self._turn = threading.RLock()
            self._is_closed |= self._inside != ours  # the fork interrupted a call on the handle
        self._inside = ours

    def run(self, function: Callable[..., T], *arguments: Any) -> T:
        """Calls `function` as a user of the handle."""
        if self._turn is None:
            return self._run(function, arguments)
        with self._turn:
            if self._inside:
                raise RuntimeError(f"{self._what} is in use by what this thread was interrupted in")
            return self._run(function, arguments)

    def _run(self, function: Callable[..., T], arguments: tuple[Any, ...]) -> T:
        user, thread = object(), threading.get_ident()
        try:
            self._inside[user] = thread
            if self._is_closed:
                raise ValueError(f"{self._what} is closed")
            return function(*arguments)
        finally:
            if user in self._inside:
                del self._inside[user]
            if self._deferred and not self._inside:
                self._end_deferred()

    def _end_deferred(self) -> None:
        if end := take(self._deferred):
            end()

    def close(self, end: Callable[[], None]) -> None:
        """Calls `end` once there are no users, which is later if this thread is one. Only the
        first call has an effect."""
        was_closed, self._is_closed = self._is_closed, True
        is_first = not was_closed and take(self._closings)
        if threading.get_ident() in self._inside.copy().values():
            if is_first:
                self._deferred.append(end)
            return
        while self._inside:
            time.sleep(CLOSE_POLL_S)
        if is_first:
            end()


def take(items: list[T]) -> T | None:
    """Removes an item atomically, if there is one."""
    try:
        return items.pop()
    except IndexError:
        return None
