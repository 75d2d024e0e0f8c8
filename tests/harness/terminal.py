# SPDX-License-Identifier: MIT
"""Programs as a person sees them."""

import fcntl
import os
import re
import select
import struct
import termios

from .process import until


def plain(text):
    return re.sub(r"\x1b\[[0-9;?]*[a-zA-Z]", "", text)


class Terminal:
    """A program on a pseudo terminal of its own."""

    def __init__(self, cluster, *command, columns=200, env=None):
        self.master, slave = os.openpty()
        cluster.defer(os.close, self.master)
        cluster.defer(os.close, slave)
        fcntl.ioctl(self.master, termios.TIOCSWINSZ, struct.pack("HHHH", 24, columns, 0, 0))
        self.output = b""
        self.process = cluster.start(
            *command,
            stdin=slave,
            stdout=slave,
            stderr=slave,
            env={"TERM": "xterm", "NO_COLOR": None, **(env or {})},
            preexec_fn=lambda: fcntl.ioctl(0, termios.TIOCSCTTY, 0),
        )

    def type(self, text):
        os.write(self.master, text.encode())

    def read(self):
        """All output so far."""
        while select.select([self.master], [], [], 0)[0]:
            self.output += os.read(self.master, 65536)
        return self.output.decode(errors="replace").replace("\r\n", "\n")

    def wait_for(self, text):
        until(lambda: text in re.sub("[\r\b]", "", plain(self.read())), f"the terminal shows {text!r}")

    def finish(self):
        """Waits until the program has exited with 0, and returns all output."""

        def has_ended():
            self.read()  # a full terminal would block the program
            return not self.process.running()

        until(has_ended, "the program ends")
        assert self.process.wait() == 0, self.read()
        return self.read()
