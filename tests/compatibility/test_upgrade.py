# SPDX-License-Identifier: MIT
"""The upgrade and the downgrade of docs/compatibility.md, between release 0.1.0 and this build, under load."""

import itertools

import pytest
from harness import until
from harness.upgrade import CLOSED, Registries, undisturbed_services

pytestmark = [pytest.mark.full, pytest.mark.unsanitized, pytest.mark.both_backends]

GROUP_NUMBERS = itertools.count()
NEW_COMMANDS = ("pin", "web", "key-0", "old-c"), ("weight", "web", "old-c", 5), ("rebalancing", "web", "off")


def assert_new_features_are_refused(registries, upgraded):
    """The first `upgraded` registries are of this build, and the others of 0.1.0."""
    for number, registry in enumerate(registries.all):
        for command in NEW_COMMANDS:
            result = registry.regfast(*command, code=None)
            advice = "needs release 0.2 on every registry" if number < upgraded else "upgrade the registries"
            assert result.returncode != 0 and advice in result.stderr, (number, command, result.stderr)
    newer, group = registries.all[upgraded - 1], f"busy-{next(GROUP_NUMBERS)}"
    newer.write("PUT", f"/v1/groups/{group}/members/a", {"addr": CLOSED, "ttl": 5, "load": 600, "disabled_points": "2"})
    newer.wait_for("rebalancing_refused .*needs release 0.2 on every registry")  # it does not repeat this line soon
    assert until(lambda: newer.get(f"/v1/groups/{group}").get("placement")) == "v2"


def test_no_lookup_fails_and_no_key_moves(cluster, first, regfast):
    registries = Registries(cluster, cluster.secure(), first)
    with undisturbed_services(cluster, registries, new_libraries=()) as await_members:
        for number in range(3):
            registries.replace(number, cluster.build)
            if number < 2:
                assert_new_features_are_refused(registries, upgraded=number + 1)
        await_members()

        # Only the libraries of 0.2 can follow a pin, so it is tried in another group, and undone as the manual says.
        registry = registries.all[0]
        registry.write("PUT", "/v1/groups/pinned/members/a", {"addr": CLOSED, "ttl": 600})
        until(
            lambda: registry.regfast("pin", "pinned", "alice", "a", code=None).returncode == 0,
            "all registries are known as new",
        )
        registry.regfast("unpin", "pinned", "alice")

        for number in 2, 1, 0:
            registries.replace(number, first)
            if number > 0:
                assert_new_features_are_refused(registries, upgraded=number)
        await_members()
