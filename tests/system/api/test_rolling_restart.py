# SPDX-License-Identifier: MIT
"""Three registries restart one after the other, and no call fails."""
import collections
import shutil
import subprocess
import tempfile
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

import cluster
import scenes
from channels import Channel

REQUEST = {"group": "web", "key": "alice"}
SERVICE = {"id": "web-1", "group": "web", "addr": "10.0.0.1:80"}
CALLS_AT_ONCE = 4  # on each channel
PAUSE_S = 0.01  # between two bursts of a channel; other tests need the processors, too
WITH_LIST = "grpc-go", "grpcio", "grpc-js"

# Without health checks: the balancer only takes the next registry if one refuses the connection.
BALANCER = """
global
    maxconn 100
listen registries
    bind 127.0.0.1:{port}
    mode tcp
    balance roundrobin
    retries 3
    option redispatch 1
    timeout connect 30s
    timeout client 10m
    timeout server 10m
"""


def sockets(*condition):
    return subprocess.check_output(["ss", "-Htnp", *condition], text=True)


class RollingRestart(unittest.TestCase):
    def start_registry(self, index, seeds):
        registry = cluster.Registry(self.addCleanup, "-workers", "2",
                                    *(["-registries", ",".join(seed.gossip for seed in seeds)] if seeds else []),
                                    name=f"registry-{index}", port=self.ports[index])
        if not seeds:
            registry.service("web", SERVICE["id"], SERVICE["addr"])
        cluster.until(lambda: registry.states("web"), "the registry has joined")
        return registry

    def start_balancer(self, addrs):
        port = scenes.reserve_port(self.addCleanup)
        config = self.enterContext(tempfile.NamedTemporaryFile("w"))
        config.write(BALANCER.format(port=port) + "".join(f"    server s{i} {addr}\n" for i, addr in enumerate(addrs)))
        config.flush()
        cluster.Process(self.addCleanup, shutil.which("haproxy") or "/usr/sbin/haproxy", "-db", "-f", config.name)
        cluster.until(lambda: sockets("state", "listening", "src", f"127.0.0.1:{port}"), "haproxy listens")
        return f"127.0.0.1:{port}"

    def load(self, channel):
        while not self.done.wait(PAUSE_S):
            for call in [channel.start("/R/Match", REQUEST, timeout_ms=30_000) for _ in range(CALLS_AT_ONCE)]:
                if (result := call.result()) != SERVICE:
                    self.failures[f"{channel.name}: {result}"] += 1
                self.calls[channel.name] += 1

    def wait_for_calls(self):
        before = dict(self.calls)
        for name, count in before.items():
            cluster.until(lambda: self.calls[name] > count + 20, f"{name} makes calls", 60)

    def wait_for_return(self, registry, channels):
        """A client waits a second or more before it tries an address again. An operator gives it that time."""
        def have_returned():
            self.done.wait(0.2)
            table = sockets("state", "established", "dst", registry.addr)
            return all(f"pid={channel.process.pid}," in table for channel in channels)
        cluster.until(have_returned, "the clients connect again", 60)

    def test_no_call_fails(self):
        self.ports = [scenes.reserve_port(self.addCleanup) for _ in range(3)]
        registries = []
        for index in range(3):
            registries.append(self.start_registry(index, registries))
        addrs = [registry.addr for registry in registries]
        spreading = [Channel(self.addCleanup, client, *addrs, policy="round_robin") for client in WITH_LIST]
        channels = [*spreading, *(Channel(self.addCleanup, client, *addrs) for client in WITH_LIST),
                    Channel(self.addCleanup, "connect-node", self.start_balancer(addrs))]

        self.calls = {channel.name: 0 for channel in channels}
        self.failures = collections.Counter()
        self.done = threading.Event()
        pool = self.enterContext(ThreadPoolExecutor(len(channels)))
        self.addCleanup(self.done.set)
        loads = [pool.submit(self.load, channel) for channel in channels]
        self.wait_for_calls()
        for index in range(3):
            registries.pop(0).stop()
            registries.append(self.start_registry(index, registries))
            self.wait_for_return(registries[-1], spreading)
            self.wait_for_calls()
        self.done.set()
        for load in loads:
            load.result()
        print(sum(self.calls.values()), "calls:", self.calls)
        self.assertFalse(self.failures)
        for registry in registries:
            registry.process.terminate()  # they leave side by side
        for registry in registries:
            registry.process.wait(30)


cluster.main()
