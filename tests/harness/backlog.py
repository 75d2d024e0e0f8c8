# SPDX-License-Identifier: MIT
"""Bursts of changes, behind which the change of another group has to wait."""

import contextlib
import struct
import time

from . import raw
from .host_faults import SLOW_TABLE, HostFaults
from .lists import MATCH, PREFACE, REGISTER, binary, name, read_frame
from .process import until

DEREGISTER, AUTH = 10, 11
WRITES_PER_CONNECTION = 250  # a registry executes this many at once
ANSWERED = {0, 7, 8}  # the statuses of a registry that is current, stale or alone
UNAVAILABLE = 5


def register(group, member, weight, placement="crc32", hash_key="", meta="", ttl_s=3600):
    """A request of the binary protocol, for the instance 1. `meta` has lines of KEY=VALUE."""
    identity = name(group.encode()) + name(member.encode()) + struct.pack("<Q", 1) + name(b"10.0.0.1:80")
    numbers = struct.pack("<QBHHH11x", 0, 2, weight, ttl_s, 0)
    texts = b"".join(name(text.encode()) for text in ("", placement, hash_key, ""))
    return binary(REGISTER, identity + numbers + texts + meta.encode())


def deregister(group, member):
    return binary(DEREGISTER, name(group.encode()) + name(member.encode()) + struct.pack("<Q", 1) + name(b""))


def match(group):
    return binary(MATCH, name(group.encode()) + b"key")


def connect(registry, token):
    """A connection of the binary protocol. The caller closes it."""
    client = raw.Connection(registry.connect())
    client.send(PREFACE)
    if token:
        client.send(binary(AUTH, registry.secure.token(token).encode()))
        assert read_frame(client)[0] == 0
    return client


def batches(writes):
    return [writes[first : first + WRITES_PER_CONNECTION] for first in range(0, len(writes), WRITES_PER_CONNECTION)]


def send(registry, writes, token=None):
    """Sends the requests at once, and does not wait. `token` is a name in the registry's Secure."""
    for batch in batches(writes):
        client = connect(registry, token)
        registry.cluster.defer(client.close)  # a write is dropped with its connection
        client.send(b"".join(batch))


def write(registry, writes, token=None):
    """As `send`, but waits until each write is stored."""
    with contextlib.closing(connect(registry, token)) as client:
        for batch in batches(writes):
            client.send(b"".join(batch))
            for _ in batch:
                status, payload = read_frame(client)
                assert status in ANSWERED and payload[0] <= 1, (status, payload)


def build_tables(registry, groups):
    """A group gets its table with the first lookup. Only a group with a table can be deferred."""
    lookups = [match(group) for group in groups]
    with contextlib.closing(connect(registry, "root" if registry.secure else None)) as client:

        def are_answered():
            client.send(b"".join(lookups))
            return {read_frame(client)[0] for _ in lookups} <= ANSWERED

        until(are_answered, "the groups have tables")


def state_of(registry, group):
    return next(listed["cluster_state"] for listed in registry.get("/v1/groups")["groups"] if listed["name"] == group)


def is_ready(registry):
    return registry.request("GET", "/readyz").status == 200


def route(registry, group):
    """The status of /v1/route, which refuses a stale group."""
    return registry.request("GET", f"/v1/route/{group}?header=Key", headers={"Key": "key"}).status


def during(seconds):
    """Yields a few times a second, and at least once after the time is over."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        yield
        time.sleep(0.2)
    yield


class Backlog:
    """Keeps reconcilers busy for over a minute, without using CPU time: each new table takes `table_ms` to allocate.

    Start the registries with `env`. The tests need the marker `unsanitized`.
    """

    GROUPS = tuple(f"busy-{number}" for number in range(200))
    WEIGHT = 9000  # one table uses up the budget of a round

    def __init__(self, cluster, table_ms=500):
        self._table_ms = table_ms
        self._faults = HostFaults(cluster)
        self.env = self._faults.env

    def prepare(self, registries):
        """Registers the groups, and builds their tables."""
        self._first = registries[0]
        write(self._first, [register(group, "first", self.WEIGHT) for group in self.GROUPS])
        for registry in registries:
            build_tables(registry, self.GROUPS)

    @contextlib.contextmanager
    def waiting(self):
        """In the block, further changes of groups with a table are deferred."""
        with self._faults.inject(SLOW_TABLE, self._table_ms, "rf-reconciler"):
            send(self._first, [register(group, "second", self.WEIGHT) for group in self.GROUPS])
            until(lambda: self._count_changed() >= 2, "the backlog has begun")
            yield

    def _count_changed(self):
        """Any group can be the first, because pipelined writes are executed in any order."""
        groups = self._first.get("/v1/groups")["groups"]
        return sum(group["name"] in self.GROUPS and group["members"] == 2 for group in groups)


class JobQueue:
    """As Backlog, but the groups are large, so their rings are built by jobs, and the reconciler is idle."""

    GROUPS = tuple(f"large-{number}" for number in range(20))
    WEIGHT = 60000  # five such members make a ring large, and a sixth is too many for a patch

    def __init__(self, cluster):
        self._faults = HostFaults(cluster)
        self.env = self._faults.env

    def prepare(self, registries, *own_groups):
        """Gives all groups the members 0 to 5, and builds their tables."""
        self._first, groups = registries[0], [*self.GROUPS, *own_groups]
        write(self._first, [register(group, str(number), self.WEIGHT) for group in groups for number in range(6)])
        for registry in registries:
            registry.await_alive(*"012345", group=groups[-1])
            build_tables(registry, groups)

    def slow(self, table_ms):
        return self._faults.inject(SLOW_TABLE, table_ms, "rf-ring-build")

    @contextlib.contextmanager
    def waiting(self):
        """In the block, a further job waits for about a minute."""
        with self.slow(3000):
            write(self._first, [deregister(group, "5") for group in self.GROUPS])
            yield
