# SPDX-License-Identifier: MIT
"""Zones and hot keys in HTTP, gRPC, /v1/route and the command line. The conformance suite has the libraries."""

import contextlib
import json
import struct
import time
from collections import Counter
from urllib.parse import quote

import pytest
from channels import V1
from harness import refuses, until, until_equal
from protocols import MATCH, Client, name

OPTIONS = "-allow-leases", "-workers", "1"
NAMES = ["a1", "a2", "b1", "b2", "c1", "c2"]  # the letter is the zone
KEYS = [f"key-{number}" for number in range(20)]


def put(registry, member, zone=None, group="web"):
    meta = {"zone": member[0] if zone is None else zone}
    registry.put(group, member, f"{member[:9]}:80", meta=meta)
    until_equal(lambda: registry.members(group).get(member, {}).get("meta"), meta)


@pytest.fixture
def registry(cluster):
    registry = cluster.registry(*OPTIONS, "-data-dir", cluster.dir / "data", warm=True)
    for member in NAMES:
        put(registry, member)
    return registry


def ids(reply):
    return [owner["id"] for owner in reply["owners"]]


def route(registry, key, settings):
    reply = registry.request("GET", f"/v1/route/web?query=k&{settings}", headers={"X-Forwarded-Uri": f"/?k={key}"})
    assert reply.status == 200, reply.body
    return [reply.getheader(f"Regfast-{field}") for field in ("Id", "Zone", "Is-Owner", "Next")]


def cli(registry, *arguments, **options):
    return json.loads(registry.regfast(*arguments, "-json", **options).stdout)


@pytest.fixture
def channel(cluster, clients, registry):
    return clients.channel(cluster, "grpcio", registry.addr)


@pytest.fixture
def apis(registry, channel):
    """Functions of (keys, zone) that spread, and return the answers."""

    def routed(key, zone):
        member, zone, is_owner, _ = route(registry, key, f"zone={zone}&spread=true&cost=3")
        return {"id": member, "zone": zone, "is_owner": json.loads(is_owner)}

    return [
        lambda keys, zone: [registry.get(f"/v1/match/web/{key}?zone={zone}&spread=true&cost=3") for key in keys],
        lambda keys, zone: [
            channel.ask(V1 + "Match", {"group": "web", "key": key, "zone": zone, "spread": True, "cost": 3})
            for key in keys
        ],
        lambda keys, zone: [routed(key, zone) for key in keys],
        lambda keys, zone: cli(registry, "match", *["-zone", zone] * bool(zone), "-spread", "-cost", 3, "web", *keys)[
            "matches"
        ],
    ]


def test_each_api_stays_in_a_zone_and_spreads_only_hot_keys(registry, apis):
    for zone in "b", "", "lost":
        pool = [member for member in NAMES if member[0] == zone] or NAMES
        owners = [
            next(each for each in ids(registry.get(f"/v1/owners/web/{key}?n=6")) if each in pool)
            for key in ("hot", *KEYS)
        ]
        for ask in apis:
            assert [(a["id"], a["zone"], a["is_owner"]) for a in ask(KEYS, zone)] == [
                (each, each[0], True) for each in owners[1:]
            ]
            answers = ask(["hot"] * 150, zone)
            assert {(a["id"], a.get("is_owner", False)) for a in answers} == {
                (each, each == owners[0]) for each in pool
            }
    assert registry.info()["zone_fallbacks"] == 4 * 170 and registry.info()["keys_spread"] > 1000


def test_owners_across_zones_and_where_a_proxy_retries(registry, channel):
    for key in KEYS[:8]:
        order = ids(registry.get(f"/v1/owners/web/{key}?n=6"))
        across = sorted(order, key=lambda member: [each for each in order if each[0] == member[0]].index(member))[:4]
        assert ids(registry.get(f"/v1/owners/web/{key}?n=4&across=zones")) == across
        assert ids(channel.ask(V1 + "Owners", {"group": "web", "key": key, "n": 4, "across_zones": True})) == across
        assert ids(cli(registry, "owners", "-across", "zones", "web", key, 4)) == across
        first, second = [each for each in order if each[0] == "b"]
        assert route(registry, key, "") == [order[0], None, None, f"{order[1]}:80"]
        assert route(registry, key, "zone=b") == [first, "b", "true", f"{second}:80"]
        assert route(registry, key, "across=zones")[3] == f"{across[1]}:80"
        assert route(registry, key, "zone=b&across=zones")[3] == next(f"{each}:80" for each in order if each[0] != "b")
    zone = "é" * 127 + " "  # the longest headers
    put(registry, "e" * 9 + "!" * 246, zone)
    assert route(registry, "k", f"zone={quote(zone)}")[1] == quote(zone)


def test_a_visitor_cannot_choose_and_a_cache_cannot_keep_a_spread_answer(registry):
    assert len({tuple(route(registry, "k&zone=b&spread=true", "")) for _ in range(30)}) == 1
    assert registry.request("GET", "/v1/route/web/query=k&zone=a/uri/?k=1&zone=b").getheader("Regfast-Zone") == "a"
    known = {"If-None-Match": registry.request("GET", "/v1/match/web/k").getheader("ETag")}
    assert registry.request("GET", "/v1/match/web/k?zone=a", headers=known).status == 304
    reply = registry.request("GET", "/v1/match/web/k?spread=true", headers=known)
    assert (reply.status, reply.getheader("ETag"), reply.getheader("Cache-Control")) == (200, None, "no-store")


def test_bad_options_are_named(registry, channel):
    for path, text in {
        "match/web/k?meta=zone=a": "'meta' is unknown",
        "owners/web/k?zone=a": "'zone' is unknown",
        "explain/web/k?spread=true": "'spread' is unknown",
        "match/web/k?zone=a&zone=b": "'zone' is repeated",
        "match/web/k?spread=1": "spread '1': expected true",
        "match/web/k?cost=2": "unless spread is set",
        "match/web/k?spread=true&cost=0": "cost '0': allowed 1..65535",
        "match/web/k?zone=a%00": "control characters",
        "match/web/k?zone=" + "z" * 256: "at most 255 bytes",
        "match/web/k?zone=a&without=a1": "cannot be combined",
        "owners/web/k?across=racks": "across 'racks': expected zones",
        "match/web/k?group=db": "'group' is unknown",
    }.items():
        assert text in registry.get(f"/v1/{path}")["message"]
    assert registry.request("POST", "/v1/match/web?zone=a", {"keys": ["k"]}).status == 400
    assert (
        registry.request("PUT", "/v1/groups/web/members/x", {"addr": "x:1", "meta": {"zone": "z" * 256}}).status == 400
    )
    assert "cost 65536" in channel.ask(V1 + "Match", {"group": "web", "spread": True, "cost": 65536}).text
    for text, *arguments in [
        ("unless spread", "match", "-cost", 2, "web", "k"),
        ("expected zones", "owners", "-across", "x", "web", "k", 2),
        ("cannot be combined", "match", "-spread", "-next-owner", "web", "k"),
    ]:
        refuses(2, text, registry.cluster.build.regfast, *arguments, "-registries", registry.addr)


@pytest.mark.both_backends
def test_a_new_zone_changes_the_digest_and_is_in_the_history(registry, channel):
    assert registry.get("/v1/match/web/k?zone=d")["zone"] != "d"
    before = registry.get("/v1/groups/web")
    until(lambda: len(registry.get("/v1/groups/web/history")["changes"]) >= len(NAMES))
    earlier = registry.get("/v1/groups/web/history")["changes"][0]["time"]
    time.sleep(0.01)
    put(registry, "a1", "d")
    after = registry.get("/v1/groups/web")
    assert after["digest"] != before["digest"] and after.get("fencing_token", 1) > before.get("fencing_token", 0)
    assert registry.get("/v1/match/web/k?zone=d") == {"id": "a1", "addr": "a1:80", "zone": "d", "is_owner": True}
    until(lambda: channel.ask(V1 + "History", {"group": "web"})["changes"][0]["after"]["meta"] == {"zone": "d"})
    registry.regfast("explain", "-at", earlier, "web", "k")  # it checks the digest of that time
    registry.stop()
    changes = registry.again().get("/v1/groups/web/history?id=a1")["changes"]
    assert [change["before"]["meta"] for change in changes if change["reason"] == "updated"] == [{"zone": "a"}]


def test_what_if_removes_a_zone_and_doctor_reports_a_small_one(registry):
    assert cli(registry, "what-if", "web", "-remove-zone", "a") == cli(
        registry, "what-if", "web", "-remove", "a1", "-remove", "a2"
    )
    assert "no member is in the zone 'x'" in registry.regfast("what-if", "web", "-remove-zone", "x", code=3).stderr
    assert "zone" not in registry.regfast("doctor").stdout
    put(registry, "c2", "a")
    assert "the members in 'c' get 2.0 times the mean load" in " ".join(registry.regfast("doctor").stdout.split())


# ---- the list of hot keys ----


def look_up(registry, counts, group="web"):
    registry.regfast("match", group, "-", input="\n".join(Counter(counts).elements()))


def test_lookups_of_each_kind_are_listed(registry, apis, channel):
    for number, ask in enumerate(apis):
        ask([f"spread-{number}"] * 10, "")
    with contextlib.closing(Client(registry.connect, None).start_binary()) as binary:
        binary.send(b"".join(struct.pack("<IBBHI", 5, MATCH, 0, 0, 1) + name("web") + key for key in (b"x", b"y") * 10))
        assert all(binary.next().code == "ok" for _ in range(20))
    for path in ("/v1/match/web/plain", "/v1/owners/web/owners", "/match?group=web&key=legacy") * 10:
        registry.get(path)
    registry.request("POST", "/v1/match/web", {"keys": ["batch"] * 10 + KEYS})
    look_up(registry, {"hottest": 100})
    keys = registry.get("/v1/groups/web/hot")["keys"]
    assert len(keys) == 11 and keys[0]["owner"] == registry.get("/v1/match/web/hottest")["id"]
    assert channel.ask(V1 + "HotKeys", {"group": "web"})["keys"][0]["hash"] == keys[0]["hash"]
    assert "no key is frequent" in registry.regfast("hot", "registry-group").stderr
    assert "no group 'x'" in registry.regfast("hot", "x", code=3).stderr


def test_samples_give_the_shares_among_more_keys_than_the_table_holds(registry):
    keys = (f"hot-{i % 8 == 0}" if i % 8 in (0, 1, 2) else f"cold-{i}" for i in range(200_000))
    registry.regfast("match", "web", "-", input="\n".join(keys))
    assert [key["share"] for key in cli(registry, "hot", "web")["keys"]] == pytest.approx([0.25, 0.125], abs=0.07)


def test_registries_share_the_hashes_and_only_the_admin_socket_has_the_text(cluster):
    def listed(*options):
        return [(key["owner"], key.get("key")) for key in cli(first, "hot", "web", *options)["keys"]]

    def hashes(registry):
        look_up(registry, {"secret": 5})
        return {key["hash"] for key in registry.get("/v1/groups/web/hot")["keys"]}

    first = cluster.registry(*OPTIONS, "-hot-key-text", "-admin", cluster.dir / "first")
    second = cluster.registry(*OPTIONS, "-admin", cluster.dir / "second", join=first)
    unrelated = cluster.registry(*OPTIONS)
    for registry in first, unrelated:
        put(registry, "a1")
    second.await_alive("a1", group="web")
    until(lambda: hashes(first) == hashes(second), "both have one secret")
    assert hashes(unrelated) != hashes(first)
    look_up(second, {"secret": 200, "other": 100})
    look_up(first, {"secret": 100})
    merged = cli(first, "hot", "web")
    assert merged["registries"] == 2 and sum(key["share"] for key in merged["keys"]) == pytest.approx(1, abs=0.01)
    assert listed() == listed("-admin", cluster.dir / "second") == [("a1", None)] * 2
    assert listed("-admin", cluster.dir / "first") == [("a1", "secret"), ("a1", None)]
    second.kill()
    assert f"warning: no list from {second.addr}" in first.regfast("hot", "web").stderr
