# SPDX-License-Identifier: MIT
"""Starts the drivers of docs/internals/conformance.md. RF_DRIVER is the command of one to test instead of ours."""
import fcntl
import os
import select
import shlex
import subprocess
import sys
from pathlib import Path

import pytest
from harness import TIMEOUT_S, Process, until
from harness.go import go

DRIVERS = Path(__file__).with_name("drivers")
LIBRARIES = ["c", pytest.param("python", marks=pytest.mark.unsanitized), pytest.param("go", marks=pytest.mark.unsanitized)]


class Driver(Process):
    def ask(self, *words):
        """Sends a command, with bytes in hexadecimal, and returns the reply."""
        line = " ".join(word.hex() if isinstance(word, bytes) else str(word) for word in words)
        self.popen.stdin.write(f"{line}\n".encode())
        assert select.select([self.popen.stdout], [], [], TIMEOUT_S)[0], f"no reply to '{line}'"
        reply = self.popen.stdout.readline().decode()
        assert reply.endswith("\n"), f"the driver ended after '{line}'"
        return reply.strip()

    def do(self, *words):
        """Sends a command that must succeed, and has no result."""
        __tracebackhide__ = True
        assert self.ask(*words) == ""

    def reaches(self, expected, *words):
        """Repeats a command until it has this reply."""
        __tracebackhide__ = True
        try:
            until(lambda: self.ask(*words) == expected)
        except TimeoutError:
            assert self.ask(*words) == expected

    def close(self):
        self.popen.stdin.close()
        try:
            was_running = self.running()
            assert self.wait() == 0 or not was_running
        finally:
            self.popen.stdout.close()
            super().close()


@pytest.fixture(scope="session", params=["other"] if "RF_DRIVER" in os.environ else LIBRARIES)
def command(request, build):
    if request.param == "c":
        return [build.dir / "tests/conformance_driver"]
    if request.param == "python":
        request.getfixturevalue("regfast")
        return [sys.executable, "-B", DRIVERS / "driver.py"]
    if request.param == "go":
        program = build.dir / "tests/conformance_driver_go"
        with program.with_suffix(".lock").open("w") as lock:  # only the first worker has to link it
            fcntl.flock(lock, fcntl.LOCK_EX)
            go("build", "-race", "-o", program, "./internal/conformance")
        return ["env", "GORACE=atexit_sleep_ms=0 halt_on_error=1", program]
    return shlex.split(os.environ["RF_DRIVER"])


@pytest.fixture
def start(cluster, command):
    """start(REGISTRY..., group=, env=) returns a new Driver."""
    return lambda *registries, group="web", env=None: cluster.start(
        *command, ",".join(registry.addr for registry in registries), group, name="driver", kind=Driver, env=env,
        stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
