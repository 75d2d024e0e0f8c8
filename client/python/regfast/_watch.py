# SPDX-License-Identifier: MIT
"""Local copies of groups: regfast_watch(3), regfast_local_match(3)."""

import ctypes
import errno
import math
import os
import sys
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from types import TracebackType
from typing import Protocol, Self

from . import _library
from ._changes import Change, change_of
from ._guard import ClosedError, Guard, T, renew_in_children
from ._library import bytes_of, call, error_of, key_of, lib, local, text_of
from ._library import unchecked_local_match, unchecked_local_match_with
from ._threads import in_thread
from ._tracker import Tracker
from ._values import Choice, MemberList, Owner, Owners, Ownership, WatchState
from ._values import c_keys_of, choice_of, match_options_of, member_list_of, owner_of, owners_of_count

SLICE_S = 0.1  # maximum time in one blocking call, which delays signal handlers and `close`
FORK_WAIT_S = 0.25  # a child prefers its own copy, because that of its parent may be hours old
FORK_POLL_MS = 2
# Member lists are built for at most one part in PACE_PERIOD of the time, as rings are in the library.
PACE_PERIOD = 5
PACE_BURST_S = 0.025
PACE_MAX_S = 0.5
HAS_GIL = sys._is_gil_enabled()
SIZES = tuple(ctypes.c_size_t(size) for size in range(256))


@dataclass(frozen=True, slots=True)
class WatchStatus:
    """The freshness of a watch's copy."""

    state: WatchState
    version: int  # of the group, counted by `registry`
    digest: int
    age: float  # seconds since a registry last confirmed the copy
    updates: int  # number of changes to the copy
    resyncs: int  # number of digest mismatches, each of which forces a new snapshot
    refused: int  # updates refused because the registry was missing members
    members_count: int  # including left and failed members
    in_ring_count: int  # members in the ring
    registry: str  # the registry that sent the copy; "" if there is none
    is_refused: bool = False  # no registry accepts the watch; Watch.wait raises the reason
    fencing_token: int | None = None  # of the copy, as in Owner


@dataclass(frozen=True, slots=True)
class Iteration:
    """What the consumer of a watch's changes has seen."""

    change: Change | None = None
    seen: tuple[int, WatchState, bool] = (0, WatchState.EMPTY, False)  # updates, state, is_refused
    ready: float = 0.0  # the earliest time.monotonic() for building the next member list


class WatchOwner(Protocol):
    """The part of a Client that a Watch uses."""

    _guard: Guard
    _is_background: bool
    _call_timeout: float
    _watches: set[Watch]

    def _run(self, function: Callable[..., T], *arguments: object) -> T: ...

    def close(self) -> None: ...


class Watch:
    """A local copy of a group, created by Client.watch.

    Lookups need no network, and keep working while no registry is reachable; `status` reports
    the age of the copy. The watch is thread-safe.

    `with` and `async with` wait for the first copy, and close the watch at the end. Closing the
    client also closes it.

    `for` and `async for` give one consumer each Change, until the watch is closed. Changes are not
    queued, and a canceled wait loses none. Lookups may be ahead of the last Change.

    In a forked child the watch starts again on its first use, and answers from the parent's copy,
    which is STALE until a registry has answered. Lookups wait for that only in the first 0.25 s. If
    the parent had no copy, they wait for the client's `call_timeout`, and then raise
    UnavailableError or a RefusedError until there is one.
    """

    def __init__(self, client: WatchOwner, group: str, timeout: float | None) -> None:
        self._client = client
        self._timeout = math.inf if timeout is None else timeout
        self._process = os.getpid()  # to which the handles belong
        self._restarted: float | None = None  # while a forked child waits for a copy of its own
        self._updates = 0  # in the last status
        self._parent_updates = 0  # a child counts on from these
        self._iteration = Iteration()
        self._guard = Guard("the watch", is_exclusive=False)
        self._lock = threading.RLock()  # guards reader and trackers; reentrant for signal handlers
        self._handle = ctypes.c_void_p()
        self._reader = ctypes.c_void_p()
        self._trackers: set[Tracker] = set()
        self._owners = Owners()
        self._results: list[tuple[_library.COwner, object]] = []  # unused buffers, with their addresses
        self.group = group
        renew_in_children(self)
        try:
            client._run(self._start)
        except BaseException:
            self.close()
            raise

    def _start(self, client_handle: ctypes.c_void_p) -> None:
        self._attach()
        call("regfast_watch", client_handle, bytes_of(self.group, "group"), ctypes.byref(self._handle))
        call("regfast_reader_new", self._handle, ctypes.byref(self._reader))

    def _attach(self) -> None:
        """Lets the client free the reader before it closes."""
        self._client._watches.add(self)

    def _restart(self, client_handle: ctypes.c_void_p) -> None:
        """Replaces the parent's handles. The parent's trackers stay, and raise ForkedError."""
        with self._lock:
            if self._process != os.getpid():
                self._free_reader()
                self._restarted = time.monotonic()
                own = ctypes.c_void_p()
                call("regfast_watch_after_fork", client_handle, self._handle, ctypes.byref(own))
                call("regfast_reader_new", own, ctypes.byref(self._reader))
                inherited, self._handle.value = self._handle.value, own.value
                lib.regfast_watch_close(inherited)
                self._parent_updates = self._updates
                self._process = os.getpid()

    def _follow_fork(self) -> None:
        if self._process != os.getpid():
            self._guard.run(self._client._run, self._restart)

    def _await_restart(self) -> None:
        """In a forked child, waits for a copy."""
        self._follow_fork()
        if (restarted := self._restarted) is not None:
            self.wait(0, restarted + self._client._call_timeout - time.monotonic())

    def _await_confirmation(self, deadline: float) -> None:
        """In a forked child, gives the registries a moment to confirm or replace the parent's copy."""
        if (restarted := self._restarted) is None:
            return
        deadline = min(deadline, restarted + FORK_WAIT_S)
        while (status := self.status).state is WatchState.STALE and time.monotonic() < deadline:
            with suppress(_library.UnavailableError, _library.RefusedError):
                self._call("regfast_watch_wait", status.updates - self._parent_updates, FORK_POLL_MS)
        self._restarted = None

    def _renew(self) -> None:
        self._lock = threading.RLock()

    def __enter__(self) -> Self:
        try:
            self._await_copy(threading.Event())
        except BaseException:
            self.close()
            raise
        return self

    async def __aenter__(self) -> Self:
        try:
            await in_thread(self._await_copy)
        except BaseException:
            await self.__aexit__()
            raise
        return self

    async def __aexit__(self, *_: object) -> None:
        await in_thread(lambda _: self.close())

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self.close()

    def close(self) -> None:
        """Waits for calls in other threads, then closes the watch. Idempotent."""
        self._guard.close(self._end)

    def _end(self) -> None:
        try:
            self._client._guard.run(self._stop)
        except ValueError, RuntimeError:
            pass  # the client is closed or was interrupted; the watch ends with it

    def _stop(self) -> None:
        self._detach()
        self._free_handle()
        self._client._watches.discard(self)

    def _free_handle(self) -> None:
        handle, self._handle.value = self._handle.value, None  # no call, and so no exception, in between
        lib.regfast_watch_close(handle)

    def _free_reader(self) -> None:
        reader, self._reader.value = self._reader.value, None  # also for a match that has begun
        lib.regfast_reader_free(reader)

    def _detach(self) -> None:
        """Frees what depends on the watch's handle."""
        with self._lock:
            self._free_reader()
            for tracker in self._trackers.copy():
                tracker.close()

    def _run(self, function: Callable[..., T], *arguments: object) -> T:
        return self._guard.run(lambda: self._client._guard.run(function, self._handle, *arguments))

    def _call(self, function: str, *arguments: object) -> int:
        return self._guard.run(lambda: self._client._guard.run(call, function, self._handle, *arguments))

    @property
    def status(self) -> WatchStatus:
        """The freshness of the copy. It never waits, so it is EMPTY at first, or STALE in a forked child."""
        self._follow_fork()
        read = _library.CWatchStatus(size=ctypes.sizeof(_library.CWatchStatus))
        code = self._run(lib.regfast_watch_status, read)
        if code < 0:
            raise error_of(code, text_of(lib.regfast_strerror(code)))
        self._updates = updates = read.updates and self._parent_updates + read.updates
        return WatchStatus(
            state=WatchState._of(read.state),
            version=read.version,
            digest=read.digest,
            age=read.age_ms / 1000,
            updates=updates,
            resyncs=read.resyncs,
            refused=read.refused,
            members_count=read.members_count,
            in_ring_count=read.in_ring_count,
            registry=text_of(read.registry),
            is_refused=read.error != 0,
            fencing_token=read.fencing_token or None,
        )

    def wait(self, updates_seen: int = 0, timeout: float = 10.0) -> WatchStatus:
        """Waits for a change: until `updates` in the status is not `updates_seen`. With 0 it waits
        for the first copy. Raises UnavailableError if nothing changes for `timeout` seconds.

        Raises a RefusedError, within a second, while no registry accepts the watch. It keeps trying."""
        self._follow_fork()
        updates_seen = max(0, updates_seen - self._parent_updates)
        deadline = time.monotonic() + timeout
        while True:
            left = max(0.0, deadline - time.monotonic())
            try:
                self._call("regfast_watch_wait", updates_seen, int(min(left, SLICE_S) * 1000))
                self._await_confirmation(deadline)
                return self.status
            except _library.Error as error:
                if error.code != -errno.ETIMEDOUT or left <= SLICE_S:
                    raise

    def members(self) -> MemberList:
        """Lists the members of the group from the copy."""
        self._await_restart()
        c_list = ctypes.POINTER(_library.CMemberList)()
        try:
            self._call("regfast_watch_members", ctypes.byref(c_list))
            return member_list_of(c_list)
        finally:
            lib.regfast_member_list_free(c_list)

    def _error_of(self, code: int) -> Exception:
        if not self._reader:
            return ValueError("the watch is closed")
        if code == _library.ENOTREADY:
            return error_of(code, f"group '{self.group}': there is no copy of it yet; call wait() first")
        if code == _library.ENOTFOUND:
            return error_of(code, f"group '{self.group}': none of its members can get keys")
        return error_of(code, text_of(lib.regfast_strerror(code)))

    def _lookup(self, function: str, *arguments: object) -> int:
        self._await_restart()
        with self._lock:
            code: int = getattr(local, function)(self._reader, *arguments)  # NULL gives EINVAL
        if code < 0:
            raise self._error_of(code)
        return code

    def match(self, key: bytes | str) -> Owner:
        """Finds the owner of a key.

        Raises NotFoundError if the ring is empty, and Error with the name "REGFAST_ENOTREADY" if
        there is no copy yet: call `wait` first.
        """
        # This path avoids calls of Python functions, and creates no Owner.
        try:
            data = key.encode() if type(key) is str else key_of(key)
        except UnicodeEncodeError:
            data = key_of(key)
        try:
            result = self._results.pop()  # other threads and signal handlers need their own
        except IndexError:
            result = (owner := _library.COwner()), ctypes.byref(owner)
        owner, address = result
        # The call keeps the GIL, which guards the reader. If it fails, as it does after a fork,
        # _lookup repeats it.
        size = len(data)
        is_simple = HAS_GIL and size <= 255 and not self._restarted
        if not is_simple or unchecked_local_match(self._reader, data, SIZES[size], address):
            self._lookup("regfast_local_match", data, size, owner)
        found = self._owners[owner.id, owner.addr, owner.version, owner.fencing_token]
        self._results.append(result)
        return found

    def match_with(
        self, key: bytes | str, *, zone: str | None = None, spread: bool = False, cost: int | None = None
    ) -> Choice:
        """Like Client.match_with. The watch finds the hot keys among its own lookups, which takes some
        thousands of them."""
        found = _library.CChoice()
        data = key_of(key)
        size = len(data)
        options = match_options_of(zone, spread, cost)
        is_simple = HAS_GIL and size <= 255 and not self._restarted  # as in `match`
        if not is_simple or unchecked_local_match_with(self._reader, data, SIZES[size], options, ctypes.byref(found)):
            self._lookup("regfast_local_match_with", data, size, options, found)
        member = found.member
        return choice_of(member.id, member.addr, found.zone, found.is_owner)

    def match_many(self, keys: Sequence[bytes | str]) -> list[Owner]:
        """Finds the owners of many keys, all from the same version of the group."""
        c_keys = c_keys_of(keys)
        owners = (_library.COwner * len(c_keys))()
        self._lookup("regfast_local_match_many", c_keys, len(c_keys), owners)
        return [self._owners[o.id, o.addr, o.version, o.fencing_token] for o in owners]

    def owners(self, key: bytes | str, count: int, *, across_zones: bool = False) -> list[Owner]:
        """Finds the owner of a key and its successors on the ring, like Client.owners."""
        owners = owners_of_count(count)
        data = key_of(key)
        function = "regfast_local_owners_across_zones" if across_zones else "regfast_local_owners"
        found = self._lookup(function, data, len(data), max(count, 0), owners)
        return [owner_of(owner) for owner in owners[:found]]

    def next_owner(self, key: bytes | str) -> Owner:
        """Finds the owner of a key once every member has the weight that it has announced. Raises
        NotFoundError if that ring is empty."""
        owner = _library.COwner()
        data = key_of(key)
        self._lookup("regfast_local_next_owner", data, len(data), owner)
        return owner_of(owner)

    def ownership(self, id: str, key: bytes | str) -> Ownership:
        """Finds whether the member `id` owns a key, and whether the copy is current. Serve the key if
        `is_mine` is true, so that the service outlives its registries. If this process has registered
        `id`, the keys of a process that has the same id at another address are not its own."""
        found = _library.COwnership()
        data = key_of(key)
        self._lookup("regfast_local_ownership", bytes_of(id, "id"), data, len(data), found)
        o = found.owner
        owner = self._owners[o.id, o.addr, o.version, o.fencing_token] if o.id else None
        return Ownership(bool(found.is_mine), bool(found.is_current), owner)

    def track(self, id: str) -> Tracker:
        """Starts collecting the keys that the member `id` loses and gains. Those that it already
        has count as gained."""
        if not self._client._is_background:
            raise ValueError("a tracker needs a client with background=True")
        self._follow_fork()
        return Tracker(self, id)

    def _await_copy(self, canceled: threading.Event) -> None:
        deadline = time.monotonic() + self._timeout
        while self._timeout > 0 and not canceled.is_set():
            try:
                self.wait(0, SLICE_S)
                return
            except _library.UnavailableError:
                if time.monotonic() >= deadline:
                    raise

    def _await_change(self, canceled: threading.Event) -> Iteration:
        """The caller stores the result, so that a canceled wait loses nothing. The result has no
        change if the watch is closed."""
        last = self._iteration
        seen, ready = last.seen, last.ready
        with suppress(ClosedError):
            if last.change is None:
                self._await_copy(canceled)
            while not canceled.wait(max(0.0, ready - time.monotonic())):
                refusal = None
                try:
                    self.wait(seen[0], SLICE_S)
                except _library.UnavailableError:
                    pass
                except _library.RefusedError as error:
                    if self.status.state is WatchState.EMPTY:
                        raise
                    refusal = error
                status = self.status
                refusal = refusal if status.is_refused else None
                if status.updates and seen != (status.updates, status.state, bool(refusal)):
                    seen = status.updates, status.state, bool(refusal)
                    ready, before = max(ready, time.monotonic() - PACE_BURST_S), time.thread_time()
                    change = change_of(last.change, self.members(), status.state, refusal)
                    ready += min(PACE_PERIOD * (time.thread_time() - before), PACE_MAX_S)
                    if change is not None:
                        return Iteration(change, seen, ready)
        return Iteration()

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Change:
        self._iteration = self._await_change(threading.Event())
        if self._iteration.change is None:
            raise StopIteration
        return self._iteration.change

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Change:
        self._iteration = await in_thread(self._await_change)
        if self._iteration.change is None:
            raise StopAsyncIteration
        return self._iteration.change
