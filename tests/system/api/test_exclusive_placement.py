# SPDX-License-Identifier: MIT
"""No member can change the placement of a running exclusive group, which would drop its state."""

import pytest
from harness import until

pytestmark = pytest.mark.both_backends

JOINING, JOINED = {"exclusive-handover": "joining"}, {"exclusive-handover": "0"}


@pytest.fixture
def registry(cluster):
    return cluster.registry("-allow-leases", "-workers", 1)


def put(registry, name, **fields):
    registry.put("rooms", name, "10.0.0.1:80", **{"instance": 1, "sequence": 1} | fields)
    until(lambda: name in registry.members("rooms"), f"{name} is listed")


def delete(registry, name):
    assert registry.request("DELETE", f"/v1/groups/rooms/members/{name}?instance=1").status == 200


def placement(registry):
    return registry.get("/v1/groups/rooms")["placement"]


def assert_refused(registry, name, running, vote, **fields):
    response = registry.try_put("rooms", name, "10.0.0.1:81", **{"instance": 1, "sequence": 1} | fields)
    assert response.status == 400
    assert f"has the placement {running}, but this exclusive member votes for {vote};" in response.body.decode()
    assert "a change needs a stop of the whole group" in response.body.decode()


@pytest.mark.parametrize("weight", [1000, 0])
def test_only_exclusive_members_vote(registry, weight):
    put(registry, "holder", meta=JOINED, weight=weight)
    for number in range(3):
        put(registry, f"plain-{number}", placement="crc32")
    assert placement(registry) == "v2"
    delete(registry, "holder")
    until(lambda: placement(registry) == "crc32", "the plain members decide")


@pytest.mark.embedded_only("with etcd, a group has only one source")
def test_a_gossiping_member_does_not_outvote_an_exclusive_one(registry):
    put(registry, "holder", meta=JOINED, placement="crc32")
    registry.service("rooms", "gossips", "10.0.0.2:80")
    until(lambda: "gossips" in registry.members("rooms"), "the gossiping member is listed")
    assert placement(registry) == "crc32"


@pytest.mark.parametrize("meta", [JOINED, {}])
def test_a_member_with_another_vote_does_not_join(registry, meta):
    put(registry, "running", meta=meta, placement="crc32")
    assert_refused(registry, "newcomer", "crc32", "v2", meta=JOINING, weight=0)
    assert_refused(registry, "newcomer", "crc32", "v2", meta={"exclusive-handover": "empty"})
    assert_refused(registry, "running", "crc32", "v2", meta=JOINING, weight=0, placement="v2", instance=2)
    put(registry, "newcomer", meta=JOINING, weight=0, placement="crc32", sequence=2)

    for name in "running", "newcomer":
        delete(registry, name)
    put(registry, "founder", meta=JOINING, weight=0)
    assert placement(registry) == "v2"


@pytest.mark.parametrize("weight", [1000, 0])
def test_of_members_that_start_together_the_first_to_join_decides(registry, weight):
    put(registry, "a", meta=JOINING, weight=0)
    for name in "b", "c":
        put(registry, name, meta=JOINING, weight=0, placement="crc32")
    put(registry, "a", meta=JOINED, sequence=2)
    until(lambda: placement(registry) == "v2", "the founder decides")
    assert_refused(registry, "b", "v2", "crc32", meta=JOINED, weight=weight, placement="crc32", sequence=2)


def test_a_member_without_a_placement_has_the_vote_that_its_group_would_count(cluster, registry):
    """That is the registry's default. With etcd, it is the default with which the group began."""
    put(registry, "holder", meta=JOINED, placement="v2")
    other = cluster.registry("-allow-leases", "-workers", 1, "-placement", "crc32", join=registry)
    until(lambda: "holder" in other.members("rooms"), "the other registry lists the group")
    if cluster.lease_store:
        put(other, "newcomer", meta=JOINING, weight=0)
    else:
        assert_refused(other, "newcomer", "v2", "crc32", meta=JOINING, weight=0)


def test_a_member_cannot_change_its_vote(registry):
    put(registry, "holder", meta=JOINED)
    assert_refused(registry, "holder", "v2", "crc32", meta=JOINED, placement="crc32", sequence=2)


def test_a_member_with_state_returns_beside_a_plain_one(registry):
    """That is what a registry sees that has started empty."""
    put(registry, "plain", placement="crc32")
    put(registry, "holder", meta=JOINED)
    assert placement(registry) == "v2"
