# SPDX-License-Identifier: MIT
"""A map whose values are in a database, and are cached at the owners of their keys. Copy this file into your service.

It needs the package cachetools, and a database with a conditional write. carts.py uses it with PostgreSQL,
and docs/guides/fencing.md explains why it loses no acknowledged write.
"""

import asyncio
import collections
import contextlib
import dataclasses
import secrets
import threading
import time

import cachetools

import regfast

MAX_COPIES = 10_000
MAX_REQUESTS_PER_KEY = 1000
MAX_AGE_S = 60  # The age of a copy bounds outdated reads if a timing assumption fails.
TIMEOUT_S = 2  # An update can take twice as long, which must be well below the member's TTL.
OBSERVE_INTERVAL_S = 0.1
MAX_PAUSE_S = 2  # A longer gap between two observations of the member list may hide a move.
RECOVERY_DELAY_S = 5  # In this time, the other members learn that this one is back.
NEVER_CURRENT_S = 1e9  # A list that has never been current counts as older than any claim.

_Copy = collections.namedtuple("_Copy", "data version loaded_at")


class RefusedError(Exception):
    """Nothing was changed, so the caller may try again."""


def new_version():
    """Versions are random, because a counter would repeat when a row is deleted and inserted again."""
    return secrets.randbits(63)


class StoredMap:
    """Use it from one event loop, and only within admitted requests. Run `follow_members` as a task, and give `drop` and
    `conflict` to regfast.Exclusive.

    `watch` follows the member's own group. `encode(value)` returns bytes, and `decode(data)` returns a new value.

    `await load(key, stale_for)` returns a row's data and version. The data is None without a value, and the version is None
    without a row. `stale_for` is the number of seconds since the member list was last current, which a claim needs.
    If the claim fails, `load` raises RefusedError.

    `await save(key, old_version, version, data)` commits the data if the row still has the old version, and returns
    whether it had. It must raise an exception if it cannot tell.
    """

    def __init__(self, watch, *, load, save, encode, decode):
        self._load_row = load
        self._save_row = save
        self._encode = encode
        self._decode = decode
        self._freshness = _Freshness(watch)
        self._queues = collections.defaultdict(_KeyQueue)
        self._copies = cachetools.LRUCache(MAX_COPIES)
        self._copies_lock = threading.Lock()  # The library calls `drop` on another thread.

    async def get(self, key):
        """Returns the committed value, or None. Raises RefusedError, TimeoutError, or an exception of `load`."""
        with self._queue_of(key) as queue:
            async with asyncio.timeout(TIMEOUT_S), queue.lock:
                copy = await self._load(key)
        return self._value_of(copy.data)

    async def update(self, key, change):
        """Commits and returns `change(value)`, which gets None for a missing key, and may return regfast.DELETE.

        Updates that wait for the same key share one write. `change` may be called several times and by another task, so it
        must have no side effects. Its exception fails only this update, and changes nothing, as does RefusedError. After
        any other exception, a timeout or a cancellation, the update may have been committed.
        """
        update = _Update(change)
        with self._queue_of(key) as queue:
            queue.updates.append(update)
            try:
                async with asyncio.timeout(TIMEOUT_S), queue.lock:
                    if update in queue.updates:
                        batch = queue.updates
                        queue.updates = []
                        # This request writes for the others, and its admission keeps the key from moving meanwhile.
                        await _finish_despite_cancellation(self._complete(key, batch))
            finally:
                if update in queue.updates:
                    queue.updates.remove(update)
        if update.error is not None:
            raise update.error
        return update.value

    async def follow_members(self):
        """Runs until it is canceled. Without it, the map takes any idle time for a pause of the process."""
        while True:
            self._freshness.observe(time.monotonic())
            await asyncio.sleep(OBSERVE_INTERVAL_S)

    def drop(self, keys):
        """Discards the copies of `keys`."""
        with self._copies_lock:
            cached_keys = list(self._copies)
        for key in cached_keys:
            if key in keys:
                self._discard(key)

    def conflict(self, keys, reason):
        """Discards the copies of `keys`, which another member may have written."""
        self.drop(keys)

    @contextlib.contextmanager
    def _queue_of(self, key):
        queue = self._queues[key]
        if queue.requests == MAX_REQUESTS_PER_KEY:
            raise RefusedError(f"{queue.requests} requests wait for the key {key!r}; try again")
        queue.requests += 1
        try:
            yield queue
        finally:
            queue.requests -= 1
            if queue.requests == 0:
                del self._queues[key]

    def _keep(self, key, copy):
        with self._copies_lock:
            self._copies[key] = copy

    def _discard(self, key):
        with self._copies_lock:
            self._copies.pop(key, None)

    def _value_of(self, data):
        return None if data is None else self._decode(data)

    def _data_of(self, value):
        if value is regfast.DELETE:
            return None
        if value is None:
            raise TypeError("the update returned None; return the new value, or regfast.DELETE")
        data = self._encode(value)
        if not isinstance(data, bytes):
            raise TypeError(f"encode must return bytes, but returned {type(data).__name__}")
        return data

    async def _load(self, key):
        """Returns the cached copy if the key cannot have moved since that was loaded."""
        now = time.monotonic()
        current_for, stale_for = self._freshness.observe(now)
        with self._copies_lock:
            copy = self._copies.get(key)
        if copy is not None and now - copy.loaded_at < min(current_for, MAX_AGE_S):
            return copy
        data, version = await self._load_row(key, stale_for)
        copy = _Copy(data, version, now)
        self._keep(key, copy)
        return copy

    async def _complete(self, key, batch):
        """Gives each update its result. A failure replaces an update's own error too, which may rest on changes that were
        never committed."""
        try:
            async with asyncio.timeout(TIMEOUT_S):
                results = await self._commit(key, batch)
        except Exception as error:
            results = [(None, error)] * len(batch)
        for update, (value, error) in zip(batch, results):
            update.value = value
            update.error = error

    async def _commit(self, key, batch):
        """Starts again if another process has changed the row, but never after an exception."""
        while True:
            old = await self._load(key)
            data, results = self._apply(batch, old.data)
            if all(error is not None for _, error in results):
                return results
            self._discard(key)  # Unless the write succeeds, the copy may be outdated.
            version = new_version()
            is_saved = await self._save_row(key, old.version, version, data)
            if is_saved:
                self._keep(key, _Copy(data, version, old.loaded_at))
                return results

    def _apply(self, batch, data):
        """Returns the new data, and each update's value and error. Each update decodes a value of its own, so one that fails
        halfway leaves no trace."""
        results = []
        for update in batch:
            try:
                value = update.change(self._value_of(data))
                data = self._data_of(value)
                results.append((value, None))
            except Exception as error:
                results.append((None, error))
        return data, results


class _Update:
    def __init__(self, change):
        self.change = change
        self.value = None
        # This error remains if the write ends without a result, as when the event loop shuts down.
        self.error = RuntimeError("the write was interrupted, and may have been committed")


@dataclasses.dataclass
class _KeyQueue:
    """Exists while its key has requests. `updates` are those that no write has taken yet."""

    lock: asyncio.Lock = dataclasses.field(default_factory=asyncio.Lock)
    updates: list = dataclasses.field(default_factory=list)
    requests: int = 0


class _Freshness:
    """Tracks how long the member list has been current."""

    def __init__(self, watch):
        self._watch = watch
        self._last_observed_at = None
        self._last_current_at = None
        self._current_since = None  # It is in the future while the list does not count as current.

    def observe(self, now):
        """Returns the seconds for which the list has been current without a break, and those since it last was."""
        is_current = self._watch.status.state == regfast.WatchState.LIVE
        if self._last_current_at is None:
            if not is_current:
                return 0, NEVER_CURRENT_S
            self._current_since = now
        elif not is_current or now - self._last_observed_at > MAX_PAUSE_S:
            self._current_since = now + RECOVERY_DELAY_S
        self._last_observed_at = now
        if now < self._current_since:
            return 0, now - self._last_current_at
        self._last_current_at = now
        return now - self._current_since, 0


async def _finish_despite_cancellation(coroutine):
    """Unlike asyncio.shield, it raises a cancellation only after the coroutine has ended."""
    task = asyncio.create_task(coroutine)
    cancellation = None
    while not task.done():
        try:
            await asyncio.wait([task])
        except asyncio.CancelledError as error:
            cancellation = error
    if cancellation is not None:
        raise cancellation
