# SPDX-License-Identifier: MIT
"""The client for asyncio."""

import asyncio
import errno
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Self

from ._client import Client
from ._guard import ClosedError, T, renew_in_children
from ._library import FilePath, Registries, error_of
from ._threads import in_thread
from ._values import Choice, ClusterState, GroupList, MemberList, Owner
from ._watch import Watch

CALLS_MAX = 16  # in progress at one time; each has a thread


class AsyncClient:
    """A Client whose calls are coroutines, with the same arguments, results and errors.

    Up to 16 calls are in progress at one time, on one connection. Further calls wait for their turn,
    and raise UnavailableError if that has taken longer than `call_timeout`. Any call may be canceled.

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
        self._client = Client(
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
        """Waits for the calls in progress, then closes the connection and all watches. Idempotent."""
        self._is_closed = True
        self._pool.shutdown(wait=False)
        await in_thread(lambda _: self._client.close())

    async def _run(self, function: Callable[..., T], *arguments: object) -> T:
        def run() -> T:
            if time.monotonic() - queued > timeout:
                raise error_of(-errno.ETIMEDOUT, f"earlier calls have taken all of the call_timeout of {timeout} s")
            return function(*arguments)

        if self._is_closed:
            raise ClosedError("the client is closed")
        queued, timeout = time.monotonic(), self._client._call_timeout
        return await asyncio.wrap_future(self._pool.submit(run))

    @property
    def last_registry(self) -> str:
        """See Client.last_registry."""
        return self._client.last_registry

    @property
    def last_cluster_state(self) -> ClusterState:
        """See Client.last_cluster_state."""
        return self._client.last_cluster_state

    def watch(self, group: str, *, timeout: float | None = 30) -> Watch:
        """See Client.watch. Use the result with `async with` or `async for`."""
        return self._client.watch(group, timeout=timeout)

    async def match(self, group: str, key: bytes | str) -> Owner:
        """See Client.match."""
        return await self._run(self._client.match, group, key)

    async def match_with(
        self, group: str, key: bytes | str, *, zone: str | None = None, spread: bool = False, cost: int | None = None
    ) -> Choice:
        """See Client.match_with."""
        return await self._run(lambda: self._client.match_with(group, key, zone=zone, spread=spread, cost=cost))

    async def match_many(self, group: str, keys: Sequence[bytes | str]) -> list[Owner]:
        """See Client.match_many."""
        return await self._run(self._client.match_many, group, keys)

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
