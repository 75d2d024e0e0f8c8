# SPDX-License-Identifier: MIT
"""Routers, DNS, libraries and exclusive members beside a group that is late at all registries."""

import pytest
from harness import run, until, until_equal
from harness.backlog import Backlog, build_tables, deregister, during, register, send, state_of, write
from harness.counters import ACTIVE_KEYS, GROUP, Counters, assert_each_write_counts
from harness.doctor import FAST
from harness.proxy import NOTES, Proxies, build_proxy

pytestmark = [pytest.mark.unsanitized, pytest.mark.extended]

KEYS = [f"key-{number}" for number in range(20)]


@pytest.fixture
def backlog(cluster):
    return Backlog(cluster)


@pytest.fixture
def registries(cluster, backlog):
    started = []
    for number in range(3):
        options = *FAST, "-allow-leases", "-busy-poll", 0, "-placement", "crc32", "-dns", "127.0.0.1:0"
        options += "-data-dir", cluster.memory_dir(f"data-{number}")
        started.append(cluster.registry(*options, join=started[0] if started else None, env=backlog.env))
    for registry in started:
        registry.await_alive(*(other.id for other in started))
    backlog.prepare(started)
    return started


def prepare(registries, *groups):
    for registry in registries:
        build_tables(registry, groups)
    await_state(registries, "current", *groups)


def await_state(registries, state, *groups):
    until_equal(lambda: {state_of(each, group) for each in registries for group in groups}, {state}, seconds=120)


def ids(owners):
    """An owner also has the version of its group, which differs between registries."""
    return [owner.id for owner in owners]


def addresses(registry, group):
    port = registry.wait_for(r"dns addr=\S+:(\d+) ")[1]
    return run("dig", "-r", "+short", "+timeout=30", "@127.0.0.1", "-p", port, f"{group}.regfast").stdout.split()


def test_one_client_watches_a_late_group_and_another(cluster, registries, backlog, regfast):
    first = registries[0]
    write(first, [register(group, member, 10) for group in ("late", "web") for member in "ab"])
    prepare(registries, "late", "web")
    client = cluster.enter(regfast.Client(",".join(registry.addr for registry in registries)))
    late, web = cluster.enter(client.watch("late")), cluster.enter(client.watch("web"))
    before = ids(late.match_many(KEYS)), ids(web.match_many(KEYS))

    def check():
        assert web.status.state == "live"
        assert (ids(late.match_many(KEYS)), ids(web.match_many(KEYS))) == before
        assert ids(client.match_many("web", KEYS)) == before[1] and client.last_cluster_state == "current"
        assert addresses(first, "web") == addresses(first, "late") == ["10.0.0.1"]
        return late.status.state == "stale"

    with backlog.waiting():
        send(first, [deregister("late", "b")])
        until(check, "the watch is stale")
        for _ in during(3):
            check()
    until(lambda: late.status.state == "live" and set(ids(late.match_many(KEYS))) == {"a"})


@pytest.mark.realtime
@pytest.mark.parametrize("late", ["rooms", "other"])
def test_a_router_and_its_sidecars_go_on(cluster, registries, backlog, tmp_path_factory, late):
    proxies = Proxies(cluster, build_proxy(tmp_path_factory.getbasetemp()), registries)
    sidecars = [proxies.join(name, "-mode", "carry", server=NOTES) for name in "ab"]
    router = proxies.router().await_ready()
    write(registries[0], [register("other", "a", 10)])
    prepare(registries, "rooms", "other")

    def answers():
        return [router.request("POST", f"/notes?room={key}", "") for key in KEYS]

    for key in KEYS:
        assert router.request("POST", f"/notes?room={key}", key) == (200, key)
    before = answers()
    with backlog.waiting():
        send(registries[0], [register(late, "standby", 0)])
        await_state(registries, "stale", late)
        for _ in during(3):
            assert answers() == before
            assert {proxy.status() for proxy in (router, *sidecars)} == {"ready\n"}
    await_state(registries, "current", late)
    assert answers() == before


@pytest.mark.realtime
@pytest.mark.parametrize("late", [GROUP, "other"])
def test_exclusive_members_keep_their_keys(cluster, commands, registries, backlog, late):
    """The group stays late for several TTLs."""
    with Counters(cluster, commands, registries, ("go", "c"), TTL="3s", ACTIVE_KEYS=len(ACTIVE_KEYS)) as counters:
        members = counters.start_under_load(2)
        write(registries[0], [register("other", "a", 10)])
        prepare(registries, GROUP, "other")
        with backlog.waiting():
            send(registries[0], [register(late, "standby", 0)])
            await_state(registries, "stale", late)
            for _ in during(6):
                counters.await_replies(members[0])
        await_state(registries, "current", late)
        for member in members:
            counters.await_replies(member)
        requests = counters.finish()
    assert_each_write_counts(requests)
    assert len({(request.key, request.member) for request in requests}) == len({request.key for request in requests})
    assert {reset.reason for reset in counters.resets()} <= {"new_group"}
