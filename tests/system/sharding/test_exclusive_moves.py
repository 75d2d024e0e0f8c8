# SPDX-License-Identifier: MIT
"""Moves that are late, stuck or without registries never delete the only copy of a key."""

import time

import pytest
from harness.counters import (
    ACTIVE_KEYS,
    GROUP,
    IDLE_KEYS,
    LANGUAGES,
    LIMIT,
    Counters,
    assert_each_write_counts,
    assert_no_loss,
    connect,
    language_id,
    unreported_losses,
)
from harness.crashes import crash_among_forty

pytestmark = [pytest.mark.unsanitized, pytest.mark.extended, pytest.mark.timeout(3600)]
full, serial = pytest.mark.full, pytest.mark.serial
each_language = pytest.mark.parametrize("language", LANGUAGES, ids=language_id)


def idle_keys_of(counters, member):
    return sorted(counters.keys_of(member).intersection(IDLE_KEYS))


def begin_request(counters, member, key, query):
    counters.cluster.enter(connect(member)).sendall(f"GET /{key}?{query} HTTP/1.1\r\nHost: {GROUP}\r\n\r\n".encode())
    member.wait_for(f"began {key}\n")


def assert_leaving_loses_nothing(counters, leaver, others, excused=()):
    leaver.terminate()
    code = leaver.wait()
    counters.await_rest(*others)
    assert_no_loss(counters.finish(), excused)
    assert code == 0


def assert_idle_keys_survive(counters, members):
    """The other keys have had two holders. Members in Go and Java show that they were told of each such loss."""
    counters.await_rest(*members)
    requests = counters.finish()
    assert_no_loss(requests, excused=ACTIVE_KEYS)
    if resets := counters.resets():
        assert not unreported_losses(requests, resets)


@pytest.mark.data_dirs
@full
def test_an_oversized_value_stays_and_fails_the_drain(new_group):
    counters = new_group(OVERSIZED_KEY=IDLE_KEYS[0])
    members = counters.start_under_load(2)
    holder, registry = counters.owner(IDLE_KEYS[0]), counters.registries[0]
    (other,) = set(members) - {holder}
    drain = registry.regfast("drain", GROUP, holder.id, "-wait", f"{2 * LIMIT}s", code=None)
    time.sleep(2 * LIMIT)
    listing = counters.listing(holder)
    registry.regfast("undrain", GROUP, holder.id)
    counters.await_rest(*members)
    assert_no_loss(counters.finish())
    assert counters.keys_of(other) >= set(ACTIVE_KEYS), "the other keys must move"
    assert drain.returncode == 1
    assert listing["meta"]["exclusive-problem"].startswith("oversized: ")


def test_a_key_follows_after_its_long_request(new_group):
    counters = new_group()
    leaver, *others = counters.start_under_load(3)
    begin_request(counters, leaver, idle_keys_of(counters, leaver)[0], f"sleep={1.2 * LIMIT}s")
    assert_leaving_loses_nothing(counters, leaver, others)


@pytest.mark.data_dirs
def test_a_request_calls_another_moving_key(new_group):
    counters = new_group()
    drained, other = counters.start_under_load(2)
    outer, inner, *_ = idle_keys_of(counters, drained)
    begin_request(counters, drained, outer, f"sleep=1.5s&then={inner}")
    counters.registries[0].regfast("drain", "-wait", GROUP, drained.id)
    counters.await_rest(other)
    assert_no_loss(counters.finish())
    assert f"called {inner} 200" in drained.output()


@pytest.mark.data_dirs
@serial
def test_forty_receivers_wait_for_their_turn(new_group):
    counters = new_group()
    others = counters.start_under_load(40)
    (leaver,) = counters.start("leaver", PACK_TIME=f"{0.6 * LIMIT}s")
    counters.registries[0].regfast("weight", GROUP, leaver.id, 20_000)  # so that it has counts for each receiver
    counters.await_rest(leaver, *others)
    assert_leaving_loses_nothing(counters, leaver, others)


@full
def test_a_slow_reset_does_not_spread_a_crash(new_group):
    counters = new_group(RESET_TIME=f"{1.5 * LIMIT}s")
    victim, leaver, *others = counters.start_under_load(4)
    victim.kill()
    for member in others:
        member.wait_for(r"reset \S+ crash")
    assert_leaving_loses_nothing(counters, leaver, others, excused=counters.keys_of(victim))


@full
@each_language
def test_a_group_returns_after_its_leases_have_expired(new_group, language):
    counters = new_group(has_hosts=True, languages=[language], TTL="8s")
    members, registry = counters.start_under_load(4), counters.registries[0]
    for number in range(8):  # a registry expires nobody while most of its members are silent
        registry.hold("others", f"other-{number}")
    rules = [f"ip saddr {member.host.ip} drop" for member in members]
    registry.host.filter(*rules)
    counters.await_failed(*members)
    registry.host.filter(*rules[1:])
    counters.await_ring(members[0])
    time.sleep(LIMIT / 2)  # the first to return owns all keys, and sees their holders as failed
    registry.host.filter()
    assert_idle_keys_survive(counters, members)


@full
@each_language
def test_a_member_returns_from_a_pause(new_group, language):
    counters = new_group(languages=[language], TTL="8s", TIMEOUT="5s")
    members = counters.start_under_load(4)
    with members[0].paused():
        counters.await_failed(members[0])
        time.sleep(LIMIT)
    assert_idle_keys_survive(counters, members)


@full
@each_language
def test_a_stop_after_a_restart_of_all_registries(new_group, language):
    counters = new_group(registries=3, languages=[language])
    leaver, *others = counters.start_under_load(3)
    with counters.outage():
        pass
    time.sleep(2)
    leaver.terminate()
    leaver.wait()  # its stale watch cannot confirm the drain, so its exit code says nothing about the keys
    counters.await_rest(*others)
    assert_no_loss(counters.finish())


@full
@each_language
def test_a_restart_of_the_only_registry_without_data_moves_no_key(cluster, commands, language):
    registry = cluster.registry("-allow-leases", "-workers", 1, "-busy-poll", 0)
    counters = Counters(cluster, commands, [registry], [language], ACTIVE_KEYS=len(ACTIVE_KEYS))
    members = counters.start_under_load(3)
    founding_resets = counters.resets()
    registry.kill()
    time.sleep(3)  # the members' attempts drift apart
    counters.registries = [registry.again()]
    counters.await_rest(*members)
    requests = counters.finish()
    assert_each_write_counts(requests)
    assert len({(request.key, request.member) for request in requests}) == len({request.key for request in requests})
    assert counters.resets() == founding_resets


@full
@each_language
def test_a_restart_during_an_outage(new_group, language):
    counters = new_group(registries=3, has_hosts=True, languages=[language], TTL="10s")
    leaver, *others = counters.start_under_load(3)
    with counters.outage():
        time.sleep(2)
        leaver.terminate()
        leaver.wait()  # it cannot deregister, so its exit code says nothing about the keys
        successor = counters.launch(leaver.id, "go", leaver.host)  # this program can start without a registry
    counters.await_rest(successor, *others)
    assert_no_loss(counters.finish())


@full
@each_language
def test_a_rollback_to_the_standby_of_the_only_member(new_group, language):
    counters = new_group(languages=[language])
    (standby,) = counters.start_under_load(1)
    (successor,) = counters.start(standby.id)
    counters.await_rest(successor)
    counters.await_replies(successor)
    assert_leaving_loses_nothing(counters, successor, [standby])


@pytest.mark.parametrize("language", ["go", pytest.param("java", marks=full)], ids=language_id)
def test_accepting_the_keys_of_a_zone_is_refused(new_group, language):
    member = new_group().launch("a", language, ACCEPT="ZONE")
    assert member.wait() != 0
    assert "accept" in member.log().lower() and "exclusive" in member.log().lower()


@serial
@each_language
def test_a_crash_among_forty_that_have_just_started(new_group, language):
    """No member is steady yet, so all ask each other. measure_crash.py has the time."""
    crash_among_forty(new_group, language, rest_seconds=0)
