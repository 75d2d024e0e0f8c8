# SPDX-License-Identifier: MIT
"""Running programs, and waiting for outcomes."""

import contextlib
import os
import re
import shutil
import signal
import subprocess
import threading
import time
from pathlib import Path

import pytest

TIMEOUT_S = 60  # for what normally takes a moment: enough for a sanitized build on a busy machine
CRASH_SIGNALS = (signal.SIGSEGV, signal.SIGABRT, signal.SIGBUS, signal.SIGILL, signal.SIGFPE)
SANITIZER_REPORT = re.compile(r"Sanitizer:|: runtime error: |WARNING: DATA RACE")


class MissedTimeLimit(TimeoutError):
    """Something was late, and nothing is known to be wrong. tools/test repeats a `realtime` test that fails with this."""


def is_only_late(error):
    """Whether an exception is a missed time limit, and did not occur in the cleanup after another failure."""
    if not isinstance(error, (MissedTimeLimit, subprocess.TimeoutExpired)):
        return False
    return error.__context__ is None or is_only_late(error.__context__)


def assert_in_time(seconds, limit):
    """Checks a measured duration. Check the results first, because this failure can get a second run."""
    __tracebackhide__ = True
    if seconds > limit:
        raise MissedTimeLimit(f"it took {seconds:.3f} s, and the limit is {limit} s")


def _attempts(seconds):
    """Yields at once, and then after growing pauses until the time is over."""
    deadline = time.monotonic() + seconds
    interval = 0.01
    yield
    while time.monotonic() <= deadline:
        time.sleep(interval)
        interval = min(interval * 1.5, 0.1)
        yield


def until(condition, what=None, seconds=TIMEOUT_S):
    """Polls `condition()` until it is true, and returns its value. `what` names it in the failure."""
    __tracebackhide__ = True
    for _ in _attempts(seconds):
        if value := condition():
            return value
    raise MissedTimeLimit(f"not within {seconds} s: {what or condition}")


def until_equal(read, expected, what=None, seconds=TIMEOUT_S):
    """Polls `read()` until it returns `expected`. Unlike with `until`, the failure shows both values."""
    __tracebackhide__ = True
    for _ in _attempts(seconds):
        if (actual := read()) == expected:
            return
    subject = f"{what}: " if what else ""
    raise MissedTimeLimit(f"after {seconds} s: {subject}got {actual!r}, expected {expected!r}")


class Stalls:
    """Measures when this process waits for a CPU. The programs under test wait too, so time limits discount that."""

    def __enter__(self):
        self._stalls, self._awake, self._ended = [], time.monotonic(), threading.Event()
        self._thread = threading.Thread(target=self._measure)
        self._thread.start()
        return self

    def __exit__(self, *_):
        self._ended.set()
        self._thread.join()

    def _measure(self):
        while not self._ended.wait(0.02):
            now = time.monotonic()
            if now - self._awake > 0.05:
                self._stalls.append((self._awake + 0.02, now))
            self._awake = now

    def between(self, begin, end):
        """The seconds that were lost between two time.monotonic()."""
        present = self._awake + 0.05, time.monotonic()
        return sum(max(0, min(end, last) - max(begin, first)) for first, last in (*self._stalls, present))

    def since(self, begin):
        """The seconds since a time.monotonic(), less those that were lost."""
        now = time.monotonic()
        return now - begin - self.between(begin, now)


def need(*programs):
    """Skips the test unless these programs are installed."""
    for program in programs:
        if not shutil.which(program):
            pytest.skip(f"{program} is not installed")


def shifted_clock(offset):
    """The `env` of a program whose wall clock is wrong by an offset such as "+30" or "-1h"."""
    library = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None) or pytest.skip(
        "libfaketime is not installed"
    )
    return {
        "LD_PRELOAD": library,
        "FAKETIME": offset,
        "FAKETIME_DONT_FAKE_MONOTONIC": 1,
        "FAKETIME_FORCE_MONOTONIC_FIX": 0,  # or timed waits on the monotonic clock return at once
        # ASan's allocator must not read the clock, or it enters libfaketime while that initializes itself.
        "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "")
        + ":verify_asan_link_order=0:allocator_release_to_os_interval_ms=-1",
    }


def assert_no_crash(command, code, stderr):
    __tracebackhide__ = True
    assert -code not in CRASH_SIGNALS, f"{command[0]} crashed with code {code}:\n{stderr}"
    assert not SANITIZER_REPORT.search(stderr), f"{command[0]}:\n{stderr}"


def popen_arguments(command, env):
    return {
        "args": [str(word) for word in command],
        "env": {name: str(value) for name, value in (os.environ | (env or {})).items() if value is not None},
    }


def run(*command, code=0, env=None, **options):
    """Runs a program to its end, and returns its subprocess.CompletedProcess, with text as output.

    The exit code must be `code`; None allows any but a crash. `env` adds to the environment, and a value of None
    removes a variable. `options` go to subprocess.run.
    """
    __tracebackhide__ = True
    # Linux may share the CPU equally among sessions, so a program in pytest's session would starve beside the servers.
    defaults = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "timeout": TIMEOUT_S, "start_new_session": True}
    if options.get("text", True):
        defaults |= {"encoding": "utf-8", "errors": "surrogateescape"}
    if "input" not in options:
        defaults["stdin"] = subprocess.DEVNULL
    try:
        result = subprocess.run(**popen_arguments(command, env), **defaults | options, check=False)
    except subprocess.TimeoutExpired as late:
        assert_no_crash(command, 0, (late.stderr or b"").decode(errors="replace"))
        raise
    assert_no_crash(command, result.returncode, str(result.stderr))
    assert code in (None, result.returncode), (
        f"{result.args} ended with code {result.returncode}, expected {code}:\n{result.stdout}\n{result.stderr}"
    )
    return result


def lease_holder(service, registries):
    """Waits until a `regfast register -lease` has joined and keeps one connection. Returns the registry at its other end."""
    need("ss")
    service.wait_for("joined group")

    def connected():
        peers = [
            line.split()[3]
            for line in run("ss", "-Htnp", "state", "established").stdout.splitlines()
            if f"pid={service.pid}," in line
        ]
        return len(peers) == 1 and next(registry for registry in registries if registry.addr == peers[0])

    return until(connected, "one registry holds the lease")


def refuses(code, text, *command, **options):
    """The program ends with `code`, no output, and one line on standard error that has `text`. Returns that line."""
    __tracebackhide__ = True
    result = run(*command, code=code, **options)
    assert result.stdout == "" and result.stderr.count("\n") == 1 and str(text) in result.stderr, result
    return result.stderr


class Process:
    """A program in the background, in a session of its own. Cluster.start makes one.

    Its output goes to the files PREFIX.out and PREFIX.log. `env` is as in run(); `options` go to subprocess.Popen.
    """

    def __init__(self, command, prefix, env=None, **options):
        self.name = prefix.name
        self._output, self._log = Path(f"{prefix}.out"), Path(f"{prefix}.log")
        with self._output.open("ab") as output, self._log.open("ab") as log:
            defaults = {"stdin": subprocess.DEVNULL, "stdout": output, "stderr": log, "start_new_session": True}
            self.popen = subprocess.Popen(**popen_arguments(command, env), **defaults | options)
        self.pid = self.popen.pid
        self.is_paused = self.is_stopping = False

    def output(self):
        """Standard output so far."""
        return self._output.read_text(encoding="utf-8", errors="replace")

    def log(self):
        """Standard error so far."""
        return self._log.read_text(encoding="utf-8", errors="replace")

    def running(self):
        return self.popen.poll() is None

    def cpu_wait(self, *names):
        """The seconds for which the threads with these names have been runnable without getting a CPU."""
        threads = [
            path for path in Path(f"/proc/{self.pid}/task").iterdir() if (path / "comm").read_text().strip() in names
        ]
        return sum(int((path / "schedstat").read_text().split()[1]) for path in threads) / 1e9

    def wait_for(self, pattern, seconds=TIMEOUT_S):
        """Waits for a regular expression in either output, and returns the match. Fails if the program ends first."""
        __tracebackhide__ = True

        def search():
            was_running = self.running()
            found = re.search(pattern, self.log()) or re.search(pattern, self.output())
            assert found or was_running, f"{self.name} ended with code {self.popen.returncode} before {pattern!r}"
            return found

        return until(search, f"{self.name} prints {pattern!r}", seconds)

    def send_signal(self, number):
        """After SIGSTOP it waits until all threads have stopped. They keep running until one of them takes the signal."""
        if number in (signal.SIGSTOP, signal.SIGCONT):
            self.is_paused = number == signal.SIGSTOP
        self.is_stopping |= number == signal.SIGTERM
        self.popen.send_signal(number)
        if number == signal.SIGSTOP and self.popen.returncode is None:
            os.waitid(os.P_PID, self.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)

    def terminate(self):
        self.send_signal(signal.SIGTERM)

    def wait(self, seconds=TIMEOUT_S):
        """Waits for the end. Returns the exit code, or the negated number of the signal."""
        return self.popen.wait(seconds)

    def stop(self, number=signal.SIGTERM):
        """Stops it gracefully. It must exit with 0."""
        self.send_signal(number)
        code = self.wait()
        assert code == 0, f"{self.name} ended with code {code}"

    def kill(self):
        """Ends it as a crash would."""
        self.popen.kill()
        self.wait()

    @contextlib.contextmanager
    def paused(self):
        self.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.send_signal(signal.SIGCONT)

    def close(self):
        """Kills it and its process group, and prints its output, which pytest shows if the test has failed."""
        if self.popen.returncode is None:  # not reaped, so the group's id cannot have been reused
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.pid, signal.SIGKILL)
        self.kill()
        for stream, text in (("output", self.output()), ("log", self.log())):
            if text:
                print(f"---- {self.name}: {stream}\n{text[-20000:]}")
        assert_no_crash(self.popen.args, self.popen.returncode, self.log())
