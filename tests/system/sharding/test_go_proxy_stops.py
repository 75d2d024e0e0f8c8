# SPDX-License-Identifier: MIT
"""How long a sidecar waits for a server that saves when it is told to exit."""

import os

import pytest
from harness.proxy import NOTES
from notes_lab import CARRY, MOVE, SHORT_LIMIT, WRAPPED, append, ask_server, set_fault, start_pair

pytestmark = pytest.mark.unsanitized

# This exceeds the default of -grace.
SLOW_SAVE = "save=6"
ENDLESS_SAVE = "save=600"
KILLED = 137


@pytest.mark.parametrize("mode", [MOVE, CARRY], ids=["move", "carry"])
def test_a_server_without_keys_may_save_for_as_long_as_it_needs(proxies, mode):
    first = proxies.join("a", *mode, server=WRAPPED)
    proxies.join("b", *mode, server=NOTES)
    set_fault(first, SLOW_SAVE)
    first.terminate()
    first.wait()
    assert "server: saved" in first.output()


def test_the_last_server_may_save_the_state_that_nobody_has_taken(proxies):
    sidecar = proxies.join("a", *CARRY, server=NOTES)
    append(sidecar, "1", ["k"])
    set_fault(sidecar, SLOW_SAVE)
    sidecar.terminate()
    assert sidecar.wait() == 1 and "server: saved" in sidecar.output()


def test_a_second_signal_or_a_given_grace_ends_a_server(proxies):
    unlimited, limited = proxies.join("a", *MOVE, server=NOTES), proxies.join("b", *MOVE, "-grace", "1s", server=NOTES)
    for sidecar in unlimited, limited:
        set_fault(sidecar, ENDLESS_SAVE)
        sidecar.terminate()
    assert limited.wait() == KILLED and "has not exited within 1s" in limited.log()
    unlimited.wait_for("waiting for the server to exit")
    unlimited.terminate()
    assert unlimited.wait() == KILLED and "a second signal" in unlimited.log().splitlines()[-1]


def test_in_the_mode_delay_no_late_save_overwrites_the_next_owner(proxies):
    first, _, _ = start_pair(proxies, "-delay", "100ms")
    set_fault(first, ENDLESS_SAVE)
    first.terminate()
    assert first.wait() == KILLED and "has not exited within 5s" in first.log()


@pytest.mark.realtime
def test_in_the_mode_delay_a_new_member_waits_for_the_last_save(proxies):
    first = proxies.join("a", *SHORT_LIMIT, "-ttl", "6s", server=NOTES)
    append(first, "1", ["k"])
    set_fault(first, "save=12")
    first.terminate()
    first.wait_for("server: SIGTERM")
    append(proxies.sidecar("b", *SHORT_LIMIT, server=NOTES), "2", ["k"])
    assert "server: saved" in first.output()
    assert first.wait() == 0
    proxies.registry.await_state("rooms", "a", "left")


@pytest.mark.realtime
def test_in_the_mode_delay_all_servers_save_when_the_whole_group_stops(proxies):
    *sidecars, _ = start_pair(proxies, "-delay", "2s")
    for sidecar in sidecars:
        set_fault(sidecar, SLOW_SAVE)
    for sidecar in sidecars:
        sidecar.terminate()
    assert [(sidecar.wait(), "server: saved" in sidecar.output()) for sidecar in sidecars] == [(0, True)] * 2


@pytest.mark.realtime
def test_a_saving_server_is_ended_before_a_successor_opens_its_keys(proxies):
    first = proxies.join("a", "-handover-timeout", "6s", server=NOTES)
    server = ask_server(first)["pid"]
    set_fault(first, ENDLESS_SAVE)
    first.terminate()
    first.wait_for("server: SIGTERM")
    append(proxies.sidecar("successor", "-id", "a", "-handover-timeout", "6s", server=NOTES), "1", ["k"])
    assert not os.path.exists(f"/proc/{server}")
    assert first.wait() != 0 and "another member takes its keys" in first.log()
