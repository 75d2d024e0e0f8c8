# SPDX-License-Identifier: MIT
"""Hosts in network namespaces, on one bridge. All are in a user namespace, so they need no root."""

import collections
import contextlib
import select
import socket
import sys
import threading
import time

import pytest

from .process import TIMEOUT_S, need, run

# Keeps the namespaces alive, and opens sockets in them for the test.
SOCKET_SERVER = """
import socket
channel = socket.socket(fileno=0)
channel.send(b"ready")
while request := channel.recv(2):
    with socket.socket(*request) as new:
        socket.send_fds(channel, [b"ok"], [new.fileno()])
"""


ETH_P_ALL, SOL_PACKET, PACKET_VNET_HDR = 3, 263, 15


class Host:
    """A network namespace and a mount namespace. Cluster.host makes one; `ip` is its address on eth0."""

    def __init__(self, cluster, unshare):
        self._channel, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        cluster.defer(self._channel.close)
        with theirs:
            self.pid = cluster.start(
                *unshare, sys.executable, "-IS", "-c", SOCKET_SERVER, name="host", stdin=theirs
            ).pid
        self._channel.settimeout(TIMEOUT_S)
        assert self._channel.recv(16) == b"ready"
        self._channel_lock = threading.Lock()
        self.ip = None
        # Without --wd, entering a mount namespace changes to its root directory.
        self.prefix = [
            "nsenter",
            f"--target={self.pid}",
            "--user",
            "--preserve-credentials",
            "--net",
            "--mount",
            "--wd",
        ]
        self.run("ip", "link", "set", "lo", "up")

    def run(self, *command, **options):
        """As harness.run, on this host and as its root."""
        return run(*self.prefix, *command, **options)

    def socket(self, family=socket.AF_INET, kind=socket.SOCK_STREAM):
        """A new socket of this host, for use in the test's own process."""
        with self._channel_lock:  # or two threads could get each other's sockets
            self._channel.send(bytes([family, kind]))
            return socket.socket(fileno=socket.recv_fds(self._channel, 16, 1)[1][0])

    def filter(self, *rules):
        """Replaces the nftables rules for incoming packets, such as "udp dport 7370 drop". No rule admits all."""
        need("nft")
        self.run(
            "nft",
            "-f",
            "-",
            input="flush ruleset\ntable inet test {\nchain input {\n"
            "type filter hook input priority 0\n" + "\n".join(rules) + "\n}\n}\n",
        )


class Network:
    def __init__(self, cluster):
        need("unshare", "nsenter", "ip")
        unshare = ["unshare", "--map-root-user", "--net", "--mount"]
        probe = run(*unshare, "ip", "link", "add", "name", "a", "type", "veth", "peer", "name", "b", code=None)
        if probe.returncode != 0:
            pytest.skip(f"no network namespaces for this user: {probe.stderr}")
        self._cluster = cluster
        self._switch = Host(cluster, unshare)
        self._switch.run("ip", "link", "add", "name", "switch", "up", "type", "bridge")
        self.hosts = []

    def add_host(self, configured):
        host = Host(self._cluster, [*self._switch.prefix, "unshare", "--net", "--mount"])
        self.hosts.append(host)
        number = len(self.hosts)
        self._switch.run(
            "ip",
            "link",
            "add",
            "name",
            f"port{number}",
            "up",
            "master",
            "switch",
            "type",
            "veth",
            "peer",
            "name",
            "eth0",
            "netns",
            host.pid,
        )
        if configured:
            host.ip = f"10.77.{number // 256}.{number % 256}"
            host.run("ip", "-batch", "-", input=f"addr add {host.ip}/16 dev eth0\nlink set eth0 up\n")
        return host

    def set_plugged(self, host, is_plugged):
        self._switch.run(
            "ip",
            "link",
            "set",
            f"port{self.hosts.index(host) + 1}",
            *(("master", "switch") if is_plugged else ("nomaster",)),
        )

    def throttle(self, host, rate):
        need("tc")
        for side, device in (host, "eth0"), (self._switch, f"port{self.hosts.index(host) + 1}"):
            side.run(
                "tc", "qdisc", "add", "dev", device, "root", "tbf", "rate", rate, "burst", "16k", "latency", "100ms"
            )

    def separate(self, sites, round_trip):
        """Moves each site, a list of hosts, to a bridge of its own. A thread passes frames between the bridges.

        Not every kernel has netem, and a user namespace cannot load it.
        """
        uplinks = []
        for number, hosts in enumerate(sites):
            commands = [
                f"link add name site{number} up type bridge",
                f"link add name down{number} up master site{number} type veth peer name uplink{number}",
                f"link set uplink{number} up",
                *(f"link set port{self.hosts.index(host) + 1} master site{number}" for host in hosts),
            ]
            self._switch.run("ip", "-batch", "-", input="\n".join(commands) + "\n")
            uplink = self._cluster.enter(self._switch.socket(socket.AF_PACKET, socket.SOCK_RAW))
            uplink.setsockopt(
                SOL_PACKET, PACKET_VNET_HDR, 1
            )  # the frames have no checksums yet, and may exceed the MTU
            uplink.bind((f"uplink{number}", ETH_P_ALL))
            uplinks.append(uplink)
        has_ended = threading.Event()
        thread = threading.Thread(target=relay, args=(uplinks, round_trip / 2, has_ended))
        thread.start()
        self._cluster.defer(thread.join)
        self._cluster.defer(has_ended.set)


def relay(uplinks, delay, has_ended):
    frames = collections.deque()  # of (due time, source, frame)
    while not has_ended.is_set():
        timeout = max(0, frames[0][0] - time.monotonic()) if frames else 0.1
        for source in select.select(uplinks, [], [], timeout)[0]:
            frames.append((time.monotonic() + delay, source, source.recv(1 << 17)))
        while frames and frames[0][0] <= time.monotonic():
            _, source, frame = frames.popleft()
            for target in uplinks:
                if target is not source:
                    with contextlib.suppress(OSError):  # as a full queue would, this loses the frame
                        target.send(frame)
