# SPDX-License-Identifier: MIT
"""Keeps the values of a regfast.Map while its whole group is stopped.

All members of the group must run on one host as the same user, and share a directory on a local disk.
If its files prevent a start, `python3 -m regfast.saving DIRECTORY list` shows the reasons.
"""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from typing import Any

from .._exclusive import Exclusive
from .._library import FilePath, StateLostError
from .._register import Registration
from ._directory import Directory, StartError
from ._locks import POLL_S
from ._saver import Saver, StartCanceled

__all__ = ["StartError", "register"]


@asynccontextmanager
async def register(
    group: str, *, directory: FilePath, should_stop: Callable[[], bool], id: str, exclusive: Exclusive, **options: Any
) -> AsyncIterator[Registration | None]:
    """Replaces regfast.register, and takes its options except `starts_unhealthy`:

        async with saving.register("counters", directory="/var/lib/counters", should_stop=lambda: server.should_exit,
                                   id="c1", addr="127.0.0.1:8091", exclusive=state):

    After leaving, the member saves the values that remain in the map of `exclusive`. The first member to start
    restores the values of all members, and the others wait for it. `directory` is created, but not its parents.

    The block begins when the member may serve. Until then it is not ready, no timer or task starts, and requests with
    a key wait as for a key on its way. `timeout` limits only the wait for a registry.

    `should_stop()` returns whether the process has been asked to stop, and is called on any thread. If it is true
    during the start, the block begins early, with None for the registration, and must end at once.

    Raises StartError if the directory prevents the start, besides the errors of regfast.register.
    """
    if not isinstance(exclusive, Exclusive) or exclusive._map is None:
        raise TypeError("exclusive: only a map can be saved; pass regfast.Exclusive(map=...)")
    if not callable(should_stop):
        raise TypeError(f"should_stop {should_stop!r}: expected a function, such as `lambda: server.should_exit`")
    if options.get("starts_unhealthy"):
        raise ValueError("an unhealthy member gets no keys, so it could not restore them; remove starts_unhealthy")
    exclusive._check_unused()
    saver = Saver(group, id, Directory(directory), exclusive, should_stop, options)
    async with AsyncExitStack() as stack:
        try:
            registration = await saver.start(stack)
        except StartCanceled:
            registration = None
        except StartError:
            with suppress(StateLostError):  # The library has logged it, and it would hide the remedy.
                await stack.aclose()
            await asyncio.sleep(POLL_S)  # The requests that have waited get their replies before the event loop ends.
            raise
        yield registration
