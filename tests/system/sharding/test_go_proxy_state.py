# SPDX-License-Identifier: MIT
"""State that a sidecar in the mode carry must not lose."""

from urllib.parse import quote

import pytest
from harness import until
from harness.proxy import NOTES
from notes_lab import CARRY, KEYS, append, ask_server, await_close, begin, read_until, start_pair

pytestmark = pytest.mark.unsanitized

SHORT_LEASE = "-ttl", "4s"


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
