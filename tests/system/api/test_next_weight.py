# SPDX-License-Identifier: MIT
"""Next weights and the next ring, in each API and the command line. What is predicted must then happen."""

import json

import pytest
from channels import V1
from harness import refuses, until
from protocols import MEMBERS, Client, name

pytestmark = pytest.mark.both_backends

KEYS = [f"key-{number}" for number in range(300)]


@pytest.fixture
def registry(cluster):
    return cluster.registry("-allow-leases", "-workers", "1")


def send(registry, method, path, body):
    reply = registry.request(method, path, json.dumps(body))
    return reply.status, json.loads(reply.body)


def try_put(registry, member, **fields):
    return send(
        registry,
        "PUT",
        f"/v1/groups/web/members/{member}",
        {"addr": f"10.0.0.{ord(member)}:80", "ttl": 600, "instance": 1, **fields},
    )


def put(registry, member, **fields):
    assert try_put(registry, member, **fields)[0] == 200

    def is_listed():
        listed = registry.members("web").get(member, {})
        return [listed.get("weight"), listed.get("next_weight"), listed.get("health") == "healthy"] == [
            fields["weight"],
            fields.get("next_weight"),
            fields.get("healthy", True),
        ]

    until(is_listed, f"{member} has {fields}")


def match(registry):
    """The ids of the owners and of the next owners."""
    status, reply = send(registry, "POST", "/v1/match/web?next_owner=true", {"keys": KEYS})
    assert status == 200, reply
    return [[owner and owner["id"] for owner in reply[field]] for field in ("owners", "next_owners")]


def cli_next_owners(registry):
    return [line.split("\t")[3] for line in registry.regfast("match", "-next-owner", "web", *KEYS).stdout.splitlines()]


@pytest.mark.parametrize("placement", ["v2", "crc32", "nginx", "ketama", "ring_hash", "haproxy"])
def test_the_next_ring_is_the_ring_after_a_stop_a_start_and_a_new_weight(registry, placement):
    unit = 100 if placement in ("v2", "crc32") else 1
    weights = {"a": (2, 0), "b": (0, 3), "c": (1, 4), "d": (2, None), "e": (0, None)}
    for member, (weight, _) in weights.items():
        put(registry, member, weight=weight * unit, placement=placement)
    before, same = match(registry)
    digest = registry.get("/v1/groups/web")["digest"]
    assert same == before == cli_next_owners(registry)

    for member, (weight, next_weight) in weights.items():
        put(registry, member, weight=weight * unit, next_weight=next_weight and next_weight * unit, placement=placement)
    owners, predicted = match(registry)
    assert (owners, registry.get("/v1/groups/web")["digest"]) == (before, digest)
    assert set(predicted) == {"b", "c", "d"} and cli_next_owners(registry) == predicted
    assert registry.get(f"/v1/match/web/{KEYS[0]}?next_owner=true")["next_owner"] == {
        "id": predicted[0],
        "addr": f"10.0.0.{ord(predicted[0])}:80",
    }
    preview = json.loads(registry.regfast("what-if", "-json", "web").stdout)

    for member, (weight, next_weight) in weights.items():
        put(registry, member, weight=(weight if next_weight is None else next_weight) * unit, placement=placement)
    assert match(registry) == [predicted, predicted]
    shares = {member["id"]: member["share"] for member in registry.get("/v1/groups/web?shares=true")["members"]}
    assert {row["id"]: (row["after"] or {"share": 0})["share"] for row in preview["members"]} == pytest.approx(
        {member: shares[member] for member in "abcd"}, abs=1e-5
    )


@pytest.mark.data_dirs
def test_only_members_that_could_own_keys_are_in_the_next_ring(registry):
    put(registry, "a", weight=100)
    for member in "bcd":
        put(registry, member, weight=0, next_weight=100, healthy=member != "b")
    assert set(match(registry)[1]) == {"a", "c", "d"}
    registry.regfast("drain", "web", "c")
    assert registry.request("DELETE", "/v1/groups/web/members/d?instance=1&reason=crashed").status == 200
    until(lambda: [member for member, listed in registry.members("web").items() if "next_weight" in listed] == ["b"])
    assert set(match(registry)[1]) == set(cli_next_owners(registry)) == {"a"}
    registry.regfast("undrain", "web", "c")
    until(lambda: set(match(registry)[1]) == {"a", "c"})


def test_the_next_ring_may_be_empty(registry):
    put(registry, "a", weight=100, next_weight=0)
    assert match(registry) == [["a"] * len(KEYS), [None] * len(KEYS)]
    assert registry.get("/v1/match/web/k?next_owner=true")["next_owner"] is None
    assert "next_owner" not in registry.get("/v1/match/web/k")
    assert set(cli_next_owners(registry)) == {"-"}
    assert (
        json.loads(registry.regfast("match", "-json", "-next-owner", "web", "k").stdout)["matches"][0]["next_owner"]
        is None
    )


def test_a_next_ring_that_is_too_large_is_an_error_and_harms_no_lookup(cluster):
    registry = cluster.registry("-allow-leases", "-max-ring-memory", "1MiB", "-placement", "crc32")
    for member in "ab":
        put(registry, member, weight=100, next_weight=65535)
    reply = registry.request("GET", "/v1/match/web/k?next_owner=true")
    assert reply.status == 503 and b"raise -max-ring-memory" in reply.body
    assert registry.get("/v1/match/web/k")["id"] in "ab"


def test_lists_and_metrics_show_it_apart_from_the_metadata(registry):
    put(registry, "a", weight=100, next_weight=0, meta={"a": "1", "z": "2"})
    (printed,) = json.loads(registry.regfast("members", "-json", "web").stdout)["members"]
    for listed in registry.members("web")["a"], printed:
        assert (listed["next_weight"], listed["meta"]) == (0, {"a": "1", "z": "2"})
    assert "registered, next weight 0" in registry.regfast("members", "web").stdout
    assert b'\nregfast_group_next_weight_members{group="web"} 1\n' in registry.request("GET", "/metrics").body
    # A client that does not know the field sees nothing but a pair of metadata.
    assert b"a=1\nnext-weight=0\nz=2\n" in Client(registry.connect, None).binary(MEMBERS, name("web") + b"\0").data
    put(registry, "a", weight=100)
    assert b"\nregfast_group_next_weight_members" not in registry.request("GET", "/metrics").body


def test_grpc_announces_and_predicts(cluster, clients, registry):
    channel = clients.channel(cluster, "grpcio", registry.addr)
    put(registry, "a", weight=100)
    request = {"group": "web", "id": "b", "addr": "10.0.0.2:80", "ttl": 600, "weight": 100}
    channel.ask(V1 + "Register", {**request, "next_weight": 0})
    until(lambda: registry.members("web").get("b", {}).get("next_weight") == 0)
    members = channel.ask(V1 + "Members", {"group": "web"})["members"]
    assert [(member.get("next_weight"), member.get("meta")) for member in members] == [(None, None), (0, None)]
    reply = channel.ask(V1 + "MatchMany", {"group": "web", "keys": KEYS, "next_owner": True})
    assert [[owner["id"] for owner in reply[field]] for field in ("owners", "next_owners")] == match(registry)
    assert channel.ask(V1 + "Match", {"group": "web", "key": "k", "next_owner": True})["next_owner"]["id"] == "a"
    assert "next_owner" not in channel.ask(V1 + "Match", {"group": "web", "key": "k"})
    assert "next_weight 65536: expected" in channel.ask(V1 + "Register", {**request, "next_weight": 65536}).text


@pytest.mark.parametrize("value, weight", [("0", 0), ("65535", 65535), ("65536", None), ("-1", None), ("1e3", None)])
def test_a_serf_agent_announces_with_a_tag(cluster, registry, value, weight):
    cluster.serf(
        "s", "-tag", "group=web", "-tag", "addr=10.0.0.1:80", "-tag", f"next-weight={value}", "-join", registry.gossip
    )
    listed = until(lambda: registry.members("web").get("s"))
    assert (listed.get("next_weight"), listed["meta"]) == (weight, {"next-weight": value} if weight is None else {})


def test_bad_input_is_named(registry):
    for fields, text in (
        ({"next_weight": 65536}, "next_weight 65536"),
        ({"next_weight": -1}, "next_weight -1"),
        ({"next_weight": "0"}, "next_weight"),
        ({"meta": {"next-weight": "0"}}, "is reserved"),
        ({"next_weight": 0, "meta": {"k": "v" * 4090}}, "with the next weight: meta: 4103 bytes"),
    ):
        status, reply = try_put(registry, "a", **fields)
        assert status == 400 and text in reply["message"], reply
    put(registry, "a", weight=100)
    assert "expected true or false" in registry.get("/v1/match/web/k?next_owner=1")["message"]
    assert "cannot be combined" in registry.get("/v1/match/web/k?next_owner=true&without=a")["message"]
    regfast = registry.cluster.build.regfast
    refuses(
        2,
        "is reserved",
        regfast,
        "register",
        "-check",
        "none",
        "-group",
        "web",
        "-id",
        "b",
        "-addr",
        ":80",
        "-meta",
        "next-weight=0",
    )
    refuses(2, "-next-owner needs a group", regfast, "match", "-next-owner", "-placement", "v2", "-servers", "a", "k")
