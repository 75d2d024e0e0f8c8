# SPDX-License-Identifier: MIT
"""Thousands of leased members in a few large groups and hundreds of small ones, which are replaced all the time."""

import bisect
import contextlib
import itertools
import random
import struct
import threading
import time

from harness import backlog, until
from harness.lists import read_frame

RACKS = 6
LOSS_PERIOD_S = 50
# No member renews its lease, so the TTL exceeds the time in which each rack is lost once. A registry's memory grows until
# the first tombstones end, which must happen in the first half of the run.
TTL_S = 480
TOMBSTONE_S = 2 * TTL_S + 60
# With these labels, a member's names and labels stay below the 200 bytes that the manual's sum includes.
LABELS = "app=checkout\nenv=production\nhost=node-{:06}.eu-west-1.internal\nteam=payments\nzone=eu-west-1a\n"
# The placement, members and weight of each group. The list of a large group exceeds 1 MiB even after a loss, and a job
# builds the table of the one in crc32. The table of a small group is so large that SLOW_TABLE delays it.
GROUPS = {
    "large-0": ("v2", 3780, 100),
    "large-1": ("v2", 3780, 100),
    "large-2": ("crc32", 3780, 100),
    **{f"small-v2-{number}": ("v2", 12, 1000) for number in range(150)},
    **{f"small-crc32-{number}": ("crc32", 12, 1500) for number in range(150)},
}
LARGE_GROUPS = [group for group in GROUPS if group.startswith("large")]
GROUPS_WITH_TABLES = [group for group, (placement, _, _) in GROUPS.items() if placement == "crc32"]
SIZE = sum(size for _, size, _ in GROUPS.values())


def try_write(registry, batches):
    """Sends all batches at once. Returns those with a write that is not confirmed."""
    # A restart breaks the connections, and read_frame then gets an incomplete header.
    with contextlib.suppress(OSError, struct.error), contextlib.ExitStack() as connections:
        clients = [connections.enter_context(contextlib.closing(backlog.connect(registry, "root"))) for _ in batches]
        for client, batch in zip(clients, batches):
            client.send(b"".join(batch))
        return [batch for client, batch in zip(clients, batches) if not all([is_confirmed(client) for _ in batch])]
    return batches


def is_confirmed(client):
    status, payload = read_frame(client)
    assert status in backlog.ANSWERED and payload[0] <= 1 or status == backlog.UNAVAILABLE, (status, payload)
    return status != backlog.UNAVAILABLE and payload[0] == 0


class Fleet:
    """Threads may share it. `choose_registry()` returns the registry for the next attempt to write.

    A member has a slot, which is a group and an index. Its rack follows from the index, and its successor gets a new id.
    """

    def __init__(self, choose_registry, seed):
        self._choose_registry, self._random = choose_registry, random.Random(seed)
        self._lock, self._numbers = threading.Lock(), itertools.count()
        self._ids = {}  # by slot, apart from the slots that a thread is changing
        self._deregistered = []  # the time of each deregistration
        self.start([(group, index) for group, (_, size, _) in GROUPS.items() for index in range(size)])

    def write(self, writes):
        """Repeats the writes until they are confirmed. A registry refuses to confirm a change of an overdue group."""
        pending = backlog.batches(writes)

        def are_confirmed():
            pending[:] = try_write(self._choose_registry(), pending)
            return not pending

        until(are_confirmed, "the fleet's writes are confirmed", 120)

    def start(self, slots):
        ids, writes = {}, []
        for (group, index), number in zip(slots, self._numbers):
            placement, _, weight = GROUPS[group]
            ids[group, index] = f"checkout-7d9f000-{number:08}"
            labels = LABELS.format(number)
            writes.append(backlog.register(group, ids[group, index], weight, placement, meta=labels, ttl_s=TTL_S))
        self.write(writes)
        with self._lock:
            self._ids |= ids

    def _stop(self, choose):
        """Deregisters the members in the slots that choose(slots) returns, and returns those slots."""
        with self._lock:
            ids = {slot: self._ids.pop(slot) for slot in choose(self._ids)}
            self._deregistered += [time.monotonic()] * len(ids)
        self.write([backlog.deregister(group, member) for (group, _), member in ids.items()])
        return list(ids)

    def deploy(self, placement, count):
        """Replaces random members of the groups with this placement."""

        def choose(slots):
            return self._random.sample([slot for slot in slots if GROUPS[slot[0]][0] == placement], count)

        self.start(self._stop(choose))

    def lose(self, rack):
        """Removes a sixth of each group at once. Returns the slots, for `start`."""
        return self._stop(lambda slots: [slot for slot in slots if slot[1] % RACKS == rack])

    def tombstones(self):
        """The number of deregistrations that the registries still remember."""
        with self._lock:
            return len(self._deregistered) - bisect.bisect(self._deregistered, time.monotonic() - TOMBSTONE_S)
