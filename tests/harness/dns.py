# SPDX-License-Identifier: MIT
"""A registry that serves DNS, and queries with dig."""

import socket

from .process import need, run, until


class Dns:
    """A registry with DNS."""

    def __init__(self, cluster, *options, host="127.0.0.1", warm=False):
        need("dig")
        self.registry = cluster.registry("-workers", "1", "-dns", f"{host}:0", *options, warm=warm)
        self.port, self.connections_max = map(
            int, self.registry.wait_for(r"dns addr=\S+:(\d+) connections_max=(\d+)\n").groups()
        )
        until(lambda: self.registry.info()["groups"], "the registry lists itself")

    def dig(self, arguments, host="127.0.0.1"):
        return run("dig", "-r", f"@{host}", "-p", self.port, "+timeout=30", "+tries=1", *arguments.split()).stdout

    def short(self, arguments, **options):
        return self.dig("+short " + arguments, **options).splitlines()

    def connect(self, cluster):
        return cluster.enter(socket.create_connection(("127.0.0.1", self.port), 30))
