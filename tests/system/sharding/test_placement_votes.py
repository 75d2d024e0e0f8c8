# SPDX-License-Identifier: MIT
"""A sidecar with another placement founds the group while its members are listed as failed."""

import pytest
from harness.proxy import NOTES
from notes_lab import CARRY, KEYS, append, ask_server, start_pair

pytestmark = [pytest.mark.unsanitized, pytest.mark.realtime]


def test_members_that_return_keep_their_state_until_it_has_gone(proxies):
    first, second, router = start_pair(proxies, *CARRY, "-ttl", "4s")
    with first.paused(), second.paused():
        for name in "ab":
            proxies.registry.await_state("rooms", name, "failed")
        founder = proxies.join("c", *CARRY, "-placement", "crc32", server=NOTES)
    for sidecar in first, second:
        sidecar.wait_for("has the placement crc32, but this exclusive member votes for v2")
    assert sum(len(ask_server(sidecar)["notes"]) for sidecar in (first, second)) == len(KEYS)
    founder.stop()
    for name in "ab":
        proxies.registry.await_state("rooms", name, "alive")
    assert append(router, "2") == {"12"}
