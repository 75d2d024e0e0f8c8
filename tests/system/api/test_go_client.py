# SPDX-License-Identifier: MIT
"""A client of the Go registry gets the owners that it got before, and the binary protocol agrees."""

import bisect
import functools
import zlib
from concurrent.futures import ThreadPoolExecutor

import pytest
from channels import TIMEOUT_MS
from harness import TIMEOUT_S

pytestmark = pytest.mark.extended  # it builds gRPC once more

WEIGHT = 10_000
ADDRS = {f"webserver{i}": f"10.0.0.{i}:80" for i in range(1, 5)}
# The empty key lies below the first point. The keys "17webserver1" and so on lie exactly on a point.
KEYS = ["", "wéb 100%", "k" * 1000, *(f"17{name}" for name in ADDRS)]
KEYS += [f"key-{i}" for i in range(10_000 - len(KEYS))]
GOROUTINES = 40


@functools.cache
def owners_by_rule(names):
    """The rule of the Go registry: the greatest point that is not above the key's hash, or else the last point."""
    points = {zlib.crc32(f"{i}{name}".encode()): name for name in sorted(names, reverse=True) for i in range(WEIGHT)}
    ring = sorted(points)
    owners = (points[ring[bisect.bisect_right(ring, zlib.crc32(key.encode())) - 1]] for key in KEYS)
    return [{"id": name, "group": "web", "addr": ADDRS[name]} for name in owners]


class Group:
    """The group "web" in a registry, and a grpc-go channel to it."""

    def __init__(self, clients, cluster):
        self.registry = cluster.registry("-placement", "crc32")
        self.channel = clients.channel(cluster, "grpc-go", self.registry.addr)
        self.services = {}

    def join(self, name):
        self.services[name] = self.registry.service("web", name, ADDRS[name], "-weight", str(WEIGHT))

    def leave(self, name):
        self.services.pop(name).popen.terminate()
        self.registry.await_state("web", name, "left")

    def crash(self, name):
        self.services.pop(name).kill()
        self.registry.await_state("web", name, "failed")

    def owners_by_go(self):
        size = len(KEYS) // GOROUTINES
        queues = [
            self.channel.send(group="web", keys=KEYS[i : i + size], timeout_ms=TIMEOUT_MS)
            for i in range(0, len(KEYS), size)
        ]
        lines = [queue.get(timeout=TIMEOUT_S) for queue in queues]
        assert [line for line in lines if "owners" not in line] == []
        return [owner for line in lines for owner in line["owners"]]

    def owners_by_binary_protocol(self):
        table = self.registry.regfast("-timeout", "30s", "match", "web", *KEYS).stdout
        rows = [line.split("\t") for line in table.splitlines()]
        return [{"id": name, "group": "web", "addr": addr} for _, name, addr in rows]

    def check(self, owners, *memberships):
        """Each owner is right for one of the memberships."""
        rows = zip(KEYS, owners, *map(owners_by_rule, memberships), strict=True)
        assert [(key, owner, right) for key, owner, *right in rows if owner not in right][:3] == []

    def check_at_rest(self):
        self.check(self.owners_by_go(), frozenset(self.services))
        self.check(self.owners_by_binary_protocol(), frozenset(self.services))
        listed = self.channel.ask("/R/Members", {"group": "web"})["services"]
        assert sorted([service["id"] for service in listed]) == sorted(self.services)

    def check_during(self, change, name):
        before = frozenset(self.services)
        with ThreadPoolExecutor() as pool:
            changing = pool.submit(change, name)
            while not changing.done():
                self.check(self.owners_by_go(), before, before ^ {name})
            changing.result()
        self.check_at_rest()


def test_owners_follow_the_rule_while_members_come_and_go(clients, cluster):
    group = Group(clients, cluster)
    for name in "webserver1", "webserver2", "webserver3":
        group.join(name)
    group.check_at_rest()
    group.check_during(group.join, "webserver4")
    group.check_during(group.leave, "webserver1")
    group.check_during(group.crash, "webserver2")
    group.check_during(group.join, "webserver1")
