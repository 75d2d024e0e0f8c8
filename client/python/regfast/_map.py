# SPDX-License-Identifier: MIT
"""A map whose values move with their keys."""

import asyncio
import errno
import inspect
import threading
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from concurrent.futures import Future
from contextlib import asynccontextmanager, contextmanager
from typing import Any, Generic, TypeVar, cast

from ._gate import Access, Gate
from ._library import ENOTREADY, VALUE_SIZE_MAX, Error, error_of, key_of
from ._store import Store
from ._threads import running_loop

V = TypeVar("V")


class Map(Generic[V]):
    """One value for each key, which moves with its key. Pass it as `map` to one Exclusive:

        counts = regfast.Map(lambda count: b"%d" % count, int)
        state = regfast.Exclusive(map=counts, secret=secret)
        ...
        count = await counts.aupdate("alice", lambda count: (count or 0) + 1)

    It needs the package sortedcontainers. It is neither replicated nor persistent, so a crash loses the member's values.

    It stores and sends the bytes that `encode` returns. So each value that you get is a copy, and only an update changes
    the stored one. `decode` must accept the bytes of every version and language in the group. If it raises an exception
    for an arriving value, that key stays with its sender. Both functions run on any thread.

    Any number of threads and event loops may use the map. `get`, `update` and `delete` may wait, so in an event loop they
    raise RuntimeError: await `aget`, `aupdate` and `adelete` there.

    Each access is admitted as by Exclusive.acquire, and raises the errors of Permit. While a request or a task is admitted
    for a key, accesses to that key are admitted at once, even if it has to move. An access raises Error with the name
    "REGFAST_ENOTREADY" before the registration, and with the name "ESHUTDOWN" once the member has left.
    """

    def __init__(self, encode: Callable[[V], bytes], decode: Callable[[bytes], V]) -> None:
        if not callable(encode):
            raise TypeError(f"encode {encode!r}: expected a function from a value to bytes")
        if not callable(decode):
            raise TypeError(f"decode {decode!r}: expected a function from bytes to a value")
        self._encode = encode
        self._decode = decode
        self._store = Store()
        self._writers = Writers()
        self._gate: Gate | None = None

    def __len__(self) -> int:
        """The number of values in this member's memory, including those that are arriving or leaving."""
        return len(self._store)

    def get(self, key: bytes | str) -> V | None:
        """Returns the value of a key, or None if it has none. It does not wait for an update in progress."""
        check_may_block()
        with self._access(key) as access:
            return self._load(access)

    def update(self, key: bytes | str, change: Callable[[V | None], V]) -> V:
        """Calls `change` once with the value of a key or None, and stores and returns the result. After an exception the
        stored value is unchanged. Raises ValueError if the encoded value exceeds 16 MiB.

        The updates and deletions of one key run one at a time, and delay no other key. One that has waited twice
        `handover_timeout` for its turn raises UnavailableError. If `change` itself writes the same key, that raises
        RuntimeError at once. The key cannot move meanwhile.
        """
        with self._writing(key) as access:
            return self._save(access, change(self._load(access)))

    def delete(self, key: bytes | str) -> None:
        """Removes the value of a key, if it has one. It waits for its turn as `update` does."""
        with self._writing(key) as access:
            self._store.delete(access._key)

    async def aget(self, key: bytes | str) -> V | None:
        """Like `get`, for an event loop."""
        async with self._access(key) as access:
            return self._load(access)

    async def aupdate(self, key: bytes | str, change: Callable[[V | None], V | Awaitable[V]]) -> V:
        """Like `update`, for an event loop. `change` may be an `async def`. A canceled update stores nothing."""
        async with self._writing_async(key) as access:
            value = change(self._load(access))
            if inspect.isawaitable(value):
                value = await value
            return self._save(access, cast(V, value))

    async def adelete(self, key: bytes | str) -> None:
        """Like `delete`, for an event loop."""
        async with self._writing_async(key) as access:
            self._store.delete(access._key)

    def _access(self, key: bytes | str) -> Access:
        if self._gate is None:
            raise error_of(ENOTREADY, "the map has no member; pass the map to regfast.Exclusive")
        if not self._gate.is_started.is_set():
            raise error_of(ENOTREADY, "the map has no member yet; pass its Exclusive to regfast.register")
        return Access(self._gate, key_of(key), 2 * self._gate.handover_timeout)

    @contextmanager
    def _writing(self, key: bytes | str) -> Iterator[Access]:
        check_may_block()
        with self._access(key) as access, self._writers.queued(access) as turn:
            try:
                if turn is not None:
                    turn.result(access._timeout)
            except TimeoutError:
                raise missed_turn(access) from None
            access.check_open()
            yield access

    @asynccontextmanager
    async def _writing_async(self, key: bytes | str) -> AsyncIterator[Access]:
        async with self._access(key) as access:
            with self._writers.queued(access) as turn:
                try:
                    if turn is not None:
                        async with asyncio.timeout(access._timeout):
                            await asyncio.wrap_future(turn)
                except TimeoutError:
                    raise missed_turn(access) from None
                access.check_open()
                yield access

    def _load(self, access: Access) -> V | None:
        encoded = self._store.get(access._key)
        return None if encoded is None else self._decode(encoded)

    def _save(self, access: Access, value: V) -> V:
        encoded = bytes(memoryview(self._encode(value)))
        if len(encoded) > VALUE_SIZE_MAX:
            raise ValueError(
                f"the value of the key {access._key[:64]!r} has {len(encoded)} bytes, and only {VALUE_SIZE_MAX} can move; "
                "divide it among several keys"
            )
        access.check_open()  # The member may have left during the update.
        self._store.put(access._key, encoded)
        return value

    # ---- for Exclusive ----

    def _install(self, key: bytes, value: bytes) -> None:
        if self._store.get(key) is not None:
            raise ValueError(
                "the key has several entries, but a map has one value for each key; let the sender pack one"
            )
        self._decode(value)
        self._store.put(key, value)

    def _measure(self, entries: Any, size: Any) -> None:
        entries[0] = len(self._store)
        size[0] = self._store.size


class Writers:
    """A queue for each key that is being written, in which both threads and coroutines can wait."""

    def __init__(self) -> None:
        # The lock is reentrant, because the garbage collector may close a coroutine at any time.
        self._lock = threading.RLock()
        self._queues: dict[bytes, dict[Access, Future[None] | None]] = {}
        # Each queued access is listed with its key, and with its task or else its thread.
        self._callers: set[tuple[bytes, object]] = set()

    @contextmanager
    def queued(self, access: Access) -> Iterator[Future[None] | None]:
        """Gives None if the access is the first, and otherwise a future that is done once it is."""
        turn: Future[None] | None = None
        caller = threading.current_thread() if running_loop() is None else asyncio.current_task()
        with self._lock:
            self._check_not_nested(access._key, caller)
            self._callers.add((access._key, caller))
            queue = self._queues.setdefault(access._key, {})
            if queue:
                turn = Future()
                turn.set_running_or_notify_cancel()  # A waiter cannot cancel a running future.
            queue[access] = turn
        try:
            yield turn
        finally:
            self._remove(access, caller)

    def _check_not_nested(self, key: bytes, caller: object) -> None:
        # A task would also wait for its own thread, if an update has started the event loop.
        if (key, caller) in self._callers or (key, threading.current_thread()) in self._callers:
            raise RuntimeError(f"the key {key[:64]!r} is written within its own update; return the new value instead")

    def _remove(self, access: Access, caller: object) -> None:
        with self._lock:
            self._callers.remove((access._key, caller))
            queue = self._queues[access._key]
            del queue[access]
            if not queue:
                del self._queues[access._key]
                return
            first = next(iter(queue.values()))
            if first is not None and not first.done():
                first.set_result(None)


def check_may_block() -> None:
    if running_loop() is not None:
        raise RuntimeError("this could block the event loop: await the map's aget, aupdate or adelete")


def missed_turn(access: Access) -> Error:
    text = f"other updates of the key {access._key[:64]!r} have taken {access._timeout:g} s"
    return error_of(-errno.ETIMEDOUT, f"{text}; keep them short, and do not nest them")
