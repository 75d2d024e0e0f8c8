# SPDX-License-Identifier: MIT
"""A large and busy registry is not taken for one that has stopped publishing."""

import contextlib
import itertools
import time

import pytest
from harness import lists, raw, until

pytestmark = [pytest.mark.full, pytest.mark.long, pytest.mark.unsanitized]

MEMBERS, BATCH, SECONDS, RESTART_INTERVAL_S = 100_000, 200, 600, 100


def group_of(number):
    """Half of the members are in one group, and the others in groups of 500."""
    return "large" if number % 2 else f"small-{number // 1000}"


def write_batch(registry, first, **fields):
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(contextlib.closing(raw.Http1(registry.port))) for _ in range(BATCH)]
        for number, client in enumerate(clients, first):
            client.send(lists.put(group_of(number), number, **fields))
        for client in clients:
            assert client.next() in ("200", "202"), client.body


def test_rolling_restarts_among_100_000_members_raise_no_alarm(cluster):
    registries = []
    for number in range(3):
        options = "-allow-leases", "-data-dir", cluster.dir / f"data-{number}"
        registries.append(cluster.registry(*options, join=registries[0] if registries else None))
    batches = range(0, MEMBERS, BATCH)
    for first in batches:
        write_batch(registries[first % 3], first)
    for _ in range(2):
        cluster.start("sh", "-c", "while :; do :; done")

    every_run = list(registries)
    start = time.monotonic()
    for instance, first in enumerate(itertools.cycle(batches), 2):
        elapsed = time.monotonic() - start
        if elapsed > SECONDS:
            break
        write_batch(registries[first % 3], first, instance=instance, weight=0)
        write_batch(registries[first % 3], first, instance=instance)
        for registry in registries:
            reply = registry.request("GET", "/readyz")
            assert reply.status == 200, (registry.id, reply.body)
            assert registry.request("GET", "/v1/match/large/key").status == 200
        if elapsed > RESTART_INTERVAL_S * (len(every_run) - 2):
            oldest = registries.pop(0)
            oldest.stop()
            registries.append(oldest.again())
            every_run.append(registries[-1])
            until(lambda: registries[-1].request("GET", "/readyz?require=current").status == 200)

    print(f"{(instance - 2) * BATCH} members and {len(every_run) - 3} registries were restarted")
    for registry in every_run:
        for event in "publication_stalled", "group_overdue", "thread_stuck":
            assert event not in registry.log()
