# SPDX-License-Identifier: MIT
"""A member's metadata, source, reason and time, from its registration to each way of reading them."""

import json
import socket
import time
from datetime import datetime

import pytest
from channels import V1
from harness import need, run, until
from harness.gossip import pack


@pytest.fixture
def registry(cluster):
    registry = cluster.registry("-allow-leases", "-dns", f"{cluster.ip}:5353")
    registry.await_alive(registry.id)
    return registry


def member(registry, group="web", name="a"):
    return registry.get(f"/v1/groups/{group}/members/{name}?shares=true")


def await_reason(registry, reason):
    return until(lambda: (found := member(registry)).get("reason") == reason and found, f"the reason is {reason}")


@pytest.mark.parametrize(
    "metas, code, message",
    [
        (["zone"], 2, "-meta 'zone': expected KEY=VALUE"),
        (["a=1", "a=2"], 2, "-meta: key 'a' is given twice"),
        (["addr=h:1"], 2, "key 'addr' is a reserved gossip tag"),
        (["a=" + "x" * 450], 1, "shorten it, or register by lease"),
    ],
)
def test_invalid_metadata_is_refused(cluster, metas, code, message):
    options = [word for meta in metas for word in ("-meta", meta)]
    assert (
        message
        in cluster.regfast(
            "register",
            "-check",
            "none",
            "-group",
            "web",
            "-id",
            "a",
            "-addr",
            "h:1",
            "-registries",
            "127.0.0.1:1",
            *options,
            code=code,
        ).stderr
    )


def test_a_gossiping_member_shows_why_it_has_its_state(cluster, registry):
    flag = cluster.dir / "healthy"
    began = time.time()
    service = registry.service(
        "web",
        "a",
        "10.0.0.1:80",
        "-meta",
        "zone=eu 1",
        "-meta",
        "café=a=b",
        "-check",
        f"test -e {flag} || exit 7",
        "-check-interval",
        "1s",
    )
    failed = until(lambda: "7" in (found := member(registry)).get("output", "") and found, "the output is shown")
    assert (failed["reason"], failed["source"], failed["meta"]) == (
        "check_failed",
        "gossip",
        {"café": "a=b", "zone": "eu 1"},
    )
    assert began - 1 <= datetime.fromisoformat(failed["since"]).timestamp() <= time.time() + 1
    failed.pop("share")
    assert failed["failure"] == "never_passed"
    assert json.loads(registry.regfast("members", "web", "-json").stdout)["members"] == [failed]
    assert registry.regfast("members", "web").stdout.endswith(
        f"\tcheck_failed: {failed['output']}\t{failed['since']}\tgossip\tcafé=a=b,zone=eu 1\n"
    )

    flag.touch()
    recovered = await_reason(registry, "recovered")
    assert "output" not in recovered and recovered["since"] > failed["since"]
    service.stop()
    assert await_reason(registry, "stopped")["meta"] == failed["meta"]


def test_a_member_that_changes_its_tags_leaves_its_old_group(cluster, registry):
    sink = cluster.enter(socket.socket(type=socket.SOCK_DGRAM))
    sink.bind((cluster.ip, 0))
    port = sink.getsockname()[1]

    def announce(incarnation, tags):
        node = {
            "Name": "a",
            "Addr": socket.inet_aton(cluster.ip),
            "Port": port,
            "Meta": b"\xff" + pack(tags),
            "Incarnation": incarnation,
            "State": 0,
            "Vsn": bytes([1, 5, 2, 2, 5, 4]),
        }
        with socket.create_connection(registry.gossip.split(":")) as stream:
            stream.sendall(b"\x06" + pack({"Nodes": 1, "UserStateLen": 0}) + pack(node))
            while stream.recv(65536):
                pass

    def groups():
        return {group["name"] for group in registry.get("/v1/groups")["groups"]} - {"registry-group"}

    announce(100, {"group": "web", "addr": "h:1", "role": "x", "a=b": "skipped", "c": "\t"})
    assert until(lambda: member(registry).get("meta"), "it is listed") == {"role": "x"}
    announce(200, {"group": "db", "addr": "h:1"})
    until(lambda: groups() == {"db"}, "it has moved")
    announce(300, {"addr": "h:1"})
    until(lambda: groups() == set(), "it is gone")


def test_one_id_is_in_several_groups(cluster, registry):
    need("dig")
    addrs = {"web": "10.0.0.1", "db": "10.0.0.2"}
    for group, ip in addrs.items():
        body = {"addr": f"{ip}:80", "ttl": 600, "instance": 7, "meta": {"in": group, "pad": "x" * 4000}}
        assert registry.request("PUT", f"/v1/groups/{group}/members/a", json.dumps(body)).status == 200
    for group, ip in addrs.items():
        found = until(lambda: "id" in (found := member(registry, group)) and found, f"it is in {group}")
        assert (found["source"], found["ttl"], found["instance"], found["meta"]["in"]) == ("lease", 600, 7, group)
        assert registry.get(f"/v1/explain/{group}/k")["owner"] == found
        found.pop("share")
        assert json.loads(registry.regfast("members", group, "-json").stdout)["members"] == [found]
        for name in (
            f"{group}.regfast",
            run("dig", "+short", "-p", "5353", f"@{cluster.ip}", f"{group}.regfast", "SRV").stdout.split()[-1],
        ):
            assert run("dig", "+short", "-p", "5353", f"@{cluster.ip}", name).stdout == ip + "\n"
    assert registry.request("DELETE", "/v1/groups/web/members/a?instance=7").status == 200
    assert await_reason(registry, "stopped")["state"] == "left"
    assert registry.states("db") == {"a": "alive"}
    assert [
        (change["group"], change["reason"]) for change in registry.get("/v1/history")["changes"] if change["id"] == "a"
    ] == [("web", "stopped"), ("db", "registered"), ("web", "registered")]


def test_grpc_names_the_kind_of_a_handover_problem(cluster, clients, registry):
    channel = clients.channel(cluster, "grpcio", registry.addr)
    for name, meta in ("a", {"exclusive-problem": "busy: a request does not end"}), ("b", {}):
        registry.write("PUT", f"/v1/groups/web/members/{name}", {"addr": "h:80", "ttl": 600, "meta": meta})
    members = channel.ask(V1 + "Members", {"group": "web"})["members"]
    assert [each.get("handover_problem") for each in members] == ["stuck_move", None]
