# SPDX-License-Identifier: MIT
"""Lookups that event loops run without a thread: regfast_fd(3)."""

import asyncio
import contextvars
import errno
import os
import threading
import time
import weakref
from collections import OrderedDict
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass

from ._client import Client
from ._guard import CLOSE_POLL_S, ClosedError, renew_in_children
from ._library import EQUEUEFULL, ERROR_SIZE, CCompletion, Error, ErrorBuffer, error_of, local, text_of
from ._threads import running_loop
from ._values import ClusterState

TICK_S = 0.02  # a loop checks the deadlines at least this often while lookups are in progress
STALL_S = 0.25  # a tick that is later than this shows that the loop was blocked


def queue_timeout(call_timeout: float) -> Error:
    return error_of(-errno.ETIMEDOUT, f"earlier calls have taken all of the call_timeout of {call_timeout} s")


@dataclass(slots=True)
class Lookup:
    submit: Callable[..., int]
    arguments: tuple[object, ...]  # the last one receives the answer, even after a cancellation
    started: float
    future: asyncio.Future[Error | None]  # an error is a result, since nobody may be waiting

    def finish(self, error: Error | None) -> None:
        """Any thread may call it."""
        loop = self.future.get_loop()
        if loop is not running_loop():
            with suppress(RuntimeError):  # the loop is closed
                loop.call_soon_threadsafe(self.finish, error)
        elif not self.future.done():
            self.future.set_result(error)


class Lookups:
    """A client without a thread, which all event loops share. It therefore keeps its connection and
    its discovered registries from one loop to the next.

    The calls of the library keep the GIL, so a fork never interrupts one.
    """

    def __init__(self, client: Client) -> None:
        self._client = client
        self._handle = client._handle  # NULL after `close`
        self._timeout = client._call_timeout
        self._is_closed = False
        self._errbuf = ErrorBuffer()
        self._completion = CCompletion()
        self._submitted: dict[int, Lookup] = {}  # by id, until the library has returned them
        self._processed = 0.0
        self.last_stall = 0.0  # when a loop last resumed lookups that no loop had served in time
        self._renew()
        renew_in_children(self)

    def _renew(self) -> None:
        self._lock = threading.RLock()
        self._waiting: OrderedDict[int, Lookup] = OrderedDict()  # by id, until they are submitted
        self._inherited = set(self._submitted)  # their futures belong to the parent
        self._pollers: weakref.WeakValueDictionary[int, Poller] = weakref.WeakValueDictionary()  # by id of the loop

    @property
    def last_registry(self) -> str:
        with self._lock:
            return text_of(local.regfast_last_registry(self._handle))

    @property
    def last_cluster_state(self) -> ClusterState:
        with self._lock:
            if not self._handle:
                raise ClosedError("the client is closed")
            return ClusterState._of(local.regfast_last_cluster_state(self._handle))

    @property
    def is_busy(self) -> bool:
        return bool(self._submitted or self._waiting)

    def start(self, submit: Callable[..., int], arguments: tuple[object, ...]) -> Lookup:
        """Queues a lookup. The next turn of the running loop sends all queued lookups together."""
        loop = asyncio.get_running_loop()
        lookup = Lookup(submit, arguments, time.monotonic(), loop.create_future())
        with self._lock:
            if self._is_closed:
                raise ClosedError("the client is closed")
            poller = self._pollers.get(id(loop)) or self._attach(loop)
            self._waiting[id(lookup)] = lookup
        poller.schedule()
        return lookup

    def cancel(self, lookup: Lookup) -> None:
        with self._lock:
            self._waiting.pop(id(lookup), None)

    def _attach(self, loop: asyncio.AbstractEventLoop) -> Poller:
        code = local.regfast_process(self._handle, self._errbuf, ERROR_SIZE)  # a child gets its descriptor
        if code < 0:
            raise error_of(code, text_of(self._errbuf.value))
        poller = self._pollers[id(loop)] = Poller(self, loop, local.regfast_fd(self._handle))
        return poller

    def process(self) -> float | None:
        """Sends and receives. Returns the seconds until the next call is due, or None."""
        with self._lock:
            if not self._handle:
                return None
            now = time.monotonic()
            delay = now - self._processed - TICK_S
            self._processed = now
            if self._submitted and delay > min(STALL_S, self._timeout / 4):
                self.last_stall = now
            if delay > 0:
                self._exchange()  # a connection that has ended meanwhile must not cost a lookup its retry
            self._submit_waiting(now)
            if self._exchange() > 0 and self._waiting:
                return 0
            timeout_ms: int = local.regfast_timeout_ms(self._handle)
            if timeout_ms < 0:
                return None
            # Another loop may move the deadlines forward, and then stop.
            return min(timeout_ms / 1000, TICK_S)

    def _submit_waiting(self, now: float) -> None:
        while self._waiting:
            number, lookup = self._waiting.popitem(last=False)
            self._submitted[number] = lookup  # first, because a signal handler may raise after the call
            code = lookup.submit(self._handle, *lookup.arguments, number, self._errbuf, ERROR_SIZE)
            if code == 0:
                continue
            del self._submitted[number]
            if code != EQUEUEFULL:
                lookup.finish(error_of(code, text_of(self._errbuf.value)))
            elif now - lookup.started > self._timeout:
                lookup.finish(queue_timeout(self._timeout))
            else:
                self._waiting[number] = lookup
                self._waiting.move_to_end(number, last=False)
                return

    def _exchange(self) -> int:
        """Lets the library work, and finishes the completed lookups. Returns their number."""
        count: int = local.regfast_process(self._handle, None, 0)  # only `_attach` can get an error
        completion = self._completion
        while local.regfast_next_completion(self._handle, completion) > 0:
            lookup = self._submitted.pop(completion.user)
            if completion.user in self._inherited:
                self._inherited.remove(completion.user)
            elif completion.code < 0:
                lookup.finish(error_of(completion.code, text_of(completion.error)))
            else:
                lookup.finish(None)
        return count

    def _is_awaited(self) -> bool:
        with self._lock:
            ours = (lookup for number, lookup in self._submitted.items() if number not in self._inherited)
            return bool(self._waiting) or any(not lookup.future.done() for lookup in ours)

    def close(self) -> None:
        """Blocks until the lookups in progress have ended, even if their loops have stopped."""
        with self._lock:
            self._is_closed = True
        while self._is_awaited() and self.process() is not None:
            time.sleep(CLOSE_POLL_S)
        with self._lock:
            self._client.close()
            self._submitted.clear()
            self.detach()

    def detach(self) -> None:
        """Makes all loops drop their references to this object. Any thread may call it."""
        for poller in list(self._pollers.values()):
            with suppress(RuntimeError):  # the loop is closed
                poller.loop.call_soon_threadsafe(poller.stop)


class Poller:
    """Calls Lookups.process from one event loop. Only that loop refers to it, so it ends with the loop."""

    def __init__(self, lookups: Lookups, loop: asyncio.AbstractEventLoop, descriptor: int) -> None:
        self.loop = loop
        self._lookups = lookups
        self._is_scheduled = False
        self._has_timer = False
        # Another thread may close the library's descriptor, whose number could then be reused.
        self._descriptor = os.dup(descriptor)
        self._close = weakref.finalize(self, os.close, self._descriptor)
        self._close.atexit = False
        # The reader would otherwise keep the context variables of the first caller alive.
        contextvars.Context().run(loop.add_reader, self._descriptor, self._process)

    def schedule(self) -> None:
        if not self._is_scheduled:
            self.loop.call_soon(self._on_turn)
            self._is_scheduled = True

    def stop(self) -> None:
        if self._close.alive:
            self.loop.remove_reader(self._descriptor)
            self._close()

    def _on_turn(self) -> None:
        self._is_scheduled = False
        self._process()

    def _on_timer(self) -> None:
        self._has_timer = False
        self._process()

    def _process(self) -> None:
        delay = self._lookups.process()
        if delay == 0:
            self.schedule()
        elif delay is not None and not self._has_timer:
            self.loop.call_later(delay, self._on_timer)
            self._has_timer = True
