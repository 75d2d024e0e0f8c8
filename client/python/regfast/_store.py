# SPDX-License-Identifier: MIT
"""Keeps the encoded values of a Map, with an index by the positions of their keys."""

import importlib
import threading
from collections.abc import Iterator
from itertools import islice
from typing import Any

from ._keys import Keys, position

CHUNK_SIZE = 256  # entries that a scan visits each time that it holds the lock
PREFIX_SIZE = 9  # bytes of a position in the index; the end of the last range needs the ninth


def new_index() -> Any:
    try:
        return importlib.import_module("sortedcontainers").SortedList()
    except ImportError:
        raise ImportError(
            "regfast.Map needs the package sortedcontainers: run `pip install sortedcontainers`"
        ) from None


def prefix_of(number: int) -> bytes:
    return number.to_bytes(PREFIX_SIZE, "big")


def item_of(placement: str, key: bytes) -> bytes:
    return prefix_of(position(placement, key)) + key


class Store:
    """Thread-safe storage of encoded values. The index has the placement of the latest scan, because a member that
    holds all keys keeps them when the placement changes."""

    def __init__(self) -> None:
        self.size = 0  # bytes in all keys and values
        self._lock = threading.Lock()
        self._values: dict[bytes, bytes] = {}
        self._placement = "v2"
        # Each item is a position followed by its key, because bytes are smaller and faster than tuples.
        self._index = new_index()

    def __len__(self) -> int:
        return len(self._values)

    def get(self, key: bytes) -> bytes | None:
        return self._values.get(key)

    def put(self, key: bytes, value: bytes) -> None:
        with self._lock:
            if key not in self._values:
                self._index.add(item_of(self._placement, key))
                self.size += len(key)
            self.size += len(value) - len(self._values.get(key, b""))
            self._values[key] = value

    def delete(self, key: bytes) -> None:
        with self._lock:
            if key in self._values:
                self._index.remove(item_of(self._placement, key))
                value = self._values.pop(key)
                self.size -= len(key) + len(value)

    def pack(self, keys: Keys) -> Iterator[tuple[bytes, bytes]]:
        for key in self._scan(keys):
            value = self._values.get(key)
            if value is not None:  # A request may have deleted the key since the scan.
                yield key, value

    def drop(self, keys: Keys) -> None:
        for key in self._scan(keys):
            self.delete(key)

    def _scan(self, keys: Keys) -> Iterator[bytes]:
        """Yields those of the keys that have values. The lock is not held while the caller runs."""
        for first, last in keys.ranges(keys._placement):
            start = prefix_of(first)
            end = prefix_of(last + 1)
            chunk = self._chunk(keys._placement, start, end)
            while chunk:
                yield from (item[PREFIX_SIZE:] for item in chunk)
                start = chunk[-1] + b"\0"
                chunk = self._chunk(keys._placement, start, end)

    def _chunk(self, placement: str, start: bytes, end: bytes) -> list[bytes]:
        with self._lock:
            if placement != self._placement:
                self._reorder(placement)
            return list(islice(self._index.irange(start, end, inclusive=(True, False)), CHUNK_SIZE))

    def _reorder(self, placement: str) -> None:
        index = new_index()
        index.update(item_of(placement, key) for key in self._values)
        # The old index stays until the new one is complete, so that a lack of memory hides no entry.
        self._index = index
        self._placement = placement
