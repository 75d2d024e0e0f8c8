# SPDX-License-Identifier: MIT
"""A real registry for the tests of a service."""

import os
import re
import subprocess
import tempfile
import time
import weakref
from typing import Self

__all__ = ["Registry"]

_START_TIMEOUT_S = 60
# These are in the environment, so that arguments can override them.
_DEFAULTS = {
    "REGFAST_CONFIG": "none",
    "REGFAST_ALLOW_LEASES": "true",
    "REGFAST_WORKERS": "1",
    "REGFAST_ADDR": "127.0.0.1:0",
    "REGFAST_BIND": "127.0.0.1:0",
}


class Registry:
    """Starts a registry that allows leases, on free ports of 127.0.0.1, and returns when it serves at `addr`:

        with regfast.testing.Registry() as registry, regfast.Client(registry.addr) as client:
            ...

    The program is $REGFAST_TEST_REGISTRY, or else "registry" in $PATH. It ignores this host's configuration, and gets
    `arguments` as further options. Those must not change its addresses, or the level or the format of its log.
    Raises RuntimeError, with the reason, if it does not start.
    """

    def __init__(self, *arguments: str) -> None:
        program = os.environ.get("REGFAST_TEST_REGISTRY") or "registry"
        env = {name: value for name, value in os.environ.items() if not name.startswith("REGFAST_")} | _DEFAULTS
        self._log = tempfile.TemporaryFile()
        weakref.finalize(self, self._log.close)
        try:
            self._process = subprocess.Popen([program, *arguments], env=env, stdout=self._log, stderr=self._log)
        except OSError as error:
            remedy = "install regfast, or set REGFAST_TEST_REGISTRY to the path of its program registry"
            raise RuntimeError(f"cannot start a registry: {error}; {remedy}") from None
        weakref.finalize(self, self._process.kill)
        try:
            self.addr: str = self._await_addr()
        except BaseException:
            self.stop()
            raise

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def stop(self) -> None:
        """Kills the registry, as for a test of an outage, and waits for its end. Further calls do nothing."""
        self._process.kill()
        self._process.wait()

    def log(self) -> str:
        """Returns what the registry has logged so far."""
        descriptor = self._log.fileno()
        return os.pread(descriptor, os.fstat(descriptor).st_size, 0).decode(errors="replace")

    def _await_addr(self) -> str:
        deadline = time.monotonic() + _START_TIMEOUT_S
        while not (started := re.search(r" started .* port=(\d+) ", self.log())):
            if self._process.poll() is not None:
                raise RuntimeError(f"the registry has exited: {self.log().strip()}")
            if time.monotonic() > deadline:
                raise RuntimeError(f"the registry has not logged its start within {_START_TIMEOUT_S} s: {self.log()}")
            time.sleep(0.005)
        return f"127.0.0.1:{started[1]}"
