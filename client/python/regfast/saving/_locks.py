# SPDX-License-Identifier: MIT
"""The locks by which the members of a group take turns. Each is one byte of the file `lock`."""

import fcntl
import os
import struct
import zlib
from pathlib import Path

from .._guard import renew_in_children

# Each member shares this lock until it has saved. The first one holds it exclusively until it has restored.
MEMBER = 0
# A member shares this lock from when it may serve until it begins to leave. While it is held, the group cannot end.
SERVING = 1
# A member shares this lock while it registers in a running group. Stopping members wait for it, for LOCK_WAIT_S.
JOINING = 2
FIRST_NAMED = 3

LOCK_WAIT_S = 5
POLL_S = 0.1
FLOCK = struct.Struct("hhqqi4x")  # struct flock of Linux


def lock_named(name: str) -> int:
    """A process shares this lock to show that it is running, for example with its member's id as the name."""
    return FIRST_NAMED + zlib.crc32(name.encode(errors="surrogateescape"))


class Locks:
    """These are open file description locks. Unlike those of flock, they change their mode atomically. Unlike classic
    record locks, they last if the process opens and closes the file elsewhere, as for a backup. No call waits."""

    def __init__(self, directory: Path) -> None:
        self._file = open(
            directory / "lock", "a+b", buffering=0, opener=lambda path, flags: os.open(path, flags, 0o600)
        )
        renew_in_children(self)
        status = os.fstat(self._file.fileno())
        # The id is the same in all containers, and differs for a copy of the directory.
        self.directory_id = f"{status.st_ino}-{status.st_mtime_ns}"

    def _renew(self) -> None:
        """A forked child would otherwise keep the locks after its parent's end."""
        self.close()

    def close(self) -> None:
        self._file.close()

    @property
    def is_closed(self) -> bool:
        return self._file.closed

    def take(self, lock: int) -> bool:
        """Returns whether this process now holds the lock exclusively."""
        return self._set(lock, fcntl.F_WRLCK)

    def share(self, lock: int) -> bool:
        return self._set(lock, fcntl.F_RDLCK)

    def release(self, lock: int) -> None:
        self._set(lock, fcntl.F_UNLCK)

    def join(self, lock: int) -> bool:
        """Shares a lock only while another process holds it, and returns whether that has succeeded."""
        if not self.is_held_by_others(lock):  # Otherwise two late processes could each find the other's lock.
            return False
        self.share(lock)
        if not self.is_held_by_others(lock):  # This process may have been paused since the first test.
            self.release(lock)
            return False
        return True

    def is_held_by_others(self, lock: int) -> bool:
        reply = fcntl.fcntl(self._file, fcntl.F_OFD_GETLK, FLOCK.pack(fcntl.F_WRLCK, os.SEEK_SET, lock, 1, 0))
        mode: int = FLOCK.unpack(reply)[0]
        return mode != fcntl.F_UNLCK

    def _set(self, lock: int, mode: int) -> bool:
        try:
            fcntl.fcntl(self._file, fcntl.F_OFD_SETLK, FLOCK.pack(mode, os.SEEK_SET, lock, 1, 0))
        except BlockingIOError, PermissionError:
            return False
        return True
