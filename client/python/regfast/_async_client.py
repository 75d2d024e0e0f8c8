# SPDX-License-Identifier: MIT
"""The client for asyncio."""

import asyncio
import functools
import time
import weakref
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Self

from ._client import Client
from ._guard import ClosedError, T, renew_in_children
from ._library import ELIMIT, CChoice, COwner, FilePath, Registries, UnavailableError
from ._library import bytes_of, key_of, local
from ._lookups import Lookups, queue_timeout
from ._threads import in_thread
from ._values import Choice, ClusterState, GroupList, MemberList, Owner, Owners
from ._values import c_keys_of, choice_of, match_options_of, owner_of
from ._watch import Watch

BATCH_MAX = 1024  # keys in one request
CALLS_MAX = 16  # blocking calls in progress at one time; each has a thread


class AsyncClient:
    """A Client whose calls are coroutines, with the same arguments, results and errors.

    The event loop itself runs `match`, `match_with` and `match_many`, up to 4096 at one time, and sends
    those of one turn together. Other calls, and batches above 1024 keys or 64 KiB, run in up to 16
    threads, on a second connection. Further calls wait for their turn, and raise UnavailableError if
    that has taken longer than `call_timeout`. A lookup that has failed while its loop was blocked gets
    that time once more. Any call may be canceled.

    The client belongs to no event loop, so it may be created at import, and before a fork. Close
    it, or use it in an `async with` statement.
    """

    def __init__(
        self,
        registries: Registries = None,
        *,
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
    ) -> None:
        new_client = functools.partial(
            Client,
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
        self._client = new_client()
        self._lookups = Lookups(new_client(background=False))
        weakref.finalize(self, self._lookups.detach).atexit = False
        self._last_used: Client | Lookups = self._client
        self._owners = Owners()
        self._needs_discovery = discover  # until both clients can have learned the other registries
        self._is_client_used = False
        self._is_closed = False
        self._renew()
        renew_in_children(self)

    def _renew(self) -> None:
        self._pool = ThreadPoolExecutor(CALLS_MAX, "regfast.client")

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def close(self) -> None:
        """Waits for the calls in progress, then closes the connections and all watches. Idempotent."""
        self._is_closed = True
        self._pool.shutdown(wait=False)
        await in_thread(lambda _: self._close())

    def _close(self) -> None:
        self._lookups.close()
        self._client.close()

    async def _run(self, function: Callable[..., T], *arguments: object) -> T:
        def run() -> T:
            if time.monotonic() - queued > timeout:
                raise queue_timeout(timeout)
            return function(*arguments)

        if self._is_closed:
            raise ClosedError("the client is closed")
        self._is_client_used = True
        queued, timeout = time.monotonic(), self._client._call_timeout
        try:
            return await asyncio.wrap_future(self._pool.submit(run))
        finally:
            self._last_used = self._client

    async def _look_up(self, name: str, group: str, *arguments: object) -> None:
        """Calls regfast_submit_NAME, or where that cannot answer, regfast_NAME in a thread."""
        encoded = bytes_of(group, "group")
        arguments = (encoded, *arguments)
        if self._needs_discovery and self._is_client_used and not self._lookups.last_registry:
            # The given registries may be gone, and only the other client has learned the rest.
            if not self._lookups.is_busy:
                self._lookups.start(local.regfast_submit_match, (encoded, b"", 0, COwner())).future.cancel()
        elif await self._try_in_loop(getattr(local, f"regfast_submit_{name}"), arguments):
            return
        await self._run(self._client._call, f"regfast_{name}", *arguments)

    async def _try_in_loop(self, submit: Callable[..., int], arguments: tuple[object, ...]) -> bool:
        """Returns False if the request is too large, or if a blocked loop may have made it fail."""
        lookup = self._lookups.start(submit, arguments)
        try:
            error = await lookup.future
        except asyncio.CancelledError:
            self._lookups.cancel(lookup)
            raise
        self._last_used = self._lookups
        if self._needs_discovery and self._lookups.last_registry:
            self._needs_discovery = False
            with suppress(RuntimeError):  # the client is closed, or no thread can start
                self._pool.submit(self._client.ping)  # so that its first real call can fail over too
        if error is None:
            return True
        was_stalled = isinstance(error, UnavailableError) and self._lookups.last_stall >= lookup.started
        if was_stalled or error.code == ELIMIT:
            return False
        raise error

    @property
    def last_registry(self) -> str:
        """See Client.last_registry."""
        return self._last_used.last_registry or self._client.last_registry or self._lookups.last_registry

    @property
    def last_cluster_state(self) -> ClusterState:
        """See Client.last_cluster_state."""
        return self._last_used.last_cluster_state

    def watch(self, group: str, *, timeout: float | None = 30) -> Watch:
        """See Client.watch. Use the result with `async with` or `async for`."""
        self._is_client_used = True
        return self._client.watch(group, timeout=timeout)

    async def match(self, group: str, key: bytes | str) -> Owner:
        """See Client.match."""
        data, owner = key_of(key), COwner()
        await self._look_up("match", group, data, len(data), owner)
        return self._owners[owner.id, owner.addr, owner.version, owner.fencing_token]

    async def match_with(
        self, group: str, key: bytes | str, *, zone: str | None = None, spread: bool = False, cost: int | None = None
    ) -> Choice:
        """See Client.match_with."""
        data, found = key_of(key), CChoice()
        await self._look_up("match_with", group, data, len(data), match_options_of(zone, spread, cost), found)
        return choice_of(found.member.id, found.member.addr, found.zone, found.is_owner)

    async def match_many(self, group: str, keys: Sequence[bytes | str]) -> list[Owner]:
        """See Client.match_many."""
        if len(keys) > BATCH_MAX:  # even converting so many would block the loop
            return await self._run(self._client.match_many, group, keys)
        owners = (COwner * len(keys))()
        await self._look_up("match_many", group, c_keys_of(keys), len(keys), owners)
        return [owner_of(owner) for owner in owners]

    async def owners(self, group: str, key: bytes | str, count: int, *, across_zones: bool = False) -> list[Owner]:
        """See Client.owners."""
        return await self._run(lambda: self._client.owners(group, key, count, across_zones=across_zones))

    async def members(self, group: str) -> MemberList:
        """See Client.members."""
        return await self._run(self._client.members, group)

    async def groups(self) -> GroupList:
        """See Client.groups."""
        return await self._run(self._client.groups)

    async def info(self) -> dict[str, str | int]:
        """See Client.info."""
        return await self._run(self._client.info)

    async def ping(self) -> float:
        """See Client.ping."""
        return await self._run(self._client.ping)
