# SPDX-License-Identifier: MIT
"""Missing renewals move no keys if the members have only lost their way to a registry."""

import itertools
import json
import time

import pytest
from harness import until
from leasing import TTL, await_current, during, put, register, ring, start, state

pytestmark = pytest.mark.also_probing


def start_members(cluster, registries, hosts_count=3):
    """Returns the hosts, and {id: process} of two members on each."""
    hosts = [cluster.host() for _ in range(hosts_count)]
    members = {}
    for host, port in itertools.product(hosts, (80, 81)):
        members[f"{host.ip}-{port}"] = register(cluster, host, registries, f"{host.ip}-{port}", port=port)
        time.sleep(0.3)  # so that the leases expire one after the other
    return hosts, members


def times_since(registry):
    return {name: member["since"] for name, member in registry.members("web").items()}


@pytest.mark.realtime  # the members must come back within one TTL
@pytest.mark.parametrize("restart", [None, pytest.param("with data", marks=pytest.mark.full), "without data"])
def test_members_that_are_all_cut_off_stay_listed(cluster, restart):
    registries = start(cluster, has_data=restart == "with data")
    hosts, members = start_members(cluster, registries)
    await_current(registries, members)
    since = times_since(registries[0])
    with cluster.partition(*hosts):
        until(lambda: state(registries[0]) == "stale" or ring(registries[0]) != set(members), "a lease expires")
        assert ring(registries[0]) == set(members)
        until(lambda: all(registry.info()["lease_holds"] == 1 for registry in registries), "all have a hold")
        findings = json.loads(registries[0].regfast("doctor", "-json", "-wait", "0", code=1).stdout)["findings"]
        assert findings[0]["check"] == "lease_holds"
        if restart:
            registries[2].kill()
            registries[2] = registries[2].again()
            until(lambda: state(registries[2], "registry-group") == "current")
        for _ in during(TTL + 1):
            assert (state(registries[0]), ring(registries[0])) == ("stale", set(members))
            assert state(registries[2]) in ("stale", "unavailable")
            assert all(registry.request("GET", "/readyz").status == 200 for registry in registries)
    for _ in during(TTL + 1):
        assert ring(registries[0]) == set(members)
        assert state(registries[2]) != "current" or ring(registries[2]) == set(members)
    await_current(registries, members)
    assert all(
        time_since <= since[name] for registry in registries for name, time_since in times_since(registry).items()
    )
    registries[0].wait_for("lease_hold_ended")


@pytest.mark.full
@pytest.mark.realtime  # the member of the other group must keep its lease
def test_a_registry_that_starts_during_a_hold_expires_members_of_other_groups(cluster):
    registries = start(cluster, has_data=True)
    hosts, members = start_members(cluster, registries)
    host = cluster.host()
    others = {name: register(cluster, host, registries, name, group="other") for name in "ab"}
    await_current(registries, members)
    with cluster.partition(*hosts):
        until(lambda: all(registry.info()["lease_holds"] == 1 for registry in registries), "all have a hold")
        registries[0].kill()
        restarted = registries[0].again()
        restarted.await_alive("a", "b", group="other")
        with others["a"].paused():
            restarted.await_alive("b", group="other")
        assert ring(restarted) == set(members)


def test_members_on_two_hosts_expire(cluster):
    registries = start(cluster, 1)
    hosts, members = start_members(cluster, registries, 2)
    await_current(registries, members)
    with cluster.partition(*hosts):
        await_current(registries, [])
    assert "lease_hold_started" not in registries[0].log()


@pytest.mark.realtime  # a member that gets no CPU loses its lease
@pytest.mark.parametrize("has_gossiper", [False, pytest.param(True, marks=pytest.mark.full)])
def test_a_registry_that_loses_only_its_peers_keeps_its_ring(cluster, has_gossiper):
    first, *others = registries = start(cluster)
    _, members = start_members(cluster, [first], 2)
    if has_gossiper:
        first.service("other", "gossiping", "127.0.0.1:1", host=cluster.host())
    await_current(registries, members)
    peers = {other.host for other in others}
    with cluster.cut(lambda *pair: first.host in pair and peers & set(pair)):
        for _ in during(2 * TTL + 3):
            assert ring(first) == set(members)
        assert state(first) == "stale"


@pytest.mark.both_backends
def test_a_dead_predecessor_does_not_return_when_its_successor_stops(cluster):
    host = cluster.host()
    host.filter("tcp dport 80 drop")  # so the registry cannot confirm the crash
    registry = cluster.registry("-allow-leases", host=cluster.host())
    put(registry, "other", ttl=600)
    old = register(cluster, host, [registry], "a", ttl=600)
    instance = until(lambda: registry.members("web").get("a"))["instance"]
    old.kill()
    time.sleep(0.01)  # an instance is numbered by the clock, in milliseconds
    new = register(cluster, host, [registry], "a", "-drain", "100ms", ttl=600)
    until(lambda: registry.members("web")["a"]["instance"] != instance)
    new.stop()
    registry.await_state("web", "a", "left")
    assert ring(registry) == {"other"}


def test_a_member_that_had_expired_before_a_restart_gets_a_later_since(cluster):
    registry = cluster.registry("-allow-leases", "-cluster-size", 3, "-data-dir", cluster.dir / "data")
    instance = int(time.time() * 1000)
    register(cluster, None, [registry], "stays", ttl=3)
    put(registry, "a", instance=instance, sequence=1, ttl=1)
    since = until(lambda: times_since(registry).get("a"))
    registry.await_state("web", "a", "failed")
    registry.stop()
    registry = registry.again()
    put(registry, "a", instance=instance, sequence=2, ttl=600)
    assert until(lambda: times_since(registry).get("a")) > since


@pytest.mark.realtime  # the member must renew before the registry has waited for a TTL
def test_a_registry_without_saved_members_shows_no_later_since(cluster):
    registry = cluster.registry("-allow-leases", "-cluster-size", 3, host=cluster.host())
    register(cluster, registry.host, [registry], "a")
    since = until(lambda: times_since(registry))["a"]
    registry.kill()
    registry = registry.again()
    assert until(lambda: times_since(registry))["a"] <= since
