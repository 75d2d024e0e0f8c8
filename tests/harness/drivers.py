# SPDX-License-Identifier: MIT
"""The drivers of docs/internals/conformance.md, which turn lines of text into calls of a client library."""

import fcntl
import select
import subprocess
import sys

from .cluster import TOP
from .go import MODULE, go
from .java import java_program
from .process import TIMEOUT_S, Process, until


class Driver(Process):
    """Pass this class to Cluster.start as `kind`."""

    def __init__(self, *arguments, **options):
        super().__init__(*arguments, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0, **options)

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


def driver_command(build, library, race=True):
    """The driver of "c", "python", "java" or "go". Python needs the fixture `regfast`. `race` turns on Go's race detector."""
    if library == "c":
        return [build.dir / "tests/conformance_driver"]
    if library == "python":
        return [sys.executable, "-B", TOP / "tests/system/conformance/drivers/driver.py"]
    if library == "java":
        return java_program("regfast.programs.Driver")
    return go_program(build, "conformance", race)


def go_program(build, name, race=True, module=MODULE):
    """Builds a program in internal/testprog of a Go module, and returns its command."""
    program = build.dir / f"tests/{name}_go{'_race' if race else ''}"
    with program.with_suffix(".lock").open("w") as lock:  # only the first worker has to link it
        fcntl.flock(lock, fcntl.LOCK_EX)
        go("build", f"-race={race}", "-o", program, f"./internal/testprog/{name}", cwd=module)
    return ["env", "GORACE=atexit_sleep_ms=0 halt_on_error=1", program]
