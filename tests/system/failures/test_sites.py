# SPDX-License-Identifier: MIT
"""The advice of docs/operations/sites.md, with a round trip of 150 ms between the sites."""

import pytest
from harness import assert_in_time, until
from leasing import await_current, during, measure, put, register, ring, start, state

pytestmark = [pytest.mark.also_probing, pytest.mark.realtime]  # a write has 500 ms to reach a majority

TTL = 9
WAN = "-profile", "wan"


def three_sites(cluster):
    """Returns the hosts of each site, its registry, and {id: process} of one member in each of the sites a and b."""
    sites = cluster.sites(2, 2, 1, round_trip=0.15)
    registries = start(cluster, hosts=[hosts[0] for hosts in sites], options=WAN)
    members = {
        zone: register(cluster, hosts[1], [registry], zone, "-meta", f"zone={zone}", ttl=TTL)
        for zone, hosts, registry in zip("ab", sites, registries)
    }
    await_current(registries, members)
    return sites, registries, members


def test_leases_are_confirmed_and_crashes_are_noticed(cluster, stalls):
    _, registries, members = three_sites(cluster)
    assert [put(registry, "new", weight=number, ttl=600) for number, registry in enumerate(registries, 1)] == [200] * 3
    members["a"].kill()
    assert_in_time(measure(stalls, lambda: all("a" not in ring(registry) for registry in registries)), 2)


@pytest.mark.full
def test_two_sites_and_a_third_registry_survive_the_loss_of_a_link_or_a_site(cluster, stalls):
    (a, b, _), registries, members = three_sites(cluster)
    with cluster.cut(lambda *pair: set(pair) & set(a) and set(pair) & set(b)):
        for _ in during(2 * TTL):
            assert [(state(registry), ring(registry)) for registry in registries] == [("current", set(members))] * 3
        assert {registries[0].get(f"/v1/match/web/key-{number}?zone=a")["id"] for number in range(20)} == {"a"}
    await_current(registries, members)
    with cluster.partition(*a):
        assert_in_time(measure(stalls, lambda: ring(registries[1]) == {"b"}), TTL + 4)
        assert state(registries[1]) == "current"


@pytest.mark.full
def test_the_smaller_of_two_sites_is_alone_until_its_size_is_lowered(cluster):
    large, small = cluster.sites(3, 2, round_trip=0.15)
    *majority, last = registries = start(cluster, has_data=True, hosts=[*large[:2], small[0]], options=WAN)
    register(cluster, large[2], majority, "a", ttl=TTL)
    register(cluster, small[1], [last], "b", ttl=TTL)
    await_current(registries, "ab")
    with cluster.partition(*large):
        until(lambda: (state(last), ring(last)) == ("alone", {"b"}))
        await_current(majority, "a")
        cluster.regfast("cluster-size", "-admin", cluster.dir / last.ip / "admin.sock", 1)
        await_current([last], "b")
