# SPDX-License-Identifier: MIT
"""Weight marks and pins, while registries restart and are cut off."""

import concurrent.futures
import json

import pytest
from harness import until
from leasing import await_current, renew, start, state

NAMES = ["a", "b", "c"]


@pytest.fixture
def three(cluster):
    registries = start(cluster, has_data=True)
    renew(cluster, registries, NAMES)
    await_current(registries, NAMES)
    return registries


def owners(registry, keys):
    return [
        owner["id"]
        for owner in json.loads(registry.request("POST", "/v1/match/web", {"keys": keys}).body).get("owners", [])
    ]


def weights(registry):
    return [member["weight"] for member in registry.members("web").values()]


def pin_all(registry, keys, name):
    def pin(key):
        return registry.request("PUT", f"/v1/groups/web/pins/{key}", {"id": name, "force": True}).status

    with concurrent.futures.ThreadPoolExecutor(50) as pool:  # an unconfirmed write takes a second
        assert set(pool.map(pin, keys)) <= {200, 202}


def test_marks_outlast_a_power_failure_of_all(cluster, three):
    keys = [f"key-{i}" for i in range(20)]
    pin_all(three[0], keys, "c")
    three[1].regfast("rebalancing", "web", "off")
    three[2].regfast("weight", "web", "a", "5")
    until(lambda: all(len(registry.get("/v1/marks")["marks"]) == 22 for registry in three))
    three[0].regfast("weight", "web", "a", "5", "-reason", "the last")
    until(lambda: all(b"the last" in (cluster.dir / registry.ip / "drains.log").read_bytes() for registry in three))
    before = three[0].get("/v1/marks")
    for registry in three:
        registry.kill()
    three[:] = [registry.again() for registry in three]
    await_current(three, NAMES)
    until(
        lambda: all(
            (registry.get("/v1/marks"), weights(registry), set(owners(registry, keys)))
            == (before, [5, 1000, 1000], {"c"})
            for registry in three
        )
    )
    three[0].regfast("unweight", "web", "a")
    until(
        lambda: all(weights(registry) == [1000] * 3 for registry in three), "the saved members have their own weights"
    )


def test_both_sides_of_a_partition_converge_on_the_latest_marks(cluster, three):
    alone = three[2]
    three[0].regfast("pin", "web", "bob", "a")
    with cluster.partition(alone.host):
        until(lambda: state(alone, "registry-group") != "current")
        assert "cannot reach a majority" in alone.regfast("pin", "web", "alice", "a", code=4).stderr
        three[0].regfast("pin", "web", "alice", "a")
        for command in (
            ("pin", "web", "alice", "b", "-force"),
            ("weight", "web", "a", "7", "-force"),
            ("unpin", "web", "bob"),
        ):
            assert "no majority of the registries has confirmed this" in alone.regfast(*command, code=4).stderr
        three[0].regfast("weight", "web", "a", "9")
    await_current(three, NAMES)
    until(
        lambda: all(
            (owners(registry, ["alice"]), weights(registry), len(registry.get("/v1/marks")["marks"]))
            == (["b"], [9, 1000, 1000], 2)
            for registry in three
        )
    )


@pytest.mark.full
def test_the_sides_of_a_partition_can_together_exceed_the_limit_of_pins(cluster, three):
    def agree(active_count):
        marks = three[0].get("/v1/marks")["marks"]
        active = {mark["key"]: mark["id"] for mark in marks if mark["state"] == "active"}
        return (
            len(active) == active_count
            and len({registry.get("/v1/groups/web")["digest"] for registry in three}) == 1
            and all(
                sum(len(member.get("pins", ())) for member in registry.members("web").values()) == active_count
                and owners(registry, list(active)) == list(active.values())
                for registry in three
            )
        )

    with cluster.partition(three[2].host):
        until(lambda: state(three[2], "registry-group") != "current")
        pin_all(three[0], [f"left-{i}" for i in range(1000)], "a")
        assert "limit of 1000 pins" in three[0].regfast("pin", "web", "more", "a", code=1).stderr
        pin_all(three[2], [f"right-{i}" for i in range(50)], "b")
    until(lambda: all(len(registry.get("/v1/marks")["marks"]) == 1050 for registry in three))
    await_current(three, NAMES)
    until(lambda: agree(1000))
    assert "has more than 1000 pins" in three[0].regfast("doctor", "-wait", "0", code=1).stdout
    for i in range(51):  # each makes room for another
        three[1].regfast("unpin", "web", f"left-{i}")
    until(lambda: agree(999))
