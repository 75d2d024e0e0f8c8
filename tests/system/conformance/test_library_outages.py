# SPDX-License-Identifier: MIT
"""What every client library must do while registries fail: see docs/internals/conformance.md."""

import contextlib
import socket
import socketserver
import threading
import time

import pytest
from harness import until
from scenarios import (
    ALONE,
    CLOSED,
    HOLD,
    HOLD_UNCONFIRMED,
    KEY,
    MALFORMED,
    OK,
    OPTIONS,
    REGISTER,
    REGISTRIES,
    SAMPLE,
    STALE,
    WATCH,
    await_mark,
    await_member,
    connected,
    frame,
    frames,
    joined,
    put,
    tracking,
)

DEFAULT_HEARTBEAT = {"RF_HEARTBEAT_MS": 2000}  # leaves a second for a failover


class Relay(socketserver.ThreadingTCPServer):
    """Forwards the binary protocol to `registry`, and hides the other registries. A test may change its attributes."""

    daemon_threads = True
    is_old = False  # it refuses a flag of REGISTER, as an older registry does with a new one
    is_down = False  # it closes new connections
    delay = 0  # of each reply to REGISTER, in seconds
    status = OK  # of the pages of a watch

    def __init__(self, cluster, registry):
        super().__init__((cluster.ip, 0), RelayedConnection)
        self.registry, self.addr = registry, "%s:%d" % self.server_address
        self.clients, self.flags = [], []  # all connections, and the flags of each forwarded REGISTER
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()
        cluster.enter(self)
        cluster.defer(self.shutdown)

    def disconnect(self):
        for client in list(self.clients):
            with contextlib.suppress(OSError):
                client.shutdown(socket.SHUT_RDWR)


def flags_of(payload):
    at = 0
    for size_after in 0, 8, 8:  # the group, the id and the instance, the address and the sequence
        at += 1 + payload[at] + size_after
    return payload[at]


class RelayedConnection(socketserver.StreamRequestHandler):
    def handle(self):
        relay = self.server
        relay.clients.append(self.request)
        if relay.is_down:
            return
        with contextlib.suppress(OSError), relay.registry.connect() as upstream:
            upstream.settimeout(None)
            threading.Thread(target=self.forward_replies, args=(upstream,), daemon=True).start()
            try:
                upstream.sendall(self.rfile.read(8))  # the preface
                self.forward_requests(upstream)
            finally:
                upstream.shutdown(socket.SHUT_RDWR)

    def forward_requests(self, upstream):
        for op, status, request_id, payload in frames(self.rfile):
            if op == REGISTER and self.server.is_old and flags_of(payload) & HOLD_UNCONFIRMED:
                self.request.sendall(frame(op, MALFORMED, request_id, b"an unknown flag"))
                return
            if op == REGISTER:
                self.server.flags.append(flags_of(payload))
            if op != REGISTRIES:
                upstream.sendall(frame(op, status, request_id, payload))

    def forward_replies(self, upstream):
        with contextlib.suppress(OSError, ValueError), upstream.makefile("rb") as stream:
            for op, status, request_id, payload in frames(stream):
                time.sleep(self.server.delay if op == REGISTER else 0)
                self.request.sendall(frame(op, status or self.server.status * (op == WATCH), request_id, payload))
            self.request.shutdown(socket.SHUT_RDWR)


@pytest.fixture
def registry(cluster):
    return cluster.registry(*OPTIONS)


def lost_keys(driver):
    return {word[1:] for word in driver.ask("moves").split() if word[0] == "-"}


def ring(driver):
    return sorted(word.split("=")[0] for word in driver.ask("local", 16, KEY).split()[1:])


def assert_stays_current(driver, seconds):
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        assert driver.ask("owns", "a", KEY).endswith(" current")
        time.sleep(0.002)
    assert (driver.ask("moves"), driver.ask("gaps")) == ("", "0")


# ---- watches ----


@pytest.mark.realtime  # the failover has a second
def test_a_copy_stays_current_if_its_registry_freezes(start, cluster):
    first, second, third = connected(cluster, 3)
    put(second, "a", ttl=3600)
    for each in first, second, third:
        await_member(each, "a", state="alive")
        await_mark(each, None)
    driver = tracking(start(first, second, third, env=DEFAULT_HEARTBEAT))
    with first.paused():
        assert_stays_current(driver, 4.5)


@pytest.mark.realtime  # the failover must end before the copy expires
@pytest.mark.parametrize("status", [STALE, ALONE], ids=["stale", "alone"])
def test_a_copy_stays_current_if_its_registry_loses_the_others(start, cluster, registry, status):
    put(registry, "a")
    first, second = Relay(cluster, registry), Relay(cluster, registry)
    driver = tracking(start(first, second, env=DEFAULT_HEARTBEAT))
    first.status = status
    put(registry, "idle", weight=0)  # causes a page
    assert_stays_current(driver, 1)
    assert second.clients


@pytest.mark.realtime  # the registry must answer each heartbeat in time
def test_a_pause_is_no_gap_and_hides_no_move(start, registry):
    put(registry, "a")
    driver = tracking(start(registry, env={"RF_HEARTBEAT_MS": 1000}))
    with driver.paused():
        put(registry, "b")
        time.sleep(2.2)
    driver.reaches("current", "status")
    until(lambda: driver.ask("owns", "a", KEY).endswith(" current"))
    assert 0 < len(lost_keys(driver)) < len(SAMPLE) and driver.ask("gaps") == "0"


@pytest.mark.realtime  # the library must give the registry up during the pause
def test_an_outage_is_a_gap_but_no_loss(start, registry):
    put(registry, "a")
    driver = tracking(start(registry))
    with registry.paused():
        driver.reaches("mine unsure", "owns", "a", KEY)
        time.sleep(0.5)
    driver.reaches("mine current", "owns", "a", KEY)
    assert (driver.ask("moves"), driver.ask("gaps")) == ("", "1")


@pytest.mark.both_backends
@pytest.mark.parametrize("returns_to", ["same", "other"])
def test_a_member_that_was_out_unseen_has_lost_all_its_keys(start, cluster, returns_to):
    first, second = cluster.registries(2, *OPTIONS)
    for name in "a", "b":
        first.put("web", name, "h:80", instance=1)
        await_member(second, name, state="alive")
    relay = Relay(cluster, first)
    driver = tracking(start(relay))
    keys = {key.hex() for key in SAMPLE if driver.ask("owns", "a", key).startswith("mine")}

    def reconnect(meanwhile):
        relay.is_down = True
        relay.disconnect()
        driver.reaches("stale", "status")
        meanwhile()
        relay.registry = second if returns_to == "other" and relay.registry is first else first
        relay.is_down = False
        driver.reaches("current", "status")

    def expire_and_return():
        for ttl, state in (1, "failed"), (600, "alive"):
            put(first, "a", ttl=ttl, instance=1)
            for each in first, second:
                await_member(each, "a", state=state)

    reconnect(lambda: None)
    assert not lost_keys(driver)
    reconnect(expire_and_return)
    assert lost_keys(driver) == keys


def test_a_since_that_goes_back_and_returns_is_no_loss(start, cluster, registry):
    earlier = cluster.registry(*OPTIONS)
    for each in earlier, registry:
        put(each, "a", instance=1, addr=f"h:{each.port}")
    relay = Relay(cluster, registry)
    driver = tracking(start(relay))
    for relay.registry in earlier, registry:
        relay.disconnect()
        driver.reaches(f"0 a=h:{relay.registry.port}", "local", 1, KEY)
    assert not lost_keys(driver)


def test_a_later_since_is_a_loss_even_if_a_registry_that_is_alone_shows_it_first(start, cluster, registry):
    later = cluster.registry(*OPTIONS)
    for each in registry, later:
        time.sleep(0.01)
        put(each, "a", instance=1, addr=f"h:{each.port}")
    relay = Relay(cluster, registry)
    driver = tracking(start(relay))
    relay.registry, relay.status = later, ALONE
    relay.disconnect()
    driver.reaches(f"0 a=h:{later.port}", "local", 1, KEY)
    assert len(lost_keys(driver)) == len(SAMPLE)


def test_a_member_that_is_replaced_has_lost_all_its_keys(start, registry):
    """The registry numbers the second instance by its clock, so its `since` equals its number, as a guessed one does."""
    put(registry, "a", instance=1)
    driver = tracking(start(registry))
    time.sleep(0.01)
    put(registry, "a", addr="other:80")
    driver.reaches("0 a=other:80", "local", 1, KEY)
    assert len(lost_keys(driver)) == len(SAMPLE)


def test_a_stale_registry_expires_no_member_of_a_copy(start, cluster, registry):
    put(registry, "a")
    put(registry, "b")
    relay = Relay(cluster, registry)
    driver = tracking(start(relay))
    relay.status = STALE
    put(registry, "a", ttl=1)
    await_member(registry, "a", reason="expired")
    time.sleep(1)
    assert (ring(driver), driver.ask("status"), lost_keys(driver)) == (["a", "b"], "stale", set())


@pytest.mark.realtime  # the list must be refused for one TTL
def test_a_registry_that_is_alone_takes_keys_away_only_after_another_ttl(start, cluster, registry):
    """The second registry is like one that has restarted without its data, and that only one member has reached."""
    restarted = cluster.registry(*OPTIONS)
    put(restarted, "a", instance=1)
    put(registry, "a", instance=1)
    joined(start(registry), "b", ttl=3)
    await_member(registry, "b", state="alive")
    relay = Relay(cluster, registry)
    driver = tracking(start(relay))
    relay.registry, relay.status = restarted, ALONE
    relay.disconnect()
    time.sleep(2)
    assert (ring(driver), driver.ask("status")) == (["a", "b"], "stale")
    driver.reaches("alone", "status")
    assert ring(driver) == ["a"] and not lost_keys(driver)


# ---- leases ----


@pytest.fixture
def minority(cluster):
    return cluster.registry(*OPTIONS, "-cluster-size", 3)


def test_a_crash_is_noticed_without_a_majority(start, cluster, minority):
    put(minority, "first")  # from now on it answers reads, so that a library learns that it is no load balancer
    relay = Relay(cluster, minority)
    direct, relayed = joined(start(minority), "a", ttl=3600), joined(start(relay), "b", ttl=3600)
    direct.kill()
    await_member(minority, "a", state="failed", reason="crashed")
    until(lambda: len(relay.flags) > 8, "it keeps renewing")
    assert not [
        change
        for change in minority.get("/v1/groups/web/history")["changes"]
        if change["id"] == "b" and not change["after"]["in_ring"]
    ]
    relayed.do("leave")


@pytest.mark.realtime  # no reply of the majority may be late
@pytest.mark.parametrize("is_balanced", [False, True], ids=["given", "behind-a-load-balancer"])
def test_a_lease_moves_to_a_majority_without_a_crash_and_stays_there(start, cluster, minority, registry, is_balanced):
    """The member's port refuses connections, so a connection that is closed without a release is a crash."""
    first, second = Relay(cluster, minority), Relay(cluster, registry)
    second.is_down = True
    driver = joined(start(first) if is_balanced else start(first, second), ttl=3)
    await_member(minority, "a", state="alive")
    second.is_down = False
    if is_balanced:
        first.registry = registry
    await_member(registry, "a", state="alive")
    time.sleep(0.7)
    writes, connections = len(first.flags), len(first.clients)
    assert minority.members("web")["a"]["reason"] != "crashed"
    time.sleep(1.5)
    assert len(first.clients) == connections and (is_balanced or len(first.flags) == writes)
    driver.kill()
    await_member(registry, "a", state="failed", reason="crashed")


def test_a_lease_is_renewed_at_every_registry_while_none_has_a_majority(start, cluster, minority):
    relays = [Relay(cluster, each) for each in (minority, cluster.registry(*OPTIONS, "-cluster-size", 3))]
    joined(start(*relays), ttl=3)
    until(lambda: all(len(relay.flags) > 8 for relay in relays), "both get renewals")


def test_a_lease_waits_until_an_older_registry_is_upgraded(start, cluster, registry):
    relay = Relay(cluster, registry)
    relay.is_old = True
    driver = start(relay)
    driver.do("register", "a", "h:80", 3, 0, 0)
    until(lambda: len(relay.clients) >= 3, "it tries again")
    assert not any(flags & HOLD for flags in relay.flags)
    assert driver.ask("state") == "joining"
    relay.is_old = False
    until(lambda: HOLD | HOLD_UNCONFIRMED in relay.flags, "it holds its lease")
    driver.reaches("joined", "state")


@pytest.mark.realtime  # the replies take nearly as long as a library may wait
def test_a_lease_settles_at_one_of_several_distant_registries(start, cluster, registry):
    relays = [Relay(cluster, registry) for _ in range(3)]
    for relay in relays:
        relay.delay = 0.8
    driver = joined(start(*relays), ttl=8)
    time.sleep(1.5)
    before = [len(relay.clients) for relay in relays]
    time.sleep(4)
    assert [len(relay.clients) for relay in relays] == before and driver.ask("state") == "joined"
    driver.kill()
    await_member(registry, "a", addr=CLOSED, state="failed", reason="crashed")


# ---- a restart of the only registry ----


def assert_keeps_its_ring(driver, names):
    """Follows the copy until it is current again."""

    def is_current():
        status = driver.ask("status")
        assert ring(driver) == names
        return status == "current"

    until(is_current)
    assert driver.ask("moves") == ""


@pytest.mark.realtime  # the last member must return within its TTL
def test_no_key_moves_while_leased_members_return_to_a_registry_without_data(start, registry):
    members = [joined(start(registry), name, ttl=6) for name in "ab"]
    driver = tracking(start(registry))
    with members[1].paused():
        registry.kill()
        driver.reaches("stale", "status")
        registry = registry.again()
        await_member(registry, "a", state="alive")
        time.sleep(2)  # the longest pause between a copy's attempts
        assert ring(driver) == ["a", "b"]
    assert_keeps_its_ring(driver, ["a", "b"])


@pytest.mark.realtime  # the last member must return within its TTL
def test_no_key_moves_while_leased_members_return_to_new_registries_with_empty_directories(start, cluster, registry):
    """The copy comes first. The first registry starts by itself, and the copy follows another one."""
    relay = Relay(cluster, registry)
    members = [joined(start(relay), name, ttl=8) for name in "ab"]
    driver = tracking(start(relay))
    first = cluster.registry(*OPTIONS, "-data-dir", cluster.dir / "first")
    second = cluster.registry(*OPTIONS, "-data-dir", cluster.dir / "second", join=first)
    until(lambda: second.request("GET", "/readyz?require=current").status == 200, "the second registry is current")
    time.sleep(3)  # the shortest wait

    def assert_ring_stays():
        time.sleep(1)
        assert ring(driver) == ["a", "b"]

    with members[1].paused():
        with members[0].paused():
            relay.registry = second
            registry.kill()  # It would report the members as crashed when their connections close.
            relay.disconnect()
            until(lambda: second.metric("watches_open") > 0, "the copy follows the second registry")
            assert_ring_stays()
        await_member(second, "a", state="alive")
        assert_ring_stays()
    assert_keeps_its_ring(driver, ["a", "b"])


@pytest.mark.realtime  # the members must not suspect each other
def test_no_key_moves_while_gossiping_members_return_to_a_registry_without_data(start, cluster):
    registry = cluster.registry()
    names = list("abcdef")
    for name in names:
        registry.service("web", name, "h:80")
    driver = tracking(start(registry))
    time.sleep(1)  # for the members to learn of each other
    registry.stop()
    driver.reaches("stale", "status")
    registry.again()
    assert_keeps_its_ring(driver, names)
