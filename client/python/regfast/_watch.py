# SPDX-License-Identifier: MIT
"""Local copies of groups: regfast_watch(3), regfast_local_match(3)."""

import ctypes
import enum
import errno
import sys
import threading
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from types import TracebackType
from typing import Protocol, Self

from . import _library
from ._guard import Guard, T, renew_in_children
from ._library import bytes_of, call, error_of, key_of, lib, local, text_of, unchecked_local_match
from ._tracker import Tracker
from ._values import MemberList, Owner, Owners, Ownership
from ._values import c_keys_of, member_list_of, owner_of, owners_of_count

SLICE_S = 0.5  # maximum time in one blocking call, so that Python can handle signals
HAS_GIL = getattr(sys, "_is_gil_enabled", lambda: True)()
SIZES = tuple(ctypes.c_size_t(size) for size in range(256))


class WatchState(enum.IntEnum):
    EMPTY = 0  # there is no copy yet
    LIVE = 1  # the copy is current
    STALE = 2  # the copy may be old: no registry has confirmed it for a while
    ALONE = 3  # like LIVE, but the registry has no majority


@dataclass(frozen=True, slots=True)
class WatchStatus:
    """The freshness of a watch's copy."""

    state: WatchState
    version: int  # of the group, counted by `server`
    digest: int
    age: float  # seconds since a registry last confirmed the copy
    updates: int  # number of changes to the copy
    resyncs: int  # number of digest mismatches, each of which forces a new snapshot
    refused: int  # updates refused because the registry was missing members
    members_count: int  # including left and failed members
    in_ring_count: int  # members in the ring
    server: str  # the registry that sent the copy; "" if there is none
    is_refused: bool = False  # no registry accepts the watch; Watch.wait raises the reason
    fencing_token: int | None = None  # of the copy, as in Owner


class WatchOwner(Protocol):
    """The part of a Client that a Watch uses."""

    _guard: Guard
    _is_background: bool
    _watches: set["Watch"]

    def _run(self, function: Callable[..., T], *arguments: object) -> T: ...


class Watch:
    """A local copy of a group, created by Client.watch.

    Lookups need no network, and keep working while no registry is reachable; `status` reports
    the age of the copy. The watch is thread-safe.

    Close it, or use it in a `with` statement. Closing the client also closes it.
    """

    def __init__(self, client: WatchOwner, group: str) -> None:
        self._client = client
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
        self._client._watches.add(self)
        call("regfast_watch", client_handle, bytes_of(self.group, "group"), ctypes.byref(self._handle))
        code = lib.regfast_reader_new(self._handle, ctypes.byref(self._reader))
        if code < 0:
            raise error_of(code, text_of(lib.regfast_strerror(code)))

    def _renew(self) -> None:
        self._lock = threading.RLock()

    def __enter__(self) -> Self:
        return self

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
        except (ValueError, RuntimeError):
            pass  # the client is closed or was interrupted; the watch ends with it

    def _stop(self) -> None:
        self._free_reader()
        handle, self._handle.value = self._handle.value, None  # no call, and so no exception, in between
        lib.regfast_watch_close(handle)
        self._client._watches.discard(self)

    def _free_reader(self) -> None:
        """Call before the watch's handle is closed."""
        with self._lock:
            reader, self._reader.value = self._reader.value, None  # also for a match that has begun
            lib.regfast_reader_free(reader)
            for tracker in self._trackers.copy():
                tracker.close()

    def _run(self, function: Callable[..., T], *arguments: object) -> T:
        return self._guard.run(self._client._guard.run, function, self._handle, *arguments)

    def _call(self, function: str, *arguments: object) -> int:
        return self._guard.run(self._client._guard.run, call, function, self._handle, *arguments)

    @property
    def status(self) -> WatchStatus:
        read = _library.CWatchStatus(size=ctypes.sizeof(_library.CWatchStatus))
        code = self._run(lib.regfast_watch_status, read)
        if code < 0:
            raise error_of(code, text_of(lib.regfast_strerror(code)))
        return WatchStatus(
            state=WatchState(read.state),
            version=read.version,
            digest=read.digest,
            age=read.age_ms / 1000,
            updates=read.updates,
            resyncs=read.resyncs,
            refused=read.refused,
            members_count=read.members_count,
            in_ring_count=read.in_ring_count,
            server=text_of(read.server),
            is_refused=read.error != 0,
            fencing_token=read.fencing_token or None,
        )

    def wait(self, updates_seen: int = 0, timeout: float = 10.0) -> WatchStatus:
        """Waits for a change: until `updates` in the status is not `updates_seen`. With 0 it waits
        for the first copy. Raises UnavailableError if nothing changes for `timeout` seconds.

        Raises a RefusedError, within a second, while no registry accepts the watch. It keeps trying."""
        deadline = time.monotonic() + timeout
        while True:
            left = max(0.0, deadline - time.monotonic())
            try:
                self._call("regfast_watch_wait", updates_seen, int(min(left, SLICE_S) * 1000))
                return self.status
            except _library.Error as error:
                if error.code != -errno.ETIMEDOUT or left <= SLICE_S:
                    raise

    def members(self) -> MemberList:
        """Lists the members of the group from the copy."""
        c_list = ctypes.POINTER(_library.CMemberList)()
        try:
            self._call("regfast_watch_members", ctypes.byref(c_list))
            return member_list_of(c_list)
        finally:
            lib.regfast_member_list_free(c_list)

    def _error_of(self, code: int) -> Exception:
        if not self._reader:
            return ValueError("the watch is closed")
        if code == -errno.EAGAIN:
            return error_of(code, f"group '{self.group}': there is no copy of it yet; call wait() first")
        if code == _library.ENOTFOUND:
            return error_of(code, f"group '{self.group}': none of its members can get keys")
        return error_of(code, text_of(lib.regfast_strerror(code)))

    def _lookup(self, function: str, *arguments: object) -> int:
        with self._lock:
            code: int = getattr(local, function)(self._reader, *arguments)  # NULL gives EINVAL
        if code < 0:
            raise self._error_of(code)
        return code

    def match(self, key: bytes | str) -> Owner:
        """Finds the owner of a key.

        Raises NotFoundError if the ring is empty, and Error with the name "EAGAIN" if there is
        no copy yet: call `wait` first.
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
        if HAS_GIL and (size := len(data)) < 256:  # the call keeps the GIL, which guards the reader
            if code := unchecked_local_match(self._reader, data, SIZES[size], address):
                raise self._error_of(code)
        else:
            self._lookup("regfast_local_match", data, len(data), owner)
        found = self._owners[owner.id, owner.addr, owner.version, owner.fencing_token]
        self._results.append(result)
        return found

    def match_many(self, keys: Sequence[bytes | str]) -> list[Owner]:
        """Finds the owners of many keys, all from the same version of the group."""
        c_keys = c_keys_of(keys)
        owners = (_library.COwner * len(c_keys))()
        self._lookup("regfast_local_match_many", c_keys, len(c_keys), owners)
        return [self._owners[o.id, o.addr, o.version, o.fencing_token] for o in owners]

    def owners(self, key: bytes | str, count: int) -> list[Owner]:
        """Finds the owner of a key and its successors on the ring, like Client.owners."""
        owners = owners_of_count(count)
        data = key_of(key)
        found = self._lookup("regfast_local_owners", data, len(data), max(count, 0), owners)
        return [owner_of(owner) for owner in owners[:found]]

    def next_owner(self, key: bytes | str) -> Owner:
        """Finds the owner of a key once every member has the weight that it has announced. Raises
        NotFoundError if that ring is empty."""
        owner = _library.COwner()
        data = key_of(key)
        self._lookup("regfast_local_next_owner", data, len(data), owner)
        return owner_of(owner)

    def ownership(self, id: str, key: bytes | str) -> Ownership:
        """Finds whether the member `id` owns a key, and whether the copy is current."""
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
        return Tracker(self, id)
