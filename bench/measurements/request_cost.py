# SPDX-License-Identifier: MIT
"""Measures the CPU time that servers take for small HTTP requests."""

import ctypes
import re
import time

from harness import need, run


def cpu_seconds(processes):
    """Unlike the sum of the threads' times, this includes threads that have ended."""
    return sum(time.clock_gettime(cpu_clock(process.pid)) for process in processes)


def cpu_clock(pid):
    clock = ctypes.c_int()
    assert ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)) == 0
    return clock.value


def microseconds_per_request(addr, processes, script, connections=16, seconds=1):
    """Runs wrk with the Lua file `script`."""
    need("wrk")
    before = cpu_seconds(processes)
    report = run("wrk", "-t1", f"-c{connections}", f"-d{seconds}s", "-s", script, f"http://{addr}/").stdout
    assert "Non-2xx" not in report and "Socket errors" not in report, report
    return 1e6 * (cpu_seconds(processes) - before) / int(re.search(r"(\d+) requests in", report)[1])
