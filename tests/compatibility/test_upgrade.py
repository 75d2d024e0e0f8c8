# SPDX-License-Identifier: MIT
"""The upgrade and the downgrade of docs/compatibility.md, between the previous release and this build, under load."""

import pytest
from harness.upgrade import Registries, undisturbed_services

pytestmark = [pytest.mark.full, pytest.mark.unsanitized, pytest.mark.both_backends, pytest.mark.timeout(3600)]


def test_no_lookup_fails_and_no_key_moves(cluster, previous, regfast):
    registries = Registries(cluster, cluster.secure(), previous)
    with undisturbed_services(cluster, registries) as await_members:
        for build in cluster.build, previous:
            for number in range(3):
                registries.replace(number, build)
            await_members()
