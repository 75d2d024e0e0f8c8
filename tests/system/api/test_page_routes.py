# SPDX-License-Identifier: MIT
"""The routes that feed the page: /v1/status, /v1/ring, /v1/history and /v1/registries."""

import pytest
from harness import until

pytestmark = pytest.mark.threads


@pytest.fixture
def registry(cluster):
    return cluster.registry("-workers", "2", warm=True)


def digests(registry):
    return registry.get("/v1/registries")["registries"]


def test_status_counts_lookups_and_their_latency(registry):
    until(lambda: registry.states("registry-group"), "the registry lists itself")
    for key in range(20):
        registry.get(f"/v1/match/registry-group/{key}")
    until(lambda: sum(count for _, count in registry.get("/v1/status")["latency_ns"]) >= 20, "latencies")
    status = registry.get("/v1/status")
    expected = {
        "id": "registry-1",
        "gossip": registry.gossip,
        "cluster_state": "current",
        "placement": "v2",
        "lookups": 20,
        "version": registry.get("/v1/groups")["version"],
    }
    assert {name: status[name] for name in expected} == expected


def test_ring_and_changes_follow_the_members(registry):
    assert registry.get("/v1/ring/web")["code"] == "not_found"
    registry.service("web", "web-1", "10.0.0.1:80", "-weight", "1")
    assert registry.get("/v1/ring/web") == {"samples": [["web-1"]] * 180}
    registry.service("web", "web-2", "10.0.0.2:80", "-weight", "1")
    samples = registry.get("/v1/ring/web")["samples"]
    for key in range(50):  # The ring has two arcs, so a key has the owners of a place beside it.
        answer = registry.get(f"/v1/explain/web/{key}")
        index = int(answer["position"] * 180)
        assert [answer["owner"]["id"], answer["next"]["id"]] in (samples * 2)[index : index + 2]

    history = registry.get("/v1/history")
    changes = history["changes"]
    assert history["since"] <= changes[-1]["time"] <= changes[0].pop("time") <= history["now"]
    assert changes[0].pop("previous_digest") != registry.get("/v1/groups/web")["digest"]
    assert changes[0] == {
        "group": "web",
        "id": "web-2",
        "reason": "registered",
        "before": None,
        "previous_placement": "v2",
        "after": {"addr": "10.0.0.2:80", "state": "alive", "health": "healthy", "in_ring": True, "weight": 1},
    }


def test_registries_report_their_digests_until_they_leave(cluster, registry):
    until(lambda: [answer["id"] for answer in digests(registry)] == ["registry-1"], "it lists itself")
    other = cluster.registry(join=registry, name="other")
    until(lambda: len(other.states("registry-group")) == 2, "the registries meet")
    digest = other.get("/v1/groups")["digest"]
    until(
        lambda: (
            digests(registry)
            == [
                {"id": "registry-1", "addr": registry.addr, "digest": digest},
                {"id": "other", "addr": other.addr, "digest": digest},
            ]
        ),
        "both agree",
    )
    other.stop()
    until(lambda: len(digests(registry)) == 1, "the other one is not listed")


def test_an_address_of_another_registry_is_no_agreement(cluster, registry):
    cluster.registry("-registries", registry.gossip, "-advertise", registry.addr, name="other")
    error = f"{registry.addr} leads to the registry 'registry-1'; check -advertise"
    until(lambda: digests(registry)[1:] == [{"id": "other", "addr": registry.addr, "error": error}], "the error")


def test_a_registry_without_a_peer_stream_is_no_agreement(cluster, registry):
    other = cluster.registry(join=registry, name="other")
    until(lambda: ["digest" in answer for answer in digests(registry)] == [True, True], "the registries meet")
    other.kill()
    until(lambda: ["error" in answer for answer in digests(registry)] == [False, True], "the error")
