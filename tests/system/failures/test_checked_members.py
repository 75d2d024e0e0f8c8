# SPDX-License-Identifier: MIT
"""Restarts of registries, and delays between them, change nothing for the members that registries check."""

import json

from harness import until
from leasing import listen, put, ring, start


def changes(registry, name):
    """Oldest first."""
    return [
        (change["reason"], change["after"]["in_ring"])
        for change in reversed(registry.get(f"/v1/groups/web/history?id={name}")["changes"])
    ]


def test_a_renewal_before_the_peers_are_reached_keeps_the_keys(cluster):
    three = start(cluster)
    addr, server = listen(cluster, cluster.host())
    fields = {"addr": addr, "ttl": 600, "check": "tcp", "check_interval_ms": 60000, "check_fall": 100}
    until(lambda: put(three[1], "it", **fields) == 200)
    until(lambda: all(ring(registry) == {"it"} for registry in three))
    server.close()  # so that no pass hides a wait for the first one
    three[0].kill()
    with cluster.partition(three[0].host, verdict="reject"):
        three[0] = three[0].again()
        instance = json.loads(three[0].request("PUT", "/v1/groups/web/members/it", fields).body)["instance"]
    until(lambda: all(registry.members("web").get("it", {}).get("instance") == instance for registry in three))
    assert ring(three[2]) == {"it"}
    until(lambda: all(ring(registry) == {"it"} for registry in three))


def test_a_member_that_was_unhealthy_gets_no_keys_until_it_passes(cluster):
    (registry,) = start(cluster, 1, has_data=True)
    host = cluster.host()
    addr, server = listen(cluster, host)
    fields = {"addr": addr, "ttl": 600, "check": "tcp", "check_fall": 2}
    assert put(registry, "it", **fields) == put(registry, "other", ttl=600) == 200
    registry.await_state("web", "it", "alive")
    server.close()
    registry.await_state("web", "it", "unhealthy")
    before, count = registry.members("web")["it"], len(changes(registry, "it"))
    registry.stop()
    registry = registry.again()
    assert put(registry, "it", **fields) == put(registry, "other", ttl=600) == 200
    after = registry.members("web")["it"]
    assert after == before | {"instance": after["instance"]}
    assert put(registry, "other", ttl=600, weight=0) == 200
    registry.await_state("web", "it", "panic")  # it has passed once
    listen(cluster, host)
    registry.await_state("web", "it", "alive")
    assert changes(registry, "it")[count:][-2:] == [("panic", True), ("recovered", True)]


def test_a_first_pass_holds_while_the_registry_of_the_lease_is_slow(cluster):
    """Only the second registry reaches the service. It withdraws its result when the first has noted the pass."""
    holder, _, late = three = start(cluster)
    host = cluster.host()
    with cluster.cut(lambda source, target: target is host and source is not three[1].host):
        until(
            lambda: (
                put(
                    holder,
                    "it",
                    addr=f"{host.ip}:80",
                    ttl=600,
                    check="tcp",
                    check_interval_ms=500,
                    check_timeout_ms=10000,
                    check_fall=100,
                )
                == 200
            )
        )
        late.await_state("web", "it", "unhealthy")
        late.host.filter(f"ip saddr {holder.ip} drop")
        listen(cluster, host)
        late.await_state("web", "it", "alive")
        holder.await_state("web", "it", "alive")
        assert put(holder, "marker", ttl=600) in (200, 202)
        late.await_state("web", "marker", "alive")
        late.host.filter()
    assert changes(late, "it") == [("registered", False), ("check_passed", True)]
