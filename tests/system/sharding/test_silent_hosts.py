# SPDX-License-Identifier: MIT
"""What the clients of a group see when a host goes silent, and the registries have -host-probe-port."""

import time

import pytest
from harness import assert_in_time, until
from harness.counters import assert_no_loss

pytestmark = [pytest.mark.unsanitized, pytest.mark.full]

RENEWAL_S = 5
ACTIVE_COUNT = 4


@pytest.fixture
def host_probes():
    return "probed"


def start_group(new_group, count, is_exclusive):
    group = new_group(
        3,
        has_hosts=True,
        TTL="30s",
        ACTIVE_KEYS=ACTIVE_COUNT,
        PERIOD="100ms",
        **({} if is_exclusive else {"NOT_EXCLUSIVE": 1}),
    )
    members = group.start(*(f"member-{number}" for number in range(count)))
    if is_exclusive:
        group.await_rest(*members)
    group.send()
    time.sleep(2 * RENEWAL_S)
    return group


def silence(group):
    """Cuts off the owner of a key until another member serves it, and returns how many seconds that took."""

    def served_elsewhere():
        return next(
            (
                request.end
                for request in group.requests(group.clients[0], 200_000)
                if request.key == "key-0" and request.end > begin and request.member not in ("error", owner.id)
            ),
            None,
        )

    owner = group.owner("key-0")
    with group.cluster.unplugged(owner.host):
        begin = time.time()
        return until(served_elsewhere, "another member serves the key") - begin


@pytest.mark.realtime
def test_the_keys_of_a_silent_host_are_served_and_return(new_group):
    group = start_group(new_group, 4, is_exclusive=False)
    owner = group.owner("key-0")
    seconds = silence(group)
    group.await_replies(owner)
    assert_in_time(seconds, 7)


def test_an_exclusive_member_keeps_its_state_through_8_seconds(cluster, new_group):
    group = start_group(new_group, 4, is_exclusive=True)
    owner = group.owner("key-0")
    with cluster.unplugged(owner.host):
        time.sleep(8)
    time.sleep(8)
    group.await_replies(owner)
    assert_no_loss(group.finish())
    assert not any("member_crashed" in registry.log() for registry in group.registries)


@pytest.mark.realtime
def test_an_exclusive_member_that_was_called_silent_gives_back_its_idle_keys(new_group):
    group = start_group(new_group, 4, is_exclusive=True)
    seconds = silence(group)
    group.await_rest(*group.members)
    assert_no_loss(group.finish(), excused=[f"key-{number}" for number in range(ACTIVE_COUNT)])
    assert seconds > 9.5
    assert_in_time(seconds, 15)
