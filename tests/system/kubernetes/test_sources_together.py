# SPDX-License-Identifier: MIT
"""Kubernetes, etcd, leases and gossip at one registry: who gets a group, and what operators see."""

import http.client
import json
import re

import pytest
from harness import until, until_equal
from replay_server import ReplayServer, endpoint_slice

WEB = "web.default"


def findings(registry):
    """{check: problem} of what doctor says about sources."""
    output = registry.regfast("doctor", "-json", "-wait", "0", code=None).stdout
    return {finding["check"]: finding["problem"] for finding in json.loads(output or "{}").get("findings", [])}


@pytest.mark.threads
def test_kubernetes_wins_then_etcd_and_the_others_come_back(cluster):
    server, etcd = ReplayServer(cluster), cluster.etcd()
    registry = cluster.registry(*server.options, "-etcd", etcd.urls, "-allow-leases")
    registry.service(WEB, "gossiping", "10.0.0.8:80")
    registry.await_alive("gossiping", group=WEB)
    etcd.put(f"regfast/members/{WEB}/in-etcd", {"Addr": "10.0.0.7:80"})
    registry.await_alive("in-etcd", group=WEB)
    registry.wait_for(f"member_displaced id='gossiping' group='{WEB}' source=gossip group_source=etcd")
    until(lambda: "belongs to etcd: 1, such as 'gossiping'" in findings(registry).get("displaced_members", ""))

    server.await_watches()
    server.put(endpoint_slice("web", "pod"))
    registry.await_alive("pod", group=WEB)
    assert "fencing_token" not in registry.get(f"/v1/match/{WEB}/k")
    refused = registry.try_put(WEB, "leased", "10.0.0.9:80")
    assert refused.status == 409 and b"has its members from Kubernetes" in refused.body
    assert f"regfast/members/{WEB}/leased" not in etcd.get("regfast/")
    until(lambda: "belongs to kubernetes: 2" in findings(registry).get("displaced_members", ""))
    assert registry.metric('members_limited_total{action="displaced"}') >= 2

    server.put(endpoint_slice("web"), "DELETED")
    registry.await_alive("in-etcd", group=WEB)
    until(lambda: "fencing_token" in registry.get(f"/v1/match/{WEB}/k"))
    etcd.delete(f"regfast/members/{WEB}/in-etcd")
    registry.await_alive("gossiping", group=WEB)
    until(lambda: "displaced_members" not in findings(registry))


def test_an_embedded_lease_is_refused_while_kubernetes_has_its_group(cluster):
    server = ReplayServer(cluster)
    registry = cluster.registry(*server.options, "-allow-leases")
    until_equal(lambda: registry.try_put(WEB, "leased", "10.0.0.9:80").status, 200)
    server.await_watches()
    server.put(endpoint_slice("web"))  # a Service without pods
    registry.await_alive(group=WEB)
    assert [registry.try_put(WEB, name, "10.0.0.9:80").status for name in ("leased", "new")] == [409, 409]
    assert registry.try_put("other", "leased", "10.0.0.9:80").status == 200
    server.put(endpoint_slice("web"), "DELETED")
    registry.await_alive("leased", group=WEB)
    assert registry.try_put(WEB, "leased", "10.0.0.9:80").status == 200


def test_a_stream_ends_if_its_group_vanishes_while_another_source_is_away(cluster):
    """Heartbeats would tell the client that its members are still current."""
    server = ReplayServer(cluster)
    server.put(endpoint_slice("web", "pod"))
    registry = cluster.registry(*server.options, "-etcd", f"http://{cluster.ip}:1")
    registry.await_alive("pod", group=WEB)
    server.await_watches()
    connection = http.client.HTTPConnection(registry.addr)
    connection.sock = cluster.enter(registry.connect())
    connection.request("GET", f"/v1/groups/{WEB}", headers={"Accept": "text/event-stream"})
    stream = cluster.enter(connection.getresponse())
    until(lambda: b'"id":"pod"' in stream.readline())
    server.put(endpoint_slice("web"))
    until(lambda: not stream.readline(), "the stream ends")


def test_a_source_that_is_away_shows_its_age_everywhere(cluster):
    etcd = cluster.etcd()
    registry = cluster.registry("-etcd", etcd.urls)
    registry.service("db", "gossiping", "10.0.0.8:80")
    etcd.put_all({"regfast/members/web/a": {"Addr": "10.0.0.7:80"}, "regfast/members/web/bad": "no JSON"})  # one seal
    registry.await_alive("gossiping", group="db")
    token = until(lambda: registry.get("/v1/match/web/k").get("fencing_token"))
    until(lambda: "regfast/members/web/bad" in findings(registry).get("malformed_objects", ""))
    until_equal(lambda: registry.metric('members_limited_total{action="malformed"}', default=0), 1)
    assert 'regfast_source_age_seconds{source="kubernetes"}' not in registry.metrics()

    etcd.kill()
    until(lambda: registry.metric('source_age_seconds{source="etcd"}') > 5)
    assert registry.metric('cluster_state{scope="etcd",state="stale"}') == 1
    stale, current, unknown = (registry.request("GET", f"/v1/match/{group}/k") for group in ("web", "db", "none"))
    assert (stale.getheader("regfast-stale"), json.loads(stale.body)["fencing_token"]) == ("1", token)
    assert (current.status, current.getheader("regfast-stale")) == (200, None)
    assert unknown.status == 503 and b"not synchronized with etcd" in unknown.body
    assert registry.request("GET", "/readyz").status == 200
    until(lambda: re.search(r"no contact with etcd for \d+ s: .", findings(registry).get("source", "")))
    [source] = registry.get("/v1/status")["sources"]
    assert (source["name"], source["state"]) == ("etcd", "stale") and source["age_ms"] > 5000 and source["error"]
    assert re.search(rf"{registry.id}\s+etcd\s+stale\s+\d+\s+\d+s", registry.regfast("doctor", "-agreement").stdout)

    etcd.start()
    until(lambda: registry.request("GET", "/v1/match/none/k").status == 404)
    until(lambda: "source" not in findings(registry))


def test_doctor_notices_a_registry_without_the_source(cluster):
    first = cluster.registry(*ReplayServer(cluster).options)
    cluster.registry(join=first)
    until(lambda: "gossip,lease,kubernetes on" in findings(first).get("sources", ""))
