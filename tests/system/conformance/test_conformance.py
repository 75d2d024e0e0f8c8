# SPDX-License-Identifier: MIT
"""What every client library must do, against real registries: see docs/internals/conformance.md."""

import codecs
import contextlib
import re
import select
import shutil
import socketserver
import ssl
import threading
import time
from collections import Counter
from urllib.parse import quote

import pytest
from harness import run, until, until_equal
from harness.placements import vectors
from scenarios import (
    CLOSED,
    KEY,
    NO_HANDOVER,
    NO_SLOW_START,
    OPTIONS,
    OTHER_CLOSED,
    SAMPLE,
    await_mark,
    await_member,
    connected,
    joined,
    keys_of,
    owners,
    put,
    watching,
)


@pytest.fixture
def registry(cluster):
    return cluster.registry(*OPTIONS)


def listed(*names, token=0):
    """A driver's reply for members of put()."""
    return " ".join([str(token), *(f"{name}=h:80" for name in names)])


# ---- lookups ----


@pytest.mark.parametrize("placement", ["v2", "crc32"])
def test_vectors(start, registry, placement):
    rings = []
    for number, (weights, answers) in enumerate(vectors(placement)):
        for name, weight in weights.items():
            put(registry, name, f"ring-{number}", weight=weight, placement=placement)
        driver = watching(start(registry, group=f"ring-{number}"))
        cases = [(key.encode(), names[:count]) for key, names in answers.items() for count in {1, len(names)}]
        for key, names in cases:
            assert driver.ask("remote", len(names), key) == "current " + listed(*names), (weights, key)
        rings.append((driver, cases))
    assert rings
    registry.kill()  # so the library must compute the answers itself
    for driver, cases in rings:
        for key, names in cases:
            assert driver.ask("local", len(names), key) == listed(*names), key


def test_a_copy_agrees_with_the_registry_after_each_kind_of_change(start, registry):
    def change(names, **fields):
        for name in names:
            version = registry.get("/v1/groups/web").get("version")
            put(registry, name, **fields)
            until(lambda: registry.get("/v1/groups/web")["version"] != version)
        for key in b"\xff\0\xfe", b"k" * 1000, *SAMPLE[:10]:
            until(
                lambda: driver.ask("local", 16, key) == listed(*owners(registry, key, 16)), f"both agree after {fields}"
            )

    put(registry, "a")
    driver = watching(start(registry))
    change("bcé")
    change("b", weight=2500)
    change("c", weight=1)
    change("a", weight=0)
    change("b", healthy=False)
    change("cé", healthy=False)  # panic mode
    for placement in "crc32", "nginx", "v2":
        change("abcé", placement=placement, meta={"step": placement})
    for name in "abcé":
        registry.request("DELETE", f"/v1/groups/web/members/{quote(name)}")
    driver.reaches("error not_found", "local", 1, KEY)
    assert driver.ask("remote", 1, KEY) == "error not_found"


def test_a_snapshot_of_several_pages(start, registry):
    for number in range(40):
        put(registry, f"m{number}", meta={f"key{i}": "v" * 240 for i in range(16)})
    assert watching(start(registry)).ask("local", 16, KEY) == listed(*owners(registry, KEY, 16))


@pytest.mark.parametrize(
    "placement, fields",
    [("v2", {"meta": {f"key{i}": "v" * 240 for i in range(16)}}), ("crc32", {"weight": 2000})],
    ids=["members", "ring"],
)
def test_a_group_above_the_budget_is_refused_until_it_shrinks(start, registry, placement, fields):
    names = [f"m{number}" for number in range(20)]
    put(registry, "a", placement=placement, weight=10)
    driver = watching(start(registry, env={"RF_MAX_COPY_MEMORY": "60000"}))
    for name in names:
        put(registry, name, placement=placement, **fields)
    put(registry, "a", placement=placement, weight=10, addr="new:80")
    until(lambda: driver.ask("status") == "stale")
    driver.reaches("current " + listed(*owners(registry, KEY, 1)), "remote", 1, KEY)
    time.sleep(1)  # it tries again
    assert "a=h:80" in driver.ask("local", 16, KEY) and driver.ask("status") == "stale"
    for name in names:
        put(registry, name, placement=placement, weight=0)
    driver.reaches("0 a=new:80", "local", 16, KEY)
    driver.reaches("current", "status")


def test_ownership_and_its_events(start, registry):
    def await_moves(expected):
        seen = set()
        until(lambda: seen.update(driver.ask("moves").split()) or seen >= expected, "the moves are reported")
        assert seen == expected

    put(registry, "a")
    driver = watching(start(registry))
    driver.do("track", "a")
    await_moves({f"+{key.hex()}" for key in SAMPLE})
    put(registry, "b")
    moved = keys_of(registry, "b")
    await_moves({f"-{key}" for key in moved})
    for weight, reply in (0, "mine current"), (1000, "other current"):
        put(registry, "b", weight=weight)
        driver.reaches(reply, "owns", "a", min(moved))
    await_moves({sign + key for key in moved for sign in "+-"})  # although the ring is as it was


def test_answers_have_the_fencing_token(start, cluster, shared_etcd):
    registry = cluster.registry(*OPTIONS, "-etcd", shared_etcd.urls, "-etcd-prefix", cluster.ip)
    registry.wait_for("source_state=current source=etcd")
    put(registry, "a")
    driver = watching(start(registry))
    for name in "bc":
        put(registry, name)
        token = until(lambda: registry.get("/v1/groups/web").get("fencing_token"))
        for count in 1, 3:
            expected = listed(*owners(registry, KEY, count), token=token)
            driver.reaches(expected, "local", count, KEY)
            assert driver.ask("remote", count, KEY) == f"current {expected}"
    for place in "local", "remote":
        assert driver.ask("across", place, 3, KEY) == expected
        for options in (1, ""), (0, "x"):
            assert driver.ask("choose", place, *options, KEY) == listed(*owners(registry, KEY, 1)) + " owner"


# ---- zones and hot keys ----


@pytest.mark.parametrize("placement", ["v2", "crc32", "nginx"])
def test_zones(start, registry, placement):
    def check(**changes):
        for name, zone in changes.items():
            zones[name] = zone
            put(registry, name, placement=placement, weight=1 + 40 * (name != "f"), meta={"zone": zone} if zone else {})
        for key in SAMPLE[:12]:
            order = owners(registry, key, 16)
            across = sorted(order, key=lambda name: [each for each in order if zones[each] == zones[name]].index(name))
            for place in "local", "remote":
                driver.reaches(listed(*across[: key[0] + 1]), "across", place, key[0] + 1, key)
                for zone in "xyz":
                    owner = next((name for name in order if zones[name] == zone), order[0])
                    driver.reaches(f"{listed(owner)} owner {zones[owner]}".strip(), "choose", place, 0, zone, key)

    zones = {}
    put(registry, "a", placement=placement, weight=41)
    driver = watching(start(registry))
    check(a="x", b="x", c="x", d="y", e="y", f="z", g="", h="")
    check(f="y", a="")  # the ring stays the same, and the zone z is lost


@pytest.mark.parametrize("place", ["local", "remote"])
def test_hot_keys(start, registry, place):
    def shares(zone, key, cost=1):
        """Sends the hot key among cold ones. Returns each member's share of the costs."""
        loads = Counter()
        for _ in range(250):
            for each, each_cost in (key, cost), (next(cold), 1):
                _, member, kind, _ = driver.ask("choose", place, each_cost, zone, each).split()
                assert kind == "owner" or each == key
                loads[member[0]] += each_cost
        return {name: load / loads.total() for name, load in loads.items()}

    cold = (b"cold-%d" % number for number in range(10000))
    for name, weight, zone in ("a", 1000, "x"), ("b", 3000, "x"), ("c", 2000, "y"), ("d", 2000, "y"):
        put(registry, name, weight=weight, meta={"zone": zone})
    driver = watching(start(registry))
    assert shares("x", KEY) == pytest.approx({"a": 0.25, "b": 0.75}, abs=0.06)
    for key, cost in (KEY, 1), (b"bob", 200):
        assert shares("", key, cost) == pytest.approx({"a": 0.125, "b": 0.375, "c": 0.25, "d": 0.25}, abs=0.06)
    assert all(" owner " in driver.ask("choose", place, 1, "", KEY) for _ in range(8))  # it is cheap beside bob
    put(registry, "e", weight=4000, meta={"zone": "x"})
    until(lambda: "e=" in driver.ask("local", 16, KEY))
    assert shares("x", KEY) == pytest.approx({"a": 0.125, "b": 0.375, "e": 0.5}, abs=0.06)


# ---- failures of registries ----


@pytest.mark.parametrize("fault", ["stop", "kill", "pause"])
@pytest.mark.realtime  # a call has 3 s to find the next registry
def test_failover(start, cluster, fault):
    """Only the first registry is given, so the library must also have learned the others."""
    first, second, _ = connected(cluster, 3)
    driver = watching(joined(start(first), addr="h:80", ttl=10))
    driver.reaches("current " + listed("a"), "remote", 1, KEY)
    await_member(second, "a", state="alive")
    if fault == "pause":
        cluster.enter(first.paused())
    else:
        getattr(first, fault)()
    assert driver.ask("remote", 1, KEY).endswith(listed("a"))
    driver.do("weight", 2000)
    await_member(second, "a", weight=2000)
    put(second, "b")
    driver.reaches(listed(*owners(second, KEY, 2)), "local", 2, KEY)
    assert all(
        change["after"]["in_ring"] for change in second.get("/v1/groups/web/history")["changes"] if change["id"] == "a"
    )


def test_without_discovery_nothing_reaches_an_advertised_address(start, cluster, registry):
    """That address leads to another cluster."""
    given = cluster.registry(*OPTIONS, "-advertise", registry.addr)
    put(registry, "foreign")
    put(given, "old")
    driver = watching(joined(start(given, env={"RF_NO_DISCOVERY": "1"}), addr="h:80", ttl=2, slow_start=3600))
    given.kill()
    driver.reaches("lost", "state")
    driver.reaches("stale", "status")
    assert driver.ask("remote", 1, KEY) == "error unavailable"
    assert list(registry.members("web")) == ["foreign"]


class DyingPort(socketserver.BaseRequestHandler):
    """Relays to a registry, but ends each connection that asks for the key "last"."""

    def handle(self):
        with contextlib.suppress(OSError), self.server.registry.connect() as upstream:
            others = {self.request: upstream, upstream: self.request}
            while (data := (ready := select.select(others, [], [])[0][0]).recv(65536)) and b"last" not in data:
                others[ready].sendall(data)


def test_failover_while_the_port_of_a_killed_registry_still_accepts(start, cluster, registry):
    put(registry, "a")
    relay = cluster.enter(socketserver.ThreadingTCPServer((cluster.ip, 0), DyingPort))
    relay.registry, relay.daemon_threads, relay.addr = registry, True, "%s:%d" % relay.server_address
    threading.Thread(target=relay.serve_forever, daemon=True).start()
    cluster.defer(relay.shutdown)
    driver = start(relay)
    for key in *SAMPLE, b"last":  # meanwhile the library learns the registry's own address
        assert driver.ask("remote", 1, key) == "current " + listed("a")


def test_a_copy_outlives_its_registry_and_follows_the_next_one(start, registry):
    put(registry, "a")
    driver = watching(start(registry))
    with registry.paused():
        driver.reaches("stale", "status")
        assert driver.ask("owns", "a", KEY) == "mine unsure"
    driver.reaches("mine current", "owns", "a", KEY)
    registry.kill()
    assert driver.ask("remote", 1, KEY) == "error unavailable"
    assert driver.ask("local", 1, KEY) == listed("a")
    put(registry.again(), "b")
    driver.reaches(listed("b"), "local", 2, KEY)


@pytest.mark.realtime  # the pause must end within the heartbeat timeout
def test_a_paused_client_does_not_trust_its_copy(start, registry):
    put(registry, "a")
    driver = watching(start(registry))
    driver.reaches("mine current", "owns", "a", KEY)
    with driver.paused():
        put(registry, "a", weight=2000)  # this update waits in the socket, and confirms nothing
        time.sleep(1.5)
        registry.kill()
    for _ in range(20):
        assert driver.ask("owns", "a", KEY) == "mine unsure"


@pytest.mark.realtime  # the first answer must come from the best registry
def test_current_is_preferred_to_alone_and_alone_to_stale(start, cluster, registry):
    """The registries do not know one another, and each lists a member that is named after its state."""
    stale, alone = (cluster.registry(*OPTIONS, "-cluster-size", 3) for _ in range(2))
    put(stale, "stale")
    put(registry, "current")
    start(alone).do("register", "alone", "h:80", 3, NO_HANDOVER, NO_SLOW_START)
    await_member(alone, "alone", state="alive")
    await_mark(alone, "alone")
    await_mark(stale, "1")
    for best, *registries in (
        ("stale", stale),
        ("alone", stale, alone),
        ("alone", alone, stale),
        ("current", stale, alone, registry),
    ):
        assert start(*registries).ask("remote", 1, KEY) == f"{best} {listed(best)}"
        driver = watching(start(*registries))
        driver.reaches(best, "status")
        driver.reaches("mine current" if best == "current" else "mine unsure", "owns", best, KEY)


# ---- leases ----


def test_health_drain_and_leave(start, registry):
    driver = joined(start(registry))
    await_member(registry, "a", addr=CLOSED, state="alive", ttl=30, weight=1000)
    for words, fields in (
        (("healthy", 0), {"health": "unhealthy"}),
        (("healthy", 1), {"health": "healthy"}),
        (("weight", 0), {"state": "draining"}),
        (("weight", 7), {"state": "alive", "weight": 7}),
        (("leave",), {"state": "left", "reason": "stopped"}),
    ):
        driver.do(*words)
        await_member(registry, "a", **fields)
    assert driver.ask("state") == "left"


def test_a_crash_is_noticed_before_the_ttl(start, registry):
    joined(start(registry), ttl=3600).kill()
    await_member(registry, "a", state="failed", reason="crashed")


def test_a_lost_lease_is_reported_and_regained(start, registry):
    driver = joined(start(registry), ttl=2)
    driver.do("weight", 7)
    with driver.paused():
        await_member(registry, "a", state="failed", reason="expired")
    await_member(registry, "a", state="alive")
    registry.kill()
    driver.reaches("lost", "state")
    await_member(registry.again(), "a", state="alive", weight=7)
    driver.reaches("joined", "state")


@pytest.mark.realtime  # the faults must fall between two renewals
def test_the_end_of_a_partition_revives_no_dead_or_frozen_member(start, cluster):
    """The kernel retransmits an unacknowledged renewal even if its process no longer runs."""

    def unacknowledged():
        return re.findall(r"(?m)^(?:ESTAB|FIN-WAIT-1) +\d+ +[1-9]", host.run("ss", "-tnH").stdout)

    host, registry = cluster.host(), cluster.registry(*OPTIONS, host=cluster.host())
    dead, frozen = (joined(start(registry, host=host), name, ttl=3) for name in ("dead", "frozen"))
    with contextlib.ExitStack() as pause:
        with cluster.partition(host):
            time.sleep(2)  # both members send a renewal every second
            dead.kill()
            pause.enter_context(frozen.paused())
            time.sleep(6)  # longer than a renewal may be retransmitted
        until(lambda: not unacknowledged(), "the renewals are delivered or discarded")
        time.sleep(0.5)
        assert {member["state"] for member in registry.members("web").values()} == {"failed"}
    await_member(registry, "frozen", state="alive")


def test_a_replaced_instance_is_the_standby(start, registry):
    old = joined(start(registry), ttl=3)
    new = joined(start(registry), addr=OTHER_CLOSED)
    old.reaches("waiting", "state")
    await_member(registry, "a", addr=OTHER_CLOSED, state="alive")
    new.do("leave")
    old.reaches("joined", "state")
    await_member(registry, "a", addr=CLOSED, state="alive")


def test_a_replaced_instance_leaves_without_harm(start, registry):
    old = joined(start(registry))
    joined(start(registry), addr=OTHER_CLOSED)
    old.do("leave")
    put(registry, "later")
    assert {"addr": OTHER_CLOSED, "state": "alive"}.items() <= registry.members("web")["a"].items()


def test_a_deleted_instance_ends(start, registry):
    driver = joined(start(registry), ttl=3)
    await_member(registry, "a", state="alive")
    registry.request("DELETE", f"/v1/groups/web/members/a?instance={registry.members('web')['a']['instance']}")
    driver.reaches("left", "state")
    await_member(registry, "a", state="left")


# ---- TLS and tokens ----


@pytest.fixture
def secured(cluster):
    """A registry with the tokens "old" and "new" for the group web."""
    secure = cluster.secure()
    for name in "old", "new":
        secure.add(name, "read:web", "register:web")
    return cluster.registry(*secure.options, *OPTIONS[1:])


def test_refusals(start, cluster, secured, registry):
    access = secured.secure.variables("old")
    for error, driver in (
        ("denied", start(secured, group="db", env=access)),
        ("unauthenticated", start(secured, env=access | {"REGFAST_TOKEN_FILE": None})),
        ("tls", start(secured, env=access | {"REGFAST_CA": cluster.secure(name="other").ca})),
        ("tls", start(secured, env=access | {"REGFAST_SERVER_NAME": "other.example"})),
        ("tls", start(registry, env=access)),
    ):
        assert driver.ask("remote", 1, KEY) == driver.ask("watch") == f"error {error}"
    put(secured, "a")
    assert start(registry, secured, env=access).ask("remote", 1, KEY) == "current " + listed("a")


@pytest.mark.realtime  # it counts the connections within a fixed time
def test_repeated_refusals_cause_few_connections(start, secured):
    driver = start(secured, group="db", env=secured.secure.variables("old"))
    before, end = secured.info()["connections_accepted"], time.monotonic() + 1.5
    while time.monotonic() < end:
        assert driver.ask("remote", 1, KEY) == "error denied"
        time.sleep(0.02)
    assert secured.info()["connections_accepted"] - before <= 6


def test_a_member_recovers_from_a_weight_above_its_quota(start, secured):
    secured.secure.add("small", "register:web", "points=5000")
    secured.reload()
    driver = joined(start(secured, env=secured.secure.variables("small")))
    driver.ask("weight", 6000)  # a library that waits for the registry reports an error
    driver.do("weight", 2000)
    await_member(secured, "a", state="alive", weight=2000)


@pytest.mark.realtime  # a member that gets no CPU for its TTL loses its lease
@pytest.mark.parametrize("has_frozen_peer", [False, True], ids=["alone", "beside-a-frozen-registry"])
def test_a_member_keeps_its_keys_while_its_quota_refuses_a_weight(start, cluster, has_frozen_peer):
    secure = cluster.secure()
    secure.add("small", "register:web", "points=5000")
    registries = cluster.registries(3 if has_frozen_peer else 1, *secure.options, *OPTIONS[1:])
    registry = registries[0]
    until(lambda: registry.info()["registries_connected"] == len(registries), "it has its streams")
    driver = joined(start(registry, env=secure.variables("small")), ttl=3)
    await_member(registry, "a", in_ring=True)
    before = {name: registry.members("web")["a"][name] for name in ("state", "in_ring", "weight", "since")}
    with registries[-1].paused() if has_frozen_peer else contextlib.nullcontext():
        driver.ask("weight", 6000)
        driver.reaches("joining", "state")
        for _ in range(25):  # for longer than the TTL, and than two more attempts take
            time.sleep(0.2)
            assert before.items() <= registry.members("web")["a"].items()
            assert driver.ask("state") == "joining"
    secure.tokens.write_text(secure.tokens.read_text().replace("points=5000", "points=6000"))
    for each in registries:
        each.reload()
    await_member(registry, "a", state="alive", weight=6000)
    driver.reaches("joined", "state")


def test_a_revoked_token_is_reported_until_its_file_is_replaced(start, secured):
    secure = secured.secure
    driver = watching(joined(start(secured, env=secure.variables("old")), addr="h:80"))
    driver.reaches("mine current", "owns", "a", KEY)
    secure.tokens.write_text(re.sub(r"(?m)^old\s.*\n", "", secure.tokens.read_text()))
    secured.reload()
    driver.reaches("error unauthenticated", "status")
    driver.reaches("joining", "state")
    assert driver.ask("remote", 1, KEY) == "error unauthenticated"
    assert driver.ask("owns", "a", KEY).endswith("unsure")
    await_member(secured, "a", state="failed")
    shutil.move(secure.token_file("new"), secure.token_file("old"))
    driver.reaches("joined", "state")
    await_member(secured, "a", state="alive")
    driver.reaches("mine current", "owns", "a", KEY)
    driver.reaches("current " + listed("a"), "remote", 1, KEY)


def test_files_may_have_byte_order_marks_and_crlf(start, cluster, secured):
    secure = secured.secure
    other = cluster.secure(name="other").ca
    bundle, token = secure.dir / "bundle.pem", secure.token_file("old")
    token.write_text(token.read_text(), "utf-8-sig", newline="\r\n")
    put(secured, "a")
    for cas in (secure.ca, other), (other, secure.ca):
        bundle.write_bytes(b"\r\n".join(codecs.BOM_UTF8 + ca.read_bytes().replace(b"\n", b"\r\n") for ca in cas))
        driver = start(secured, env=secure.variables("old") | {"REGFAST_CA": bundle})
        assert driver.ask("remote", 1, KEY) == "current " + listed("a")


def test_an_indented_ca_of_a_bundle_is_read_or_refused(command, cluster, secured):
    bundle = secured.secure.dir / "bundle.pem"
    bundle.write_text(cluster.secure(name="other").ca.read_text() + " " + secured.secure.ca.read_text())
    env = secured.secure.variables("old") | {"REGFAST_CA": bundle}
    put(secured, "a")
    done = run(*command, secured.addr, "web", env=env, input="remote 1 00\n", code=None)
    assert done.stdout.strip() == ("current " + listed("a") if done.returncode == 0 else "")


@pytest.mark.unsanitized
@pytest.mark.parametrize("command", ["java"], indirect=True)
def test_java_reads_a_ca_in_der_format(start, secured):
    der = secured.secure.dir / "ca.der"
    der.write_bytes(ssl.PEM_cert_to_DER_cert(secured.secure.ca.read_text()))
    put(secured, "a")
    driver = start(secured, env=secured.secure.variables("old") | {"REGFAST_CA": der})
    assert driver.ask("remote", 1, KEY) == "current " + listed("a")


def replace(path, contents):
    """Unlike a write, it never shows an empty file."""
    path.with_suffix(".new").write_bytes(contents)
    path.with_suffix(".new").replace(path)


def test_an_unusable_new_file_is_reported_once_without_a_new_connection(start, secured):
    secure = secured.secure
    token, ca = secure.token_file("old"), secure.dir / "client.pem"
    good = token.read_bytes()
    shutil.copy(secure.ca, ca)
    put(secured, "a")
    driver = watching(start(secured, env=secure.variables("old") | {"REGFAST_CA": ca}))

    def count(pattern):
        return len(re.findall(pattern, driver.log()))

    replace(token, b"Bearer " + good)
    replace(ca, ca.read_text().encode("utf-16"))
    until(lambda: count("old.token.*begins with 'Bearer '") and count("client.pem.*Save it as UTF-8"))
    replace(token, good)
    until(lambda: count("token file is usable again"))
    replace(token, b"Bearer " + good)
    until_equal(lambda: count("old.token.*begins with 'Bearer '"), 2)
    assert driver.ask("remote", 1, KEY) == "current " + listed("a")
    assert count("the old contents stay in use") == 3 and good.decode().strip() not in driver.log()


def test_a_member_reports_a_new_token_that_its_registry_refuses(start, secured):
    secure = secured.secure
    token = secure.token_file("old")
    driver = joined(start(secured, env=secure.variables("old")))
    replace(token, b"TOKEN=" + secure.token_file("new").read_bytes())
    driver.wait_for("old.token.*a registry has refused its new token")
    replace(token, secure.token_file("new").read_bytes())
    driver.wait_for("token file is usable again")
    assert secure.token("new") not in driver.log()


@pytest.mark.unsanitized
@pytest.mark.parametrize("command", ["go", "java"], indirect=True)  # test_credentials.py has this test for C
def test_a_refusal_names_the_unusable_token_file(start, secured):
    secure = secured.secure
    driver = watching(joined(start(secured, env=secure.variables("old"))))
    replace(secure.token_file("old"), secure.token_file("new").read_text().encode("utf-16"))
    driver.wait_for("the old contents stay in use")
    secure.tokens.write_text(re.sub(r"(?m)^old\s.*\n", "", secure.tokens.read_text()))
    secured.reload()
    for subject in "not registered", "cannot watch":
        driver.wait_for(f"{subject}.*revoked.*old.token.*Save it as UTF-8")


# ---- slow start ----


def weight_of(registry, name="a"):
    return until(lambda: registry.members("web").get(name), f"{name} is listed")["weight"]


def assert_weight_stays(registry):
    """Watches for longer than a step of these tests takes, and than a library takes to read the group again."""
    weight = weight_of(registry)
    time.sleep(1.3)
    assert weight_of(registry) == weight < 1000


def weights_until_full(registry):
    seen = []
    until(lambda: seen.append(weight_of(registry)) or seen[-1] == 1000, "it has its full weight")
    return seen


@pytest.mark.realtime  # a slow start follows the clock
def test_slow_start_goes_on_at_another_registry(cluster, start):
    *first, last = connected(cluster, 3)
    put(last, "old")
    for registry in first:
        await_member(registry, "old")
    begun = time.monotonic()
    joined(start(first[0]), addr="h:80", slow_start=4)
    until(lambda: weight_of(last) >= 200)
    first[0].kill()
    seen = weights_until_full(last)
    assert seen == sorted(seen) and set(seen) <= set(range(200, 1001, 100)) and time.monotonic() - begun > 3.8


@pytest.mark.realtime  # a slow start follows the clock
def test_slow_start_neither_ends_nor_repeats_when_a_registry_forgets_the_group(start, registry):
    put(registry, "old")
    joined(start(registry), "b", ttl=3, slow_start=1)
    await_member(registry, "b", weight=1000)
    joined(start(registry), ttl=3, slow_start=3600)
    registry.kill()
    registry = registry.again()
    assert (weight_of(registry), weight_of(registry, "b")) == (100, 1000)
    assert_weight_stays(registry)


@pytest.mark.data_dirs
@pytest.mark.realtime  # a slow start follows the clock
def test_slow_start_pauses_without_keys_and_ends_with_a_new_weight(start, registry):
    put(registry, "old")
    driver = joined(start(registry), slow_start=9)
    driver.do("healthy", 0)
    await_member(registry, "a", health="unhealthy")
    assert_weight_stays(registry)
    assert registry.write("PUT", "/v1/groups/web/members/a/drain", {}).status == 200
    assert_weight_stays(registry)
    driver.do("healthy", 1)
    time.sleep(3)
    assert registry.write("DELETE", "/v1/groups/web/members/a/drain").status == 200
    await_member(registry, "a", state="alive")
    assert weight_of(registry) < 400
    until(lambda: weight_of(registry) > 100, "it goes on")
    driver.do("weight", 777)
    await_member(registry, "a", weight=777)
    assert_weight_stays(registry)


@pytest.mark.data_dirs
@pytest.mark.realtime  # a slow start follows the clock
def test_slow_start_repeats_after_a_long_drain(start, registry):
    put(registry, "old")
    joined(start(registry), slow_start=2)
    await_member(registry, "a", weight=1000)
    assert registry.write("PUT", "/v1/groups/web/members/a/drain", {}).status == 200
    until(lambda: registry.members("web")["a"]["meta"].get("slow-start-percent") == "10", "it has noticed the drain")
    assert registry.write("DELETE", "/v1/groups/web/members/a/drain").status == 200
    await_member(registry, "a", state="alive")
    seen = weights_until_full(registry)
    assert seen == sorted(seen) and seen[0] < 1000


@pytest.mark.realtime  # a slow start follows the clock
def test_slow_start_repeats_after_each_failed_check(start, registry):
    put(registry, "old")
    driver = joined(start(registry), slow_start=2)
    for _ in range(2):
        await_member(registry, "a", weight=1000)
        driver.do("healthy", 0)
        await_member(registry, "a", health="unhealthy", weight=1000)
        driver.do("healthy", 1)
        until(lambda: registry.members("web")["a"].get("in_ring"))
        assert weight_of(registry) < 1000


@pytest.mark.realtime  # a slow start follows the clock
def test_slow_start_spares_a_member_that_panic_mode_has_kept(start, registry):
    driver = joined(start(registry), slow_start=3600)
    put(registry, "other", healthy=False)
    driver.do("healthy", 0)
    await_member(registry, "a", health="unhealthy", in_ring=True)
    time.sleep(1.3)  # it reads the group
    driver.do("healthy", 1)
    await_member(registry, "a", health="healthy")
    assert weight_of(registry) == 1000


@pytest.mark.realtime  # a slow start follows the clock
def test_slow_start_goes_on_in_an_established_zone_while_another_zone_starts(start, registry):
    put(registry, "old", meta={"zone": "home"})
    joined(start(registry), slow_start=3600)
    for name in "far-1", "far-2":
        put(registry, name, meta={"zone": "away"})
    assert_weight_stays(registry)


@pytest.mark.parametrize("weight_before", [0, 1000, 100], ids=["joined", "restarted", "restarted-in-its-slow-start"])
@pytest.mark.realtime  # a slow start follows the clock
def test_slow_start_ends_when_half_of_the_others_are_newer(start, registry, weight_before):
    put(registry, "other", weight=weight_before, instance=1)
    put(registry, "old")
    joined(start(registry), slow_start=3600)
    assert weight_of(registry) == 100
    put(registry, "other", weight=100, instance=2)
    await_member(registry, "a", weight=1000)


@pytest.mark.parametrize("old_count", [0, 1])
@pytest.mark.realtime  # a slow start follows the clock
def test_slow_start_ends_when_half_of_the_others_in_its_zone_are_newer(start, registry, old_count):
    for number, zone in enumerate(["away"] * 4 + ["home"] * old_count):
        put(registry, f"old-{number}", meta={"zone": zone})
    joined(start(registry), slow_start=3600)
    put(registry, "far", weight=100, meta={"zone": "away"})
    assert_weight_stays(registry)
    put(registry, "near", weight=100, meta={"zone": "home"})
    await_member(registry, "a", weight=1000)


@pytest.mark.realtime  # a slow start follows the clock
def test_slow_start_is_skipped_without_other_owners(start, registry):
    put(registry, "idle", weight=0)
    joined(start(registry), slow_start=3600)
    assert weight_of(registry) == 1000


@pytest.mark.realtime  # a slow start follows the clock
@pytest.mark.both_backends
@pytest.mark.parametrize("placement", ["v2", "crc32"])
def test_slow_start_takes_tenths_of_the_default_of_the_placement(start, cluster, placement):
    registry = cluster.registry(*OPTIONS, "-placement", placement)
    default = 10000 if placement == "crc32" and not cluster.lease_store else 1000
    put(registry, "old", weight=10000 if default == 1000 else 1000)
    joined(start(registry), slow_start=3600)
    assert weight_of(registry) == default // 10


@pytest.mark.realtime  # a slow start follows the clock
def test_slow_start_needs_to_read_and_stays_within_a_quota(start, secured):
    def grant(text):
        secure.tokens.write_text(re.sub(r"(?m)^(small\s+\S+).*", rf"\1 register:web {text}", secure.tokens.read_text()))
        secured.reload()

    secure = secured.secure
    secure.add("small", "register:web")
    secured.reload()
    put(secured, "old")
    driver = start(secured, env=secure.variables("small"))
    driver.do("register", "a", CLOSED, 3, NO_HANDOVER, 2)
    time.sleep(0.3)
    assert driver.ask("state") == "joining" and "a" not in secured.members("web")
    grant("read:web points=350")
    await_member(secured, "a", weight=300)
    time.sleep(4.5)  # without renewals the lease would expire
    assert {"state": "alive", "weight": 300}.items() <= secured.members("web")["a"].items()
    grant("read:web")
    weights_until_full(secured)


def test_slow_start_is_refused_with_handover_and_in_an_unsuitable_group(start, registry):
    put(registry, "old", placement="ketama")
    driver = watching(start(registry))
    assert driver.ask("register", "a", CLOSED, 30, 10, 60) == "error invalid"
    driver.do("register", "a", CLOSED, 30, NO_HANDOVER, 60)
    time.sleep(0.5)
    assert driver.ask("state") == "joining" and "a" not in registry.members("web")
    driver.do("leave")


# ---- handover ----


def transferred(sender, receiver):
    return set(sender.wait_for(rf"(?m)^transfer {receiver}\b(.*)\n")[1].split())


def test_handover(start, registry):
    put(registry, "drained", weight=0)  # a new registry cannot vouch for an unknown group
    members = {}
    for name in "abc":
        before = {sender: keys_of(registry, sender) for sender in members}
        driver = joined(watching(start(registry)), name, handover=600)
        sent = {sender: transferred(members[sender], name) for sender in members}
        for sender in members:
            put(registry, f"{name}-{sender}", "later")
            assert not registry.members("web")[name].get("in_ring"), f"it has not waited for {sender}"
            driver.do("received", sender)
        await_member(registry, name, in_ring=True, weight=1000)
        assert sent == {sender: keys & keys_of(registry, name) for sender, keys in before.items()}
        members[name] = driver
    keys = keys_of(registry, "c")
    members["c"].do("leave")
    await_member(registry, "c", state="left")
    for name in "ab":
        assert transferred(members["c"], name) == keys & keys_of(registry, name)


def test_a_handover_without_a_sender_ends_at_its_time_limit(start, registry):
    put(registry, "silent")
    joined(watching(start(registry)), handover=1)
    await_member(registry, "a", in_ring=True, weight=1000)
