# SPDX-License-Identifier: MIT
"""State that a sidecar in the mode carry must not lose."""

import re
from pathlib import Path
from urllib.parse import quote

import pytest
from harness import until
from harness.go import go
from harness.proxy import NOTES, build_proxy, request
from harness.releases import release_tree
from notes_lab import (
    CARRY,
    KEYS,
    SHORT_LIMIT,
    append,
    ask_server,
    await_close,
    await_problem,
    begin,
    fill,
    read_until,
    set_fault,
    start_pair,
)

pytestmark = [pytest.mark.unsanitized, pytest.mark.data_dirs]

SHORT_LEASE = "-ttl", "4s"
SOUND = {f"sound-{number}": "1" for number in range(300)}
BAD = {f"bad-{number}": "1" for number in range(30)}
MIB = 1 << 20


def all_notes(*sidecars):
    return {key: text for sidecar in sidecars for key, text in ask_server(sidecar)["notes"].items()}


def await_return(proxies, sidecar, keys):
    proxies.registry.await_state("rooms", "a", "alive")
    for key in keys:
        until(lambda: sidecar.request("GET", f"/?room={quote(key)}")[0] == 200, f"{key} has returned")


@pytest.mark.realtime
def test_reads_during_an_outage_discard_no_state(proxies):
    first, second, router = start_pair(proxies, *CARRY, *SHORT_LEASE)
    written, followed, *read = held = list(ask_server(first)["notes"])
    with first.paused():
        proxies.registry.await_state("rooms", "a", "failed")
        assert append(router, "newer", [written]) == {"newer"}
        for key in read:
            until(lambda: router.request("GET", f"/notes?room={quote(key)}")[0] == 404, f"{key} is read")
        events = begin(proxies, router, f"GET /events?room={quote(followed)}")
        read_until(events, b"tick")
    await_close(events)
    await_return(proxies, first, held)
    assert all_notes(first, second) == dict.fromkeys(KEYS, "1") | {written: "newer"}


@pytest.mark.realtime
def test_a_get_that_writes_counts_as_a_write(proxies):
    first, second = (proxies.join(name, *CARRY, *SHORT_LEASE, server=NOTES) for name in "ab")
    router = proxies.router()

    def write(key, text):
        until(lambda: router.request("GET", f"/write?text={text}&room={quote(key)}")[0] == 200, f"{key} is written")

    for key in KEYS:
        write(key, "1")
    held = list(ask_server(first)["notes"])
    with first.paused():
        proxies.registry.await_state("rooms", "a", "failed")
        write(held[0], "newer")
    await_return(proxies, first, held)
    assert all_notes(first, second) == dict.fromkeys(KEYS, "1") | {held[0]: "newer"}


def start_holder(proxies, notes, *options):
    """Returns a sidecar that has all the notes, and a drained one. The undrain of "b" makes that one a receiver."""
    first, second = (proxies.join(name, *CARRY, *options, server=NOTES) for name in "ab")
    proxies.registry.regfast("drain", "rooms", "b", "-wait")
    fill(first, notes)
    return first, second


def start_move(proxies):
    proxies.registry.regfast("undrain", "rooms", "b")
    proxies.registry.regfast("drain", "rooms", "a")


def hand_over(proxies, sidecar):
    """Returns the exit status."""
    proxies.registry.regfast("undrain", "rooms", "b")
    sidecar.terminate()
    return sidecar.wait()


@pytest.mark.realtime
@pytest.mark.parametrize("fault", ["error", "missing", "hang"])
def test_unreadable_keys_take_no_others_with_them(proxies, fault):
    first, second = start_holder(proxies, SOUND | BAD, *SHORT_LIMIT)
    set_fault(first, f"GET={fault}&key=bad")
    status = hand_over(proxies, first)
    assert ask_server(second)["notes"] == SOUND
    assert status == 1 and f"the state of {len(BAD)} keys" in first.log()


@pytest.mark.realtime
def test_an_unreadable_key_is_reported_and_moves_later(proxies):
    first, second = start_holder(proxies, SOUND | BAD, *SHORT_LIMIT)
    set_fault(first, "GET=error&key=bad")
    start_move(proxies)
    await_problem(proxies, "a", "pack")
    until(lambda: ask_server(first)["notes"] == BAD, "the sound keys have moved")
    first.wait_for("key=bad-.*the status is 500")
    set_fault(first)
    until(lambda: not ask_server(first)["notes"], "the others follow")
    assert ask_server(second)["notes"] == SOUND | BAD


@pytest.mark.realtime
def test_no_member_joins_while_the_hook_works_for_no_key(proxies):
    first = proxies.join("a", *CARRY, *SHORT_LIMIT, server=NOTES)
    fill(first, BAD)
    set_fault(first, "GET=error")
    proxies.sidecar("b", *CARRY, *SHORT_LIMIT, server=NOTES)
    await_problem(proxies, "b", "interrupted")
    assert not proxies.registry.members("rooms")["b"].get("in_ring")


def peak_memory(process):
    return int(re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{process.pid}/status").read_text())[1]) << 10


@pytest.mark.parametrize("fault", ["", "pace=0"], ids=["with a length", "without a length"])
def test_a_large_state_moves_in_little_more_memory_than_its_size(proxies, tmp_path_factory, fault):
    proxies.program = build_proxy(tmp_path_factory.getbasetemp())  # the race detector takes much memory
    state = "0123456789abcde" * (5 * MIB)
    first, second = start_holder(proxies, {"small": "1", "large": state})
    set_fault(first, fault)
    before = [peak_memory(sidecar) for sidecar in (first, second)]
    start_move(proxies)
    until(lambda: request(first.server_port, "GET", "/.regfast/keys")[1] == "[]", "the state moves")
    has_arrived = request(second.server_port, "GET", "/.regfast/state?key=large")[1] == state
    assert has_arrived
    for sidecar, earlier in zip((first, second), before):
        assert peak_memory(sidecar) - earlier < 1.6 * len(state)


@pytest.mark.realtime
@pytest.mark.parametrize("side, size", [(0, 1000), (0, 17 * MIB), (1, 40 * MIB)])
def test_a_hook_that_keeps_sending_or_receiving_does_not_time_out(proxies, side, size):
    notes = {"small": "1", "slow": "x" * size}
    sidecars = start_holder(proxies, notes, *SHORT_LIMIT)
    # This exceeds every limit of the handover.
    set_fault(sidecars[side], "pace=12&key=slow")
    assert hand_over(proxies, sidecars[0]) == 0
    has_arrived = ask_server(sidecars[1])["notes"] == notes
    assert has_arrived


@pytest.mark.realtime
def test_slow_states_outlast_the_changes_of_the_fallback_receiver(proxies):
    first, *others = (proxies.join(name, *CARRY, *SHORT_LIMIT, server=NOTES) for name in "abcde")
    assert append(proxies.router(), "1" * 100) == {"1" * 100}
    assert len(ask_server(first)["notes"]) >= 3
    set_fault(first, "pace=4")
    first.terminate()
    assert first.wait() == 0
    assert "a key that this member does not hold" not in first.log()
    # A fallback receiver may still be passing a key on.
    until(lambda: all_notes(*others) == dict.fromkeys(KEYS, "1" * 100), "the others have all the state")


@pytest.mark.realtime
@pytest.mark.parametrize("available_mib, short_side", [(10, 0), (60, 1)], ids=["sender", "receiver"])
def test_a_large_state_waits_for_memory(proxies, cluster, available_mib, short_side):
    cluster.host()  # skips the test where namespaces are not allowed
    meminfo, wrapper = cluster.dir / "meminfo", cluster.dir / "wrapper"
    meminfo.write_text(f"MemAvailable: {available_mib << 10} kB\n")
    mount = f'mount --bind {meminfo} /proc/meminfo && exec "$0" "$@"'
    wrapper.write_text(f"""#!/bin/sh\nexec unshare -rm sh -c '{mount}' {proxies.program} "$@"\n""")
    wrapper.chmod(0o755)
    proxies.program = wrapper
    notes = {"small": "1", "large": "x" * (18 * MIB)}
    first, second = sidecars = start_holder(proxies, notes, *SHORT_LIMIT)
    start_move(proxies)
    sidecars[short_side].wait_for("too little memory is available")
    until(lambda: ask_server(second)["notes"] == {"small": "1"}, "the small key has moved")
    assert "large" in ask_server(first)["notes"]
    meminfo.write_text(f"MemAvailable: {1 << 20} kB\n")
    until(lambda: ask_server(second)["notes"] == notes, "all state has arrived")


@pytest.mark.full
def test_a_large_state_waits_until_its_receiver_is_upgraded(proxies, tmp_path):
    notes = {"small": "1", "large": "x" * (17 * MIB)}
    first = proxies.join("a", *CARRY, *SHORT_LIMIT, server=NOTES)
    fill(first, notes)
    new_proxy, proxies.program = proxies.program, tmp_path / "old-proxy"
    go("build", "-o", proxies.program, cwd=release_tree("0.7.0") / "client/go/cmd/regfast-proxy")
    old = proxies.sidecar("b", *CARRY, *SHORT_LIMIT, server=NOTES)
    proxies.registry.await_state("rooms", "b", "alive")
    proxies.registry.regfast("drain", "rooms", "a")
    await_problem(proxies, "a", "oversized")
    assert ask_server(old)["notes"] == {"small": "1"}
    proxies.program = new_proxy
    upgraded = proxies.sidecar("c", *CARRY, *SHORT_LIMIT, server=NOTES)
    proxies.registry.await_state("rooms", "c", "alive")
    old.stop()
    until(lambda: ask_server(upgraded)["notes"] == notes, "all state has arrived")
