# SPDX-License-Identifier: MIT
"""Failures of a program's own host. Tests that use HostFaults need the marker `unsanitized`."""

import contextlib
import ctypes
import os
import struct
from pathlib import Path

import pytest

NONE, ALLOCATE, CONNECT, EPOLL_WAIT, CLOCK, SLOW_TABLE, FULL_DISK, STALLED_DISK = range(8)
PTRACE_DETACH, PTRACE_SEIZE, PTRACE_INTERRUPT, WAIT_ALL = 17, 0x4206, 0x4207, 0x40000000


class HostFaults:
    """Controls the programs that were started with `env`. tests/system/programs/host_faults.c explains the numbers."""

    def __init__(self, cluster):
        self._path = cluster.dir / "host-fault"
        self._path.write_bytes(bytes(32))
        self.env = {"LD_PRELOAD": cluster.build.dir / "tests/libhost_faults.so", "HOST_FAULT": self._path}

    def _write(self, kind, number, thread):
        with self._path.open("r+b") as file:
            file.write(struct.pack("q16sq", number, thread.encode(), kind))

    @contextlib.contextmanager
    def inject(self, kind, number, thread=""):
        self._write(NONE, number, thread)  # so that no thread sees the kind without its parameters
        self._write(kind, number, thread)
        try:
            yield
        finally:
            self._write(NONE, number, thread)


@contextlib.contextmanager
def hung_thread(process, name):
    """Stops one thread with this name, while the others keep running."""
    tasks = Path(f"/proc/{process.pid}/task").iterdir()
    thread = next(int(task.name) for task in tasks if (task / "comm").read_text().strip() == name)
    ptrace = ctypes.CDLL(None).ptrace
    if ptrace(PTRACE_SEIZE, thread, None, None) != 0:
        pytest.skip("ptrace is not allowed")
    assert ptrace(PTRACE_INTERRUPT, thread, None, None) == 0
    os.waitpid(thread, WAIT_ALL)
    try:
        yield
    finally:
        if ptrace(PTRACE_DETACH, thread, None, None) != 0:  # the process is exiting
            os.waitpid(thread, WAIT_ALL)
