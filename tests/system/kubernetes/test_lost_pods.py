# SPDX-License-Identifier: MIT
"""Which ends of a Service's pods are reported as an outage. The tests act as the kubelet and the node controller."""

import pytest
from control_plane import PODS, ControlPlane
from harness import until, until_equal
from harness.doctor import doctor, down_groups, failures_count
from replay_server import ReplayServer, endpoint_slice


def reports(registry, group):
    """Whether the metric calls the group down, and the checks of doctor that are critical about it."""
    findings = until(lambda: [found] if (found := doctor(registry)) is not None else None)[0]
    critical = {each["check"] for each in findings if each["severity"] == "critical" and each["subject"] == group}
    return group in down_groups(registry), critical


QUIET, DOWN, PANIC = (False, set()), (True, {"group_down"}), (False, {"panic"})


def expect(registry, group, states, report):
    __tracebackhide__ = True
    until_equal(lambda: sorted(registry.states(group).values()), states)
    assert reports(registry, group) == report and failures_count(registry) == 0


@pytest.mark.parametrize("has_failed", [False, True], ids=["scaled to zero", "evicted after a failure"])
def test_terminating_pods(cluster, has_failed):
    server = ReplayServer(cluster)
    registry = cluster.registry(*server.options)
    server.await_watches()
    server.put(endpoint_slice("web", "a", "b"))
    expect(registry, "web.default", ["alive"] * 2, QUIET)
    if has_failed:
        server.put(endpoint_slice("web", "a", "b", serving=False))
        expect(registry, "web.default", ["panic"] * 2, PANIC)
    server.put(endpoint_slice("web", "a", "b", serving=False, terminating=True))
    expect(registry, "web.default", ["draining"] * 2, DOWN if has_failed else QUIET)
    server.put(endpoint_slice("web"))
    expect(registry, "web.default", [], DOWN if has_failed else QUIET)


def test_a_restart_remembers_why_pods_terminate(cluster):
    server = ReplayServer(cluster)
    registry = cluster.registry(*server.options, "-data-dir", cluster.memory_dir())
    server.await_watches()
    for group in "stopped", "serving", "failed":
        server.put(endpoint_slice(group, "a"))
        expect(registry, f"{group}.default", ["alive"], QUIET)
    server.put(endpoint_slice("failed", "a", serving=False))
    expect(registry, "failed.default", ["panic"], PANIC)
    for group in "stopped", "serving", "failed":
        server.put(endpoint_slice(group, "a", serving=group == "serving", terminating=True))
    expect(registry, "failed.default", ["draining"], DOWN)
    registry.stop()
    registry = registry.again()
    registry.wait_for("source_state=current source=kubernetes")
    server.put(endpoint_slice("serving", "a", serving=False, terminating=True))
    for group, report in ("serving", QUIET), ("stopped", QUIET), ("failed", DOWN):
        expect(registry, f"{group}.default", ["draining"], report)


@pytest.fixture(scope="module")
def plane(module_cluster):
    return ControlPlane(module_cluster)


class Deployment:
    """Two ready pods, and a registry that lists them."""

    def __init__(self, cluster, plane, name):
        self.plane, self.name = plane, name
        (cluster.dir / "token").write_text("test-token")
        access = "-kubernetes-ca-file", plane.ca, "-kubernetes-token-file", cluster.dir / "token"
        self.registry = cluster.registry("-kubernetes", plane.url, *access, host=plane.host)
        plane.create_group(name, 2)
        self.pods = self.await_pods(2)
        self.set_ready(True)
        self.expect(["alive"] * 2, QUIET)

    def await_pods(self, count):
        def names():
            items = self.plane.call("GET", f"{PODS}?labelSelector=app={self.name}")["items"]
            return len(items) == count and [item["metadata"]["name"] for item in items]

        return until(names, f"{self.name} has {count} pods")

    def set_ready(self, is_ready, pods=None):
        for pod in pods or self.pods:
            status = {"phase": "Running", "conditions": [{"type": "Ready", "status": str(is_ready)}]}
            address = {"podIP": "10.201.0.1"}
            self.plane.call("PATCH", f"{PODS}/{pod}/status", {"status": status | address})

    def delete_pods(self, grace_s):
        for pod in self.pods:
            self.plane.call("DELETE", f"{PODS}/{pod}", {"gracePeriodSeconds": grace_s})

    def expect(self, states, report):
        __tracebackhide__ = True
        expect(self.registry, f"{self.name}.default", states, report)


@pytest.mark.full
def test_scaling_to_zero(cluster, plane):
    web = Deployment(cluster, plane, "scaled")
    plane.kubectl("scale deployment scaled --replicas=0")
    web.expect(["leaving"] * 2, QUIET)
    web.set_ready(False)
    web.expect(["draining"] * 2, QUIET)
    web.delete_pods(0)
    web.expect([], QUIET)


@pytest.mark.full
def test_a_replacement_of_all_pods(cluster, plane):
    web = Deployment(cluster, plane, "replaced")
    web.delete_pods(30)
    new = set(web.await_pods(4)) - set(web.pods)
    web.set_ready(True, new)
    web.set_ready(False)
    web.expect(["alive", "alive", "draining", "draining"], QUIET)
    web.delete_pods(0)
    web.expect(["alive"] * 2, QUIET)


@pytest.mark.full
def test_a_deleted_service_with_one_unready_pod(cluster, plane):
    web = Deployment(cluster, plane, "deleted")
    web.set_ready(False, web.pods[:1])
    web.expect(["alive", "unhealthy"], QUIET)
    plane.kubectl("delete service deleted")
    web.expect([], QUIET)


@pytest.mark.full
def test_the_weight_0_is_no_planned_stop(cluster, plane):
    web = Deployment(cluster, plane, "drained")
    plane.kubectl("label service drained regfast/weight=0")
    web.expect(["draining"] * 2, DOWN)
    plane.kubectl("delete service drained")
    web.expect([], QUIET)


@pytest.mark.full
@pytest.mark.parametrize("is_evicted", [False, True])
def test_a_lost_node(cluster, plane, is_evicted):
    """Until the pods are deleted, a crash loop looks the same. Their replacements find no node at first."""
    web = Deployment(cluster, plane, "evicted" if is_evicted else "lost")
    web.set_ready(False)
    web.expect(["panic"] * 2, PANIC)
    if is_evicted:
        web.delete_pods(30)
        web.expect(["draining"] * 2, DOWN)
    web.delete_pods(0)
    web.expect([], DOWN)
    web.set_ready(True, web.await_pods(2))
    web.expect(["alive"] * 2, QUIET)
