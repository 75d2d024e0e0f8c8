# SPDX-License-Identifier: MIT
"""Real processes for system tests. The fixture `cluster` (conftest.py) is the entry point."""

from .cluster import TOP, Build, Cluster, Registry, override
from .etcd import Etcd
from .gossip import NO_PROBES, announce
from .network import Host
from .process import (
    TIMEOUT_S,
    MissedTimeLimit,
    Process,
    Stalls,
    assert_in_time,
    is_only_late,
    lease_holder,
    need,
    refuses,
    run,
    shifted_clock,
    until,
    until_equal,
)
