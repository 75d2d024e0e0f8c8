# SPDX-License-Identifier: MIT
"""A registration as a context manager, with or without asyncio."""

import asyncio
import math
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from typing import Any

from ._library import Error
from ._register import SLICE_S, Registration


class Membership:
    """The result of regfast.register: a context manager for one `with` or `async with`."""

    def __init__(self, start: Callable[[], Registration], drain: float, timeout: float) -> None:
        self._start = start
        self._drain = drain
        self._timeout = timeout
        self._registration: Registration | None = None
        self._is_cancelled = threading.Event()
        # A dedicated thread orders the leave after the join, and never waits for a busy pool.
        self._thread = ThreadPoolExecutor(1, "regfast.register")

    def __enter__(self) -> Registration:
        if self._registration is not None:
            raise RuntimeError("this membership was used before: call regfast.register again")
        try:
            self._registration = self._start()
            self._wait(self._registration)
        except BaseException:
            self._leave(0)
            raise
        return self._registration

    def __exit__(self, *_: object) -> None:
        self._leave(self._drain)

    async def __aenter__(self) -> Registration:
        try:
            return await asyncio.wrap_future(self._thread.submit(self.__enter__))
        except BaseException:
            self._is_cancelled.set()
            self._leave_in_thread(0)
            raise

    async def __aexit__(self, *_: object) -> None:
        await asyncio.shield(asyncio.wrap_future(self._leave_in_thread(self._drain)))

    def _wait(self, registration: Registration) -> None:
        deadline = time.monotonic() + self._timeout
        while self._timeout > 0 and not self._is_cancelled.is_set():
            try:
                return registration.wait(min(SLICE_S, self._timeout))
            except Error as error:
                if error.name not in ("ETIMEDOUT", "EEXIST") or time.monotonic() >= deadline:
                    raise

    def _leave(self, drain: float) -> None:
        if self._registration is not None:
            with suppress(Error):  # the registration has ended anyway; do not mask an exception
                self._registration.leave(drain)

    def _leave_in_thread(self, drain: float) -> Future[None]:
        left = self._thread.submit(self._leave, drain)
        self._thread.shutdown(wait=False)
        return left


def register(
    group: str,
    *,
    id: str,
    addr: str,
    registries: str,
    weight: int | None = None,
    drain: float = 1.5,
    timeout: float | None = 30,
    **options: Any,
) -> Membership:
    """Registers this process as a member of the group for a `with` or `async with` block:

        with regfast.register("web", id="web-1", addr="10.0.3.7:80", registries="10.0.0.1:9800"):
            wait_for_sigterm()

    The block receives the Registration, and starts once the process has joined. If that takes
    more than `timeout` seconds, Error is raised. None waits indefinitely. With 0 the block
    starts at once, and the library joins in the background.

    At the end of the block the member hands over if it has `handover`, drains for `drain` seconds,
    and then leaves. Keep serving requests during that time. The other arguments are those of
    Registration.
    """
    if not 0 <= drain <= 86400:
        raise ValueError(f"drain {drain} s: allowed 0..86400")
    start = partial(
        Registration, group=group, id=id, addr=addr, registries=registries, weight=weight, **options
    )
    return Membership(start, drain, math.inf if timeout is None else timeout)
