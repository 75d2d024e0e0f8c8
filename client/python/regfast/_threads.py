# SPDX-License-Identifier: MIT
"""Blocking waits of the library, for asyncio."""

import asyncio
import inspect
import threading
from collections.abc import Callable
from concurrent.futures import Future

from ._guard import T


async def in_thread(function: Callable[[threading.Event], T], *, must_finish: bool = False) -> T:
    """Runs `function` in a thread of its own, so that a long wait neither occupies a pool nor queues
    behind one. Its argument is set when the caller is canceled. With `must_finish`, the interpreter
    waits for the function before it exits."""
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
        return await asyncio.wrap_future(future)
    finally:
        canceled.set()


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
