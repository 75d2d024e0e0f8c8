# SPDX-License-Identifier: MIT
"""Two groups of sidecars, each with a router. A server replies with the name of its group."""

import collections
import http.client
import sys

from harness.counters import SECRET
from harness.proxy import request

ROUTER_PORTS = {"rooms": 7001, "billing": 7002}
SERVER_PORT = 8080
KEYS = range(20)


class Sidecars:
    """`outcomes` counts the requests. `misdirected` describes those that a member of the other group has served."""

    def __init__(self, faults, program, host):
        self.faults, self.program, self.host = faults, program, host
        self.outcomes, self.misdirected = collections.Counter(), []
        self.secret_file = faults.cluster.dir / "secret"
        self.secret_file.write_text(SECRET)
        for group, port in ROUTER_PORTS.items():
            directory = faults.cluster.dir / group
            directory.mkdir()
            (directory / "index.html").write_text(group)
            self._start("router", group, "-listen", f"127.0.0.1:{port}", name=f"{group}-router", host=host)

    def _start(self, command, group, *options, name, host):
        shared = "-group", group, "-key", "query=key", "-registries", ",".join(self.faults.names)
        return self.faults.cluster.start(
            self.program, command, *shared, *options, name=name, host=host, env=self.faults.secure.variables()
        )

    def start(self, group, name, addr, ttl, host):
        identity = "-id", name, "-addr", addr, "-port", SERVER_PORT, "-secret-file", self.secret_file
        times = "-ttl", f"{ttl}s", "-handover-timeout", "2s", "-delay", "100ms", "-drain", "200ms", "-grace", "1s"
        server = sys.executable, "-IS", "-m", "http.server", "-b", "127.0.0.1", "-d", self.faults.cluster.dir / group
        options = *identity, "-mode", "delay", *times
        return self._start("sidecar", group, *options, "--", *server, SERVER_PORT, name=name, host=host)

    def is_served(self, group, key):
        try:
            status, text = request(ROUTER_PORTS[group], "GET", f"/?key={key}", host=self.host, timeout=0.5)
        except OSError, http.client.HTTPException:
            status = None
        self.outcomes["served" if status == 200 else "failed"] += 1
        if status == 200 and text != group:
            self.misdirected.append(f"a member of {text} has served the key {key} of {group}")
            self.faults.note(self.misdirected[-1])
        return status == 200
