# SPDX-License-Identifier: MIT
"""Unusual Services, with the real API server and controller manager of Kubernetes 1.34.3. The tests act as the kubelet."""

import json

import pytest
from control_plane import PODS, SLICES, ControlPlane
from harness import until

pytestmark = pytest.mark.full

SERVICES = "/api/v1/namespaces/default/services"
PORT = [{"port": 80}]


@pytest.fixture(scope="module")
def plane(module_cluster):
    return ControlPlane(module_cluster)


def start(cluster, plane, token="test-token"):
    (cluster.dir / "token").write_text(token)
    return cluster.registry(
        "-kubernetes",
        plane.url,
        "-kubernetes-ca-file",
        plane.ca,
        "-kubernetes-token-file",
        cluster.dir / "token",
        "-data-dir",
        cluster.dir / "data",
        host=plane.host,
    )


def add_service(plane, name, labels=None, **spec):
    plane.call(
        "POST",
        SERVICES,
        {
            "metadata": {"name": name, "labels": {"regfast/group": name} | (labels or {})},
            "spec": {"ports": PORT} | spec,
        },
    )


def add_slice(plane, name, service, address, ports=PORT, family="IPv4"):
    plane.call(
        "POST",
        SLICES,
        {
            "metadata": {"name": name, "labels": {"kubernetes.io/service-name": service}},
            "addressType": family,
            "ports": ports,
            "endpoints": [{"addresses": [address]}],
        },
    )


def set_pod(plane, name, app, ip, is_ready, **ports):
    listed = [{"name": port, "containerPort": number} for port, number in ports.items()]
    plane.call(
        "POST",
        PODS,
        {
            "metadata": {"name": name, "labels": {"app": app}},
            "spec": {"nodeName": "node-1", "containers": [{"name": "main", "image": "any", "ports": listed}]},
        },
        allowed=(409,),
    )
    plane.call(
        "PATCH",
        f"{PODS}/{name}/status",
        {"status": {"phase": "Running", "podIP": ip, "conditions": [{"type": "Ready", "status": str(is_ready)}]}},
    )


def skipped(registry):
    output = until(lambda: registry.regfast("doctor", "-json", "-wait", "0", code=None).stdout)
    return "".join(each["problem"] for each in json.loads(output)["findings"] if each["check"] == "malformed_objects")


def test_the_last_pod_terminates(cluster, plane):
    """https://github.com/kubernetes/kubernetes/issues/85643"""

    def await_states(owner, **states):
        until(lambda: registry.states("web.default") == states, f"the states are {states}")
        assert json.loads(registry.request("GET", "/v1/match/web.default/key").body).get("id") == owner

    registry = start(cluster, plane)
    add_service(plane, "web", selector={"app": "web"})
    set_pod(plane, "old", "web", "10.1.0.1", True)
    await_states("old", old="alive")
    plane.call("DELETE", f"{PODS}/old")
    await_states("old", old="leaving")
    set_pod(plane, "new", "web", "10.1.0.2", False)
    await_states("old", old="leaving", new="unhealthy")
    plane.call("DELETE", f"{PODS}/old", {"gracePeriodSeconds": 0})
    await_states(None, new="unhealthy")
    set_pod(plane, "new", "web", "10.1.0.2", True)
    await_states("new", new="alive")


def test_a_service_without_a_selector(cluster, plane):
    """Neither a slice that is written by hand nor one that mirrors Endpoints gets the labels of its Service."""
    add_slice(plane, "db-a", "db", "10.2.0.1")
    registry = start(cluster, plane)
    registry.wait_for("source_state=current")
    add_service(plane, "db")
    registry.await_alive("10.2.0.1:80", group="db.default")
    add_slice(plane, "db-b", "db", "10.2.0.1", [{"port": 81}])
    add_slice(plane, "db-c", "db", "db.example", family="FQDN")
    plane.call(
        "POST",
        "/api/v1/namespaces/default/endpoints",
        {"metadata": {"name": "db"}, "subsets": [{"addresses": [{"ip": "10.2.0.2"}], "ports": PORT}]},
    )
    members = "10.2.0.1:80", "10.2.0.1:81", "db.example:80", "10.2.0.2:80"
    registry.await_alive(*members, group="db.default")
    registry.stop()
    registry = registry.again()
    registry.wait_for("source_state=current")
    assert set(registry.members("db.default")) == set(members)

    plane.kubectl("label service db --overwrite regfast/group=store regfast/weight=2000")
    plane.call("DELETE", f"{SLICES}/db-a")
    registry.await_alive(*members[1:], group="store.default")
    assert {member["weight"] for member in registry.members("store.default").values()} == {2000}
    plane.kubectl("label service db regfast/group-")
    until(lambda: not registry.members("store.default") and not registry.members("db.default"))
    assert "source_failed" not in registry.log()


def test_a_service_without_members_is_reported_until_it_is_corrected(cluster, plane):
    registry, selector = start(cluster, plane), {"app": "some"}
    set_pod(plane, "some", "some", "10.3.0.1", True)
    add_service(plane, "typo", selector={"app": "none"})
    until(lambda: "Service default/typo: it has no endpoints" in skipped(registry))
    add_service(plane, "bare")
    add_service(plane, "alias", type="ExternalName", externalName="db.example")
    add_service(plane, "ports", selector=selector, ports=[{"name": "a", "port": 1}, {"name": "b", "port": 2}])
    add_service(plane, "portless", selector=selector, clusterIP="None", ports=[])
    add_service(plane, "target", selector=selector, ports=[{"port": 80, "targetPort": "missing"}])
    add_service(plane, "nameless", {"regfast/group": ""}, selector=selector)
    add_slice(plane, "six", "six", "fd00::1", family="IPv6")
    add_service(plane, "six")
    reasons = {
        "bare": "it has no selector and no EndpointSlice",
        "alias": "a Service of the type ExternalName",
        "six": "it has no IPv4",
        "nameless": "the label regfast/group needs a name",
    } | dict.fromkeys(("ports", "portless", "target"), "its pods lack the port")
    for name, reason in reasons.items():
        registry.wait_for(f"object_skipped .*Service default/{name}: {reason}")
    plane.kubectl("annotate service --all touched=yes")
    plane.kubectl("label service ports regfast/port=a")
    registry.await_alive("some", group="ports.default")
    assert all(registry.log().count(f"Service default/{name}: {reason}") == 1 for name, reason in reasons.items())
    plane.call("PATCH", f"{SERVICES}/typo", {"spec": {"selector": selector}})
    plane.kubectl("delete service bare alias portless target nameless six")
    until(lambda: not skipped(registry))


def test_a_pod_with_only_another_port_is_left_out(cluster, plane):
    registry = start(cluster, plane)
    ports = [{"name": name, "port": port, "targetPort": name} for name, port in (("http", 80), ("metrics", 9090))]
    add_service(plane, "shop", selector={"app": "shop"}, ports=ports)
    set_pod(plane, "shop-web", "shop", "10.244.3.1", True, http=8080, metrics=9090)
    set_pod(plane, "shop-worker", "shop", "10.244.3.2", True, metrics=9090)
    registry.wait_for("object_skipped .*default/shop-[a-z0-9]+: its pods lack the port")
    registry.await_alive("shop-web", group="shop.default")
    until(lambda: "its pods lack the port" in skipped(registry))
    plane.kubectl("delete service shop")


def test_the_pods_of_a_service_that_becomes_an_external_name_lose_their_keys(cluster, plane):
    registry = start(cluster, plane)
    add_service(plane, "moved", selector={"app": "moved"})
    set_pod(plane, "moved-0", "moved", "10.244.4.1", True)
    registry.await_alive("moved-0", group="moved.default")
    alias = {"type": "ExternalName", "externalName": "db.example", "selector": None}
    plane.call("PATCH", f"{SERVICES}/moved", {"spec": alias})
    registry.wait_for("object_skipped .*Service default/moved: a Service of the type ExternalName")
    registry.await_alive(group="moved.default")
    plane.kubectl("label service moved regfast/group-")
    registry.wait_for("object_skipped .*default/moved-[a-z0-9]+: its Service is gone, or lacks the label")
    assert not registry.alive("moved.default")
    plane.kubectl("delete service moved")
    plane.kubectl("delete endpointslice --ignore-not-found -l kubernetes.io/service-name=moved")


def test_a_missing_permission_for_services_is_named(cluster, plane):
    plane.kubectl("create clusterrole slices --verb=list,watch --resource=endpointslices.discovery.k8s.io")
    plane.kubectl("create clusterrolebinding slices --clusterrole=slices --serviceaccount=default:default")
    registry = start(cluster, plane, plane.token("default"))
    registry.wait_for("source_failed .*grant list and watch on services")
    assert registry.request("GET", "/readyz").status == 503
