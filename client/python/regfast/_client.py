# SPDX-License-Identifier: MIT
"""The client: regfast_open(3), regfast_match(3), regfast_members(3), regfast_groups(3)."""

import ctypes
from collections.abc import Callable, Sequence
from types import TracebackType
from typing import Self

from . import _library
from ._guard import Guard, T
from ._library import FilePath, bytes_of, call, credentials_of, key_of, lib, text_of
from ._values import ClusterState, Group, GroupList, MemberList, Owner
from ._values import c_keys_of, member_list_of, owner_of, owners_of_count
from ._watch import Watch


class Client:
    """A client for the registries "HOST:PORT,HOST:PORT,...".

    It connects on the first call. If the connection breaks, the call is retried once on another
    registry. Close the client, or use it in a `with` statement.

    Times are in seconds, and None selects the library's default:

    connect_timeout  timeout for connecting to one address
    call_timeout     timeout of a call, including retries
    in_order         try the registries in the given order instead of a random one
    discover         learn the other registries from the given ones, and use them too
    background       update watches continuously instead of only during calls
    heartbeat        heartbeat interval while a group is watched

    For a registry with TLS and tokens; None selects the environment variable:

    ca_file          the CAs to trust, or "system"; turns on TLS (REGFAST_CA)
    server_name      the name that the certificate must have (REGFAST_SERVER_NAME)
    token_file       the file with the token (REGFAST_TOKEN_FILE)
    token            the token itself, instead of `token_file`

    Both files are read again for each connection. If no registry accepts the client, a call raises
    a RefusedError.

    The client is thread-safe; without `background`, calls are serialized. After os.fork the
    child gets its own connection. The child can only close a client that has `background`, or
    that another thread was using during the fork.
    """

    def __init__(
        self,
        registries: str,
        *,
        connect_timeout: float | None = None,
        call_timeout: float | None = None,
        in_order: bool = False,
        discover: bool = True,
        background: bool = False,
        heartbeat: float | None = None,
        ca_file: FilePath | None = None,
        server_name: str | None = None,
        token_file: FilePath | None = None,
        token: str | None = None,
    ) -> None:
        self._handle = ctypes.c_void_p()
        self._guard = Guard("the client", is_exclusive=not background)
        self._is_background = background
        self._watches: set[Watch] = set()
        options = _library.Options(
            size=ctypes.sizeof(_library.Options),
            connect_timeout_ms=milliseconds(connect_timeout, "connect_timeout"),
            call_timeout_ms=milliseconds(call_timeout, "call_timeout"),
            in_order=in_order,
            no_discovery=not discover,
            background=background,
            heartbeat_ms=milliseconds(heartbeat, "heartbeat"),
            **credentials_of(ca_file, server_name, token_file, token),
        )
        call("regfast_open", bytes_of(registries, "registries"), options, ctypes.byref(self._handle))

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
            watch._free_reader()
        self._watches.clear()
        handle, self._handle.value = self._handle.value, None  # no call, and so no exception, in between
        lib.regfast_close(handle)

    def _run(self, function: Callable[..., T], *arguments: object) -> T:
        return self._guard.run(function, self._handle, *arguments)

    def _call(self, function: str, *arguments: object) -> int:
        return self._guard.run(call, function, self._handle, *arguments)

    @property
    def server(self) -> str:
        """The registry that sent the last reply, or "" before the first reply."""
        return text_of(self._run(lib.regfast_server))

    @property
    def server_state(self) -> ClusterState:
        """The state of the answer to the last completed call, from any thread."""
        return ClusterState(self._run(lib.regfast_server_state))

    def match(self, group: str, key: bytes | str) -> Owner:
        """Finds the owner of a key.

        Raises NotFoundError if the group does not exist or its ring is empty.
        """
        owner = _library.COwner()
        data = key_of(key)
        self._call("regfast_match", bytes_of(group, "group"), data, len(data), owner)
        return owner_of(owner)

    def match_many(self, group: str, keys: Sequence[bytes | str]) -> list[Owner]:
        """Finds the owners of many keys: much faster than one call for each."""
        c_keys = c_keys_of(keys)
        owners = (_library.COwner * len(c_keys))()
        self._call("regfast_match_many", bytes_of(group, "group"), c_keys, len(c_keys), owners)
        return [owner_of(owner) for owner in owners]

    def owners(self, group: str, key: bytes | str, count: int) -> list[Owner]:
        """Finds the owner of a key and its successors on the ring, `count` members in total: the
        members on which to replicate the key's data. Returns fewer if the ring is smaller."""
        owners = owners_of_count(count)
        data = key_of(key)
        found = self._call("regfast_owners", bytes_of(group, "group"), data, len(data), max(count, 0), owners)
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
                    ClusterState(g.cluster_state),
                    g.fencing_token or None,
                )
                for g in read.groups[: read.count]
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
                for e in read.entries[: read.count]
            }
        finally:
            lib.regfast_info_list_free(c_list)

    def watch(self, group: str) -> Watch:
        """Starts keeping a local copy of the group, which need not exist yet. Use Watch.wait to
        wait for the first copy."""
        return Watch(self, group)

    def ping(self) -> float:
        """Checks that a registry responds. Returns the round-trip time in seconds."""
        time_ns = ctypes.c_uint64()
        self._call("regfast_ping", ctypes.byref(time_ns))
        return float(time_ns.value) / 1e9


def milliseconds(seconds: float | None, what: str) -> int:
    """Converts a timeout option. None becomes 0, which selects the default."""
    if seconds is None:
        return 0
    if not 0.001 <= seconds <= 86400:
        raise ValueError(f"{what} {seconds} s: allowed 0.001..86400")
    return int(seconds * 1000)
