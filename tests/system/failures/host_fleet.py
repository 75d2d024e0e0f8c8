# SPDX-License-Identifier: MIT
"""Three registries, and leased members with the default TTL on hosts of their own, for the tests of dead hosts."""

import contextlib
import re
import time

from harness import until
from leasing import register, ring, start

RENEWAL_S = 5
SILENT = "its host was silent"


def from_hosts(hosts):
    return "ip saddr {%s}" % ",".join(host.ip for host in hosts)


def loss(percent):
    return f"iif eth0 numgen random mod 100 < {percent} drop"


class Fleet:
    """A member's id is the address of its host. With `one_holder`, the first registry holds all leases."""

    def __init__(self, cluster, count, one_holder=False, firewalled_count=0):
        self.cluster = cluster
        self.registries = start(cluster, has_data=True)
        self.runs = list(self.registries)  # including those that have ended
        self.hosts = [cluster.host() for _ in range(count)]
        self.members = {}
        for host in self.hosts[:firewalled_count]:
            host.filter("tcp dport 9 drop")
        for registry in self.registries[1:] if one_holder else ():
            registry.host.filter(f"{from_hosts(self.hosts)} tcp dport 9800 reject with tcp reset")
        for host in self.hosts:
            self.add_member(host)
            time.sleep(RENEWAL_S / count)  # spreads the renewals
        self.await_all()
        self.cut([])

    def add_member(self, host):
        """Its accept queue is always full, as that of a paused server is."""
        listener = self.cluster.enter(host.socket())
        listener.bind((host.ip, 80))
        listener.listen(0)
        self.cluster.enter(host.socket()).connect((host.ip, 80))
        self.members[host] = register(self.cluster, host, self.registries, host.ip, ttl=30)

    def await_all(self):
        """Waits until all members are listed, and have renewed twice."""
        until(
            lambda: all(len(ring(registry)) == len(self.hosts) for registry in self.registries),
            "all members are listed",
        )
        time.sleep(2 * RENEWAL_S + 1)

    def cut(self, hosts, seconds=0, registries=None):
        """From now on, exactly these hosts are silent at the registries. Returns after `seconds`."""
        end = time.monotonic() + seconds
        for registry in registries or self.registries:
            registry.host.filter(f"{from_hosts(hosts)} drop" if hosts else "")
        time.sleep(max(0, end - time.monotonic()))

    def lose_packets(self, percent):
        """In each direction between the members and the registries."""
        for host in self.hosts:
            host.filter(loss(percent))
        for registry in self.registries:
            registry.host.filter(f"{from_hosts(self.hosts)} {loss(percent)}")

    @contextlib.contextmanager
    def paused(self, hosts):
        with contextlib.ExitStack() as pauses:
            for host in hosts:
                pauses.enter_context(self.members[host].paused())
            yield

    def failed(self, text="", runs=None):
        """The hosts of the members that a registry has ever logged as failed, with this text."""
        logs = "".join(registry.log() for registry in runs or self.runs)
        ids = re.findall(rf"member_(?:crashed|expired) id='(\S+)' group='web'.*{text}", logs)
        return [host for host in self.hosts if host.ip in ids]
