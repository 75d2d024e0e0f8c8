# SPDX-License-Identifier: MIT
"""Real registries and services for the tests of this folder.

A test file is run as `test_NAME.py BUILD_DIR ENGINE [CASE]...` and ends with `cluster.main()`.
"""
import http.client
import json
import re
import signal
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path
from urllib.parse import quote

BUILD = Path(sys.argv[1]).resolve()
ENGINE = sys.argv[2]  # auto, uring or epoll
TOP = Path(__file__).resolve().parents[3]
SKIPPED = 77


def until(condition, what, seconds=30):
    """Waits until `condition()` is true, and returns its value."""
    deadline = time.monotonic() + seconds
    while not (value := condition()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"not within {seconds} s: {what}")
        time.sleep(0.02)
    return value


class Process:
    """A program whose output goes to a file. `cleanup` is a test's addCleanup or addClassCleanup."""

    def __init__(self, cleanup, *command):
        self.file = tempfile.NamedTemporaryFile()
        self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=self.file, stderr=self.file)
        cleanup(self.file.close)
        cleanup(self.kill)

    def log(self):
        return Path(self.file.name).read_text(encoding="utf-8", errors="replace")

    def kill(self):
        self.process.kill()
        self.process.wait()

    def stop(self):
        """Ends it in order. A crash or a sanitizer's report, also an earlier one, fails the test."""
        self.process.terminate()
        code = self.process.wait(30)
        if code not in (0, -signal.SIGKILL):
            raise RuntimeError(f"{self.process.args[0]} ended with {code}:\n{self.log()}")


class Registry(Process):
    """`addr` and `port` are for clients, `gossip` is for members."""

    def __init__(self, cleanup, *options, name="registry-1", port=0):
        super().__init__(cleanup, BUILD / "bin/registry", "-id", name, "-addr", f"127.0.0.1:{port}",
                         "-bind", "127.0.0.1:0", "-io", ENGINE, *options)
        started = until(self.started, "the registry starts")
        cleanup(self.stop)
        self.cleanup = cleanup
        self.port = int(started[1])
        self.addr = f"127.0.0.1:{self.port}"
        self.gossip = started[2]

    def started(self):
        if self.process.poll() is not None:
            if "io_uring is not available" in self.log():
                raise unittest.SkipTest(self.log())
            raise RuntimeError(f"the registry ended with {self.process.returncode}:\n{self.log()}")
        return re.search(r"started .* port=(\d+) .* bind_advertise=(\S+) ", self.log())

    def get(self, path):
        """The JSON of an answer, whatever its status."""
        connection = http.client.HTTPConnection(self.addr, timeout=30)
        try:
            connection.request("GET", path)
            return json.load(connection.getresponse())
        finally:
            connection.close()

    def states(self, group):
        members = self.get("/v1/groups/" + quote(group, safe="")).get("members", [])
        return {member["id"]: member["state"] for member in members}

    def service(self, group, name, addr, *options):
        """Starts a member, and waits until this registry lists it."""
        service = Process(self.cleanup, BUILD / "bin/regfast", "register", "-group", group, "-id", name,
                          "-addr", addr, "-bind", "127.0.0.1:0", "-registries", self.gossip, *options)
        until(lambda: self.states(group).get(name) in ("alive", "draining"), f"{name} is listed")
        return service


def main():
    result = unittest.main(argv=[sys.argv[0], "-v", *sys.argv[3:]], exit=False).result
    sys.exit(1 if not result.wasSuccessful() else SKIPPED if result.skipped else 0)
