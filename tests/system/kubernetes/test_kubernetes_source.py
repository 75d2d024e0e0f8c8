# SPDX-License-Identifier: MIT
"""The registry as a client of the Kubernetes API. The server replays what Kubernetes 1.34.3 was seen to do."""

import json
import socket

import pytest
from harness import TIMEOUT_S, TOP, refuses, run, until
from replay_server import ReplayServer, endpoint_slice

VECTORS = TOP / "tests/vectors/kubernetes"
WEB = "web.default"


@pytest.fixture
def server(cluster):
    server = ReplayServer(cluster)
    server.put(endpoint_slice("web", "web-0"))
    return server


def start(cluster, server, *options, **process_options):
    registry = cluster.registry(*server.options, *options, **process_options)
    registry.await_alive("web-0", group=WEB)
    server.await_watches()
    return registry


def match(registry, group=WEB):
    """The status, and whether the answer is marked as stale."""
    response = registry.request("GET", f"/v1/match/{group}/key")
    return response.status, response.getheader("regfast-stale") == "1"


def ring(registry, group):
    return sorted(name for name, member in registry.members(group).items() if member.get("in_ring"))


def is_ready(registry):
    return registry.request("GET", "/readyz").status == 200


@pytest.mark.quick
@pytest.mark.threads
def test_a_labelled_service_is_a_group(cluster, server):
    for number in range(70):
        server.put(endpoint_slice("many", f"many-{number}", name=f"many-{number}"))
    registry = start(cluster, server, env={"http_proxy": "http://127.0.0.1:1", "all_proxy": "http://127.0.0.1:1"})
    until(lambda: len(registry.members("many.default")) == 70 and is_ready(registry))
    member = registry.members(WEB)["web-0"]
    assert (member["addr"], member["source"], member["meta"]) == (
        "10.0.0.1:8080",
        "kubernetes",
        {"node": "node-1", "zone": "a"},
    )
    server.put(endpoint_slice("web", "web-0", labels={"regfast/weight": "3", "regfast/placement": "ketama-fnv1a_64"}))
    until(lambda: registry.members(WEB)["web-0"]["weight"] == 3)
    assert registry.get(f"/v1/groups/{WEB}")["placement"] == "ketama:fnv1a_64"
    server.put(endpoint_slice("web", "web-0", terminating=True))
    registry.await_state(WEB, "web-0", "leaving")
    server.put(endpoint_slice("web", "web-0", terminating=True, serving=False))
    registry.await_state(WEB, "web-0", "draining")
    server.put(endpoint_slice("web"), "DELETED")
    until(lambda: not registry.members(WEB) and match(registry)[0] == 404)


@pytest.mark.parametrize("kind", ["MODIFIED", "DELETED"])
def test_a_watch_of_the_library_drops_pods_that_vanish_without_terminating(cluster, server, kind):
    """As after a forced deletion, a changed selector, or the deletion of the Service."""
    registry = start(cluster, server)
    watch = cluster.start(cluster.build.regfast, "-s", registry.addr, "watch", WEB, "-json")

    def changes():
        return [json.loads(line)["change"] for line in watch.output().split("\n")[:-1]]

    until(lambda: "present" in changes())
    server.put(endpoint_slice("web"), kind)
    until(lambda: {"removed", "refused"} & set(changes()))
    assert "refused" not in changes()


@pytest.mark.parametrize("name", ["lifecycle", "deployment", "statefulset", "dual-stack", "all-nodes-lost"])
def test_a_recording_gives_its_rings(cluster, name):
    """The unit test replays all recordings with their timing. These do not depend on it, and pass the reconciler here."""
    server = ReplayServer(cluster)
    registry = cluster.registry(*server.options)
    rings = []
    for number, line in enumerate((VECTORS / f"{name}.tsv").read_text().splitlines()):
        event = json.loads(line.split("\t")[1])
        if event["type"] != "BOOKMARK":
            # This server has no Services, which the slices of the controller would need.
            del event["object"]["metadata"]["labels"]["endpointslice.kubernetes.io/managed-by"]
            server.put(event["object"], event["type"])
            server.put(endpoint_slice("marker", f"after-{number}"))
            registry.await_alive(f"after-{number}", group="marker.default")
            owners = ring(registry, event["object"]["metadata"]["labels"]["regfast/group"] + ".default")
            rings += [] if rings[-1:] == [owners] else [owners]
    assert rings == json.loads((VECTORS / "expected.json").read_text())[f"{name}.tsv"]["rings"]


def test_panic_mode_keeps_only_the_pods_that_were_ready_also_after_a_restart(cluster, server):
    """Kubernetes 1.34.3: if all nodes lose contact, no pod is serving, and no slice tells which ones ever were."""
    registry = start(cluster, server, "-data-dir", cluster.dir / "data")
    server.put(endpoint_slice("web", "web-0", "web-1", serving=False))
    until(lambda: registry.states(WEB) == {"web-0": "panic", "web-1": "unhealthy"})
    registry.stop()
    server.put(endpoint_slice("web", "web-0", "web-1", "web-2", serving=False))
    registry, new = registry.again(), cluster.registry(*server.options)
    until(lambda: registry.states(WEB) == {"web-0": "panic", "web-1": "unhealthy", "web-2": "unhealthy"})
    until(lambda: set(new.states(WEB).values()) == {"unhealthy"})
    server.put(endpoint_slice("web", "web-1", "web-0", serving=False))  # new pods with the old names
    until(lambda: registry.states(WEB) == {"web-0": "unhealthy", "web-1": "unhealthy"})


def test_pods_that_terminate_keep_their_keys_until_another_is_ready(cluster, server):
    old = start(cluster, server)
    server.put(endpoint_slice("web", "web-0", terminating=True))
    server.put(endpoint_slice("web", "new", name="web-2", serving=False))
    for registry in (old, cluster.registry(*server.options)):
        until(lambda: "new" in registry.members(WEB))
        assert ring(registry, WEB) == ["web-0"]
    server.put(endpoint_slice("web", "new", name="web-2"))
    until(lambda: old.states(WEB) == {"web-0": "draining", "new": "alive"})


@pytest.mark.threads
def test_after_an_error_in_the_watch_it_lists_and_applies_only_the_difference(cluster, server):
    """Kubernetes 1.34.3 sends 410 as an event under status 200, also after a restart in which no slice has changed."""
    registry = start(cluster, server)
    until(lambda: is_ready(registry))
    before = registry.get(f"/v1/groups/{WEB}")["version"]
    recorded = [path.read_bytes().split(b"\t")[1] for path in sorted(VECTORS.glob("error-*.tsv"))]
    for number, last in enumerate([*recorded, b"not JSON\n", b" " * (5 << 20)]):
        server.await_watches()
        server.put(endpoint_slice("api", f"api-{number}"), is_announced=False)
        server.end_watches(last)
        registry.await_alive(f"api-{number}", group="api.default")
    assert registry.get(f"/v1/groups/{WEB}")["version"] == before
    assert "410" not in "".join(line.partition(server.url)[2] for line in registry.log().splitlines())
    for text in ("status 500 'InternalError'", "status 504", "not a watch event", "exceeds 4 MiB"):
        registry.wait_for(text)


@pytest.mark.parametrize(
    ("answer", "text"),
    [
        (401, "status 401"),
        (403, "grant list and watch"),
        (302, "status 302"),
        (429, "status 429"),
        (b"{}", "the response is not"),
    ],
)
def test_a_failure_keeps_the_members_and_is_logged_once(cluster, server, answer, text):
    """Kubernetes 1.34.3 briefly answers 403 after a restart."""
    registry = start(cluster, server)
    until(lambda: is_ready(registry))
    with server.answering(answer):
        count = len(server.requests)
        until(lambda: len(server.requests) >= count + 3)
        assert ring(registry, WEB) == ["web-0"] and is_ready(registry)
    server.put(endpoint_slice("web", "web-1"))
    registry.await_alive("web-1", group=WEB)
    failures = [line.partition("source_failed")[2] for line in registry.log().splitlines() if "source_failed" in line]
    assert text in failures[0] and len(set(failures)) == len(failures)
    assert "/elsewhere" not in [request["path"] for request in server.requests]


def test_a_malformed_slice_is_logged_once(cluster, server):
    registry = start(cluster, server)
    for pod in ("web-1", "web-2"):
        server.put(endpoint_slice("api", "api-0") | {"ports": None})
        server.put(endpoint_slice("web", pod))
        registry.await_alive(pod, group=WEB)
    registry.stop()
    assert registry.log().count("default/api-1: its pods lack the port") == 1


def test_a_restart_without_the_server_uses_the_saved_list(cluster, server):
    server.put(endpoint_slice("old", "old-0"))
    registry = start(cluster, server, "-data-dir", cluster.dir / "data")
    until(lambda: is_ready(registry))
    registry.stop()
    with server.answering(503):
        registry = registry.again()
        until(lambda: match(registry) == (200, True) and is_ready(registry))
        assert match(registry, "unknown.default")[0] == 503 and ring(registry, "old.default") == ["old-0"]
        server.put(endpoint_slice("old"), "DELETED")
    until(lambda: match(registry) == (200, False) and match(registry, "old.default")[0] == 404)


@pytest.mark.threads
def test_without_a_list_it_is_unavailable_and_stops_during_a_request(cluster, server):
    with server.answering("silence"):
        registry = cluster.registry(*server.options)
        until(lambda: server.requests)
        assert match(registry)[0] == 503 and not is_ready(registry)
        registry.stop()
    assert "timed out" not in registry.log()


def test_it_stops_during_a_dns_lookup(cluster):
    host, configuration = cluster.host(), cluster.dir / "resolv.conf"
    configuration.write_text("nameserver 127.0.0.1\noptions timeout:30 attempts:5\n")
    host.run("mount", "--bind", configuration, "/etc/resolv.conf")
    name_server = cluster.enter(host.socket(kind=socket.SOCK_DGRAM))
    name_server.bind(("127.0.0.1", 53))
    name_server.settimeout(TIMEOUT_S)
    registry = cluster.registry("-kubernetes", "https://api.example", host=host)
    name_server.recv(512)
    registry.stop()


def test_a_failing_namespace_empties_nothing_and_delays_no_other(cluster, server):
    server.put(endpoint_slice("web", "shop-0", namespace="shop"))
    server.put(endpoint_slice("web", "other-0", namespace="other"))
    registry = start(cluster, server, "-kubernetes-namespaces", "shop,default,shop", "-data-dir", cluster.dir / "data")
    until(lambda: is_ready(registry))
    assert not registry.members("web.other")
    with server.answering(403, "shop"):
        for pod in ("web-1", "web-2"):
            registry.wait_for("namespace shop at .*status 403")
            server.put(endpoint_slice("web", pod))
            registry.await_alive(pod, group=WEB)
            assert ring(registry, "web.shop") == ["shop-0"]
            registry.stop()
            registry = registry.again()
        fresh = cluster.registry(*server.options, "-kubernetes-namespaces", "shop,default")
        fresh.await_alive("web-2", group=WEB)
        until(
            lambda: is_ready(fresh) and match(fresh) == match(registry) == (200, False),
            "the other namespace is current",
        )
        assert match(fresh, "web.shop")[0] == 503 and match(registry, "web.shop") == (200, True)
        registry.stop()
        server.put(endpoint_slice("web"), "DELETED")
        registry = registry.again()
        until(
            lambda: match(fresh)[0] == match(registry)[0] == 404, "a deleted group is not found, even if it was saved"
        )
    until(lambda: match(fresh, "web.shop") == match(registry, "web.shop") == (200, False))


@pytest.mark.full
def test_one_namespace_stops_all(cluster, server):
    """A namespace that was current loses its Role."""
    server.put(endpoint_slice("web", "shop-0", namespace="shop"))
    registry = start(cluster, server, "-kubernetes-namespaces", "shop,default")
    until(lambda: match(registry, "web.shop") == (200, False))
    with server.answering(403, "shop"):
        until(
            lambda: match(registry, "web.shop") == (200, True) and match(registry) == (200, False),
            seconds=30 + TIMEOUT_S,
        )


def test_pods_have_weight_marks_and_pins(cluster, server):
    registry = start(cluster, server, "-allow-leases")
    registry.regfast("pin", WEB, "key", "web-1", "-force")
    registry.regfast("weight", WEB, "web-1", "1", "-force")
    server.put(endpoint_slice("web", "web-0", "web-1"))
    registry.await_alive("web-0", "web-1", group=WEB)
    assert (registry.members(WEB)["web-1"]["weight"], registry.get(f"/v1/match/{WEB}/key")["id"]) == (1, "web-1")


def test_drained_pod_gets_keys(cluster, server):
    """Drain marks come from the other registries, so a registry without them must not call the group current."""
    registry, peer = cluster.registries(2, *server.options)
    until(lambda: registry.info()["cluster_size"] == 2 and match(registry) == (200, False))
    with peer.paused():
        until(lambda: registry.request("GET", f"/v1/match/{WEB}/key").getheader("regfast-stale") == "alone")
        server.put(endpoint_slice("web", "web-1"))
        registry.await_alive("web-1", group=WEB)
    until(lambda: registry.request("GET", f"/v1/match/{WEB}/key").getheader("regfast-stale") is None)


@pytest.mark.parametrize("pods", [["new-0"], []], ids=["replaced", "deleted"])
def test_watch_refuses_new_pods(cluster, server, pods):
    """All pods change while a watch of the library has no registry."""
    registry = start(cluster, server)
    watch = cluster.start(cluster.build.regfast, "-s", registry.addr, "watch", WEB, "-json")
    until(lambda: '"present"' in watch.output())
    registry.kill()
    server.put(endpoint_slice("web", *pods))
    registry.again()
    until(lambda: '"removed"' in watch.output() or '"refused"' in watch.output())
    assert '"refused"' not in watch.output()


def test_the_token_is_read_for_each_request(cluster):
    server, token = ReplayServer(cluster, cluster.secure()), cluster.dir / "token"
    server.put(endpoint_slice("web", "web-0"))
    server.token = "first-secret"
    token.write_text("first-secret\n")
    registry = start(cluster, server, "-kubernetes-token-file", token, "-log-level", "debug")
    server.token = "second-secret"
    server.end_watches()
    registry.wait_for("status 401")
    token.unlink()
    registry.wait_for("-kubernetes-token-file .*No such file")
    token.write_text("second-secret")
    server.put(endpoint_slice("web", "web-1"))
    registry.await_alive("web-1", group=WEB)
    assert "-secret" not in registry.log()


def test_the_certificate_is_verified_with_the_current_file(cluster):
    secure, ca, token = cluster.secure(), cluster.dir / "ca.pem", cluster.dir / "token"
    server, misnamed = ReplayServer(cluster, secure), ReplayServer(cluster, secure, ip="127.0.0.2")
    server.put(endpoint_slice("web", "web-0"))
    ca.write_bytes(cluster.secure(name="other").ca.read_bytes())
    token.write_text("secret")
    registry = cluster.registry("-kubernetes", server.url, "-kubernetes-ca-file", ca, "-kubernetes-token-file", token)
    for refusing in (registry, cluster.registry("-kubernetes", server.url), cluster.registry(*misnamed.options)):
        refusing.wait_for("source_failed .*check -kubernetes-ca-file")
    assert server.requests == misnamed.requests == []
    ca.write_bytes(secure.ca.read_bytes())
    registry.await_alive("web-0", group=WEB)
    ca.write_bytes(secure.ca.read_bytes()[:300])
    registry.wait_for("tls_files_refused for=kubernetes .*missing or incomplete")
    count = len(server.requests)
    until(lambda: len(server.requests) > count, "a new connection succeeds with the previous CA")


def test_in_cluster_with_ipv6(cluster):
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        pytest.skip("no IPv6")
    secure = cluster.secure()
    server = ReplayServer(cluster, secure, ip="::1")
    six = endpoint_slice("web", "web-0", name="web-6") | {"addressType": "IPv6"}
    six["endpoints"][0]["addresses"] = ["fd00::7"]
    server.put(six)
    server.put(endpoint_slice("web", "web-0"))
    options = (
        "-kubernetes",
        "in-cluster",
        "-kubernetes-ca-file",
        secure.ca,
        "-kubernetes-token-file",
        secure.token_file(),
    )
    for family, addr in (((), "[fd00::7]:8080"), (("-kubernetes-family", "ipv4"), "10.0.0.1:8080")):
        registry = cluster.registry(
            *options, *family, env={"KUBERNETES_SERVICE_HOST": "::1", "KUBERNETES_SERVICE_PORT": server.port}
        )
        assert until(lambda: registry.members(WEB))["web-0"]["addr"] == addr


@pytest.mark.full
def test_a_dead_watch_is_replaced(cluster, server):
    """Kubernetes 1.34.3: a healthy watch can be silent for minutes, so only the client's deadline finds a dead one."""
    registry = start(cluster, server)
    server.put(endpoint_slice("web", "web-1"), is_announced=False)
    registry.await_alive("web-1", group=WEB)
    registry.wait_for("timed out")


@pytest.mark.quick
def test_options(build, tmp_path):
    def check(*options):
        return build.registry, "-check-config", *options

    (tmp_path / "words").write_text("two\nwords\n")
    for url in (
        "https://api.example",
        "https://[fd00::1]:6443/prefix/",
        "http://127.0.0.1:8001",
        "http://localhost",
        "http://[::1]:1",
    ):
        run(*check("-kubernetes", url, "-kubernetes-namespaces", "a,b-1"))
    for url in ("http://10.0.0.1", "http://127.0.0.1.example", "http://localhost.example:8001"):
        refuses(2, "plain HTTP is allowed only on loopback", *check("-kubernetes", url))
    for url in ("api.example:6443", "ftp://a", "https://a/?b", "https://a b", "https://", "https://:1", "https://a:0"):
        refuses(2, "option -kubernetes: ", *check("-kubernetes", url))
    assert "secret" not in refuses(2, "user name", *check("-kubernetes", "https://me:secret@a"))
    refuses(2, "has no TLS", *check("-kubernetes", "http://localhost", "-kubernetes-ca-file", "x"))
    refuses(2, "-kubernetes-namespaces needs -kubernetes", *check("-kubernetes-namespaces", "a"))
    for option, value, text in (
        ("namespaces", "a/b", "'a/b'"),
        ("namespaces", "*", "omit the option"),
        ("namespaces", ",".join(f"n{number}" for number in range(65)), "64"),
        ("token-file", tmp_path / "none", "No such file"),
        ("token-file", tmp_path / "words", "one line"),
        ("ca-file", tmp_path / "words", "PEM"),
    ):
        for command in (check(), (build.registry,)):
            refuses(2, text, *command, "-kubernetes", "https://a", f"-kubernetes-{option}", value)
    refuses(2, "KUBERNETES_SERVICE_HOST", *check("-kubernetes", "in-cluster"), env={"KUBERNETES_SERVICE_HOST": None})
