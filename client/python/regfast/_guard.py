# SPDX-License-Identifier: MIT
"""Guards for library handles that threads share."""

import os
import threading
import weakref
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Protocol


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
    interrupts its own thread, so it never waits for that thread."""

    def __init__(self, what: str, *, is_exclusive: bool) -> None:
        self._what = what
        self._changed = threading.Condition()
        self._is_exclusive = is_exclusive
        self._inside: list[int] = []  # thread ids
        self._is_closed = False
        self._end: Callable[[], None] | None = None  # deferred to the last user
        renew_in_children(self)

    def _renew(self) -> None:
        ours = [thread for thread in self._inside if thread == threading.get_ident()]
        self._changed = threading.Condition()
        if self._is_exclusive and self._inside != ours:
            self._is_closed = True  # the fork interrupted a call, so the handle is unusable
        self._inside = ours

    @contextmanager
    def enter(self) -> Iterator[None]:
        thread = threading.get_ident()
        with self._changed:
            if self._is_exclusive and thread in self._inside:
                raise RuntimeError(f"{self._what} is in use by what this thread was interrupted in")
            self._changed.wait_for(lambda: not self._is_exclusive or not self._inside)
            if self._is_closed:
                raise ValueError(f"{self._what} is closed")
            self._inside.append(thread)
        try:
            yield
        finally:
            self._leave(thread)

    def _leave(self, thread: int) -> None:
        end = None
        with self._changed:
            self._inside.remove(thread)
            self._changed.notify_all()
            if not self._inside:
                end, self._end = self._end, None
        if end is not None:
            end()

    def close(self, end: Callable[[], None]) -> None:
        """Calls `end` once there are no users, which is later if this thread is one. Only the
        first call has an effect."""
        with self._changed:
            is_inside = threading.get_ident() in self._inside
            is_first = not self._is_closed
            self._is_closed = True
            if is_first and is_inside:
                self._end = end
            if not is_inside:
                self._changed.wait_for(lambda: not self._inside)
        if is_first and not is_inside:
            end()
