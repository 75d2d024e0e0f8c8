# SPDX-License-Identifier: MIT
"""A real cluster, asked as its users ask it."""

import pytest
from harness import until

FAST = ("-profile", "local", "-gossip-option", "leave-propagate=1ms")
KEYS = [f"key-{number}" for number in range(200)]


def owners(registry):
    """{key: id}, by the binary protocol."""
    return dict(line.split("\t")[:2] for line in registry.regfast("match", "web", *KEYS).stdout.splitlines())


@pytest.mark.quick
@pytest.mark.threads
@pytest.mark.both_engines
def test_all_registries_and_protocols_agree_and_a_crash_moves_only_its_keys(cluster):
    registries = cluster.registries(3, *FAST)
    services = {f"web-{n}": registries[n].service("web", f"web-{n}", f"127.0.0.1:808{n}") for n in range(3)}
    until(lambda: all(registry.states("web") == dict.fromkeys(services, "alive") for registry in registries))
    before = owners(registries[0])
    assert set(before.values()) == set(services)
    for registry in registries:
        assert owners(registry) == before
        assert {key: registry.get(f"/v1/match/web/{key}")["id"] for key in KEYS} == before

    services["web-1"].kill()
    for registry in registries:
        registry.await_state("web", "web-1", "failed")
        after = owners(registry)
        assert {key for key in KEYS if after[key] != before[key]} == {key for key in KEYS if before[key] == "web-1"}


@pytest.mark.quick
@pytest.mark.unsanitized
def test_python_gives_the_same_owners(cluster, regfast):
    registry = cluster.registry(*FAST)
    for n in range(3):
        registry.service("web", f"web-{n}", f"127.0.0.1:808{n}")
    with regfast.Client(registry.addr, connect_timeout=60, call_timeout=60) as client:
        assert {key: client.match("web", key).id for key in KEYS} == owners(registry)


def test_a_partition_heals(cluster):
    a, b, c = cluster.registries(3, *FAST, hosts=True)
    with cluster.partition(c.host):
        a.await_state("registry-group", c.id, "failed")
        b.service("web", "web-1", "127.0.0.1:8081")
    c.await_state("web", "web-1", "alive")
    a.await_state("registry-group", c.id, "alive")


def test_a_restarted_registry_learns_the_members_again(cluster):
    a, b = cluster.registries(2, *FAST)
    a.service("web", "web-1", "127.0.0.1:8081")
    b.kill()
    b.again().await_state("web", "web-1", "alive")
