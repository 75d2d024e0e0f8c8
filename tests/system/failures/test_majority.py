# SPDX-License-Identifier: MIT
"""When a group is current again, what a proxy gets meanwhile, and which registries count toward the majority."""

import json

import pytest
from harness import until
from leasing import await_current, put, renew, ring, start, state


def route(registry, query=""):
    return registry.request("GET", f"/v1/route/web?header=Key{query}", headers={"Key": "alice"}).status


def grow(cluster, count):
    """Registries that are current at once for any TTL, because the first one has started by itself."""
    registries = []
    for number in range(count):
        registries.append(
            cluster.registry(
                "-allow-leases",
                "-workers",
                1,
                "-data-dir",
                cluster.dir / str(number),
                "-admin",
                cluster.dir / f"{number}.sock",
                join=registries[0] if number else None,
                host=cluster.host(),
            )
        )
    until(
        lambda: all(registry.info()["registries_connected"] == count for registry in registries),
        "all have their streams",
    )
    return registries


@pytest.mark.realtime
def test_short_split_stops_routing(cluster):
    """The group would otherwise wait for 60 s."""
    registries = grow(cluster, 3)
    put(registries[0], "a", ttl=600)
    await_current(registries, ["a"])
    with cluster.cut(lambda *_: True):
        until(lambda: all(route(registry) == 503 for registry in registries), "all have lost their majority")
        assert [route(registry, "&allow=stale") for registry in registries] == [200] * 3
    until(lambda: all(route(registry) == 200 for registry in registries), "all are current", 25)
    until(lambda: not registries[0].request("GET", "/v1/groups").getheader("regfast-stale"), "the list is current", 25)


@pytest.mark.realtime
def test_a_single_registry_is_current_for_each_group_whose_members_are_back(cluster):
    (registry,) = grow(cluster, 1)
    for name in "ab":
        put(registry, name, ttl=600)
    registry.request("PUT", "/v1/groups/other/members/c", {"addr": "h:1", "ttl": 600})
    registry.stop()
    registry = registry.again()
    put(registry, "a", ttl=600)
    assert (state(registry), ring(registry)) == ("stale", {"a", "b"})
    put(registry, "b", ttl=600)
    until(lambda: state(registry) == "current", "the group is current", 25)
    assert state(registry, "other") == "stale" and registry.request("GET", "/v1/groups").getheader("regfast-stale")


@pytest.mark.realtime
def test_alone_registry_misroutes(cluster):
    """A registry without its peers knows one of two members."""
    alone, *others = registries = start(cluster)
    renew(cluster, registries, ["a"])
    renew(cluster, others, ["b"])
    await_current(registries, "ab")
    with cluster.partition(alone.host):
        until(lambda: state(alone) == "alone" and ring(alone) == {"a"})
        assert (route(alone), route(alone, "&allow=stale"), route(others[0])) == (503, 200, 200)
        assert [alone.request("GET", path).status for path in ("/readyz", "/readyz?require=current")] == [200, 503]


@pytest.mark.realtime
def test_force_leave_of_a_registry_lowers_the_size(cluster):
    def await_all(size, tolerance):
        until(
            lambda: all(
                (info := each.info())["cluster_size"] == size and info["failure_tolerance"] == tolerance
                for each in registries
            ),
            f"the size is {size}, and {tolerance} may fail",
        )

    def force_leave(name, *options):
        cluster.regfast("force-leave", "-admin", cluster.dir / "0.sock", *options, name)
        return json.loads(cluster.regfast("cluster-size", "-admin", cluster.dir / "0.sock", "-json").stdout)["size"]

    *registries, fourth, fifth = grow(cluster, 5)
    await_all(5, 2)
    for dead in fourth, fifth:
        dead.kill()
    await_all(5, 0)
    for dead in fourth, fifth:
        registries[0].await_state("registry-group", dead.id, "failed")
    assert [force_leave(fifth.id), force_leave(fifth.id, "-prune"), force_leave(fourth.id, "-prune")] == [4, 4, 3]
    await_all(3, 1)
    assert b'\nregfast_registries{count="failure_tolerance"} 1\n' in registries[1].request("GET", "/metrics").body
    registries[0].kill()
    registries[1].kill()
    registries[2].stop()
    registries = [registries[2].again()]
    await_all(3, 0)
