# SPDX-License-Identifier: MIT
"""The weight of a member that states none depends on the placement, and not on the other members."""

import re
import signal

import pytest
from harness import until_equal

KEYS = [f"user-{number}" for number in range(2000)]
ADDR = "127.0.0.1:80"


def weights(registry, group):
    return {name: member["weight"] for name, member in registry.members(group).items() if member.get("in_ring")}


def await_ring(registry, group, *names):
    until_equal(lambda: set(weights(registry, group)), set(names), f"the ring of {group}")


def owners(registry, group):
    lines = registry.regfast("match", group, "-", input="\n".join(KEYS)).stdout.splitlines()
    return [line.split("\t")[1] for line in lines]


def start_ours(registry, group, name):
    return registry.service(group, name, ADDR)


def start_original(registry, group, name):
    """Starts a Serf agent with the tags that the library of the Go registry sends."""
    tags = f"-tag=group={group}", f"-tag=addr={ADDR}", "-tag=replicas=10000"
    agent = registry.cluster.serf(name, *tags, f"-join={registry.gossip}")
    registry.await_state(group, name, "alive")
    return agent


@pytest.mark.extended
def test_a_migrated_group_keeps_its_owners_when_all_members_restart(cluster):
    registry = cluster.registry("-placement", "crc32")
    original = start_original(registry, "web", "old")
    members = [start_ours(registry, "web", name) for name in "abc"]
    original.send_signal(signal.SIGINT)  # which makes Serf leave
    await_ring(registry, "web", *"abc")
    before = owners(registry, "web")
    for member in members:
        member.terminate()
    for member in members:
        member.wait()
    await_ring(registry, "web")
    for name in "abc":
        start_ours(registry, "web", name)
    await_ring(registry, "web", *"abc")
    assert owners(registry, "web") == before


@pytest.mark.extended
@pytest.mark.parametrize("placement, default", [("v2", 1000), ("crc32", 10000)])
def test_the_shares_do_not_depend_on_which_library_starts_first(cluster, placement, default):
    registry = cluster.registry("-placement", placement)
    for group, starters in ("old-first", (start_original, start_ours)), ("new-first", (start_ours, start_original)):
        names = {start_original: f"{group}-old", start_ours: f"{group}-new"}
        for start in starters:
            start(registry, group, names[start])
        await_ring(registry, group, *names.values())
        assert set(weights(registry, group).values()) == {default}
        assert 0.4 < owners(registry, group).count(f"{group}-old") / len(KEYS) < 0.6


@pytest.mark.extended
def test_replicas_are_logged_as_ignored_when_the_group_votes_for_v2(cluster):
    registry = cluster.registry()
    tags = "-tag=group=web", f"-tag=addr={ADDR}", "-tag=replicas=500", "-tag=placement=crc32"
    cluster.serf("agent", *tags, f"-join={registry.gossip}")
    until_equal(lambda: weights(registry, "web"), {"agent": 500}, "the weights in crc32")
    assert "replicas_ignored" not in registry.log()
    for name in "ab":
        start_ours(registry, "web", name)
    registry.wait_for("replicas_ignored id='agent' group='web' replicas=500 ")
    assert weights(registry, "web") == {"agent": 1000, "a": 1000, "b": 1000}


@pytest.mark.both_backends
@pytest.mark.parametrize("placement, other", [("v2", 10000), ("crc32", 500)])
def test_a_leased_member_and_what_if_use_the_default_of_the_placement(cluster, placement, other):
    default = 10000 if placement == "crc32" and not cluster.lease_store else 1000
    registry = cluster.registry("-allow-leases", "-placement", placement)
    registry.put("web", "a", weight=other)
    await_ring(registry, "web", "a")
    registry.put("web", "b")
    until_equal(lambda: weights(registry, "web"), {"a": other, "b": default}, "the weights")
    assert re.search(rf"(?m)^\s*c\s.*\s{default}\s", registry.regfast("what-if", "web", "-add", "c").stdout)


def test_the_default_quota_admits_100_members_in_crc32(cluster):
    secure = cluster.secure()
    secure.add("app", "register:*")
    registry = cluster.registry(*secure.options, "-placement", "crc32")
    for number in range(100):
        registry.put("web", number, headers=secure.header("app"))
    assert b"10000 more points exceed the quota" in registry.try_put("web", 100, headers=secure.header("app")).body
