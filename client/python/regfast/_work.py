# SPDX-License-Identifier: MIT
"""Cancels the work on a key that has to move, and keeps the key until the work's threads have ended.

Canceling a coroutine does not stop the thread for which it waits, and neither asyncio nor anyio tells of such a thread.
So their two ways into a thread pool are wrapped, as tracing libraries do. Outside of a Work, the wrappers change nothing.
"""

import asyncio
import functools
import sys
import time
from collections.abc import Awaitable, Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from contextvars import ContextVar
from typing import Any

from ._failures import LONGEST_RETRY_S, Failures, retry_delay
from ._gate import Gate, Permit
from ._threads import running_loop

RESTART_DELAY_S = 1.0

current_work: ContextVar[Work | None] = ContextVar("regfast.work", default=None)


class Work(Permit):
    """The permit of the current task for a key, with the calls that it and its own tasks pass to thread pools.

    Each request has one, and few requests see their key stop. So the cancellation is set up only when that happens.
    """

    _has_used_thread_since_stop = False
    _cancel_count = 0
    _cancel_at: float | None = None
    _cancel_timer: asyncio.TimerHandle | None = None

    def __init__(self, gate: Gate, key: bytes) -> None:
        Permit.__init__(self, gate, key, 2 * gate.handover_timeout)
        self.is_canceled = False
        self._task: asyncio.Task[Any] | None = None  # It is set during `run`.
        self._stopped_at: float | None = None
        self._threads: set[Future[Any]] = set()
        self._change_count = gate.change_count

    def grace(self) -> float | None:
        """How many seconds after its key has stopped the work is canceled. None lets it finish."""
        return 0

    async def run(self, function: Callable[..., Awaitable[object]], *arguments: object) -> None:
        """Returns when the function has returned or has been canceled. Its threads may still be running."""
        wrap_thread_pools(sys.modules.get("anyio.to_thread"))
        self._loop = asyncio.get_running_loop()
        task = asyncio.current_task(self._loop)
        assert task is not None
        self._task = task
        earlier_cancellations = task.cancelling()
        listener = self._notice_stopped_key
        self._gate.listeners[listener] = self._loop
        token = current_work.set(self)
        try:
            if self._gate.change_count != self._change_count:  # The key may have stopped before the listener was added.
                listener()
            await function(*arguments)
        except asyncio.CancelledError:
            if not self.is_canceled or task.cancelling() > earlier_cancellations + self._cancel_count:
                raise
        except TimeoutError:  # The function may have taken the cancellation for a timeout of its own.
            if not self.is_canceled:
                raise
        finally:
            self._task = None
            del self._gate.listeners[listener]
            if self._stopped_at is not None:
                self._schedule_cancellation(None)
                for _ in range(self._cancel_count):
                    task.uncancel()
            current_work.reset(token)

    def _notice_stopped_key(self) -> None:
        if self._stopped_at is None and self.is_stopped:
            self._stopped_at = self._loop.time()
            self._on_stop()

    def _on_stop(self) -> None:
        self.apply_grace()

    def apply_grace(self) -> None:
        """Call it in the event loop whenever the result of `grace` may have changed."""
        if self._stopped_at is None or self._task is None or self.is_canceled:
            return
        self._has_used_thread_since_stop |= bool(self._threads)
        grace = self.grace()
        self._schedule_cancellation(None if grace is None else self._stopped_at + grace)

    def _schedule_cancellation(self, deadline: float | None) -> None:
        if deadline == self._cancel_at:
            return
        if self._cancel_timer is not None:
            self._cancel_timer.cancel()
        self._cancel_at = deadline
        self._cancel_timer = None if deadline is None else self._loop.call_at(deadline, self._cancel)

    def _cancel(self) -> None:
        assert self._task is not None  # The end of `run` stops the timer.
        self.is_canceled = True
        self._cancel_count += 1
        self._task.cancel()

    def add_thread(self, call: Future[Any]) -> None:
        """Keeps the key until the call is done. Any thread may use it."""
        permit = self._gate.duplicate(self)

        def end(_: object) -> None:
            self._threads.discard(call)
            self._gate.release(permit)

        self._threads.add(call)
        if running_loop() is self._loop:
            self.apply_grace()
        call.add_done_callback(end)

    async def join_threads(self) -> None:
        calls = [asyncio.wrap_future(call) for call in self._threads.copy()]
        await asyncio.gather(*calls, return_exceptions=True)


async def supervise_task(gate: Gate, key: bytes, task: Callable[[], Awaitable[object]], failures: Failures) -> None:
    """Implements Exclusive.run."""
    supervisor = asyncio.current_task()
    assert supervisor is not None
    earlier_cancellations = supervisor.cancelling()
    failure_count = 0
    while not gate.has_left():
        await gate.until(lambda: gate.serves(key) or gate.has_left())
        started_at = time.monotonic()
        try:
            # A task of its own keeps the application's cancellations apart from those of the supervisor.
            has_key_stopped = await asyncio.create_task(run_task(gate, key, task))
            failure_count = 0
            delay = 0 if has_key_stopped else RESTART_DELAY_S
        except asyncio.CancelledError:
            if supervisor.cancelling() > earlier_cancellations:
                raise
            delay = RESTART_DELAY_S  # The task has only awaited something that was canceled.
        except Exception:
            if time.monotonic() - started_at > LONGEST_RETRY_S:
                failure_count = 0
            delay = retry_delay(RESTART_DELAY_S, failure_count)
            failure_count += 1
            failures.report(f"the task for the key {key[:64]!r} has failed, and will be started again in {delay:g} s")
        if supervisor.cancelling() > earlier_cancellations:  # The task has swallowed or replaced the cancellation.
            raise asyncio.CancelledError
        await pause(gate, delay)


async def run_task(gate: Gate, key: bytes, task: Callable[[], Awaitable[object]]) -> bool:
    """Awaits the task if its key is still served. Returns whether the key has stopped before the task's end."""
    work = Work(gate, key)
    code = gate.acquire(work)
    if code < 0:
        return True
    try:
        await work.run(task)
    finally:
        gate.release(work)
        await work.join_threads()
    return work.is_canceled


async def pause(gate: Gate, seconds: float) -> None:
    """Sleeps, but no longer than until the member has left."""
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            await gate.until(gate.has_left)


@functools.cache
def wrap_thread_pools(to_thread: Any) -> None:
    """`to_thread` is that module of anyio, or None until the application has imported it."""
    wrap_executor(ThreadPoolExecutor)
    if to_thread is not None:
        wrap_anyio(to_thread)


@functools.cache
def wrap_executor(executor: Any) -> None:
    """This covers asyncio.to_thread, run_in_executor, and Django's sync_to_async."""
    original = executor.submit

    @functools.wraps(original)
    def submit(*arguments: Any, **options: Any) -> Any:
        call = original(*arguments, **options)
        work = current_work.get()
        if work is not None:
            work.add_thread(call)
        return call

    executor.submit = submit


def wrap_anyio(to_thread: Any) -> None:
    """This covers the plain functions and iterators of Starlette and FastAPI."""
    original = to_thread.run_sync

    @functools.wraps(original)
    async def run_sync(func: Callable[..., object], *arguments: object, **options: object) -> Any:
        work = current_work.get()
        if work is None:
            return await original(func, *arguments, **options)
        call: Future[None] = Future()
        work.add_thread(call)
        try:
            return await original(run_unless_canceled, call, func, *arguments, **options)
        finally:
            call.cancel()  # This has no effect once the thread has started.

    to_thread.run_sync = run_sync


def run_unless_canceled(call: Future[None], function: Callable[..., object], *arguments: object) -> object:
    may_run = call.set_running_or_notify_cancel()
    if not may_run:
        return None
    try:
        return function(*arguments)
    finally:
        call.set_result(None)
