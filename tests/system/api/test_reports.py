# SPDX-License-Identifier: MIT
"""A member's load and disabled points, in both lease stores: see docs/reference/rebalancing.md."""

import contextlib
import http.client
import json
import re

import pytest
from harness import run, until
from harness.placements import exceptions
from operations import explain, instant

pytestmark = pytest.mark.both_backends
KEYS = [f"key-{number}" for number in range(30)]
HALF = "a" * 256  # every second point


def put(registry, name, status=200, group="web", **fields):
    reply = registry.write(
        "PUT", f"/v1/groups/{group}/members/{name}", {"addr": "127.0.0.1:1", "ttl": 600, "instance": 1} | fields
    )
    assert reply.status == status, reply.body
    return reply


def owners(registry, group="web"):
    return {key: registry.get(f"/v1/match/{group}/{key}")["id"] for key in KEYS}


def await_field(registry, name, field, value):
    until(
        lambda: registry.members("web").get(name, {}).get(field) == value,
        f"{registry.id} lists {field} {value} for {name}",
    )


@pytest.fixture
def registry(cluster):
    registry = cluster.registry("-allow-leases", "-data-dir", cluster.dir / "data")
    for name in "abc":
        put(registry, name)
    until(lambda: not cluster.lease_store or "fencing_token" in registry.get("/v1/groups/web"), "the group is sealed")
    return registry


def test_a_report_is_listed_everywhere_and_changes_nothing_else(cluster, registry):
    def facts():
        group = registry.get("/v1/groups/web")
        return (
            group["digest"],
            group.get("fencing_token"),
            group["placement"],
            registry.members("web")["a"]["since"],
            registry.get("/v1/groups/web/history")["changes"],
        )

    before = facts()
    for load in 600, 2**53 - 1, None, 5:
        put(registry, "a", **{"load": load} if load else {})
        await_field(registry, "a", "load", load)
        assert facts() == before
    assert json.loads(registry.regfast("members", "web", "-json").stdout)["members"][0]["load"] == 5
    await_field(cluster.registry("-allow-leases", join=registry), "a", "load", 5)


def test_a_report_ends_a_long_poll_for_members_but_not_for_owners(registry):
    def poll(path):
        connection = stack.enter_context(contextlib.closing(http.client.HTTPConnection(registry.addr, timeout=60)))
        connection.request("GET", f"{path}?wait=50s&since={tag}")
        return connection

    with contextlib.ExitStack() as stack:
        tag = registry.request("GET", "/v1/match/web/k").headers["ETag"].strip('"')
        for_members, for_owners = poll("/v1/groups/web"), poll("/v1/match/web/k")
        put(registry, "a", load=600)
        assert json.load(for_members.getresponse())["members"][0]["load"] == 600
        assert registry.request("GET", "/v1/match/web/k", headers={"If-None-Match": f'"{tag}"'}).status == 304
        owner = registry.get("/v1/match/web/k")["id"]
        put(registry, owner, weight=0)
        assert json.load(for_owners.getresponse())["id"] != owner


def test_disabled_points_give_the_owners_of_the_vectors(registry):
    rings = [ring for ring in exceptions() if not any("pins" in member for member in ring["members"])]
    assert len(rings) == 3
    for number, ring in enumerate(rings):
        for member in ring["members"]:
            put(
                registry,
                member["id"],
                group=f"g{number}",
                **{name: value for name, value in member.items() if name != "id"},
            )
        assert registry.get(f"/v1/groups/g{number}")["placement"] == "v2_exceptions"
        for key, expected in ring["owners"].items():
            assert [owner["id"] for owner in registry.get(f"/v1/owners/g{number}/{key}?n=3")["owners"]] == expected
            assert registry.get(f"/v1/match/g{number}/{key}?without={expected[0]}")["id"] == expected[1]


def test_a_move_changes_only_the_members_own_keys_and_is_recorded(cluster, registry):
    for name, load in {"a": 900, "b": 600, "c": 300}.items():
        put(registry, name, load=load)
        await_field(registry, name, "load", load)
    plain, group, first = owners(registry), registry.get("/v1/groups/web"), instant()
    put(registry, "a", load=900, disabled_points=HALF)
    moved, second = owners(registry), instant()
    assert {plain[key] for key in KEYS if moved[key] != plain[key]} == {"a"}
    if cluster.lease_store:
        until(
            lambda: registry.get("/v1/groups/web").get("fencing_token", 0) > group["fencing_token"],
            "there is a new token",
        )
    text = "0 points were disabled and now 512 are, at a load of 900 and a mean of 600"
    registry.wait_for(re.escape(f"member_rebalanced id='a' group='web' text=\"{text}\""))
    changes = registry.get("/v1/groups/web/history")["changes"]
    assert [change["reason"] for change in changes] == ["rebalanced", *["registered"] * 3]
    assert (changes[0]["output"], changes[0]["after"]["disabled_points"]) == (text, HALF)
    assert "placement_changed" not in registry.log()

    put(registry, "a", load=900)
    assert owners(registry) == plain
    assert {name: registry.get("/v1/groups/web")[name] for name in ("placement", "digest")} == {
        "placement": "v2",
        "digest": group["digest"],
    }
    key = next(key for key in KEYS if moved[key] != plain[key])
    for moment, expected in (first, plain), (second, moved):
        assert explain(registry, key, moment).stdout.startswith(f"{key} -> {expected[key]} ")


def test_the_set_outlasts_the_registry_and_is_listed_after_the_member(registry):
    put(registry, "a", load=900, disabled_points=HALF)
    moved = owners(registry)
    registry.stop()
    registry = registry.again()
    await_field(registry, "a", "disabled_points", HALF)
    assert owners(registry) == moved
    put(registry, "a", load=900, disabled_points=HALF)
    assert registry.write("DELETE", "/v1/groups/web/members/a?instance=1").status == 200
    registry.await_state("web", "a", "left")
    assert registry.members("web")["a"]["disabled_points"] == HALF
    assert registry.get("/v1/groups/web")["placement"] == "v2"


def test_beside_a_go_registry_a_lease_is_stored_without_them(cluster, registry):
    put(registry, "a", addr="h:1")  # only renewals are accepted later
    rpc = f"-rpc-addr=127.0.0.1:{cluster.reserve_port()}"
    cluster.serf(
        "old",
        rpc,
        "-tag=group=registry-group",
        "-tag=addr=127.0.0.1:1",
        f"-join={registry.gossip}",
    )
    registry.await_state("registry-group", "old", "alive")

    def fields():
        reply = registry.request(
            "PUT",
            "/v1/groups/web/members/a",
            {"addr": "h:1", "ttl": 600, "instance": 1, "load": 9, "disabled_points": "2"},
        )
        assert reply.status in (200, 202)
        return {"load", "disabled_points"} & registry.members("web")["a"].keys()

    until(lambda: not fields() and "rebalancing_refused group='web' id='a'" in registry.log(), "the fields are refused")
    assert registry.states("web")["a"] == "alive"
    run("serf", "tags", rpc, "-set", "peer-version=3")  # as if regfast had replaced it
    until(lambda: len(fields()) == 2, "the fields are stored")


def test_other_placements_have_no_exceptions_and_nobody_votes_for_the_name(registry):
    put(registry, "a", group="cache", placement="crc32", disabled_points=HALF)
    assert "disabled_points" not in registry.members("cache")["a"]
    assert b"cannot be chosen: use v2" in put(registry, "d", 400, placement="v2_exceptions").body
    for digits in "", "1", "20", "2G", "2" * 1025:
        assert b"disabled_points" in put(registry, "d", 400, disabled_points=digits).body
    put(registry, "d", disabled_points="2" * 1024)
