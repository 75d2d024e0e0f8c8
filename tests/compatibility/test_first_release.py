# SPDX-License-Identifier: MIT
"""Disabled points, pins and load reports beside a real build of release 0.1.0."""

import pytest
from harness import until
from harness.drivers import Driver, driver_command

pytestmark = [pytest.mark.full, pytest.mark.unsanitized]
SLOW_HEARTBEAT = {"RF_HEARTBEAT_MS": 10000}  # a copy stays current for twice as long without a reply
SAMPLE = [bytes([number]) for number in range(100)]


def owner(registry, key):
    return registry.get(f"/v1/match/web/%{key.hex()}")["id"]


@pytest.mark.parametrize("exception", ["pin", "disabled points"])
def test_its_library_never_calls_a_wrong_owner_current(cluster, first, exception):
    registry = cluster.registry("-allow-leases")
    registry.put("web", "b", "h:80", instance=1)
    registry.put("web", "a", "h:80", instance=1, load=600)
    driver = cluster.start(*driver_command(first, "c"), registry.addr, "web", kind=Driver, env=SLOW_HEARTBEAT)
    driver.do("watch")
    plain = [key for key in SAMPLE if key.isalpha() and owner(registry, key) == "a"]
    driver.reaches("mine current", "owns", "a", plain[0])  # a report does not disturb it

    if exception == "pin":
        registry.regfast("pin", "web", plain[0].decode(), "b")
    else:
        registry.put("web", "a", "h:80", instance=1, load=600, disabled_points="e" + "f" * 255)
    key = next(key for key in plain if owner(registry, key) == "b")
    until(lambda: driver.ask("owns", "a", key) == "mine unsure", "the update arrives", 3)
    driver.reaches("stale", "status")
    for _ in range(300):
        assert (driver.ask("owns", "a", key), driver.ask("status")) == ("mine unsure", "stale")
    fresh = cluster.start(*driver_command(first, "c"), registry.addr, "web", kind=Driver)
    assert fresh.ask("remote", 1, key) == "current 0 b=h:80"
    driver.reaches("current 0 b=h:80", "remote", 1, key)

    registry.put("web", "a", "h:80", instance=1, load=600)
    if exception == "pin":
        registry.regfast("unpin", "web", key.decode())
    driver.reaches("mine current", "owns", "a", key)


def test_a_lease_at_its_registry_fails_with_the_remedy(cluster, first, regfast):
    old = cluster.registry("-allow-leases", wrapper=("sh", "-c", f'exec {first.registry} "$@"'))
    with pytest.raises(regfast.UnavailableError, match="upgrade the registry"):
        with regfast.register("web", id="a", addr="h:80", registries=old.addr, lease=True, timeout=3):
            pass


def test_beside_its_registry_a_member_stays_plain_until_the_upgrade(cluster, first):
    new = cluster.registry("-allow-leases")
    old = cluster.registry("-allow-leases", join=new, wrapper=("sh", "-c", f'exec {first.registry} "$@"'))
    until(lambda: new.info()["registries_connected"] == 2)
    driver = cluster.start(
        *driver_command(cluster.build, "c"),
        new.addr,
        "web",
        kind=Driver,
        env={"RF_NO_DISCOVERY": 1},
    )
    new.put("web", "b", "h:80", instance=1, load=600, disabled_points="2")
    new.wait_for("rebalancing_refused group='web' id='b' .*needs release 0.2 on every registry")
    driver.do("watch")
    driver.do("rebalance", 50, 100)
    driver.do("register", "a", "h:80", 9, 0, 0)
    driver.reaches("joined", "state")
    driver.do("serve", 20, *SAMPLE)
    for _ in range(200):
        groups = [registry.get("/v1/groups/web") for registry in (old, new)]
        assert all(
            group["placement"] == "v2" and not any("load" in member for member in group["members"]) for group in groups
        )
    assert driver.ask("state") == "joined" and old.states("web") == {"a": "alive", "b": "alive"}

    old.stop()
    old.again()
    until(lambda: "load" in new.members("web")["a"], "the report arrives")
    until(
        lambda: new.put("web", "b", "h:80", instance=1, load=600) or "disabled_points" in new.members("web")["a"],
        "a rebalances",
    )


@pytest.mark.both_backends
def test_a_downgrade_with_marks_keeps_the_drains(cluster, first):
    def ring():
        return {name: member["weight"] for name, member in registry.members("web").items() if member["in_ring"]}

    options = "-allow-leases", "-data-dir", cluster.dir / "data"
    registry = cluster.registry(*options, name="r")
    for name in "abc":
        registry.put("web", name, "h:80", instance=1)
    for command in (
        ("pin", "web", "alice", "b"),
        ("weight", "web", "b", "5"),
        ("drain", "web", "a"),
        ("rebalancing", "web", "off"),
    ):
        registry.regfast(*command)
    registry.stop()
    registry = cluster.registry(*options, name="r", wrapper=("sh", "-c", f'exec {first.registry} "$@"'))
    for name in "abc":
        until(
            lambda: (
                registry.request(
                    "PUT", f"/v1/groups/web/members/{name}", {"addr": "h:80", "ttl": 600, "instance": 1}
                ).status
                == 200
            )
        )
    until(lambda: ring() == {"b": 1000, "c": 1000}, "only the drain applies")
    assert [drain["id"] for drain in registry.get("/v1/drains")["drains"]] == ["a"]

    new = cluster.registry("-allow-leases", join=registry)
    until(
        lambda: (
            "needs release 0.2 on every registry, but 'r' is older"
            in new.regfast("pin", "web", "bob", "c", "-force", code=None).stderr
        )
    )
