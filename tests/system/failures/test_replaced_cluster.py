# SPDX-License-Identifier: MIT
"""All registries are replaced by new ones with empty data directories, as pods are. No member stops."""

import contextlib
import http.server
import json
import tempfile
import threading
import time

import pytest
from harness import until
from harness.proxy import Proxies, build_proxy
from leasing import during, state

pytestmark = [pytest.mark.realtime, pytest.mark.unsanitized]  # the last member must return within its TTL

TTL = 8
NAMES = "a", "b", "c"


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


def serve(cluster):
    server = cluster.enter(http.server.ThreadingHTTPServer((cluster.ip, 0), Handler))
    threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
    cluster.defer(server.shutdown)
    return f"{cluster.ip}:{server.server_port}"


def seeds_of(cluster, count):
    return ",".join(f"{cluster.ip}:{7370 + number}" for number in range(count))


def start_registry(cluster, number, seeds):
    addresses = "-addr", f"{cluster.ip}:{9800 + number}", "-bind", f"{cluster.ip}:{7370 + number}"
    options = "-allow-leases", "-workers", 1, "-busy-poll", 0, "-data-dir", tempfile.mkdtemp(dir=cluster.dir)
    return cluster.registry(*addresses, "-registries", seeds, *options, name=f"regfast-{number}")


def start_registries(cluster, count, names_all):
    """Unless each `names_all`, the first one starts by itself, and the others join it."""
    seeds = seeds_of(cluster, count if names_all else 1)
    registries = [start_registry(cluster, number, seeds) for number in range(count)]
    until(lambda: all(state(registry, "registry-group") == "current" for registry in registries), "all are current")
    return registries


@pytest.mark.parametrize(
    "count, names_all, delay",
    [
        pytest.param(3, True, 2, id="together"),
        pytest.param(3, False, 4, id="one-after-another"),
        pytest.param(3, True, TTL, id="late-members", marks=pytest.mark.full),
        pytest.param(1, True, TTL + 1, id="single", marks=pytest.mark.full),
    ],
)
def test_routers_and_watches_keep_their_members(cluster, tmp_path_factory, count, names_all, delay):
    """The router and the watch come first. Another group returns next, and one member after `delay` seconds."""
    program = build_proxy(tmp_path_factory.getbasetemp())
    registries = start_registries(cluster, count, names_all=False)
    first, *others = (
        cluster.leased_service(registries, "rooms", name, serve(cluster), "-ttl", f"{TTL}s") for name in NAMES
    )
    bystander = cluster.leased_service(registries, "other", "it", "127.0.0.1:1", "-ttl", f"{TTL}s")
    bystander.wait_for("joined group")
    for registry in registries:
        registry.await_alive(*NAMES, group="rooms")
    router = Proxies(cluster, program, registries).router().await_ready()
    watch = cluster.start(cluster.build.regfast, "-s", registries[-1].addr, "watch", "rooms")
    until(lambda: watch.output().count("\tpresent\t") == len(NAMES), "the watch has all members")

    def assert_all_is_kept():
        assert [router.request("GET", f"/?room={key}")[0] for key in range(5)] == [200] * 5
        assert "\tremoved\t" not in watch.output()

    def assert_all_is_kept_for(seconds):
        for _ in during(seconds):
            assert_all_is_kept()

    with contextlib.ExitStack() as late:
        for member in others:
            late.enter_context(member.paused())
        with first.paused():
            with bystander.paused():
                for registry in registries:
                    registry.kill()
                registries = start_registries(cluster, count, names_all)
                until(lambda: sum(each.metric("watches_open") for each in registries) >= 2, "the copies are back")
            assert_all_is_kept_for(delay)
        until(lambda: all(each.alive("rooms") == {"a"} for each in registries), "the first member is back")
        assert [state(registry, "rooms") for registry in registries] == ["stale"] * count
        assert_all_is_kept_for(1)
    until(lambda: assert_all_is_kept() or all(state(each, "rooms") == "current" for each in registries))
    assert all(registry.alive("rooms") == set(NAMES) for registry in registries)
    assert_all_is_kept_for(0.5)


@pytest.mark.parametrize(
    "delay",
    [
        pytest.param(0, marks=pytest.mark.extended),
        pytest.param(10, marks=pytest.mark.full),
        pytest.param(33, marks=pytest.mark.extended),
        pytest.param(90, marks=pytest.mark.full),
    ],
)
@pytest.mark.parametrize("kind", ["lease", "gossip"])
def test_the_first_new_registry_starts_before_the_others(cluster, tmp_path_factory, kind, delay):
    """Leased members return only when it is ready, as through a load balancer. A new member gossips at once."""

    def join(name):
        if kind == "gossip":
            return cluster.service(seeds, "rooms", name, serve(cluster))
        return cluster.leased_service(registries, "rooms", name, serve(cluster), "-ttl", f"{TTL}s")

    def are_right_and_current():
        assert [router.request("GET", f"/?room={key}")[0] for key in range(5)] == [200] * 5
        replies = [registry.request("GET", "/v1/groups/rooms") for registry in registries]
        current = [reply for reply in replies if reply.status != 503 and not reply.getheader("regfast-stale")]
        for reply in current:
            assert reply.status == 200
            assert {member["id"] for member in json.loads(reply.body)["members"] if member.get("in_ring")} >= set(NAMES)
        return len(current) == 3

    program, seeds = build_proxy(tmp_path_factory.getbasetemp()), seeds_of(cluster, 3)
    registries = start_registries(cluster, 3, names_all=True)
    members = [join(name) for name in NAMES]
    router = Proxies(cluster, program, registries).router().await_ready()
    until(lambda: all(each.alive("rooms") == set(NAMES) and state(each, "rooms") == "current" for each in registries))
    with contextlib.ExitStack() as late:
        for member in members if kind == "lease" else ():
            late.enter_context(member.paused())
        for registry in registries:
            registry.kill()
        for _ in during(5):  # the members notice it
            assert router.request("GET", "/?room=a")[0] == 200
        registries = [start_registry(cluster, 0, seeds)]
        if kind == "gossip":
            join("new")
        for _ in during(delay):
            are_right_and_current()
        registries += [start_registry(cluster, number, seeds) for number in (1, 2)]
        until(lambda: are_right_and_current() or registries[0].request("GET", "/readyz").status == 200)
        for _ in during(3):
            are_right_and_current()
    until(are_right_and_current)


@pytest.mark.parametrize("ttl, has_new_member", [(3, False), (6, True)], ids=["short-ttl", "new-member-first"])
def test_the_first_member_that_returns_does_not_make_its_group_current(cluster, ttl, has_new_member):
    old = {"instance": int(time.time() * 1000) - 60_000, "sequence": 10, "ttl": ttl}
    [registry] = start_registries(cluster, 1, names_all=True)
    registry.put("other", "it", **old)
    for _ in during(ttl + 0.5):
        registry.put("other", "it", **old)
    if has_new_member:
        registry.put("rooms", "new", ttl=ttl)
    assert state(registry, "other") == "current"

    registry.put("rooms", "a", **old)
    assert state(registry, "rooms") == "stale"
    assert state(registry, "registry-group") == "current"

    def is_current_after_renewal():
        registry.put("rooms", "a", **old)
        return state(registry, "rooms") == "current"

    until(is_current_after_renewal)
