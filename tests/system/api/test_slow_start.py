# SPDX-License-Identifier: MIT
"""-slow-start and -zone of `regfast run` and `regfast register`. The conformance suite has the libraries' rules."""

import itertools
import json
import sys

import pytest
from harness import until
from harness.cluster import override

pytestmark = pytest.mark.realtime  # a member that gets no list within 5 s takes its full weight
each_method = pytest.mark.parametrize("method", ["gossip", "lease"])

OPTIONS = "-allow-leases", "-workers", "1"
KEYS = [f"key-{number}" for number in range(1000)]


@pytest.fixture
def registry(cluster):
    return cluster.registry(*OPTIONS, "-data-dir", cluster.memory_dir())


def put(registry, *names, **fields):
    for name in names:
        registry.put("web", name, f"{name}:80", **fields)
    until(lambda: weights(registry).keys() >= set(names), "they are in the ring")


def start(registry, method, name, duration, *options, env=None):
    cluster = registry.cluster
    way = (
        ("-lease", "-registries", registry.addr)
        if method == "lease"
        else ("-bind", f"{cluster.ip}:0", "-registries", registry.gossip)
    )
    return cluster.start(
        cluster.build.regfast,
        "register",
        "-group",
        "web",
        "-id",
        name,
        "-addr",
        "127.0.0.1:1",
        *way,
        "-slow-start",
        duration,
        *override(("-check", "none"), options),
        env=env,
    )


def weights(registry):
    return {name: member["weight"] for name, member in registry.members("web").items() if member.get("in_ring")}


def first_weight(registry, name):
    return until(lambda: weights(registry).get(name), f"{name} is in the ring")


def assert_keys_move_only_to_the_new_member(registry, method, placement, weight):
    def look():
        seen.append(weights(registry).get("new", 0))
        reply = json.loads(registry.request("POST", "/v1/match/web", {"keys": KEYS}).body)
        owners.append([owner["id"] for owner in reply["owners"]])
        return seen[-1] == weight

    seen, owners = [], []
    put(registry, "a", "b", "c", placement=placement, weight=weight)
    look()
    start(registry, method, "new", "3s", "-placement", placement, "-weight", weight)
    until(look, "it has its full weight")
    assert seen == sorted(seen) and {0, weight} < set(seen) <= {-(-weight * step // 10) for step in range(11)}
    assert {new for before, after in itertools.pairwise(owners) for old, new in zip(before, after) if old != new} == {
        "new"
    }


@pytest.mark.both_backends
@pytest.mark.parametrize("placement, weight", [("v2", 2500), ("nginx", 3)])
def test_keys_move_only_to_a_leased_member(registry, placement, weight):
    assert_keys_move_only_to_the_new_member(registry, "lease", placement, weight)


@pytest.mark.parametrize("placement, weight", [("crc32", 1000), ("haproxy", 10), ("uhashring", 2), ("ketama_plain", 4)])
def test_keys_move_only_to_a_gossiping_member(registry, placement, weight):
    assert_keys_move_only_to_the_new_member(registry, "gossip", placement, weight)


@each_method
@pytest.mark.parametrize("placement, other, default", [("v2", 10000, 1000), ("crc32", 1000, 10000)])
def test_it_leads_to_the_default_of_the_placement(cluster, method, placement, other, default):
    def look():
        seen.append(weights(registry).get("new", 0))
        return seen[-1] == default

    seen = []
    registry = cluster.registry(*OPTIONS, "-placement", placement)
    put(registry, "a", weight=other)
    start(registry, method, "new", "3s")
    until(look, "it has its full weight")
    assert seen == sorted(seen) and {0, default} < set(seen) <= set(range(0, default + 1, default // 10))


@each_method
def test_it_leads_to_the_weight_that_an_operator_has_set(registry, method):
    def look():
        seen.append(weights(registry).get("new", 0))
        return seen[-1] == 5000

    seen = []
    put(registry, "a")
    registry.regfast("weight", "web", "new", "5000", "-force")
    start(registry, method, "new", "3s", "-meta", "rack=7")
    until(look, "it has its full weight")
    assert seen == sorted(seen) and set(seen) - {0, 5000} and set(seen) <= set(range(0, 5001, 500))
    assert registry.members("web")["new"]["meta"] == {"rack": "7"}


@pytest.mark.threads
@each_method
def test_a_default_weight_is_a_default_again_afterwards(registry, method):
    put(registry, "a")
    start(registry, method, "new", "500ms")
    until(lambda: weights(registry).get("new") == 1000)
    for name in "bcd":
        registry.service("web", name, f"{name}:80", "-placement", "nginx")
    until(lambda: weights(registry)["new"] == 1, "it has the default of the new placement")


@each_method
def test_half_of_a_group_has_its_full_weight_after_a_common_start_and_a_rolling_restart(registry, method):
    def await_balance():
        until(
            lambda: len(now := weights(registry)) == len(members) and 2 * list(now.values()).count(1000) >= len(members)
        )

    members = {
        f"m{number}": start(registry, method, f"m{number}", "1h") for number in range(10 if method == "lease" else 3)
    }
    await_balance()
    for name in members:
        members[name].stop()
        until(lambda: name not in weights(registry))
        members[name] = start(registry, method, name, "1h")
        assert first_weight(registry, name) == 100
    await_balance()


@each_method
@pytest.mark.parametrize("others, weight", [("", 2000), ("ab", 200)], ids=["sole", "among-others"])
def test_a_successor_with_the_same_id(registry, method, others, weight):
    put(registry, *others)
    old = start(registry, method, "m", "0s")
    assert first_weight(registry, "m") == 1000
    new = start(registry, method, "m", "1h", "-weight", 2000)
    if method == "gossip":
        new.wait_for("another member has this id")
        old.terminate()
    until(lambda: weights(registry).get("m") == weight)


@pytest.mark.threads
@each_method
def test_a_service_that_restarts_under_register_starts_slowly_again(cluster, registry, method):
    put(registry, "a", "b")
    running = cluster.dir / "running"
    running.touch()
    start(registry, method, "new", "3s", "-check", f"test -e {running}", "-check-interval", "100ms")
    until(lambda: weights(registry).get("new") == 1000)
    running.unlink()
    until(lambda: "new" not in weights(registry))
    running.touch()
    assert first_weight(registry, "new") < 1000
    until(lambda: weights(registry).get("new") == 1000)


def test_it_is_off_beside_a_go_registry(cluster):
    registry = cluster.registry(*OPTIONS, "-placement", "crc32")
    registry.service("web", "a", "a:80")
    start(registry, "gossip", "early", "45s")
    assert first_weight(registry, "early") < 10000
    cluster.serf(
        "go", "-tag=group=registry-group", "-tag=addr=127.0.0.1:1", "-tag=replicas=10000", "-join", registry.gossip
    )
    until(lambda: weights(registry)["early"] == 10000)
    start(registry, "gossip", "late", "1h").wait_for("joined group")
    assert first_weight(registry, "late") == 10000


@each_method
def test_a_group_with_an_unsuitable_placement_is_refused(registry, method):
    registry.service("web", "a", "a:80", "-placement", "ketama")
    member = start(registry, method, "new", "1m", "-weight", 10)
    assert member.wait() == 2 and "slow start with placement ketama" in member.log()


def test_a_token_that_cannot_read_is_refused(cluster):
    secure = cluster.secure()
    secure.add("blind", "register:web")
    registry = cluster.registry(*secure.options)
    member = start(registry, "lease", "new", "1m", env=secure.variables("blind"))
    assert (
        member.wait() == 5
        and "slow start must read the group" in member.log()
        and "lacks the grant read" in member.log()
    )
    assert not registry.members("web")


def test_invalid_options_are_refused_before_the_program_starts(cluster):
    for options, message in {
        "-placement ketama:fnv1a_64 -weight 10": "each step would move keys",
        "-weight 1": "no lower weight",
        "-placement ring_hash -weight 10": "each step would move keys",
        "-placement nginx": "no lower weight",
        "-zone a -meta zone=b": "zone",
    }.items():
        result = cluster.regfast(
            "run", "-group", "web", "-port", 1, "-slow-start", "1m", *options.split(), "--", "echo", "ran", code=2
        )
        assert message in result.stderr and not result.stdout


def test_run_with_a_zone(cluster, registry):
    put(registry, "a", meta={"zone": "eu-1"})
    port = cluster.reserve_port()
    run = cluster.start(
        cluster.build.regfast,
        "run",
        "-lease",
        "-registries",
        registry.addr,
        "-group",
        "web",
        "-id",
        "new",
        "-addr",
        f"127.0.0.1:{port}",
        "-drain",
        "10ms",
        "-slow-start",
        "1h",
        "-zone",
        "eu-2",
        "-meta",
        "rack=1",
        "--",
        sys.executable,
        "-m",
        "http.server",
        "-b",
        "127.0.0.1",
        port,
    )
    assert first_weight(registry, "new") == 100
    listed = json.loads(registry.regfast("members", "web", "-zone", "eu-2", "-json").stdout)["members"]
    assert [(member["id"], member["meta"]) for member in listed] == [
        ("new", {"rack": "1", "slow-start-percent": "10", "zone": "eu-2"})
    ]
    run.terminate()
    assert run.wait() == 143
    registry.await_state("web", "new", "left")
