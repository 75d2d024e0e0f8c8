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


class ClosedError(ValueError):
    """The handle is closed."""


class HasLocks(Protocol):
    def _renew(self) -> None:
        """Resets locks in a forked child, where the parent's other threads do not exist."""


_having_locks: weakref.WeakSet[HasLocks] = weakref.WeakSet()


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
        self._deferred: Callable[[], None] | None = None  # for the last user to call
        self._ending: dict[None, object] = {}  # the caller of `end`, while there is one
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
                raise ClosedError(f"{self._what} is closed")
            return function(*arguments)
        finally:
            if user in self._inside:
                del self._inside[user]
            if self._deferred and not self._inside:
                self._end(self._deferred)

    def _end(self, end: Callable[[], None]) -> None:
        caller = object()
        try:
            if self._ending.setdefault(None, caller) is caller:
                self._deferred = None
                end()
        finally:
            try:
                if self._ending[None] is caller:
                    del self._ending[None]
            except KeyError:
                pass  # another caller has just finished

    def close(self, end: Callable[[], None]) -> None:
        """Calls `end` once there are no users, which is later if this thread is one. A later close
        calls it again, unless it is running, and so completes what an exception has interrupted."""
        self._is_closed = True
        if threading.get_ident() in self._inside.copy().values():
            self._deferred = end
            return
        while self._inside:
            time.sleep(CLOSE_POLL_S)
        self._end(end)
