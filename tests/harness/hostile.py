# SPDX-License-Identifier: MIT
"""The base class of tests in which hostile clients meet a real registry with one worker.

After each test it checks the peak of the registry's memory, and that no connection and no watch is left. During the test
a good client asks by both protocols, and checks each answer. measure_hostile.py measures how long such a client waits.
"""

import os
import re
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from . import raw
from .cluster import Cluster
from .process import until
from .raw import request

OWNER = b'{"id":"web-1","addr":"10.0.0.1:80"}\n'
GROWTH_MAX_MIB = 32
LARGE = b"/openapi.json"  # some 20 KB


def memory_mib(registry, name):
    return int(re.search(rf"{name}:\s*(\d+)", Path(f"/proc/{registry.pid}/status").read_text())[1]) / 1024


def start_registry(cluster, *options, **process_options):
    """With one worker, and with OWNER in the group "web"."""
    # The address sanitizer would keep 256 MiB of freed memory.
    env = {"ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":quarantine_size_mb=2"}
    registry = cluster.registry("-workers", "1", *options, env=env, warm=True, **process_options)
    registry.service("web", "web-1", "10.0.0.1:80")
    return registry


class Hostile:
    """The tests of a subclass share a registry with these `options`."""

    options = ("-stall-timeout", "300s")

    @pytest.fixture(scope="class")
    def shared(self, build, engine, tmp_path_factory):
        with Cluster(build, engine, tmp_path_factory.mktemp("hostile")) as cluster:
            registry = start_registry(cluster, *self.options)
            clients = [raw.Http1(registry.port), raw.Http1(registry.port), raw.Http2(registry.port).settle()]
            clients[0].send(
                request(target=b"/livez")
            )  # a connection that stays silent during a slow test would be closed
            assert clients[0].next() == "200"
            yield registry, *clients
            for client in clients:  # or the registry would wait for them as it stops
                client.close()

    @pytest.fixture(autouse=True)
    def observed(self, shared):
        self.registry, self.monitor, *self.good = shared
        Path(f"/proc/{self.registry.pid}/clear_refs").write_text("5")  # forgets the peak
        before_mib = memory_mib(self.registry, "VmRSS")
        self.clients = []
        self.is_over = threading.Event()
        self.threads = ThreadPoolExecutor()
        asking = self.threads.submit(self.ask_until_over)
        yield
        self.is_over.set()
        try:
            self.threads.shutdown()
            asking.result()
            self.ask()
        finally:
            for client in self.clients:
                client.close()
        until(lambda: self.metric("connections_open") == 1 + len(self.good), "the connections are gone")
        assert self.metric("watches_open") == 0
        assert memory_mib(self.registry, "VmHWM") - before_mib < GROWTH_MAX_MIB

    def ask(self):
        for client in self.good:
            self.assert_goes_on(client)

    def ask_until_over(self):
        self.ask()
        while not self.is_over.wait(0.01):
            self.ask()

    def metric(self, name):
        self.monitor.send(request(target=b"/metrics"))
        assert self.monitor.next() == "200"
        return int(re.search(rf"\nregfast_{re.escape(name)} (\d+)", self.monitor.body.decode())[1])

    def connect(self, kind, *arguments):
        self.clients.append(kind(self.registry.port, *arguments))
        return self.clients[-1]

    def http1(self, data):
        client = self.connect(raw.Http1)
        client.send(data)
        return client

    def http2(self, data=b""):
        client = self.connect(raw.Http2).settle()
        client.send(data)
        return client

    def expect(self, client, reply):
        """Returns whether the connection may go on."""
        got = client.next()
        assert re.fullmatch(reply, got), client.body[:200]
        if got.startswith("goaway"):
            assert client.next() == "closed"
        return not got.startswith("goaway")

    def assert_goes_on(self, client):
        assert (client.look_up(), client.body) == ("200", OWNER)

    def long_poll(self, group=b"web"):
        target = b"/v1/groups/" + group
        self.monitor.send(request(target=target))
        self.monitor.next()
        return target + b"?wait=10m&since=" + self.monitor.fields["etag"].strip('"').encode()

    def repeat(self, client, data, pause=0.02):
        """Sends the bytes again and again, in the background."""

        def run():
            while not self.is_over.wait(pause) and client.send(data):
                pass

        return self.threads.submit(run)
