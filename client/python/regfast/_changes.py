# SPDX-License-Identifier: MIT
"""Watches for asyncio. A thread does all the blocking and keeps only the latest member list, so
a slow consumer uses no extra memory and a canceled one loses nothing."""

import asyncio
import math
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Self

from ._client import Client
from ._library import RefusedError, UnavailableError
from ._values import Member, MemberList
from ._watch import SLICE_S, WatchState

# Member lists are built for at most one part in PACE_PERIOD of the time, as rings are in the library.
PACE_PERIOD = 5
PACE_BURST_S = 0.025


@dataclass(frozen=True, slots=True)
class Change:
    """The difference from the previous change. In the first change, all members have joined."""

    members: MemberList  # the complete current list
    joined: tuple[Member, ...]  # running now, but not before
    changed: tuple[Member, ...]  # still running, with another address, weight, state, health or meta
    gone: tuple[Member, ...]  # left or failed; with their previous values
    is_stale: bool  # no registry has confirmed the list recently
    is_alone: bool = False  # the list comes from a registry that has no majority
    refusal: RefusedError | None = None  # why no registry accepts the watch; the list is then stale


def change_of(
    before: Change | None, members: MemberList, state: WatchState, refusal: RefusedError | None = None
) -> Change | None:
    """Returns None if nothing differs, as after a failover to an identical registry."""
    old = {m.id: m for m in before.members if m.is_running} if before else {}
    new = {m.id: m for m in members if m.is_running}
    is_stale, is_alone = state is WatchState.STALE, state is WatchState.ALONE
    now = new, members.digest, is_stale, is_alone, not refusal
    if before and (old, before.members.digest, before.is_stale, before.is_alone, not before.refusal) == now:
        return None
    return Change(
        members,
        joined=tuple(m for m in new.values() if m.id not in old),
        changed=tuple(m for m in new.values() if old.get(m.id, m) != m),
        gone=tuple(m for m in old.values() if m.id not in new),
        is_stale=is_stale,
        is_alone=is_alone,
        refusal=refusal,
    )


class Follower(threading.Thread):
    """Owns the client. It holds no reference to its Changes, so dropping that stops it."""

    def __init__(self, client: Client, group: str, timeout: float) -> None:
        super().__init__(name=f"regfast.watch {group}", daemon=True)
        self.client = client
        self.copy = client.watch(group)
        self.deadline = time.monotonic() + timeout
        self.newest: tuple[MemberList, WatchState, RefusedError | None] | None = None
        self.error: Exception | None = None
        self.is_closed = False
        self.wakers: set[Callable[[], object]] = set()

    def run(self) -> None:
        with self.client:
            try:
                self.follow()
            except Exception as error:
                self.error = error
            self.wake()

    def follow(self) -> None:
        updates, state, is_refused, ready = 0, WatchState.EMPTY, False, 0.0
        while not self.is_closed:
            refusal = None
            try:
                status = self.copy.wait(updates, SLICE_S)
            except UnavailableError:
                if self.newest is None and time.monotonic() >= self.deadline:
                    raise
                status = self.copy.status
            except RefusedError as error:
                if self.newest is None:
                    raise
                status = self.copy.status
                refusal = error if status.is_refused else None
            if (status.updates, status.state, bool(refusal)) != (updates, state, is_refused):
                updates, state, is_refused = status.updates, status.state, bool(refusal)
                ready, before = max(ready, time.monotonic() - PACE_BURST_S), time.thread_time()
                self.newest = self.copy.members(), state, refusal
                self.wake()
                ready += min(PACE_PERIOD * (time.thread_time() - before), SLICE_S)
                time.sleep(max(0.0, ready - time.monotonic()))

    def wake(self) -> None:
        for waker in self.wakers.copy():
            with suppress(RuntimeError):  # its loop is closed
                waker()

    async def until(self, condition: Callable[[], bool]) -> None:
        """Waits until `condition` holds or the watch is closed."""
        loop, event = asyncio.get_running_loop(), asyncio.Event()
        self.wakers.add(waker := lambda: loop.call_soon_threadsafe(event.set))
        try:
            while not self.is_closed and not condition():
                if self.error is not None:
                    raise self.error
                await event.wait()
                event.clear()
        finally:
            self.wakers.remove(waker)


class Changes:
    """The result of regfast.watch: an asynchronous iterator of Change, for one consumer.

    It also has the lookups of Watch: match, match_many, owners, next_owner, ownership, track and
    members. They never block, and use the latest copy of the group, which may be ahead of the
    last Change.
    """

    def __init__(self, follower: Follower) -> None:
        self._follower = follower
        self._seen: tuple[MemberList, WatchState, RefusedError | None] | None = None
        self._last_change: Change | None = None
        self.match = follower.copy.match
        self.match_many = follower.copy.match_many
        self.owners = follower.copy.owners
        self.next_owner = follower.copy.next_owner
        self.ownership = follower.copy.ownership
        self.track = follower.copy.track
        self.members = follower.copy.members
        follower.start()

    async def __aenter__(self) -> Self:
        try:
            await self._follower.until(lambda: self._follower.newest is not None)
        except BaseException:
            self.close()
            raise
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Change:
        while True:
            await self._follower.until(lambda: self._follower.newest is not self._seen)
            if self._follower.is_closed:
                raise StopAsyncIteration
            self._seen = self._follower.newest
            assert self._seen is not None
            if change := change_of(self._last_change, *self._seen):
                self._last_change = change
                return change

    def __del__(self) -> None:
        self.close()

    def close(self) -> None:
        """Ends the iteration, and returns at once. The connection closes within a second."""
        self._follower.is_closed = True
        self._follower.wake()


def watch(group: str, *, registries: str, timeout: float | None = 30, **options: Any) -> Changes:
    """Watches a group without blocking the event loop:

        async for change in regfast.watch("web", registries="10.0.0.1:9800"):
            print(change.joined, change.gone)

    `async with` waits for the first copy of the group, and closes the watch on exit. Otherwise
    the watch is closed when its last reference is dropped.

    Waiting for the first copy raises UnavailableError after `timeout` seconds; None waits
    indefinitely. It raises a RefusedError if no registry accepts the watch. After that the watch
    survives any registry outage, and reports a revocation in Change.refusal. `options` are those
    of Client.
    """
    client = Client(registries, background=True, **options)
    return Changes(Follower(client, group, math.inf if timeout is None else timeout))
