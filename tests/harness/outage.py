# SPDX-License-Identifier: MIT
"""An outage between a gRPC client and members that stay listed, because both sides still reach the registry."""

import itertools
import random
import time
from pathlib import Path

import pytest

from .process import assert_in_time, until

OUTAGE_S, RECOVERY_S = 80, 8
REFUSE = "meta l4proto tcp reject with tcp reset"

# Attempts to connect either fail at once, or time out. In a silent outage, the old connections are not even reset.
each_outage = pytest.mark.parametrize("outage", ["refused", "dropped", "silent"])


def keys_by_owner(registry, group, names):
    """A key for each of these members, which must be in the ring."""
    keys = (f"key-{number}" for number in itertools.count())
    return {name: next(key for key in keys if registry.get(f"/v1/match/{group}/{key}")["id"] == name) for name in names}


def connection_attempts(host):
    lines = Path(f"/proc/{host.pid}/net/snmp").read_text(encoding="utf-8").splitlines()
    names, values = (line.split() for line in lines if line.startswith("Tcp:"))
    return int(values[names.index("ActiveOpens")])


def check_recovery(client_host, member_host, outage, names, reaches):
    """`reaches(name)` makes the client call a member, and returns whether that member has answered."""

    def keep_calling(end):
        while time.monotonic() < end:
            assert not reaches(next(turns))
            time.sleep(0.1)

    turns = itertools.cycle(names)
    until(lambda: all(map(reaches, names)), "the client reaches all members")
    time.sleep(random.uniform(0, 10))  # or the repair would always coincide with the channel's timer
    start = time.monotonic()
    if outage != "silent":
        member_host.filter(f"ip saddr {client_host.ip} {REFUSE}")
        until(lambda: not any(map(reaches, names)), "all connections have ended")
        assert not any(map(reaches, names))  # these calls make the client dial each member
    if outage != "refused":
        member_host.filter(f"ip saddr {client_host.ip} drop")

    keep_calling(start + OUTAGE_S / 2)
    middle, earlier_attempts = time.monotonic(), connection_attempts(client_host)
    keep_calling(start + OUTAGE_S)
    rate = (connection_attempts(client_host) - earlier_attempts) / (time.monotonic() - middle) / len(names)

    member_host.filter()
    repaired = time.monotonic()
    until(lambda: all(map(reaches, names)), "the client reaches all members again", seconds=180)
    seconds = time.monotonic() - repaired
    print(f"{rate:.2f} attempts a second for each member; all members answered {seconds:.1f} s after the repair")
    assert rate <= 1
    assert_in_time(seconds, RECOVERY_S)
