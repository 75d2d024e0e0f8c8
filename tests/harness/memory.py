# SPDX-License-Identifier: MIT
"""The memory of a registry: what it takes, what the manual promises, and the allocator of Debian 13."""

import fcntl
import re
import shutil
import tempfile
from pathlib import Path

from .cluster import TOP
from .debian import Archive

MIB = 1 << 20
UNITS = {"KiB": 1 << 10, "MiB": MIB, "times its value": 1}


def _status_mib(process, field):
    return int(re.search(rf"{field}:\s+(\d+)", Path(f"/proc/{process.pid}/status").read_text())[1]) / 1024


def resident_mib(process):
    """Without the pages of files, which the kernel may drop at any time."""
    return _status_mib(process, "RssAnon")


def peak_mib(process):
    return _status_mib(process, "VmHWM")


def container_limit_mib(*, workers, members, groups, connections, ring_mib, buffer_mib, deregistrations=0):
    """The sum that the guide to capacity recommends, from the figures in its table."""
    factors = {
        "The program": 1,
        "The history": 1,
        "Each worker": workers,
        "Each member": members,
        "Each deregistration": deregistrations,
        "Each group": groups,
        "Each TLS connection": connections,
        "`-max-ring-memory`": ring_mib * MIB,
        "`-max-buffer-memory`": buffer_mib * MIB,
    }
    section = (
        (TOP / "docs/operations/capacity.md").read_text(encoding="utf-8").split("## A container's memory limit")[1]
    )
    rows = re.findall(rf"(?m)^\| (.+?) \| ([\d.]+) ({'|'.join(UNITS)}) \|", section)
    assert [row[0] for row in rows] == list(factors)
    return sum(factors[term] * float(number) * UNITS[unit] for term, number, unit in rows) / MIB


def debian_13_allocator():
    """The `env` of a program that uses Debian 13's mimalloc 3.0.1. The library stays in build/."""
    library = TOP / "build/trixie/libmimalloc.so.3"
    library.parent.mkdir(parents=True, exist_ok=True)
    with library.with_name("lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not library.exists():
            with tempfile.TemporaryDirectory() as directory:
                files = Archive("trixie", Path(directory)).unpack("libmimalloc3")
                shutil.copy(next(files.rglob(library.name)), library.with_name("partial")).rename(library)
    return {"LD_PRELOAD": library}
