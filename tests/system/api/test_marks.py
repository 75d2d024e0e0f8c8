# SPDX-License-Identifier: MIT
"""Weight marks, pins and the mark that turns rebalancing off. tests/system/failures/test_marks_in_faults.py has the faults."""

import concurrent.futures
import json
import re
import subprocess

import pytest
from harness import TOP, run, until
from operations import KEYS, mark, marks, owners, put

pytestmark = pytest.mark.both_backends


def weights(registry):
    return {name: member["weight"] for name, member in registry.members("web").items()}


@pytest.fixture
def registry(cluster):
    registry = cluster.registry("-allow-leases", "-data-dir", cluster.memory_dir())
    assert [put(registry, name) for name in "abc"] == [200] * 3
    return registry


def test_a_weight_mark_gives_the_ring_of_that_weight_until_it_is_lifted(registry):
    before, digest = owners(registry), registry.get("/v1/groups/web")["digest"]
    assert put(registry, "a", weight=300) == 200
    lighter, lighter_digest = owners(registry), registry.get("/v1/groups/web")["digest"]
    assert put(registry, "a", weight=1000) == 200 and lighter != before

    assert (
        registry.regfast("weight", "web", "a", "300", "-reason", "old host").stdout
        == "set the weight of 'a' to 300 in group 'web'\n"
    )
    assert (owners(registry), registry.get("/v1/groups/web")["digest"]) == (lighter, lighter_digest)
    assert re.fullmatch(r"web\ta\t300\tactive\t\S+Z\told host\n", registry.regfast("weight").stdout)
    assert registry.regfast("weight", "db").stdout == registry.regfast("drain").stdout == ""
    assert registry.regfast("unweight", "web", "a").stdout == "restored the own weight of 'a' in group 'web'\n"
    assert (owners(registry), registry.get("/v1/groups/web")["digest"], marks(registry)) == (before, digest, [])
    registry.wait_for(r"weight_set token=- from=127\S+ group='web' id='a' weight=300")
    registry.wait_for(r"weight_lifted token=- from=127\S+ group='web' id='a'")


def test_the_own_weight_0_slow_start_and_a_drain_override_a_weight_mark(registry):
    assert mark(registry, "members/a/weight", {"weight": 3001}) == (200, None)
    for fields, weight in (
        ({"weight": 7}, 3001),
        ({"weight": 0}, 0),
        ({}, 3001),
        ({"weight": 100, "meta": {"slow-start-percent": "10"}}, 301),
    ):
        assert put(registry, "a", **fields) == 200
        assert (weights(registry)["a"], registry.members("web")["a"]["in_ring"]) == (weight, weight > 0)
    assert put(registry, "a") == mark(registry, "members/a/drain")[0] == 200
    assert weights(registry)["a"] == 0
    assert marks(registry, "kind", "state") == [("drain", "active"), ("weight", "not_in_ring")]
    assert mark(registry, "members/a/drain", method="DELETE")[0] == 200
    assert weights(registry)["a"] == 3001


def test_a_weight_mark_is_the_weight_in_the_next_ring(registry):
    assert (
        put(registry, "d", weight=0, next_weight=1000) == mark(registry, "members/d/weight", {"weight": 9000})[0] == 200
    )
    predicted = json.loads(registry.request("POST", "/v1/match/web?next_owner=true", {"keys": KEYS}).body)[
        "next_owners"
    ]
    assert put(registry, "d", weight=1000) == 200
    assert [owner["id"] for owner in predicted] == list(owners(registry).values())


def test_panic_mode_does_not_make_a_weight_mark_the_own_weight(registry):
    assert mark(registry, "members/a/weight", {"weight": 5})[0] == 200
    assert [put(registry, name, healthy=False) for name in "abc"] == [200] * 3
    assert (registry.states("web")["a"], weights(registry)["a"]) == ("panic", 5)
    assert mark(registry, "members/a/weight", method="DELETE")[0] == 200
    assert (registry.states("web")["a"], weights(registry)["a"]) == ("panic", 1000)


@pytest.mark.data_dirs
def test_other_placements_have_weight_marks_within_their_limits_but_no_pins(cluster):
    registry = cluster.registry("-allow-leases", "-max-ring-memory", "1MiB")
    assert [put(registry, name, "proxy", placement="nginx") for name in "ab"] == [200] * 2
    registry.regfast("weight", "proxy", "a", "3")
    assert [member["weight"] for member in registry.members("proxy").values()] == [3, 1]
    assert [put(registry, name, "old", placement="crc32", weight=40000 if name == "a" else 1) for name in "ab"] == [
        200
    ] * 2
    assert "use smaller weights" in registry.regfast("weight", "old", "b", "65535", "-force", code=1).stderr
    assert "only v2 has pins" in registry.regfast("pin", "proxy", "alice", "a", code=1).stderr


def test_a_mark_for_an_absent_member_needs_force_and_applies_when_it_joins(registry):
    assert "no member 'd'; check the id, or use -force" in registry.regfast("weight", "web", "d", "5", code=3).stderr
    assert "no member 'd'" in registry.regfast("unweight", "web", "d", code=3).stderr
    registry.regfast("pin", "web", "alice", "a")
    assert "no member 'd'; check the id, or use -force" in registry.regfast("pin", "web", "alice", "d", code=3).stderr
    assert "no pin for this key" in registry.regfast("unpin", "web", "bob", code=3).stderr
    assert "no group 'db'" in registry.regfast("rebalancing", "db", "off", code=3).stderr
    for command in ("weight", "web", "d", "5"), ("pin", "web", "alice", "d"), ("rebalancing", "db", "off"):
        registry.regfast(*command, "-force")
    assert marks(registry, "kind", "state") == [("rebalancing_off", "absent"), ("weight", "absent"), ("pin", "absent")]
    assert put(registry, "d") == put(registry, "d", "db") == 200
    assert (marks(registry, "state"), weights(registry)["d"]) == ([("active",)] * 3, 5)
    assert re.fullmatch(r"db\toff\t\S+Z\t-\n", registry.regfast("rebalancing").stdout)
    assert registry.regfast("rebalancing", "db", "on").stdout == "turned rebalancing on in group 'db'\n"
    assert marks(registry, "group", query="?kind=rebalancing_off") == []


def test_marks_outlast_a_restart_of_the_only_registry(registry):
    for command in (
        ("weight", "web", "a", "5"),
        ("pin", "web", "alice", "b", "-reason", "large"),
        ("rebalancing", "web", "off"),
    ):
        registry.regfast(*command)
    before = registry.get("/v1/marks")
    registry.stop()
    registry = registry.again()
    until(lambda: [put(registry, name) for name in "abc"] == [200] * 3)
    until(lambda: registry.get("/v1/marks") == before)
    registry.regfast("unweight", "web", "a")
    assert weights(registry)["a"] == 1000


def test_only_an_operator_sees_the_keys_of_pins(cluster):
    secure = cluster.secure()
    secure.add("operator", "operate:web", "read:web")
    secure.add("reader", "read:web")
    registry = cluster.registry(*secure.options, "-data-dir", cluster.memory_dir())
    assert put(registry, "a") == 200
    assert (
        "lacks the grant operate"
        in registry.regfast("pin", "web", "s3cret", "a", code=5, env=secure.variables("reader")).stderr
    )
    result = registry.regfast("pin", "web", "s3cret", "a", env=secure.variables("operator"))
    assert result.stdout == "pinned 's3cret' to 'a' in group 'web'\n" and result.stderr == ""
    assert registry.regfast("pin", env=secure.variables("operator")).stdout.startswith("web\ts3cret\ta\tactive\t")
    assert re.match(r"web\thash:[0-9a-f]{16}\ta\t", registry.regfast("pin", env=secure.variables("reader")).stdout)
    registry.wait_for(r"pin_set token=operator .* id='a' position=[0-9a-f]{16}")
    assert "s3cret" not in registry.log() + json.dumps([registry.get("/v1/groups/web"), registry.get("/v1/history")])


def test_any_bytes_can_be_pinned(registry):
    for key in "%00%FF", "a%2Fb", "x" * 300, "":
        assert mark(registry, f"pins/{key}", {"id": "a"}) == (200, None)
    assert sorted(key or "" for (key,) in marks(registry, "key")) == ["", "", "", "a/b"]
    assert mark(registry, "pins/%00%FF", method="DELETE") == (200, None)
    assert len(marks(registry)) == 3


def test_bad_requests_name_the_mistake(registry):
    for path, body, text in (
        ("members/a/weight", {"weight": 0}, "a drain takes"),
        ("members/a/weight", {"weight": 65536}, "1..65535"),
        ("members/a/weight", {"weight": "5"}, "weight is missing or invalid"),
        ("members/a/weight", None, '{"weight":500}'),
        ("members/a/weight", {"weight": 5, "id": "b"}, "id"),
        ("pins/k", {}, "id is missing"),
        ("pins/k", {"id": ""}, "id has 0 bytes"),
        ("rebalancing-off", {"why": "x"}, "why"),
    ):
        status, message = mark(registry, path, body)
        assert status == 400 and text in message, message
    assert "expected drain, weight, pin or rebalancing_off" in registry.get("/v1/marks?kind=x")["message"]
    for arguments, text in (
        (("weight", "web", "a"), "expected GROUP, ID and N"),
        (("weight", "web", "a", "0"), "regfast drain"),
        (("pin", "web", "k"), "expected GROUP, KEY and ID"),
        (("rebalancing", "web", "no"), "expected on or off"),
        (("weight", "registry-group", registry.id, "5"), "a registry cannot be marked"),
    ):
        assert text in registry.regfast(*arguments, code=2).stderr
    assert marks(registry) == []


def test_the_grpc_methods(registry):
    def call(method, request, reply, text):
        def protoc(option, data):
            return subprocess.run(
                ["protoc", f"-I{TOP}/net/api/grpc", option, "regfast.proto"],
                input=data,
                capture_output=True,
                check=True,
            ).stdout

        response = registry.request(
            "POST",
            f"/regfast.v1.Registry/{method}",
            protoc(f"--encode=regfast.v1.{request}", text.encode()),
            {"Content-Type": "application/proto"},
        )
        if response.status != 200:
            return json.loads(response.body)["code"]
        return re.sub(
            r"(_ms|position): \d+",
            r"\1: N",
            " ".join(protoc(f"--decode=regfast.v1.{reply}", response.body).decode().split()),
        )

    types = "MarkRequest", "DrainResponse"
    assert call("SetMark", *types, 'group: "web" kind: "weight" id: "a" weight: 5') == "confirmed: true"
    assert call("SetMark", *types, 'group: "web" kind: "pin" id: "b" key: "alice"') == "confirmed: true"
    assert call("SetMark", *types, 'group: "web" id: "a"') == "invalid_argument"
    assert (
        call("Marks", "MarksRequest", "MarksResponse", 'kind: "pin"')
        == 'marks { group: "web" kind: "pin" id: "b" position: N key: "alice" since_ms: N state: "active" }'
    )
    assert call("LiftMark", *types, 'group: "web" kind: "pin" key: "alice"') == "confirmed: true"
    assert marks(registry, "kind", "weight") == [("weight", 5)]


def test_a_put_that_replaces_an_instance_for_its_weight_gets_advice(registry):
    def advice(**fields):
        return json.loads(
            registry.request("PUT", "/v1/groups/web/members/d", {"addr": "d.test:80", **fields}).body
        ).get("message")

    assert (
        advice(instance=5, sequence=1)
        is advice(instance=5, sequence=2, weight=7)
        is advice(instance=6, sequence=1, weight=7)
        is None
    )
    assert "to change only the weight, use regfast weight" in advice(weight=500)
    assert advice(weight=600) is advice(weight=700, addr="e.test:80") is None


def test_they_are_refused_beside_a_go_registry(cluster, registry):
    registry.regfast("weight", "web", "b", "5")
    rpc = f"-rpc-addr=127.0.0.1:{cluster.reserve_port()}"
    cluster.serf(
        "old",
        rpc,
        "-tag=group=registry-group",
        "-tag=addr=127.0.0.1:1",
        f"-join={registry.gossip}",
    )
    registry.await_state("registry-group", "old", "alive")
    for command in ("weight", "web", "a", "5"), ("pin", "web", "alice", "a"), ("rebalancing", "web", "off"):
        until(
            lambda: (
                "need regfast on every registry, but a Go registry is alive"
                in registry.regfast(*command, "-force", code=None).stderr
            )
        )
    assert mark(registry, "members/b/weight", method="DELETE")[0] in (200, 202)
    assert weights(registry)["b"] == 1000
    run("serf", "tags", rpc, "-set", "peer-version=3")  # as if regfast had replaced it
    until(
        lambda: mark(registry, "members/a/weight", {"weight": 5, "force": True})[0] in (200, 202),
        "the Go registry has been replaced",
    )


@pytest.mark.data_dirs
@pytest.mark.full
@pytest.mark.parametrize(
    "path, body, groups",
    [("members/{}/drain", {}, 1), ("members/{}/weight", {"weight": 5}, 100), ("pins/{}", {"id": "a"}, 100)],
    ids=["drain", "weight", "pin"],
)
def test_marks_for_absent_members_leave_room_for_other_groups(cluster, path, body, groups):
    def force(number):
        return mark(registry, path.format(f"m{number}"), body | {"force": True}, group=f"hog-{number % groups}")

    registry = cluster.registry("-allow-leases")
    assert [put(registry, name) for name in "ab"] == [200] * 2
    count = 8000 if groups == 1 else 9000
    with concurrent.futures.ThreadPoolExecutor(32) as pool:
        assert {status for status, _ in pool.map(force, range(count))} == {200}
    status, message = force(count)
    assert status == 429 and "slots are reserved for" in message
    assert force(0)[0] == 200
    assert mark(registry, path.format("a"), body)[0] == 200
