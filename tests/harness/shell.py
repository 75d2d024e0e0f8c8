# SPDX-License-Identifier: MIT
"""Runs the `console` blocks of a page. docs/internals/testing.md describes their format."""

import os
import re
import subprocess
import termios
import time
import tty

from .cluster import TOP
from .process import SANITIZER_REPORT, TIMEOUT_S, until


def section(page, heading):
    """The text below a second-level heading of a page."""
    return (TOP / page).read_text(encoding="utf-8").split(f"\n## {heading}\n")[1].split("\n## ")[0]


def commands_of(page):
    """Yields each command with the output that the page shows for it."""
    for block in re.findall(r"(?ms)^```console\n(.*?)^```", page):
        assert block.startswith("$ "), block
        yield from re.findall(r"(?m)^\$ ((?:.*\\\n)*.*)\n((?:(?!\$ ).*\n)*)", block)


def matches(shown, output):
    pattern = "".join(
        r"(?:.*\n)*" if line == "..." else ".*".join(map(re.escape, line.split("..."))) + r"\n"
        for line in shown.splitlines()
    )
    return re.fullmatch(pattern, output.removesuffix("\n") + "\n") is not None


class Shell:
    """One bash on a host of its own, because the pages use fixed ports. `wrapper` is a command that starts it."""

    def __init__(self, cluster, build, host=None, wrapper=()):
        self._status = cluster.dir / "status"
        self.directory = cluster.dir / "home"
        self.directory.mkdir()
        environment = {
            "PATH": f"{build.registry.parent}:{os.environ['PATH']}",
            "NO_COLOR": 1,
            "TERM": "xterm",
            "no_proxy": "*",
            "HANDOVER_SECRET": None,  # A page must set it itself.
        }
        self.bash = cluster.start(
            *wrapper, "bash", name="shell", host=host or cluster.host(), stdin=subprocess.PIPE, env=environment
        )
        cluster.defer(self.bash.popen.stdin.close)
        assert self.run(f"cd '{self.directory}'") == 0

    def run(self, command, meanwhile=lambda: None):
        """Returns the exit status. The output goes to the shell's log."""
        self._status.write_text("")
        self.bash.popen.stdin.write(f"{{ {command}\n}} </dev/null; echo $? >'{self._status}'\n".encode())
        self.bash.popen.stdin.flush()

        def status():
            assert self.bash.running(), f"the shell ended at: {command}"
            text = self._status.read_text()
            meanwhile()
            return text

        return int(until(status, f"the end of: {command}"))

    def capture(self, command):
        """Returns the exit status and the output on a terminal, where tables have headers."""
        ours, theirs = os.openpty()
        with open(ours, "rb", buffering=0) as terminal, open(theirs, "wb"):
            tty.setraw(theirs)
            termios.tcsetwinsize(theirs, (50, 120))
            os.set_blocking(ours, False)
            output = bytearray()

            def read():
                while data := terminal.read(65536):
                    output.extend(data)

            status = self.run(f"{{ {command}\n}} &>{os.ttyname(theirs)}", read)
        text = output.decode()
        assert not SANITIZER_REPORT.search(text), text
        return status, text

    def follow(self, page, seconds=TIMEOUT_S):
        for command, shown in commands_of(page):
            self._check(command, shown, seconds)

    def follow_tutorial(self, page):
        """As `follow`, for a page that stops servers and counts requests."""
        for command, shown in commands_of(page):
            if re.search(r"; wait \$\w+$", command):
                command += " || (($? == 143))"  # A server may end by the signal that has stopped it.
            # A repeated POST would raise a lost count to the value that the page shows.
            self._check(command, shown, 0 if "-X POST" in command else TIMEOUT_S)

    def _check(self, command, shown, seconds):
        if not shown:
            assert self.run(command) == 0, f"$ {command}\nfailed"
            return
        deadline = time.monotonic() + seconds
        while True:
            status, output = self.capture(command)
            if matches(shown, output) and (status != 0) == shown.startswith("regfast:"):
                return
            assert time.monotonic() < deadline, (
                f"$ {command}\nexited with {status}:\n{output}\nThe page shows:\n{shown}"
            )
            time.sleep(0.2)
