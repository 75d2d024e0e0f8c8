# SPDX-License-Identifier: MIT
"""The admin API: HTTP on the admin socket."""

import base64
import contextlib
import http.client
import json
import os
import re
import select
import socket

import pytest
from harness import TIMEOUT_S, need, raw, run, until
from harness.keys import fingerprint

KEY, OTHER_KEY = (base64.b64encode(byte * 32).decode() for byte in (b"a", b"b"))


def start(cluster, *options):
    registry = cluster.registry("-admin", cluster.dir / "admin.sock", "-profile", "local", *options)
    registry.admin = str(cluster.dir / "admin.sock")
    return registry


def connect(registry):
    connection = http.client.HTTPConnection("localhost")
    connection.sock = socket.socket(socket.AF_UNIX)
    connection.sock.settimeout(TIMEOUT_S)
    connection.sock.connect(registry.admin)
    return connection


def exchange(connection, method, path, body=None):
    connection.request(method, path, json.dumps(body) if isinstance(body, dict) else body)
    response = connection.getresponse()
    return response.status, json.loads(response.read())


def request(registry, *arguments):
    with contextlib.closing(connect(registry)) as connection:
        return exchange(connection, *arguments)


@pytest.fixture(scope="module")
def registry(module_cluster):
    return start(module_cluster, *module_cluster.keyring(KEY))


@pytest.mark.parametrize("path", ["force-leave", "keyring/list", "keyring/install"])
@pytest.mark.parametrize("method", ["POST", "GET"])
def test_the_client_port_refuses_administration(registry, method, path):
    response = registry.request(method, f"/v1/admin/{path}", {"key": OTHER_KEY})
    assert (response.status, json.loads(response.body)["code"]) == (403, "permission_denied")
    assert b"admin socket" in response.body
    assert [entry["fingerprint"] for entry in request(registry, "POST", "/v1/admin/keyring/list")[1]["keys"]] == [
        fingerprint(KEY)
    ]


def test_invalid_requests_name_their_fault_and_keep_the_connection(registry):
    with contextlib.closing(connect(registry)) as connection:
        for path, body, status, text in [
            ("force-leave", None, 400, "name"),
            ("force-leave", "[]", 400, "it is an array"),
            ("force-leave", b"\xff", 400, "must be JSON"),
            ("force-leave", '{"name":"a","name":"b"}', 400, "duplicate"),
            ("force-leave", {"name": 7}, 400, "Expected string"),
            ("force-leave", {"name": ""}, 400, "name has 0 bytes"),
            ("force-leave", {"name": "x" * 256}, 400, "name has 256 bytes"),
            ("force-leave", {"name": "a\nb"}, 400, "control character"),
            ("force-leave", {"name": "a\0b"}, 400, "must be JSON"),
            ("force-leave", {"name": "a", "purne": True}, 400, "purne"),
            ("force-leave", {"name": registry.id}, 400, registry.id),
            ("force-leave", {"name": "nobody"}, 404, "no member 'nobody'"),
            ("keyring/burn", {"key": KEY}, 400, "allowed list, install, use, remove"),
            ("keyring/install", None, 400, "needs a key"),
            ("keyring/list", {"key": KEY}, 400, "takes no key"),
            ("keyring/list", {"relay": 6}, 400, "relay 6, allowed 0..5"),
            ("keyring/list", {"relay": -(2**40)}, 400, "allowed 0..5"),
            ("keyring/use", {"key": "short"}, 400, "base64 of 16, 24 or 32 bytes"),
            ("reboot", None, 404, "no route"),
        ]:
            got_status, error = exchange(connection, "POST", f"/v1/admin/{path}", body)
            assert got_status == status and text in error["message"], (path, body, error)
        assert exchange(connection, "GET", "/v1/admin/force-leave")[0] == 405
        assert exchange(connection, "POST", "/v1/admin/keyring/list")[0] == 200


def test_no_error_repeats_a_key(registry):
    key = "QUJDREVGR0hJSktMTU5PUA=="
    for path, body in (
        ("install", '{"key":"%s' % key[:12]),
        ("install", '{"key":%s}' % key),
        ("install", '{"key" "%s"}' % key[:12]),
        ("install", {key: 1}),
        ("install", {"key": key + "="}),
        ("install", key),
        (key, {}),
    ):
        status, error = request(registry, "POST", f"/v1/admin/keyring/{path}", body)
        assert status == 400 and key[:6] not in error["message"] + registry.log(), (body, error)


@pytest.mark.parametrize("version", ["--http1.1", "--http2-prior-knowledge"])
def test_curl_reaches_admin_and_client_routes(registry, version):
    need("curl")

    def curl(path, *arguments):
        return json.loads(
            run(
                "curl",
                "-qsSf",
                "--noproxy",
                "*",
                version,
                "--unix-socket",
                registry.admin,
                *arguments,
                f"http://localhost{path}",
            ).stdout
        )

    assert curl("/v1/admin/keyring/list", "-d", "{}")["keys"] == [
        {"fingerprint": fingerprint(KEY), "nodes": 1, "primary": 1}
    ]
    assert curl("/v1/groups") == registry.get("/v1/groups")


def test_force_leave_is_logged_and_counted_and_a_key_is_not_logged(cluster):
    registry = start(cluster, *cluster.keyring(KEY))
    service = registry.service("web", "web-1", "10.0.0.1:80", *cluster.keyring(KEY), "-profile", "local")
    status, error = request(registry, "POST", "/v1/admin/force-leave", {"name": "web-1"})
    assert (status, error["code"]) == (409, "failed_precondition")
    service.kill()
    registry.await_state("web", "web-1", "failed")
    assert request(registry, "POST", "/v1/admin/force-leave", {"name": "web-1"}) == (
        200,
        {"name": "web-1", "state": "left"},
    )
    registry.await_state("web", "web-1", "left")
    assert request(registry, "POST", "/v1/admin/keyring/install", {"key": OTHER_KEY, "force": True})[0] == 200
    registry.wait_for(f"admin command=force-leave member='web-1' uid={os.getuid()} pid={os.getpid()} result=ok")
    registry.wait_for("admin command=keyring operation=install ")
    assert OTHER_KEY not in registry.log()
    metrics = registry.metrics()
    assert dict(
        re.findall(
            r'^regfast_requests_total{protocol="http",method="force_leave",code="(\w+)"} ([1-9])$', metrics, re.M
        )
    ) == {"ok": "1", "failed_precondition": "1"}


def test_the_socket_has_its_own_connection_limit(cluster):
    registry = start(cluster, "-max-connections", 1)
    client = cluster.enter(registry.connect())
    client.sendall(b"GET /livez HTTP/1.1\r\nHost: x\r\n\r\n")
    assert client.recv(12) == b"HTTP/1.1 200"
    connections = [cluster.enter(contextlib.closing(connect(registry))) for _ in range(16)]
    assert [exchange(connection, "GET", "/livez")[0] for connection in connections] == [200] * 16
    with pytest.raises(ConnectionError):
        request(registry, "GET", "/livez")
    registry.wait_for("admin_connection_refused")
    connections.pop().close()

    def is_served():
        with contextlib.suppress(ConnectionError):
            return request(registry, "GET", "/livez")[0] == 200

    until(is_served)


def test_clients_may_disconnect_at_any_moment(registry):
    message = b"POST /v1/admin/keyring/list HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\n{}"
    for size in (0, 1, 20, len(message) - 1, len(message)):
        with contextlib.closing(connect(registry)) as connection:
            connection.sock.sendall(message[:size])
    assert request(registry, "POST", "/v1/admin/keyring/list")[0] == 200


def start_slow_request(cluster):
    """Returns a registry whose admin thread waits for a stuck disk, and the connection of that request."""
    (cluster.dir / "keys").write_text(json.dumps([KEY]))
    (cluster.dir / "keys").chmod(0o600)
    registry = cluster.registry(
        "-admin", cluster.dir / "admin.sock", "-keyring-file", cluster.dir / "keys", wrapper=cluster.stuck_disk()
    )
    registry.admin = str(cluster.dir / "admin.sock")
    slow = cluster.enter(contextlib.closing(connect(registry)))
    slow.request("POST", "/v1/admin/keyring/install", json.dumps({"key": OTHER_KEY}))
    until(lambda: list(cluster.dir.glob("keys.??????")))
    return registry, slow


@pytest.mark.realtime  # the disk timeout must not end the slow request first
def test_a_queued_request_is_dropped_if_its_client_disconnects(cluster):
    registry, _ = start_slow_request(cluster)
    with contextlib.closing(connect(registry)) as connection:
        connection.request("POST", "/v1/admin/force-leave", json.dumps({"name": "abandoned"}))
    until(lambda: b'method="force_leave",code="cancelled"} 1' in registry.request("GET", "/metrics").body)
    assert request(registry, "POST", "/v1/admin/force-leave", {"name": "awaited"})[0] == 404
    registry.wait_for("member='awaited'")
    assert "abandoned" not in registry.log()


def test_a_slow_request_delays_neither_other_requests_nor_shutdown(cluster):
    registry, slow = start_slow_request(cluster)
    assert request(registry, "GET", "/v1/match/registry-group/key")[0] == 200
    registry.stop()
    response = slow.getresponse()
    assert response.status == 503 or json.loads(response.read())["nodes"][0]["state"] != "done"


@pytest.mark.full
@pytest.mark.unsanitized
def test_an_idle_connection_is_closed_unless_it_holds_a_lease_or_polls_or_has_http2(cluster):
    registry = start(cluster, "-allow-leases")
    held, poll, http2, idle = (cluster.enter(contextlib.closing(connect(registry))) for _ in range(4))
    lease = {"addr": "h:1", "ttl": 600, "instance": 1, "sequence": 1, "hold": True}
    assert exchange(held, "PUT", "/v1/groups/web/members/a", lease)[0] == 200
    absent = registry.get("/v1/groups")["version"][:17] + "0"
    poll.request("GET", f"/v1/groups/db?since={absent}&wait=5m")
    http2.sock.sendall(raw.PREFACE)
    assert http2.sock.recv(1)
    exchange(idle, "GET", "/v1/groups")
    idle.sock.settimeout(60 + TIMEOUT_S)
    assert idle.sock.recv(1) == b""
    closed = select.poll()
    for connection in held, poll, http2:
        closed.register(connection.sock, select.POLLRDHUP)
    assert closed.poll(1000) == []
