# SPDX-License-Identifier: MIT
"""Exclusive members without a majority of the registries, after two of them have crashed, and in a partition."""

import time

import pytest
from harness import until
from harness.counters import (
    ACTIVE_KEYS,
    GROUP,
    LANGUAGES,
    LIMIT,
    assert_each_write_counts,
    keys_with_losses,
    language_id,
    unreported_losses,
)
from harness.doctor import problems
from harness.proxy import NOTES, Proxies, build_proxy, request

pytestmark = [pytest.mark.unsanitized, pytest.mark.extended, pytest.mark.timeout(900)]
full = pytest.mark.full

WAIT_LINE = "keys wait until this member reaches a current registry, which needs a majority of the registries"
TTL = "6s"  # The members in C and Python keep the default.


def await_alone(registry, group=GROUP):
    until(
        lambda: registry.request("GET", f"/v1/groups/{group}").getheader("Regfast-Stale") == "alone",
        "the registry is alone",
    )


def crash_two(registries, group=GROUP):
    for registry in registries[1:]:
        registry.kill()
    await_alone(registries[0], group)


def requests_since(counters, client, start):
    return [request for request in counters.requests(client) if request.start > start]


def await_served(counters, client, keys):
    """Waits until each active one of the keys has had a successful request from now on."""
    start, active = time.time(), set(keys).intersection(ACTIVE_KEYS)
    until(
        lambda: active <= {each.key for each in requests_since(counters, client, start) if each.member != "error"},
        "the keys are served",
    )


def assert_exactly_these_wait(counters, client, keys):
    """Watches the client for longer than a current member needs to reset keys."""
    start = time.time()
    until(lambda: len({each.key for each in requests_since(counters, client, start + 2 * LIMIT)}) == len(ACTIVE_KEYS))
    served = {each.key for each in requests_since(counters, client, start) if each.member != "error"}
    assert served == set(ACTIVE_KEYS) - keys


def served_keys(counters, *members):
    """The keys whose last request has gone to one of these members."""
    holders = {request.key: request.member for request in counters.requests(counters.clients[0])}
    return {key for key, holder in holders.items() if holder in [member.id for member in members]}


def test_a_sidecar_and_the_doctor_say_that_keys_wait_and_a_smaller_cluster_size_opens_them(cluster, tmp_path_factory):
    data_dir = cluster.memory_dir()
    registries = [cluster.registry("-allow-leases", "-data-dir", data_dir)]
    registries += [cluster.registry("-allow-leases", join=registries[0]) for _ in range(2)]
    last = registries[0]
    last.await_alive(*(registry.id for registry in registries))
    group = Proxies(cluster, build_proxy(tmp_path_factory.getbasetemp()), registries)
    options = "-mode", "carry", "-ttl", TTL, "-handover-timeout", "3s"
    heir, victim = (group.join(name, *options, server=NOTES) for name in "ab")
    router = group.router().await_ready()
    rooms = {last.get(f"/v1/match/rooms/room-{number}")["id"]: f"room-{number}" for number in range(50)}
    kept, orphan = (f"/notes?room={rooms[name]}" for name in "ab")
    for path in kept, orphan:
        assert router.request("POST", path, "1") == (200, "1")

    crash_two(registries, "rooms")
    victim.kill()
    heir.wait_for(WAIT_LINE)
    assert "the keys of failed members wait" in problems(last)["majority"]
    assert router.request("POST", kept, "2") == (200, "12")
    with pytest.raises(TimeoutError):
        request(router.port, "GET", orphan, timeout=3)

    cluster.regfast("cluster-size", "-admin", data_dir / "admin.sock", 1)
    heir.wait_for("keys start without their state.* reason=crash")
    assert router.request("POST", orphan, "2") == (200, "2")
    assert heir.log().count(WAIT_LINE) == 1


@full
@pytest.mark.parametrize("language", LANGUAGES, ids=language_id)
def test_the_keys_of_a_failed_member_wait_and_are_logged_once_in_each_outage(new_group, language):
    counters = new_group(registries=3, languages=[language], TTL=TTL, TIMEOUT="2s")
    heir, *victims = counters.start_under_load(3)
    client, orphans = counters.clients[0], set()
    for outage, victim in enumerate(victims):
        orphans |= {key for key in ACTIVE_KEYS if counters.owner(key) is victim}
        waiting = served_keys(counters, victim)
        crash_two(counters.registries)
        await_served(counters, client, ACTIVE_KEYS)
        assert heir.log().count(WAIT_LINE) == outage

        victim.kill()
        counters.await_failed(victim)
        assert_exactly_these_wait(counters, client, waiting)
        until(lambda outage=outage: heir.log().count(WAIT_LINE) > outage, "the wait is logged")

        counters.registries[1:] = [registry.again() for registry in counters.registries[1:]]
        await_served(counters, client, ACTIVE_KEYS)
        assert heir.log().count(WAIT_LINE) == outage + 1
    assert keys_with_losses(counters.requests(client)) <= orphans


@full
def test_planned_moves_lose_nothing_after_two_registries_have_crashed(new_group):
    counters = new_group(registries=3, TTL=TTL)
    *leavers, stayer = counters.start_under_load(3)
    crash_two(counters.registries)
    joiners = []
    for leaver in leavers:
        joiners += counters.start(f"after-{leaver.id}")
        counters.await_replies(joiners[-1])
        counters.stop(leaver)
    counters.registries[1].again()
    counters.await_rest(stayer, *joiners)
    assert_each_write_counts(counters.finish())
    assert not any(WAIT_LINE in member.log() for member in counters.members)


@full
def test_only_the_side_with_the_majority_takes_over_keys_in_a_partition(cluster, new_group):
    counters = new_group(registries=3, has_hosts=True, TTL=TTL, TIMEOUT="2s")
    large_stayer, large_leaver, small_stayer, small_leaver = counters.start_under_load(4)
    large_spare, small_spare, small_client_host = (cluster.host() for _ in range(3))
    large_client, small_client = counters.clients[0], counters.send(small_client_host)
    large_keys = served_keys(counters, large_stayer, large_leaver)
    small_keys = served_keys(counters, small_stayer, small_leaver)
    small_side = counters.registries[2].host, small_stayer.host, small_leaver.host, small_spare, small_client_host

    with cluster.partition(*small_side):
        counters.await_failed(small_stayer, small_leaver)
        await_served(counters, large_client, ACTIVE_KEYS)
        small_stayer.wait_for(WAIT_LINE)
        assert_exactly_these_wait(counters, small_client, large_keys)
        assert "the keys of failed members wait" in problems(counters.registries[2])["majority"]

        joiners = counters.launch("large", host=large_spare), counters.launch("small", host=small_spare)
        for joiner in joiners:
            joiner.wait_for("keys have been received")
        counters.stop(large_leaver, small_leaver)
        await_served(counters, large_client, ACTIVE_KEYS)
        assert_exactly_these_wait(counters, small_client, large_keys)
        assert not keys_with_losses(counters.requests(small_client))

    counters.await_rest(large_stayer, small_stayer, *joiners)
    await_served(counters, small_client, ACTIVE_KEYS)
    small_client.kill()
    large_client.stop()
    requests = counters.requests(large_client)
    # The larger side has written the active keys of the smaller side, so only those lose their earlier values.
    contested = small_keys.intersection(ACTIVE_KEYS)
    assert keys_with_losses(requests) == contested
    assert {key for reset in counters.resets() if reset.reason == "conflict" for key in reset.keys} == contested
    assert not unreported_losses(requests, counters.resets())
    assert not any(WAIT_LINE in member.log() for member in (large_stayer, large_leaver))
    assert small_stayer.log().count(WAIT_LINE) == 1
