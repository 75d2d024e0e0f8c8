# SPDX-License-Identifier: MIT
"""A busy registry stays ready, and only a group whose change waits for five seconds is stale."""

import contextlib
import json
import time
from pathlib import Path

import pytest
from harness import assert_in_time, until, until_equal
from harness.backlog import (
    Backlog,
    JobQueue,
    build_tables,
    deregister,
    during,
    is_ready,
    match,
    register,
    route,
    send,
    state_of,
    write,
)
from harness.doctor import FAST, problems

pytestmark = pytest.mark.unsanitized

LONG_HASH_KEY = 255  # bytes; uhashring takes longest to hash these


@pytest.fixture
def backlog(cluster):
    return Backlog(cluster)


def start(cluster, count, *options, has_hosts=False, env=None):
    """With new data directories, the registries do not wait for the members of an earlier run."""
    registries = []
    for number in range(count):
        own = *FAST, "-busy-poll", 0, "-data-dir", cluster.memory_dir(f"data-{number}"), *options
        host = cluster.host() if has_hosts else None
        registries.append(cluster.registry(*own, join=registries[0] if registries else None, host=host, env=env))
    for registry in registries:
        registry.await_alive(*(other.id for other in registries))
        until(lambda registry=registry: is_ready(registry))
    return registries


def threads_named(registry, name):
    """Their directories in /proc."""
    found = []
    for task in Path(f"/proc/{registry.pid}/task").iterdir():
        with contextlib.suppress(OSError):  # the thread has ended
            if (task / "comm").read_text() == f"{name}\n":
                found.append(task)
    return found


def owners(registry, group):
    return [registry.get(f"/v1/match/{group}/key-{number}")["id"] for number in range(20)]


@pytest.mark.both_backends
def test_only_the_late_group_is_stale(cluster, backlog):
    (registry,) = start(cluster, 1, "-allow-leases", env=backlog.env)
    backlog.prepare([registry])
    write(registry, [register("late", "a", 10), register("late", "b", 10), register("unchanged", "a", 10)])
    registry.put("web", "a")
    build_tables(registry, ["late", "unchanged"])
    until(lambda: {state_of(registry, group) for group in ("late", "unchanged", "web")} == {"current"})
    before = owners(registry, "late")
    stream = cluster.start("curl", "-sN", "-H", "Accept: text/event-stream", f"http://{registry.addr}/v1/groups/late")
    stream.wait_for('"stale":false')
    with backlog.waiting():
        send(registry, [deregister("late", "b")])
        stream.wait_for('"stale":true')
        assert state_of(registry, "late") == "stale" and route(registry, "late") == 503
        assert owners(registry, "late") == before
        for _ in during(2):  # longer than between two checks of the registry's health
            assert is_ready(registry) and route(registry, "unchanged") == route(registry, "web") == 200
        assert registry.get("/v1/groups")["cluster_state"] == "current"
        assert registry.metric("overdue_groups") > 0
        assert registry.metric('cluster_state{scope="groups",state="stale"}') == 1
        assert "of its groups" in problems(registry)["publication"]
        registry.put("web", "b")
        assert set(owners(registry, "web")) == {"a", "b"}
        write(registry, [register("late", "a", 10)])  # a renewal
        if not cluster.lease_store:
            assert registry.request("DELETE", "/v1/groups/late/members/b?instance=1").status == 503
    until_equal(lambda: state_of(registry, "late"), "current")
    assert set(owners(registry, "late")) == {"a"}
    until_equal(lambda: registry.metric("overdue_groups"), 0)
    assert "group_overdue" in registry.log() and "publication_stalled" not in registry.log()


def renew_in_turn(registries, group, member, weight):
    """Returns the statuses. Each renewal reports a new load, and skips the sequence numbers that went elsewhere."""
    fields = {"weight": weight, "placement": "crc32", "instance": 1}
    return {
        registry.try_put(group, member, "10.0.0.1:80", sequence=number, load=100 * number, **fields).status
        for number, registry in enumerate(registries * 2, start=2)
    }


@pytest.mark.extended
def test_a_new_load_fails_no_renewal_in_a_group_that_is_late_everywhere(cluster, backlog):
    registries = start(cluster, 3, "-allow-leases", env=backlog.env)
    backlog.prepare(registries)
    write(registries[0], [register("late", "a", 10), register("late", "b", 10)])
    for registry in registries:
        build_tables(registry, ["late"])
        until_equal(lambda registry=registry: state_of(registry, "late"), "current")
    with backlog.waiting():
        for registry in registries:
            until(lambda registry=registry: "second" in registry.members(Backlog.GROUPS[1]))
        send(registries[0], [deregister("late", "b")])
        until_equal(lambda: {state_of(registry, "late") for registry in registries}, {"stale"})
        assert renew_in_turn(registries, "late", "a", 10) <= {200, 202}
        assert {state_of(registry, "late") for registry in registries} == {"stale"}


@pytest.mark.parametrize("registries_count", [1, pytest.param(3, marks=pytest.mark.extended)])
def test_a_group_whose_job_waits_behind_other_rings_is_stale_but_renews_its_leases(cluster, registries_count):
    jobs = JobQueue(cluster)
    first, *_ = registries = start(cluster, registries_count, "-allow-leases", env=jobs.env)
    jobs.prepare(registries, "unchanged", "late")
    until_equal(lambda: {state_of(registry, "late") for registry in registries}, {"current"})
    before = owners(first, "late")
    with jobs.waiting():
        write(first, [deregister("late", before[0]), register("late", "joined", 10)])
        for registry in registries:
            until_equal(lambda registry=registry: state_of(registry, "late"), "stale")
            assert registry.request("GET", "/v1/match/late/key-0").getheader("regfast-stale")
            assert owners(registry, "late") == before and route(registry, "late") == 503
            assert is_ready(registry) and route(registry, "unchanged") == 200
        assert "of its groups" in problems(first)["publication"]
        staying = next(owner for owner in before if owner != before[0])
        assert renew_in_turn(registries, "late", staying, jobs.WEIGHT) <= {200, 202}
        assert renew_in_turn(registries, "late", "joined", 10) <= {200, 202}  # lookups lack it
        assert first.try_put("late", "new", weight=10, placement="crc32").status == 503
    for registry in registries:
        until_equal(lambda registry=registry: state_of(registry, "late"), "current")
        assert before[0] not in owners(registry, "late")
        until_equal(lambda registry=registry: registry.metric("overdue_groups"), 0)


@pytest.mark.extended
def test_neither_its_own_build_nor_next_rings_make_a_group_stale(cluster):
    jobs = JobQueue(cluster)
    (registry,) = start(cluster, 1, "-allow-leases", env=jobs.env)
    jobs.prepare([registry], "web")
    groups = ["web", *jobs.GROUPS]
    write(registry, [register(group, "growing", 10, meta="next-weight=20\n") for group in groups])
    until_equal(lambda: state_of(registry, "web"), "current")
    leaving = owners(registry, "web")[0]
    with jobs.slow(7000):
        for group in groups:
            client = cluster.enter(registry.connect())
            client.sendall(f"GET /v1/match/{group}/key?next_owner=true HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
        until(lambda: threads_named(registry, "rf-ring-build"), "a next ring is being built")
        write(registry, [deregister("web", leaving)])
        until(lambda: leaving not in owners(registry, "web"))
    assert "group_overdue" not in registry.log()


@pytest.mark.realtime
def test_a_renewal_does_not_wait_for_the_changes_of_other_members(cluster, backlog):
    (registry,) = start(cluster, 1, "-allow-leases", env=backlog.env)
    backlog.prepare([registry])
    late = Backlog.GROUPS[-1]
    with backlog.waiting():
        began = time.monotonic()
        write(registry, [register(late, "first", Backlog.WEIGHT)])
        assert_in_time(time.monotonic() - began, 2.5)


@pytest.mark.extended
def test_a_registry_becomes_ready_during_a_backlog_but_a_group_that_it_has_missed_does_not(cluster, backlog):
    first, _, last = registries = start(cluster, 3, "-allow-leases", has_hosts=True, env=backlog.env)
    backlog.prepare(registries)
    first.put("web", "a")
    write(first, [register("late", "a", 10), register("late", "b", 10)])
    build_tables(last, ["late"])
    until_equal(lambda: set(owners(last, "late")), {"a", "b"})
    with backlog.waiting():
        with cluster.partition(last.host):
            send(first, [deregister("late", "b")])
            until(lambda: not is_ready(last))
        until(lambda: is_ready(last) and state_of(last, "web") == "current")
        assert state_of(last, "late") == "stale"
        write(last, [register("late", "a", 10)])  # a renewal that has moved to this registry
    until_equal(lambda: state_of(last, "late"), "current")
    assert set(owners(last, "late")) == {"a"}


@pytest.mark.realtime
def test_a_round_with_a_slow_change_and_a_slow_first_lookup_is_no_stall(cluster):
    """Each of the two tables takes 3.5 s, as the slowest ring without a job does on a quarter of a core."""
    backlog = Backlog(cluster, table_ms=3500)
    (registry,) = start(cluster, 1, "-allow-leases", env=backlog.env)
    backlog.prepare([registry])
    cold = [f"cold-{number}" for number in range(10)]
    write(registry, [register(group, "a", Backlog.WEIGHT) for group in cold])
    with backlog.waiting():
        send(registry, [match(group) for group in cold])
        for _ in during(14):
            assert is_ready(registry)


# ---- bursts that take real CPU time ----


class Tenant:
    """A token with the default quotas, and groups whose next rings are slow to build."""

    def __init__(self, cluster, registries_count):
        self.secure = cluster.secure()
        self.secure.add("shop", "read:shop-*", "register:shop-*")
        self.registries = start(cluster, registries_count, *self.secure.options)
        self.groups = [f"shop-{number}" for number in range(48)]
        self.first.put("web", "a")
        self.register()
        for registry in self.registries:
            until_equal(lambda registry=registry: route(registry, "web"), 200, seconds=120)

    @property
    def first(self):
        return self.registries[0]

    def register(self):
        write(self.first, [member for group in self.groups for member in self.members(group, 4)], "shop")
        for registry in self.registries:
            build_tables(registry, self.groups)

    def members(self, group, count):
        """Half of them vote for crc32, which wins a tie."""
        heavy = [register(group, f"heavy-{i}", 400, "crc32", str(i).rjust(LONG_HASH_KEY, "x")) for i in range(count)]
        return heavy + [self.vote(group, i) for i in range(count)]

    @staticmethod
    def vote(group, number):
        """If uhashring wins, each heavy member has 160 times as many points."""
        return register(group, f"light-{number}", 1, "uhashring", str(number))

    def burst(self):
        send(self.first, [self.vote(group, 4) for group in self.groups], "shop")


def watch_burst(registries, path, old_text):
    """For 12 s, the group web is routed. A reply for `path` that still has `old_text` after 9 s is marked as stale."""
    began = time.monotonic()
    for _ in during(12):
        for registry in registries:
            assert is_ready(registry) and route(registry, "web") == 200
            is_late = time.monotonic() > began + 9
            reply = registry.request("GET", path)
            if is_late and old_text in reply.body:
                assert reply.getheader("regfast-stale")
    for registry in registries:
        assert "publication_stalled" not in registry.log()


@pytest.mark.serial
@pytest.mark.parametrize("registries_count", [1, 3])
def test_one_token_cannot_make_the_registries_unready(cluster, registries_count):
    tenant = Tenant(cluster, registries_count)
    until_equal(lambda: tenant.first.request("GET", "/v1/sd/prometheus").status, 200)
    tenant.burst()
    watch_burst(tenant.registries, f"/v1/groups/{tenant.groups[-1]}", b'"placement":"crc32"')
    assert state_of(tenant.first, tenant.groups[-1]) == "stale"
    targets = tenant.first.request("GET", "/v1/sd/prometheus")
    assert targets.status == 200 and json.loads(targets.body)


@pytest.mark.serial
def test_a_burst_delays_the_start_of_all_registries_by_at_most_five_seconds(cluster):
    tenant = Tenant(cluster, 3)
    seeds = ",".join(registry.gossip for registry in tenant.registries)

    def restart(has_burst):
        for registry in tenant.registries:
            registry.kill()
        began = time.monotonic()
        tenant.registries = [registry.again("-registries", seeds) for registry in tenant.registries]
        tenant.register()
        if has_burst:
            assert not any(map(is_ready, tenant.registries)), "the burst comes too late"
            tenant.burst()
        until(lambda: all(map(is_ready, tenant.registries)))
        return time.monotonic() - began

    quiet, busy = restart(False), restart(True)
    for _ in during(8):
        assert all(map(is_ready, tenant.registries))
    assert all(registry.metric("overdue_groups") > 0 for registry in tenant.registries)
    print(f"ready after {quiet:.1f} s, and after {busy:.1f} s with the burst")
    assert_in_time(busy - quiet, 5)


@pytest.mark.serial
def test_a_lost_rack_does_not_make_the_registry_unready(cluster):
    """It needs 3 GiB of memory."""
    (registry,) = start(cluster, 1, "-allow-leases", "-max-ring-memory", "3GiB")
    groups = [f"group-{number}" for number in range(900)]
    registry.put("web", "a")
    write(registry, [register(group, str(number), 10000) for group in groups for number in range(25)])
    build_tables(registry, groups)
    send(registry, [deregister(group, str(number)) for group in groups for number in range(4)])
    watch_burst([registry], f"/v1/groups/{groups[-1]}/members/0", b'"in_ring":true')


def reconciler_cpu_seconds(registry):
    task = threads_named(registry, "rf-reconciler")[0]
    return int((task / "schedstat").read_text().split()[0]) / 1e9


@pytest.mark.serial
def test_a_large_group_that_shrinks_while_it_is_deferred_is_built_by_a_job(cluster):
    tenant = Tenant(cluster, 1)
    registry = tenant.first
    write(registry, tenant.members("shop-large", 80), "shop")
    build_tables(registry, ["shop-large"])
    write(registry, [tenant.vote("shop-large", 80)], "shop")  # a job begins to build five million points
    write(registry, [deregister("shop-large", f"heavy-{i}") for i in range(5)], "shop")  # too many for a patch
    votes = [tenant.vote(group, 4) for group in tenant.groups]
    send(registry, votes + [deregister("shop-large", f"heavy-{i}") for i in range(5, 80)], "shop")
    cpu_by_catalog = {}

    def has_shrunk():
        cpu = reconciler_cpu_seconds(registry)
        assert cpu - cpu_by_catalog.setdefault(registry.metric("catalog_updates_total"), cpu) < 4
        return registry.states("shop-large")["heavy-5"] == "left"

    until(has_shrunk, seconds=300)
