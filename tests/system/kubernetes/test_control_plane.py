# SPDX-License-Identifier: MIT
"""Two registries and a group of 250 pods, with the real API server and controller manager. Written with Kubernetes 1.34.3.

Run it with -s to see the figures. The tests share the control plane.
"""

import collections
import contextlib
import http.client
import json
import statistics
import time

import pytest
from control_plane import PODS, SLICES, ControlPlane, Stream
from harness import assert_in_time, until

pytestmark = pytest.mark.full

GROUP, SIZE = "web.default", 250
KEYS = [f"key-{number}" for number in range(2000)]
DEPLOYMENT = "/apis/apps/v1/namespaces/default/deployments/web"


@pytest.fixture(scope="module")
def plane(module_cluster):
    plane = ControlPlane(module_cluster, "--kube-api-qps=200", "--kube-api-burst=200")
    plane.kubectl("create serviceaccount regfast")
    plane.kubectl("create role regfast --verb=list,watch --resource=services,endpointslices.discovery.k8s.io")
    plane.kubectl("create rolebinding regfast --role=regfast --serviceaccount=default:regfast")
    plane.token_file = module_cluster.dir / "token"
    plane.token_file.write_text(plane.token("regfast"))
    plane.start_kubelet()
    plane.create_group("web", SIZE)
    return plane


@pytest.fixture
def registries(cluster, plane):
    """They do not know each other, so they can agree only through Kubernetes."""
    options = (
        "-kubernetes",
        plane.url,
        "-kubernetes-ca-file",
        plane.ca,
        "-kubernetes-token-file",
        plane.token_file,
        "-kubernetes-namespaces",
        "default",
    )
    registries = [cluster.registry(*options, host=plane.host) for _ in range(2)]
    await_settled(plane, registries)
    return registries


def await_settled(plane, registries):
    def is_settled():
        pods = {pod["metadata"]["name"]: "alive" for pod in plane.call("GET", PODS)["items"]}
        return len(pods) == SIZE and all(registry.states(GROUP) == pods for registry in registries) or time.sleep(0.5)

    until(is_settled, f"the registries list {SIZE} ready pods", 120)
    until(lambda: owners(registries[0]) == owners(registries[1]), "the registries agree")


def owners(registry):
    return [line.split("\t")[1] for line in registry.regfast("match", GROUP, *KEYS).stdout.splitlines()]


def is_stale(registry):
    response = registry.request("GET", f"/v1/match/{GROUP}/key")
    assert response.status == 200 and registry.request("GET", "/readyz").status == 200
    return response.getheader("regfast-stale") == "1"


def connect(registry):
    connection = http.client.HTTPConnection(registry.addr)
    connection.sock = registry.connect()
    return connection


@contextlib.contextmanager
def ring_changes(registry):
    """Yields a growing list of (pod, whether it has entered the ring, time)."""
    changes, ring = [], {}

    def take(line):
        if line.startswith(b"data:"):
            now, event, is_first = time.monotonic(), json.loads(line[5:]), not ring
            after = dict.fromkeys(ring if event["snapshot"] else event["removed"], False)
            after |= {member["id"]: bool(member.get("in_ring")) for member in event["members"]}
            changes.extend(
                (pod, is_in, now) for pod, is_in in after.items() if is_in != ring.get(pod, False) and not is_first
            )
            ring.update(after)

    with contextlib.closing(Stream(connect(registry), f"/v1/groups/{GROUP}", {"Accept": "text/event-stream"}, take)):
        until(lambda: ring)
        yield changes


@contextlib.contextmanager
def no_key_moves(registries):
    before = owners(registries[0])
    with ring_changes(registries[0]) as first, ring_changes(registries[1]) as second:
        yield
    assert first == second == [] and owners(registries[0]) == owners(registries[1]) == before


class Slices:
    """What a direct watch shows: when each pod began to terminate, and the most running pods that were in no slice."""

    def __init__(self, plane):
        self.terminating, self.missing, self.ports, self._pods, self._is_complete = {}, 0, {}, {}, False
        self.close = plane.watch(SLICES, self._take).close
        until(lambda: self._is_complete)

    def _take(self, kind, item, now):
        if "regfast/group" in item["metadata"]["labels"]:
            name, endpoints = item["metadata"]["name"], kind != "DELETED" and item["endpoints"] or []
            self._pods[name] = {endpoint["targetRef"]["name"] for endpoint in endpoints}
            for endpoint in (endpoint for endpoint in endpoints if endpoint["conditions"]["terminating"]):
                self.terminating.setdefault(endpoint["targetRef"]["name"], now)
            missing = SIZE - len(set().union(*self._pods.values()))
            self._is_complete |= missing == 0
            self.missing = max(self.missing, missing if self._is_complete else 0)
            self.ports = self.ports | {name: len(item["ports"]) if endpoints else None}


def summary(seconds):
    return f"median {statistics.median(seconds) * 1000:.1f} ms, worst {max(seconds) * 1000:.1f} ms, {len(seconds)} pods"


def test_a_rolling_update(plane, registries):
    """Each old pod leaves the ring once, when it terminates, and each new pod enters it once."""
    old = set(registries[0].members(GROUP))
    assert all(member["meta"] == {"node": "node-1", "zone": "a"} for member in registries[0].members(GROUP).values())
    with contextlib.closing(Slices(plane)) as slices, ring_changes(registries[0]) as changes:
        plane.call("PATCH", DEPLOYMENT, {"spec": {"template": {"metadata": {"annotations": {"version": "second"}}}}})
        until(lambda: len(changes) >= 2 * SIZE and len(slices.terminating) == SIZE, "all pods are replaced", 120)
        await_settled(plane, registries)
    new = set(registries[0].members(GROUP))
    assert collections.Counter(change[:2] for change in changes) == {(pod, pod in new): 1 for pod in old | new}
    delays = [at - slices.terminating[pod] for pod, is_in, at in changes if not is_in]
    print(
        f"\n{plane.version}: {len(changes)} changes of the ring; from a direct watch to a registry's: {summary(delays)}"
    )


@pytest.mark.realtime
def test_a_terminating_pod_loses_its_keys_within_100_ms(plane, registries, stalls):
    def owner():
        connection.request("GET", f"/v1/match/{GROUP}/key")
        return json.loads(connection.getresponse().read())["id"]

    def cpu_wait():
        """`stalls` measures with a thread that mostly sleeps. Threads that compute wait much longer for a CPU."""
        return registries[0].cpu_wait("rf-kubernetes", "rf-reconciler")

    after_event, after_deletion = [], []
    with contextlib.closing(Slices(plane)) as slices, contextlib.closing(connect(registries[0])) as connection:
        for _ in range(20):
            pod, waited_before, deleted = owner(), cpu_wait(), time.monotonic()
            plane.call("DELETE", f"{PODS}/{pod}")
            while owner() == pod:
                assert time.monotonic() < deleted + 60
                time.sleep(0.001)
            moved, waited = time.monotonic(), cpu_wait() - waited_before
            event = until(lambda: slices.terminating.get(pod))
            after_event.append(moved - event)
            after_deletion.append(moved - deleted)
            assert_in_time(moved - event - max(waited, stalls.between(event, moved)), 0.1)
            until(lambda: pod not in registries[0].members(GROUP))
    print(
        f"\nuntil a lookup gives another pod: from the event {summary(after_event)}; from DELETE {summary(after_deletion)}"
    )


@pytest.mark.realtime
def test_an_added_port_moves_no_key(plane, registries):
    """The slices are redistributed one by one, and meanwhile some pods are in none."""
    ports = [{"name": "http", "port": 8080}]
    with contextlib.closing(Slices(plane)) as slices, no_key_moves(registries):
        for number in range(3):
            ports.append({"name": f"extra-{number}", "port": 9100 + number})
            plane.call("PATCH", "/api/v1/namespaces/default/services/web", {"spec": {"ports": ports}})
            until(lambda: set(slices.ports.values()) - {None} == {len(ports)}, "all slices have the port")
            time.sleep(3)  # beyond the hold
    assert slices.missing > 0
    print(f"\nup to {slices.missing} of {SIZE} pods were in no slice; no key moved")


def test_kubectl_proxy(cluster, plane, registries):
    proxy = cluster.start("kubectl", "proxy", "--port=0", host=plane.host, env=plane.variables)
    registry = cluster.registry("-kubernetes", "http://" + proxy.wait_for(r"serve on (\S+)\n")[1], host=plane.host)
    until(lambda: registry.states(GROUP) == registries[0].states(GROUP))
    assert owners(registry) == owners(registries[0])
    replace_a_pod(plane, [registry, registries[0]])


def replace_a_pod(plane, registries):
    pod = owners(registries[0])[0]
    plane.call("DELETE", f"{PODS}/{pod}")
    until(lambda: not any(pod in registry.members(GROUP) for registry in registries), f"{pod} is gone")
    await_settled(plane, registries)


def test_an_expired_token(plane, registries):
    """The server accepts a token for 60 s after its expiry, and an open watch beyond that."""
    with no_key_moves(registries):
        plane.token_file.write_text(plane.token("regfast", expires_in_s=-45))
        for registry in registries:
            registry.wait_for("status 401")
            until(lambda: is_stale(registry))
        plane.token_file.write_text(plane.token("regfast"))
        until(lambda: not any(map(is_stale, registries)))
    replace_a_pod(plane, registries)


def test_a_frozen_etcd(plane, registries):
    """Watches stay open and silent, and the cache would answer a list with resourceVersion=0."""
    with no_key_moves(registries):
        with plane.etcd.paused():
            frozen = time.monotonic()
            until(lambda: all(map(is_stale, registries)))
            thawed = time.monotonic()
        until(lambda: not any(map(is_stale, registries)))
        print(f"\nstale after {thawed - frozen:.1f} s, current again after {time.monotonic() - thawed:.1f} s")
    replace_a_pod(plane, registries)


def test_a_restart_of_the_api_server(plane, registries):
    """After SIGTERM it refuses connections, but open watches work for 60 s. The new server briefly answers 403."""
    with no_key_moves(registries):
        plane.api_server.terminate()
        until(lambda: all(map(is_stale, registries)))
        plane.api_server.kill()
        plane.start_api_server()
        ready = time.monotonic()
        until(lambda: not any(map(is_stale, registries)))
        print(f"\ncurrent {time.monotonic() - ready:.1f} s after the server was ready")
    replace_a_pod(plane, registries)
