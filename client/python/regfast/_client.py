# SPDX-License-Identifier: MIT
"""The client: regfast_open(3), regfast_match(3), regfast_members(3), regfast_groups(3)."""

import ctypes
import os
import threading
from collections.abc import Callable, Sequence
from types import TracebackType
from typing import Self

from . import _library
from ._guard import Guard, T, renew_in_children
from ._library import FilePath, Registries, bytes_of, call, key_of, lib, registries_of
from ._library import secret_of, strings_of, text_of
from ._values import Choice, ClusterState, Group, GroupList, MemberList, Owner
from ._values import c_keys_of, choice_of, entries_of, match_options_of, member_list_of, owner_of, owners_of_count
from ._watch import Watch

CALL_TIMEOUT_S = 3.0  # the default of the library


class Client:
    """A client for the registries "HOST:PORT,HOST:PORT,...", or a list of such addresses. The default
    is the variable REGFAST_REGISTRIES, or else 127.0.0.1:9800.

    It connects on the first call. If the connection breaks, the call is retried once on another
    registry. Close the client, or use it in a `with` statement.

    Times are in seconds, and None selects the library's default:

    connect_timeout  timeout for connecting to one address
    call_timeout     timeout of a call, including retries
    in_order         try the registries in the given order instead of a random one
    discover         learn the other registries from the given ones, and use them too
    background       False: start no thread, and update watches only during calls
    heartbeat        a watch leaves a registry that takes longer to answer a heartbeat
    max_copy_memory  bytes for the members of a watched group, and as much for its ring (256 MiB)

    For a registry with TLS and tokens; None selects the environment variable:

    ca_file          the CAs to trust, or "system"; turns on TLS (REGFAST_CA)
    server_name      the name that the certificate must have (REGFAST_SERVER_NAME)
    token_file       the file with the token (REGFAST_TOKEN_FILE)
    token            the token itself, instead of `token_file`

    Both files may be replaced at any time. If a new file cannot be used, the old contents stay in use,
    and the logger "regfast" gets a warning. If no registry accepts the client, a call raises a RefusedError.

    The client is thread-safe; without `background`, calls are serialized. In a forked child it
    reads both files again, and gets its own connection and thread on first use. Only a client
    without `background` that another thread was using during the fork is closed in the child.
    """

    def __init__(
        self,
        registries: Registries = None,
        *,
        connect_timeout: float | None = None,
        call_timeout: float | None = None,
        in_order: bool = False,
        discover: bool = True,
        background: bool = True,
        heartbeat: float | None = None,
        max_copy_memory: int | None = None,
        ca_file: FilePath | None = None,
        server_name: str | None = None,
        token_file: FilePath | None = None,
        token: str | None = None,
    ) -> None:
        if max_copy_memory is not None and not 1 <= max_copy_memory < 2**63:
            raise ValueError(f"max_copy_memory {max_copy_memory}: expected a positive number of bytes")
        self._handle = ctypes.c_void_p()
        self._guard = Guard("the client", is_exclusive=not background)
        self._is_background = background
        self._watches: set[Watch] = set()
        self._call_timeout = call_timeout or CALL_TIMEOUT_S
        self._process = os.getpid()  # to which the handle belongs
        self._lock = threading.RLock()  # for replacing the handle
        self._registries = bytes_of(registries_of(registries), "registries")
        self._options = _library.Options(
            size=ctypes.sizeof(_library.Options),
            connect_timeout_ms=milliseconds(connect_timeout, "connect_timeout"),
            call_timeout_ms=milliseconds(call_timeout, "call_timeout"),
            in_order=in_order,
            no_discovery=not discover,
            background=background,
            heartbeat_ms=milliseconds(heartbeat, "heartbeat"),
            max_copy_memory=max_copy_memory or 0,
            token=secret_of(token, "token"),
            **strings_of(ca_file=ca_file, server_name=server_name, token_file=token_file),
        )
        call("regfast_open", self._registries, self._options, ctypes.byref(self._handle))
        pin_credentials(self._options)
        renew_in_children(self)

    def _renew(self) -> None:
        self._lock = threading.RLock()

    def _reopen(self) -> None:
        """Replaces the parent's handle. Its watches stay valid, and fail until they are replaced too."""
        with self._lock:
            if self._process != os.getpid():
                handle, self._handle.value = self._handle.value, None
                lib.regfast_close(handle)
                call("regfast_open", self._registries, self._options, ctypes.byref(self._handle))
                self._process = os.getpid()

    def _follow_fork(self) -> None:
        if self._is_background and self._process != os.getpid():  # otherwise the library reconnects
            self._guard.run(self._reopen)

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self.close()

    def __del__(self) -> None:
        if getattr(self, "_handle", None):
            self.close()

    def close(self) -> None:
        """Waits for calls in other threads, then closes the connection and all watches.
        Idempotent."""
        self._guard.close(self._end)

    def _end(self) -> None:
        for watch in self._watches:
            watch._detach()
        self._watches.clear()
        handle, self._handle.value = self._handle.value, None  # no call, and so no exception, in between
        lib.regfast_close(handle)

    def _run(self, function: Callable[..., T], *arguments: object) -> T:
        self._follow_fork()
        return self._guard.run(function, self._handle, *arguments)

    def _call(self, function: str, *arguments: object) -> int:
        self._follow_fork()
        return self._guard.run(call, function, self._handle, *arguments)

    @property
    def last_registry(self) -> str:
        """The registry that sent the last reply, or "" before the first reply."""
        return text_of(self._run(lib.regfast_last_registry))

    @property
    def last_cluster_state(self) -> ClusterState:
        """The state of the answer to the last completed call, from any thread."""
        return ClusterState._of(self._run(lib.regfast_last_cluster_state))

    def match(self, group: str, key: bytes | str) -> Owner:
        """Finds the owner of a key.

        Raises NotFoundError if the group does not exist or its ring is empty.
        """
        owner = _library.COwner()
        data = key_of(key)
        self._call("regfast_match", bytes_of(group, "group"), data, len(data), owner)
        return owner_of(owner)

    def match_with(
        self, group: str, key: bytes | str, *, zone: str | None = None, spread: bool = False, cost: int | None = None
    ) -> Choice:
        """Like `match`, for state that several members may hold: see regfast_match_with(3).

        `zone` chooses among the members of that zone, or among all if it has none. With `spread`, a hot
        key goes to one of its first owners; `cost` is then the work of this request, from 1 to 65535.
        """
        found = _library.CChoice()
        data = key_of(key)
        options = match_options_of(zone, spread, cost)
        self._call("regfast_match_with", bytes_of(group, "group"), data, len(data), options, found)
        return choice_of(found.member.id, found.member.addr, found.zone, found.is_owner)

    def match_many(self, group: str, keys: Sequence[bytes | str]) -> list[Owner]:
        """Finds the owners of many keys: much faster than one call for each."""
        c_keys = c_keys_of(keys)
        owners = (_library.COwner * len(c_keys))()
        self._call("regfast_match_many", bytes_of(group, "group"), c_keys, len(c_keys), owners)
        return [owner_of(owner) for owner in owners]

    def owners(self, group: str, key: bytes | str, count: int, *, across_zones: bool = False) -> list[Owner]:
        """Finds the owner of a key and its successors on the ring, `count` members in total: the
        members on which to replicate the key's data. Returns fewer if the ring is smaller.
        `across_zones` takes one member of every zone before a second one of any."""
        owners = owners_of_count(count)
        data = key_of(key)
        function = "regfast_owners_across_zones" if across_zones else "regfast_owners"
        found = self._call(function, bytes_of(group, "group"), data, len(data), max(count, 0), owners)
        return [owner_of(owner) for owner in owners[:found]]

    def members(self, group: str) -> MemberList:
        """Lists the members of the group, including those that recently left or failed."""
        c_list = ctypes.POINTER(_library.CMemberList)()
        try:
            self._call("regfast_members", bytes_of(group, "group"), ctypes.byref(c_list))
            return member_list_of(c_list)
        finally:
            lib.regfast_member_list_free(c_list)

    def groups(self) -> GroupList:
        """Lists all groups."""
        c_list = ctypes.POINTER(_library.CGroupList)()
        try:
            self._call("regfast_groups", ctypes.byref(c_list))
            read = c_list.contents
            groups = tuple(
                Group(
                    text_of(g.name),
                    g.members_count,
                    g.in_ring_count,
                    g.version,
                    g.digest,
                    text_of(g.placement),
                    bool(g.panic),
                    ClusterState._of(g.cluster_state),
                    g.fencing_token or None,
                )
                for g in entries_of(read.groups, read.count)
            )
            return GroupList(read.version, read.digest, groups)
        finally:
            lib.regfast_group_list_free(c_list)

    def info(self) -> dict[str, str | int]:
        """Returns the registry's status: its version, gossip address, counters and more."""
        c_list = ctypes.POINTER(_library.CInfoList)()
        try:
            self._call("regfast_info", ctypes.byref(c_list))
            read = c_list.contents
            return {
                text_of(e.name): text_of(e.text) if e.type == _library.INFO_TEXT else int(e.number)
                for e in entries_of(read.entries, read.count)
            }
        finally:
            lib.regfast_info_list_free(c_list)

    def watch(self, group: str, *, timeout: float | None = 30) -> Watch:
        """Starts keeping a local copy of the group, which need not exist yet, and returns at once.

        A `with` block or an iteration waits for the first copy, and raises UnavailableError after
        `timeout` seconds; None waits indefinitely, and with 0 a block starts at once. Both raise a
        RefusedError if no registry accepts the watch. After that the watch survives any outage, and
        reports a revocation in Change.refusal.
        """
        return Watch(self, group, timeout)

    def ping(self) -> float:
        """Checks that a registry responds. Returns the round-trip time in seconds."""
        time_ns = ctypes.c_uint64()
        self._call("regfast_ping", ctypes.byref(time_ns))
        return float(time_ns.value) / 1e9


class PrivateClient(Client):
    """The client of an OwningWatch."""

    def __del__(self) -> None:
        """The watch closes the client, after it has freed its reader."""


class OwningWatch(Watch):
    """A watch that closes its client, also when its last reference is dropped."""

    def _attach(self) -> None:
        """A reference from the client would keep the watch open."""

    def _end(self) -> None:
        super()._end()
        self._client.close()

    def __del__(self) -> None:
        self.close()


def watch(
    group: str,
    *,
    registries: Registries = None,
    timeout: float | None = 30,
    connect_timeout: float | None = None,
    call_timeout: float | None = None,
    in_order: bool = False,
    discover: bool = True,
    heartbeat: float | None = None,
    max_copy_memory: int | None = None,
    ca_file: FilePath | None = None,
    server_name: str | None = None,
    token_file: FilePath | None = None,
    token: str | None = None,
) -> Watch:
    """Short for Client(registries, ...).watch(group, timeout=timeout). The client ends with the
    watch: when that is closed, or its last reference is dropped."""
    client = PrivateClient(
        registries,
        connect_timeout=connect_timeout,
        call_timeout=call_timeout,
        in_order=in_order,
        discover=discover,
        heartbeat=heartbeat,
        max_copy_memory=max_copy_memory,
        ca_file=ca_file,
        server_name=server_name,
        token_file=token_file,
        token=token,
    )
    return OwningWatch(client, group, timeout)


def pin_credentials(options: _library.Options) -> None:
    """Keeps the options valid for a forked child that has another directory or environment."""

    def absolute(path: bytes | None) -> bytes | None:
        return os.path.join(os.getcwdb(), path) if path and not os.path.isabs(path) else path

    ca_file = options.ca_file or os.environb.get(b"REGFAST_CA")
    if ca_file is not None:
        options.ca_file = ca_file if ca_file == b"system" else absolute(ca_file)
        options.server_name = options.server_name or os.environb.get(b"REGFAST_SERVER_NAME")
    if options.token is None:
        options.token_file = absolute(options.token_file or os.environb.get(b"REGFAST_TOKEN_FILE"))


def milliseconds(seconds: float | None, what: str) -> int:
    """Converts a timeout option. None becomes 0, which selects the default."""
    if seconds is None:
        return 0
    if not 0.001 <= seconds <= 86400:
        raise ValueError(f"{what} {seconds} s: allowed 0.001..86400")
    return int(seconds * 1000)
