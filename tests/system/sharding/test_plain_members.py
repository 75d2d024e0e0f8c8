# SPDX-License-Identifier: MIT
"""A member without the handover joins a group of sidecars."""

import pytest
from harness import until
from notes_lab import CARRY, KEYS, SHORT_LIMIT, append, ask_server, await_problem, start_pair

pytestmark = pytest.mark.unsanitized


def join_plain_member(proxies, *options):
    """It gets nearly all keys, and no request."""
    registry = proxies.registry
    plain = proxies.cluster.leased_service([registry], "rooms", "plain", "127.0.0.1:1", "-weight", 60000, *options)
    for name in "ab":
        await_problem(proxies, name, "not_exclusive")
    return plain


@pytest.mark.parametrize("way", ["stop", "kill"])
def test_the_state_returns_when_it_has_gone(proxies, way):
    *_, router = start_pair(proxies, *CARRY)
    plain = join_plain_member(proxies, "-placement", "crc32")
    doctor = proxies.registry.regfast("doctor", "-wait", "0", code=1).stdout
    assert "plain has no exclusive handover" in " ".join(doctor.split())
    getattr(plain, way)()
    assert append(router, "2") == {"12"}


@pytest.mark.realtime
def test_the_state_outlasts_a_stop_of_its_holder(proxies):
    first, second, router = start_pair(proxies, *CARRY, *SHORT_LIMIT)
    plain = join_plain_member(proxies)
    first.stop()
    until(lambda: len(ask_server(second)["notes"]) == len(KEYS), "the other sidecar has all the state")
    plain.stop()
    assert append(router, "2") == {"12"}
