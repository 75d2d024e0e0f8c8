# SPDX-License-Identifier: MIT
"""Sets of keys, and the positions of keys."""

import ctypes
import threading
import weakref
from typing import Any, Self

from ._library import CKey, bytes_of, key_of, lib, local, text_of


def position(placement: str, key: bytes | str) -> int:
    """The position of a key, 0..2**64-1, in the placement "crc32", and for any other name in "v2". Different keys
    can have the same one. An index by position lets `pack` and `drop` visit only the entries in Keys.ranges."""
    data = key_of(key)
    return int(local.regfast_position(placement.encode(), data, len(data)))


class Keys:
    """A set of keys: test `key in keys`. It is valid until the callback that has received it ends.
    `share` is the part of the ring that it is taken from, 0..1. `is_copy` is true if `pack` is called
    for the trial of a new member. Requests for the keys then go on."""

    def __init__(self, handle: int, message: Any = None) -> None:
        self._handle: int | None = handle
        self._message = message  # It is None unless `pack` has got the set from a member.
        self._lock = threading.Lock()  # the callback may pass it to other threads
        self.share: float = local.regfast_keys_share(handle)
        self.is_copy = bool(local.regfast_keys_is_copy(handle))
        self._placement = text_of(local.regfast_keys_placement(handle))

    @classmethod
    def of(cls, *keys: bytes | str) -> Self:
        """A set of the given keys in the placement "v2", with which a test can call its `pack` and `drop`."""
        array = (CKey * len(keys))(*(CKey(data, len(data)) for data in map(key_of, keys)))
        handle = ctypes.c_void_p()
        local.regfast_keys_new(array, len(keys), ctypes.byref(handle))
        return cls._owning(handle)

    @classmethod
    def _owning(cls, handle: ctypes.c_void_p) -> Self:
        """Takes a set that the library has allocated, and frees it with the result."""
        assert handle.value is not None
        result = cls(handle.value)
        weakref.finalize(result, local.regfast_keys_free, handle).atexit = False
        return result

    def __contains__(self, key: bytes | str) -> bool:
        data = key_of(key)
        with self._lock:
            return bool(local.regfast_keys_include(self._open_handle(), data, len(data)))

    def ranges(self, placement: str) -> list[tuple[int, int]]:
        """The first and the last position of ascending, disjoint ranges that contain all keys of the set.

        Pass the placement that your index has passed to regfast.position. If the group has another, one range has all
        positions, so test each key in the ranges with `in`.
        """
        name, first, last = bytes_of(placement, "placement"), ctypes.c_uint64(), ctypes.c_uint64()
        ranges: list[tuple[int, int]] = []
        with self._lock:
            while local.regfast_keys_range(self._open_handle(), name, len(ranges), first, last):
                ranges.append((first.value, last.value))
        return ranges

    def leave_out(self, key: bytes | str, cause: Exception) -> None:
        """Lets `pack` keep a key whose entries cannot be read at this member, while the others move. The cause is
        logged, and the key is tried again later. Call it on the thread of `pack`. For any other set, such as
        one from Keys.of, it raises the cause."""
        if self._message is None:
            raise cause
        self._open_handle()
        data = key_of(key)
        # The library remembers an error, and ends the message with it.
        lib.regfast_message_leave_out(self._message, data, len(data), ascii(cause).encode())

    def close(self) -> None:
        with self._lock:
            self._handle = None

    def _open_handle(self) -> int:
        if self._handle is None:
            raise ValueError("the callback that has received these keys has ended")
        return self._handle
