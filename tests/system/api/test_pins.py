# SPDX-License-Identifier: MIT
"""What a pin does to each kind of lookup, and how the tools show pins and load. test_marks.py has the marks themselves."""

import json
import re

import pytest
from harness import until
from harness.dns import Dns
from harness.handover import GROUP, SECRET, post
from operations import KEYS, explain, instant, mark, marks, owners

HALF = "a" * 256  # every second point
KEY = KEYS[0]


def put(registry, name, **fields):
    body = {"addr": f"10.0.0.{ord(name)}:80", "instance": 1, "meta": {"zone": "y" if name == "c" else "x"}}
    registry.put("web", name, **body | fields)


def replicas(registry, query=""):
    return [owner["id"] for owner in registry.get(f"/v1/owners/web/{KEY}?n=3{query}")["owners"]]


def findings(registry, check):
    output = until(lambda: registry.regfast("doctor", "-json", "-wait", "0", code=None).stdout)
    return [finding for finding in json.loads(output)["findings"] if finding["check"] == check]


@pytest.fixture
def registry(cluster):
    """Its members a and b are in the zone x, and c is in the zone y."""
    registry = cluster.registry("-allow-leases", "-data-dir", cluster.memory_dir())
    for name in "abc":
        put(registry, name)
    return registry


@pytest.mark.both_backends
def test_a_pin_moves_only_its_key_and_only_while_its_member_is_in_the_ring(registry):
    plain, digest, (first, second, last) = (
        owners(registry),
        registry.get("/v1/groups/web")["digest"],
        replicas(registry),
    )
    registry.regfast("pin", "web", KEY, last)
    assert (owners(registry), replicas(registry)) == (plain | {KEY: last}, [last, first, second])
    assert registry.get(f"/v1/match/web/{KEY}?without={last}")["id"] == first
    assert registry.regfast("match", "web", KEY, "-next-owner").stdout.split()[-2] == last
    assert registry.request("GET", "/v1/route/web?header=key", headers={"key": KEY}).getheader("regfast-id") == last
    for fields in {"weight": 0}, {"healthy": False}:
        put(registry, last, **fields)
        assert (replicas(registry), marks(registry, "state")) == ([first, second], [("not_in_ring",)])
    put(registry, last, instance=2, weight=1)
    assert replicas(registry) == [last, first, second]
    put(registry, last, instance=2)
    registry.regfast("pin", "web", KEY, second)
    assert (owners(registry), marks(registry, "id")) == (plain | {KEY: second}, [(second,)])
    registry.regfast("unpin", "web", KEY)
    assert (owners(registry), registry.get("/v1/groups/web")["digest"]) == (plain, digest)


def test_a_pin_applies_only_in_the_zone_of_its_member(registry):
    def owner(zone):
        return registry.get(f"/v1/match/web/{KEY}?zone={zone}")["id"]

    for name in "ab":
        registry.regfast("pin", "web", KEY, name)
        assert (owner("x"), owner("y")) == (name, "c")


@pytest.mark.data_dirs
def test_dns_and_gossiping_members(cluster):
    dns = Dns(cluster, "-allow-leases")
    for number in 1, 2:
        dns.registry.service("web", f"m{number}", f"10.0.0.{number}:80")
    for number in 1, 2:
        dns.registry.regfast("pin", "web", "alice", f"m{number}")
        dns.registry.regfast("weight", "web", f"m{number}", "7")
        assert dns.short("alice.web.regfast") == [f"10.0.0.{number}"]
        assert dns.short("alice.web.regfast SRV")[0].startswith("0 7 80 ")


@pytest.mark.realtime  # a handover has a time limit
@pytest.mark.data_dirs
def test_the_exclusive_handover_moves_the_state_with_a_pin_and_a_weight(cluster):
    def add(key):
        name = registry.get(f"/v1/match/{GROUP}/{key}").get("id")
        response = name and post(addrs[name], f"/{key}")
        return name and response.status == 200 and response.text.split()

    registry = cluster.registry("-allow-leases")
    addrs = {name: f"{cluster.ip}:{cluster.reserve_port()}" for name in "ab"}
    for name, addr in addrs.items():
        cluster.start(
            cluster.build.dir / "examples/counter",
            name,
            addr,
            registry.addr,
            name=name,
            env={"HANDOVER_SECRET": SECRET},
        )
        until(lambda: registry.members(GROUP).get(name, {}).get("in_ring"), f"{name} is in the ring")
    keys = KEYS[:20]
    plain = {key: until(lambda: add(key))[0] for key in keys}
    key = next(key for key in keys if plain[key] == "a")
    steps = (
        (("pin", key, "b"), plain | {key: "b"}),
        (("weight", "b", "1"), dict.fromkeys(keys, "a") | {key: "b"}),
        (("unpin", key), dict.fromkeys(keys, "a")),
        (("unweight", "b"), plain),
    )
    for count, ((command, *arguments), expected) in enumerate(steps, 2):
        registry.regfast(command, GROUP, *arguments)
        assert {key: until(lambda: add(key)) for key in keys} == {
            key: [name, str(count)] for key, name in expected.items()
        }


def test_one_fencing_token_names_one_owner(cluster):
    def answer(registry):
        reply = registry.get(f"/v1/match/web/{KEY}")
        seen.add((reply.get("fencing_token"), reply.get("id")))
        return "fencing_token" in reply and (reply["fencing_token"], reply["id"])

    def await_owner(name, after):
        until(
            lambda: all([(each := answer(registry)) and each[0] > after and each[1] == name for registry in registries])
        )
        return answer(registries[0])[0]

    seen = set()
    etcd = cluster.etcd()
    etcd.put_all({f"regfast/members/web/{name}": {"Addr": "10.0.0.1:80"} for name in "ab"})
    registries = cluster.registries(2, "-etcd", etcd.urls, "-allow-leases")
    until(lambda: len(registries[0].members("web")) == 2)
    token, plain = until(lambda: answer(registries[0]))
    other = "b" if plain == "a" else "a"
    for path, body, method, owner in (
        (f"pins/{KEY}", {"id": other}, "PUT", other),
        (f"pins/{KEY}", {"id": plain}, "PUT", plain),
        (f"pins/{KEY}", None, "DELETE", plain),
        (f"members/{plain}/weight", {"weight": 1}, "PUT", other),
        (f"members/{plain}/weight", None, "DELETE", plain),
    ):
        until(lambda: mark(registries[1], path, body, method)[0] == 200)
        token = await_owner(owner, token)
    tokens = [token for token, _ in seen if token]
    assert len(tokens) == len(set(tokens)), seen


@pytest.mark.both_backends
def test_the_mark_on_a_group_returns_all_moved_keys(registry):
    plain = owners(registry)
    put(registry, "a", load=900, disabled_points=HALF)
    moved = owners(registry)
    registry.regfast("rebalancing", "web", "off")
    put(registry, "b", load=900, disabled_points=HALF)
    assert owners(registry) == plain != moved and registry.get("/v1/groups/web")["placement"] == "v2"
    put(registry, "b")
    registry.regfast("rebalancing", "web", "on")
    assert owners(registry) == moved
    changes = registry.get("/v1/groups/web/history")["changes"]
    assert [change["reason"] for change in changes if change["reason"].startswith("rebalancing")] == [
        "rebalancing_on",
        "rebalancing_off",
    ]


def test_the_history_has_the_marks(registry):
    first, _, last = replicas(registry)
    before = instant()
    registry.regfast("pin", "web", KEY, last)
    pinned = instant()
    for command in ("unpin", "web", KEY), ("weight", "web", last, "5"), ("unweight", "web", last):
        registry.regfast(*command)
    changes = registry.get("/v1/groups/web/history")["changes"]
    assert [change["reason"] for change in changes[:4]] == ["weight_lifted", "weight_set", "unpinned", "pinned"]
    for moment, owner in (before, first), (pinned, last):
        assert explain(registry, KEY, moment).stdout.startswith(f"{KEY} -> {owner} ")


def test_explain_says_why_a_key_is_not_at_its_plain_owner(registry):
    def explained(key):
        exception = json.loads(registry.regfast("explain", "web", key, "-json").stdout).get("exception")
        return exception and (exception["by"], exception["plain_owner"]["id"]), registry.regfast(
            "explain", "web", key
        ).stdout

    plain, (first, _, last) = owners(registry), replicas(registry)
    assert explained(KEY)[0] is None
    registry.regfast("pin", "web", KEY, last)
    exception, text = explained(KEY)
    assert exception == ("pin", first) and f"An operator has pinned the key. Its original owner is {first}." in text
    put(registry, last, weight=0)
    exception, text = explained(KEY)
    assert exception is None and f"pinned the key to {last}, which is not in the ring." in text
    put(registry, last, disabled_points=HALF)
    key = next(key for key, owner in owners(registry).items() if plain[key] == last != owner)
    exception, text = explained(key)
    assert exception == ("disabled_point", last) and re.search(
        rf"Its original owner {last} has disabled the point \d*[13579],", text
    )


def test_what_if_predicts_the_owners(registry):
    def predict(*options):
        keys = json.loads(
            registry.regfast("what-if", "web", "-json", *options, *(f"-key={key}" for key in KEYS[:30])).stdout
        )["keys"]
        assert {key["key"]: key["before"] for key in keys}.items() <= owners(registry).items()
        return {key["key"]: key["after"] for key in keys}

    first, _, last = replicas(registry)
    assert re.search(
        rf"(?m)^{KEY}\s+{first}\s+{last}$", registry.regfast("what-if", "web", f"-pin={KEY}={last}").stdout
    )
    for options, command in (
        ((f"-pin={KEY}={last}",), ("pin", "web", KEY, last)),
        ((f"-weight={last}=1",), ("weight", "web", last, "1")),
        ((f"-unpin={KEY}",), ("unpin", "web", KEY)),
    ):
        predicted = predict(*options)
        assert not predicted.items() <= owners(registry).items()
        registry.regfast(*command)
        assert len(predicted) == 30 and predicted.items() <= owners(registry).items()
    assert "no member 'z'" in registry.regfast("what-if", "web", "-pin=k=z", code=3).stderr
    assert "expected KEY=ID" in registry.regfast("what-if", "web", "-pin=k", code=2).stderr


def test_doctor_reports_a_pin_whose_member_is_gone(registry):
    registry.regfast("pin", "web", KEY, "a")
    assert findings(registry, "pins") == []
    assert registry.write("DELETE", "/v1/groups/web/members/a?instance=1").status == 200
    [finding] = findings(registry, "pins")
    assert "has a pin to 'a', which is gone" in finding["problem"]
    assert "pinned the key to a, which is gone" in registry.regfast("explain", "web", KEY).stdout
    assert "pinned" not in registry.regfast("explain", "web", "another key").stdout


def test_the_tools_show_the_load(registry):
    def metrics():
        return re.findall(r'(?m)^regfast_group_load\{group="web",kind="(\w+)"\} (\S+)$', registry.metrics())

    plain = registry.regfast("members", "web").stdout
    assert metrics() == [] and "mean_load" not in registry.get("/v1/groups/web")
    for name, load in {"a": 6000, "b": 6000, "c": 7200}.items():
        put(registry, name, load=load)
    assert findings(registry, "load") == []
    put(registry, "c", load=12000)
    rows = [row.split("\t") for row in registry.regfast("members", "web").stdout.splitlines()]
    assert [row[len(plain.splitlines()[0].split("\t")) :] for row in rows] == [
        ["6000", "1.00"],
        ["6000", "1.00"],
        ["12000", "2.00"],
    ]
    assert registry.get("/v1/groups/web")["mean_load"] == 6
    until(lambda: metrics() == [("largest", "12000.0"), ("mean", "6000.0")])
    [finding] = findings(registry, "load")
    assert "'c' has 2.00 times the mean" in finding["problem"] and "regfast pin" in finding["advice"]
    registry.regfast(*finding["command"].split()[1:])

    registry.regfast("pin", "web", KEY, "c")
    registry.regfast("weight", "web", "c", "1")
    assert findings(registry, "load") == []  # it is a dedicated host now


@pytest.mark.parametrize("others, key_load", [(12000, 0), (9000, 3000), (6000, 18000)])
def test_following_the_advice_on_load_ends_the_warning(registry, others, key_load):
    """The member "c" has one large key, and others whose load follows its weight."""

    def report(weight):
        left = others * weight // 1000
        for name in "a", "b":
            put(registry, name, load=6000 + (others - left) // 2)
        put(registry, "c", load=left + key_load, meta={"largest-key-percent": str(100 * key_load // (left + key_load))})

    report(1000)
    [finding] = findings(registry, "load")
    weight = re.search(r"weight to (\d+) with regfast weight", finding["advice"])[1]
    assert finding["severity"] == "warning" and ("Keep the key" in finding["advice"]) == (key_load > 0)
    assert "ignore load" in registry.regfast(*finding["command"].split()[1:]).stdout
    if key_load:
        registry.regfast("pin", "web", KEY, "c")
    registry.regfast("weight", "web", "c", weight)
    report(int(weight))
    assert findings(registry, "load") == []


def test_a_small_excess_and_an_idle_member_are_notices(registry):
    for name, load in {"a": 22, "b": 200, "c": 422}.items():
        put(registry, name, load=load)
    found = {
        (finding["severity"], re.search(r"\d\.\d\d", finding["problem"])[0]) for finding in findings(registry, "load")
    }
    assert found == {("notice", "2.11"), ("notice", "0.11")}


def test_the_state_of_each_member_is_listed(registry):
    put(registry, "a", load=900, meta={"rebalancing-state": "hold", "largest-key-percent": "40"})
    put(registry, "b", load=300)
    expected = ["900\t1.50\t40 %\thold", "300\t0.50\t-\tpassive", "-\t-\t-\texcluded"]
    for command in "members", "rebalancing":
        assert [row.split("\t")[-4:] for row in registry.regfast(command, "web").stdout.splitlines()] == [
            row.split("\t") for row in expected
        ]
    registry.regfast("rebalancing", "web", "off")
    listed = json.loads(registry.regfast("rebalancing", "web", "-json").stdout)
    assert len(listed["marks"]) == 1 and [member["rebalancing"] for member in listed["members"]] == ["off"] * 3
