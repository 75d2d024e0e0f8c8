# SPDX-License-Identifier: MIT
"""The map's values through pauses, partitions, restarts, stops and a rollback, in each language that has a map."""

import collections
import concurrent.futures
import contextlib
import http.client
import itertools
import re
import threading
import time

import pytest
from harness import until
from harness.counters import language_id, status
from maps import LANGUAGES, begin_request, end_request, listed_keys, member_command, remaining, request, store

pytestmark = [pytest.mark.unsanitized, pytest.mark.realtime, pytest.mark.timeout(3600)]

TTL = 6
TIMEOUT = 10
VALUES = {f"key-{number}": f"value-{number}" for number in range(120)}


@pytest.fixture(scope="module", params=LANGUAGES, ids=language_id)
def command(request, tmp_path_factory):
    return member_command(request.param, tmp_path_factory.mktemp("rooms"))


@pytest.fixture
def start(new_group, command):
    """start(COUNT, ...) returns a group at rest, and its members."""

    def start(count, **options):
        group = new_group(languages=["any"], **{"TTL_SECONDS": TTL, "TIMEOUT_SECONDS": TIMEOUT, "TASKS": 0} | options)
        group.commands = {"any": command}
        members = group.start(*(f"member-{number}" for number in range(count)))
        group.await_rest(*members)
        return group, members

    return start


def read_all(group, keys):
    return {key: request(group.owner(key), "GET", key) for key in keys}


@pytest.mark.parametrize("fault", ["freeze", "cut"])
def test_reads_and_tasks_at_a_successor_cost_no_value(start, fault):
    task_keys = set(list(VALUES)[:60])
    group, members = start(3, has_hosts=fault == "cut", TASKS=len(task_keys))
    store(members, VALUES)
    successor, *absent = members
    absent_keys = set(listed_keys(*absent))
    earlier_output = len(successor.output())

    def use_absent_keys():
        group.await_failed(*absent)
        assert set(read_all(group, absent_keys - task_keys).values()) == {""}
        until(lambda: absent_keys & task_keys <= set(successor.output()[earlier_output:].split()), "the tasks run")

    if fault == "cut":
        with group.cut_between([member.host for member in absent], [group.registries[0].host]):
            use_absent_keys()
    else:
        with absent[0].paused(), absent[1].paused():
            use_absent_keys()
    group.await_rest(*members)
    assert read_all(group, VALUES) == VALUES
    print(f"result: none of {len(absent_keys)} values was lost")


@pytest.mark.full
def test_an_earlier_pause_of_the_successor_costs_no_value(start):
    """The successor has about 60 000 values, and writes about 10 000 more. Only their sum exceeds the limit of a reset."""
    group, (successor, absent) = start(2)
    store([absent], VALUES)
    keys = listed_keys(absent)
    own_count = 0
    while own_count < 58_000:
        store([successor], {f"own-{own_count}-{number}": "x" for number in range(8000)})
        own_count = len(listed_keys(successor))
    own_key = listed_keys(successor)[0]
    with successor.paused():
        group.await_failed(successor)
        assert request(absent, "GET", own_key) == ""
    group.await_rest(successor, absent)
    with absent.paused():
        group.await_failed(absent)
        assert request(successor, "GET", keys[0]) == ""
        store([successor], {f"new-{number}": "x" for number in range(10_000)})
        time.sleep(3)  # a member compacts its labels once a second
    group.await_rest(successor, absent)
    assert read_all(group, keys) == {key: VALUES[key] for key in keys}


@pytest.mark.full
def test_keys_wait_for_their_paused_holder_after_a_stop_in_an_outage(start):
    group, others = start(2, has_hosts=True, TTL_SECONDS=90)
    (leaver,) = group.start("leaver", TTL_SECONDS=40)
    group.await_rest(*group.members)
    store([leaver], VALUES)
    keys = listed_keys(leaver)
    with group.cut_between([leaver.host], [group.registries[0].host]):
        leaver.terminate()
        (holder,) = until(lambda: [each for each in others if listed_keys(each) == keys], "another member has the keys")
        until(lambda: group.listing(holder)["meta"]["exclusive-handover"] != "0", "the holder shows the keys")
        with holder.paused():
            group.await_failed(leaver)
            key = next(key for key in keys if group.owner(key) is not holder)
            read = begin_request(group.owner(key), "GET", key)
            time.sleep(TIMEOUT + 3)
        assert end_request(read) in (VALUES[key], None)
        group.await_rest(*others)
        assert read_all(group, keys) == {key: VALUES[key] for key in keys}


def test_a_resumed_member_serves_no_outdated_value(start):
    """The requests wait in the member's sockets, so they race with its first step."""
    group, (successor, resumed) = start(2)
    store([resumed], VALUES)
    keys = listed_keys(resumed)
    deleted, written = keys[:10], keys[10:20]
    with resumed.paused():
        group.await_failed(resumed)
        for key in deleted:
            request(successor, "DELETE", key)
        store([successor], dict.fromkeys(written, "second"))
        reads = [begin_request(resumed, "GET", key) for key in deleted]
        writes = {key: begin_request(resumed, "PUT", key, "third") for key in written}
    assert not any([end_request(read) for read in reads])
    expected = {key: "second" if end_request(write) is None else "third" for key, write in writes.items()}
    group.await_rest(successor, resumed)
    assert read_all(group, keys) == {key: VALUES[key] for key in keys} | dict.fromkeys(deleted, "") | expected


@pytest.mark.parametrize("command", ["go"], indirect=True)
def test_a_crash_in_a_steady_group_needs_no_message(start):
    group, (victim, *others) = start(30)
    store([victim], {f"key-{number}": "lost" for number in range(1500)})
    keys = listed_keys(victim)
    time.sleep(TTL + TIMEOUT + 2)
    outputs = [member.output() for member in others]
    victim.kill()
    group.await_failed(victim)
    assert set(read_all(group, keys).values()) == {""}
    assert all("message" in output for output in outputs)
    assert [member.output() for member in others] == outputs


def test_a_member_that_restarts_beside_an_unreachable_one_serves_its_keys(start):
    group, (victim, unreachable, other) = start(3, has_hosts=True)
    store(group.members, VALUES)
    keys = listed_keys(victim)
    time.sleep(TTL + TIMEOUT + 2)
    with group.cut_between([unreachable.host], [victim.host, other.host]):
        victim.kill()
        group.await_failed(victim)
        keys = [key for key in keys if group.owner(key) is other]
        time.sleep(2)
        (restarted,) = group.start(victim.id, host=victim.host)
        assert {request(restarted, "GET", key) for key in keys} == {""}


def test_each_timer_fires_once_through_a_rolling_restart(start):
    group, members = start(3, TTL_SECONDS=30)
    first_due = int(time.time() * 1000)
    due = {f"key-{number}": first_due + 3 * number for number in range(10_000)}
    store(members, {key: f"due {millis}" for key, millis in due.items()})
    for index, member in enumerate(members):
        group.stop(member)
        (members[index],) = group.start(member.id)
        until(lambda index=index: status(members[index], "GET", "/ready") == 200, "the new member is ready")

    def firings(processes):
        return [match for member in processes for match in re.findall(r"fired (\S+) (\d+)\n", member.output())]

    time.sleep(max(0, max(due.values()) / 1000 - time.time()))
    until(lambda: len(firings(group.members)) >= len(due), "all timers have fired")
    group.await_rest(*members)
    assert sorted(key for key, _ in firings(group.members)) == sorted(due) == listed_keys(*members)
    delays = [int(millis) - due[key] for key, millis in firings(group.members)]
    assert min(delays) >= 0
    print(f"result: {len(delays)} timers fired once, {len(firings(members))} of them at a restarted member")


@pytest.mark.parametrize("count", [6000, pytest.param(60_000, marks=pytest.mark.full)])
def test_a_rollback_keeps_the_readable_values(start, count):
    group, (old,) = start(1, TTL_SECONDS=30, OLD_FORMAT=1)
    group.registries[0].regfast("drain", "counters", old.id, "-force")
    (canary,) = group.start("canary", OLD_FORMAT=None)
    group.await_rest(canary)
    values = {f"key-{number}": ("old", "new")[number % 2] for number in range(count)}
    store([canary], values)
    group.registries[0].regfast("undrain", "counters", old.id)
    canary.terminate()
    assert canary.wait(600) != 0, "the unreadable values are lost"
    assert listed_keys(old) == sorted(key for key, value in values.items() if value == "old")


def try_to_append(member, key, text):
    """Returns whether the member has acknowledged the write."""
    try:
        with contextlib.closing(begin_request(member, "POST", key, text)) as connection:
            return connection.getresponse().status == 200
    except OSError, http.client.HTTPException:
        return False


@contextlib.contextmanager
def appending(members):
    """Appends unique words to all keys at all members, whatever the ring says, so that writes go on until a member's end.
    Yields the growing list of the acknowledged pairs of a key and a word."""
    acknowledged = []
    is_over = threading.Event()

    def write(member):
        for number, key in enumerate(itertools.cycle(VALUES)):
            if is_over.wait(0.002):
                return
            word = f"{member.id}:{number}"
            if try_to_append(member, key, f"{word} "):
                acknowledged.append((key, word))

    with concurrent.futures.ThreadPoolExecutor(len(members)) as pool:
        writers = [pool.submit(write, member) for member in members]
        try:
            yield acknowledged
        finally:
            is_over.set()
    for writer in writers:
        writer.result()


@pytest.mark.parametrize("registries", ["up", "down"])
@pytest.mark.parametrize("gap", [0, 0.3])
def test_each_acknowledged_write_remains_after_a_full_stop(start, gap, registries):
    group, members = start(3, TTL_SECONDS=30, TIMEOUT_SECONDS=4)
    with appending(members) as acknowledged:
        until(lambda: {key for key, _ in acknowledged} == set(VALUES), "each key has a write")
        if registries == "down":
            group.registries[0].kill()
        for member in members:
            member.terminate()
            time.sleep(gap)
        statuses = [member.wait() for member in members]

    entries = remaining(*members)
    saved = {(entry.key, word) for entry in entries for word in entry.value.split()}
    assert set(acknowledged) - saved == set()
    certain_copies = collections.Counter(entry.key for entry in entries if not entry.in_doubt)
    if registries == "up":
        assert statuses == [0, 0, 0]
        assert certain_copies == dict.fromkeys(VALUES, 1)
    else:
        assert not certain_copies, "the leases may have expired"
    print(f"result: {len(entries)} values have all {len(acknowledged)} writes")


def test_the_last_member_has_all_values_and_reports_them(start):
    """The member in Java leaves from a shutdown hook, in which its logger is closed."""
    group, (first, last) = start(2, TTL_SECONDS=30)
    store(group.members, VALUES)
    group.stop(first)
    group.stop(last)
    assert remaining(first) == []
    assert sorted(remaining(last)) == sorted((key, value, False) for key, value in VALUES.items())
    assert "no other member remains in the group" in last.log()


def test_the_values_of_a_member_whose_lease_has_expired_are_in_doubt(start):
    group, (successor, expired) = start(2)
    store(group.members, VALUES)
    keys = listed_keys(expired)
    with expired.paused():
        group.await_failed(expired)
        request(successor, "PUT", keys[0], "newer")
        group.stop(successor)
        expired.terminate()
    expired.wait()
    assert (keys[0], "newer", False) in remaining(successor)
    assert sorted(remaining(expired)) == [(key, VALUES[key], True) for key in keys]


@pytest.mark.parametrize("millis", [pytest.param(200, id="backlog"), pytest.param(600_000, id="hung")])
def test_a_stop_hands_over_the_values_of_slow_timers(start, millis):
    group, (leaver,) = start(1, TTL_SECONDS=30, TIMEOUT_SECONDS=4, TIMER_MILLIS=millis)
    (other,) = group.start("other", TIMER_MILLIS=None)
    group.await_rest(leaver, other)
    store([leaver], {f"key-{number}": "due 1" for number in range(6000)})
    keys = listed_keys(leaver)
    until(lambda: leaver.output().count("fired key-") >= 900, "many timers are running")
    group.stop(leaver)
    assert listed_keys(other) == keys
    assert remaining(leaver) == []
    until(lambda: set(read_all(group, keys[::20]).values()) == {"fired"}, "the abandoned timers have fired again")
