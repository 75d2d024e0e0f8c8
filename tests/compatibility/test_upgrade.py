# SPDX-License-Identifier: MIT
"""The upgrade and the downgrade of docs/compatibility.md, between the previous release and this build, under load."""

import pytest
from harness import until_equal
from harness.upgrade import Registries, undisturbed_services

pytestmark = [pytest.mark.full, pytest.mark.unsanitized, pytest.mark.both_backends, pytest.mark.timeout(3600)]


def test_no_lookup_fails_and_no_key_moves(cluster, previous, regfast):
    registries = Registries(cluster, cluster.secure(), previous)
    with undisturbed_services(cluster, registries) as await_members:
        for build in cluster.build, previous:
            for number in range(3):
                registries.replace(number, build)
            await_members()


def test_both_releases_give_a_lease_the_default_weight_of_its_placement(cluster, previous):
    """They may store different weights for such a lease, which neither may use."""

    def weights(registry):
        return {name: member["weight"] for name, member in registry.members("web").items()}

    registries = Registries(cluster, cluster.secure(), previous)
    registries.replace(0, cluster.build)
    new, old, _ = registries.all
    for name, writers in {"a": [new], "b": [old], "c": [new, old], "d": [old, new]}.items():
        for writer in writers:
            writer.put("web", name, f"{name}:80", placement="crc32")
    for registry in registries.all:
        until_equal(lambda: weights(registry), dict.fromkeys("abcd", 1000 if cluster.lease_store else 10000))
    assert len({registry.get("/v1/groups/web")["digest"] for registry in registries.all}) == 1
