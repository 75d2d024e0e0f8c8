# SPDX-License-Identifier: MIT
"""Blocking waits of the library, for asyncio."""

import asyncio
import inspect
import sys
import threading
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import nullcontext

from ._guard import T


async def in_thread(function: Callable[[threading.Event], T], *, must_finish: bool = False) -> T:
    """Runs `function` in a thread of its own, so that a long wait neither occupies a pool nor queues
    behind one. Its argument is set when the caller is canceled. With `must_finish`, a cancellation
    and the exit of the interpreter wait for the function."""
    canceled = threading.Event()
    future: Future[T] = Future()

    def run() -> None:
        try:
            future.set_result(function(canceled))
        except BaseException as error:
            future.set_exception(error)

    future.set_running_or_notify_cancel()
    try:
        threading.Thread(target=run, name="regfast.wait", daemon=not must_finish).start()
        result = asyncio.wrap_future(future)
        return await (defer_cancellation(result) if must_finish else result)
    finally:
        canceled.set()


async def defer_cancellation(future: asyncio.Future[T]) -> T:
    """Raises a cancellation only when the future is done. Its exception takes precedence, as it may report a loss."""
    cancellation = None
    # Without its shield, a canceled scope of anyio would cancel the task again in each turn of the event loop.
    anyio = sys.modules.get("anyio")
    with nullcontext() if anyio is None else anyio.CancelScope(shield=True):
        while not future.done():
            try:
                await asyncio.wait([future])
            except asyncio.CancelledError as error:
                cancellation = error
    result = future.result()
    if cancellation is not None:
        raise cancellation
    return result


def running_loop() -> asyncio.AbstractEventLoop | None:
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None


def check_callbacks(**callbacks: object) -> None:
    """Raises TypeError unless each callback is None, or a function that another thread can call."""
    for name, function in callbacks.items():
        if function is not None and not callable(function):
            raise TypeError(f"{name} {function!r}: expected a function")
        if inspect.iscoroutinefunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError(f"{name} {function!r}: expected a plain function, which runs on another thread")
