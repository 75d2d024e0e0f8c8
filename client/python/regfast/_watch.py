# SPDX-License-Identifier: MIT
"""Local copies of groups: regfast_watch(3), regfast_local_match(3)."""

import ctypes
import enum
import errno
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from types import TracebackType
from typing import Protocol, Self

from . import _library
from ._guard import Guard, renew_in_children
from ._library import bytes_of, call, error_of, key_of, lib, local, text_of
from ._values import ReplicaSet, MemberList, Owner
from ._values import c_keys_of, member_list_of, owner_of, owners_of_count

SLICE_S = 0.5  # maximum time in one blocking call, so that Python can handle signals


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


class WatchOwner(Protocol):
    """The part of a Client that a Watch uses."""

    _watches: set["Watch"]

    def _open(self) -> AbstractContextManager[ctypes.c_void_p]: ...


class Watch:
    """A local copy of a group, created by Client.watch.

    Lookups need no network, and keep working while no registry is reachable; `status` reports
    the age of the copy. The watch is thread-safe.

    Close it, or use it in a `with` statement. Closing the client also closes it.
    """

    def __init__(self, client: WatchOwner, group: str) -> None:
        self._client = client
        self._guard = Guard("the watch", is_exclusive=False)
        self._lock = threading.RLock()  # guards the reader; reentrant for signal handlers
        self._handle = ctypes.c_void_p()
        self._reader = ctypes.c_void_p()
        self.group = group
        renew_in_children(self)
        with client._open() as handle:
            call("regfast_watch", handle, bytes_of(group, "group"), ctypes.byref(self._handle))
            code = lib.regfast_reader_new(self._handle, ctypes.byref(self._reader))
            if code < 0:
                lib.regfast_watch_close(self._handle)
                raise error_of(code, text_of(lib.regfast_strerror(code)))
            client._watches.add(self)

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
            with self._client._open():
                handle, self._handle = self._handle, ctypes.c_void_p()
                self._free_reader()
                lib.regfast_watch_close(handle)
                self._client._watches.discard(self)
        except (ValueError, RuntimeError):
            pass  # the client is closed or was interrupted; the watch ends with it

    def _free_reader(self) -> None:
        """Call before the watch's handle is closed."""
        with self._lock:
            lib.regfast_reader_free(self._reader)
            self._reader = ctypes.c_void_p()

    @contextmanager
    def _open(self) -> Iterator[ctypes.c_void_p]:
        with self._guard.enter(), self._client._open():
            yield self._handle

    @property
    def status(self) -> WatchStatus:
        read = _library.CWatchStatus(size=ctypes.sizeof(_library.CWatchStatus))
        with self._open() as handle:
            code = lib.regfast_watch_status(handle, read)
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
        )

    def wait(self, updates_seen: int = 0, timeout: float = 10.0) -> WatchStatus:
        """Waits for a change: until `updates` in the status is not `updates_seen`. With 0 it waits
        for the first copy. Raises UnavailableError if nothing changes for `timeout` seconds."""
        deadline = time.monotonic() + timeout
        while True:
            left = max(0.0, deadline - time.monotonic())
            try:
                with self._open() as handle:
                    call("regfast_watch_wait", handle, updates_seen, int(min(left, SLICE_S) * 1000))
                return self.status
            except _library.Error as error:
                if error.code != -errno.ETIMEDOUT or left <= SLICE_S:
                    raise

    def members(self) -> MemberList:
        """Lists the members of the group from the copy."""
        c_list = ctypes.POINTER(_library.CMemberList)()
        with self._open() as handle:
            call("regfast_watch_members", handle, ctypes.byref(c_list))
        return member_list_of(c_list)

    def _lookup(self, function: str, *arguments: object) -> int:
        with self._lock:
            if not self._reader:
                raise ValueError("the watch is closed")
            code: int = getattr(local, function)(self._reader, *arguments)
        if code == -errno.EAGAIN:
            raise error_of(code, f"group '{self.group}': there is no copy of it yet; call wait() first")
        if code == _library.ENOTFOUND:
            raise error_of(code, f"group '{self.group}': none of its members can get keys")
        if code < 0:
            raise error_of(code, text_of(lib.regfast_strerror(code)))
        return code

    def match(self, key: bytes | str) -> Owner:
        """Finds the owner of a key.

        Raises NotFoundError if the ring is empty, and Error with the name "EAGAIN" if there is
        no copy yet: call `wait` first.
        """
        owner = _library.COwner()
        data = key_of(key)
        self._lookup("regfast_local_match", data, len(data), owner)
        return owner_of(owner)

    def match_many(self, keys: Sequence[bytes | str]) -> list[Owner]:
        """Finds the owners of many keys, all from the same version of the group."""
        c_keys = c_keys_of(keys)
        owners = (_library.COwner * len(c_keys))()
        self._lookup("regfast_local_match_many", c_keys, len(c_keys), owners)
        return [owner_of(owner) for owner in owners]

    def owners(self, key: bytes | str, count: int) -> list[Owner]:
        """Finds the owner of a key and its successors on the ring, like Client.owners."""
        owners = owners_of_count(count)
        data = key_of(key)
        found = self._lookup("regfast_local_owners", data, len(data), max(count, 0), owners)
        return [owner_of(owner) for owner in owners[:found]]

    def replica_set(self, key: bytes | str) -> ReplicaSet:
        """Finds the key's primary and backup, with the digest of the same version of the group."""
        found = _library.CReplicaSet()
        data = key_of(key)
        self._lookup("regfast_local_replica_set", data, len(data), found)
        backup = owner_of(found.backup) if found.backup.id else None
        return ReplicaSet(found.digest, owner_of(found.primary), backup)
