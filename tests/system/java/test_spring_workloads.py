# SPDX-License-Identifier: MIT
"""No kind of work in a Spring member loses a write, however its server is set up and its registration is controlled."""

import base64
import contextlib
import http.client
import json
import select
import ssl
import subprocess
import time

import pytest
import spring
from harness import TIMEOUT_S, until
from harness.certificates import Certificate

pytestmark = spring.MARKS

GROUP = "workloads"
LOGIN = {"Authorization": "Basic " + base64.b64encode(b"user:password").decode()}
KEYS = [f"key-{number}" for number in range(10)]


class Member:
    """Runs the example below a context path and a servlet path. With a certificate it serves HTTPS, and demands one too."""

    def __init__(self, cluster, registry, name, paths=("", ""), certificate=None, settings=None, **options):
        self.cluster, self.registry, self.name, self.prefix, self.tls = cluster, registry, name, "".join(paths), None
        own = {
            "regfast.registries": registry.addr,
            "regfast.member.id": name,
            "regfast.member.drain-delay": "1ms",
            "server.port": cluster.reserve_port(),
            "server.tomcat.connection-timeout": "1h",
            "spring.security.user.password": "password",
            "server.servlet.context-path": paths[0],
            "spring.mvc.servlet.path": paths[1] or "/",
        }
        if certificate:
            own |= {
                "server.ssl.certificate": certificate.cert,
                "server.ssl.certificate-private-key": certificate.key,
                "server.ssl.trust-certificate": certificate.cert,
                "server.ssl.client-auth": "need",
            }
            self.tls = ssl.create_default_context(cafile=certificate.cert)
            self.tls.load_cert_chain(certificate.cert, certificate.key)
            self.tls.check_hostname = False
        self.process = spring.start(cluster, GROUP, own | (settings or {}), stdin=subprocess.PIPE, **options)

    def joined(self):
        spring.await_member(self.registry, GROUP, self.name, self.process)
        return self

    def connect(self):
        connection = self.process.connect()
        if self.tls:
            connection.connect()
            connection.sock = self.tls.wrap_socket(connection.sock)
        return contextlib.closing(connection)

    def request(self, method, path, key=None, body=None, headers=LOGIN):
        with self.connect() as connection:
            return spring.request(connection, method, self.prefix + path, key, body, headers)

    def write(self, key):
        """Returns the number of writes to the key, once this member serves it."""
        return until(
            lambda: (reply := self.request("POST", "/write", key)).status == 200 and int(reply.text),
            f"{self.name} serves {key}",
        )

    def send(self, key, headers):
        """Starts the request that the key names, as in GET/poll, and returns its connection."""
        method, path = key.split("/")[:2]
        connection = self.cluster.enter(self.connect())
        connection.request(method, f"{self.prefix}/{path}", headers=LOGIN | {"Regfast-Key": key} | headers)
        return connection

    def begin(self, key, headers):
        connection = self.send(key, headers)
        self.process.wait_for(f"began {key}\n")
        return connection

    def open_websocket(self, key, message):
        """Sends one message, and returns a file with the frames of the server."""
        connection = self.send(
            key,
            {
                "Connection": "Upgrade",
                "Upgrade": "websocket",
                "Sec-WebSocket-Version": "13",
                "Sec-WebSocket-Key": base64.b64encode(bytes(16)),
            },
        )
        frames = self.cluster.enter(connection.sock.makefile("rb"))
        assert b" 101" in frames.readline()
        http.client.parse_headers(frames)
        connection.sock.sendall(bytes([0x81, 0x80 | len(message), 0, 0, 0, 0]) + message)
        return frames


def read_frame(frames):
    return frames.read(frames.read(2)[1])


def bad_requests_are_not_admitted(member):
    assert member.request("POST", "/write", "key", headers=LOGIN | {"regfast-key": "other"}).status == 400
    assert member.request("POST", "/write", "café".encode()).status == 400
    assert member.request("POST", "/write", "key", headers={}).status == 401


@pytest.mark.data_dirs
def test_a_key_moves_only_after_its_work_has_ended(cluster):
    spring.built(cluster.build)
    registry = cluster.registry("-allow-leases")
    a = Member(cluster, registry, "a")
    b = Member(
        cluster,
        registry,
        "b",
        ("", "/api"),
        settings={"spring.cloud.service-registry.auto-registration.enabled": "false"},
    )
    b.process.ready()
    a.joined()
    canceled = "GET/poll", "GET/sleep", "GET/callable", "POST/poll", "POST/future"
    unwritten = "GET/poll", "GET/sleep", "POST/poll", "GET/feed", "POST/events", "POST/upload"
    written = "GET/callable", "POST/callable", "POST/future", "POST/background"
    cleaned_up = "GET/socket/fast", "GET/socket/slow"
    assert {a.write(key) for key in unwritten + written + cleaned_up} == {1}
    bad_requests_are_not_admitted(a)
    assert b.write("standalone") == 1 and list(registry.members(GROUP)) == ["a"]

    accept = {"Accept": "application/json, text/event-stream"}
    requests = {key: a.begin(key, accept) for key in (*canceled, "POST/callable", "POST/background")}
    streams = [a.begin(key, {}).getresponse() for key in ("GET/feed", "POST/events")]
    upload = a.begin("POST/upload", {"Content-Length": "10", "Upgrade": "websocket"})
    sockets = [a.open_websocket(f"GET/socket/{speed}", speed.encode()) for speed in ("fast", "slow")]
    a.process.wait_for("began GET/socket/slow")
    assert read_frame(sockets[0]) == b"2" and requests["POST/background"].getresponse().status == 200

    began = time.monotonic()
    assert b.request("POST", "/register").status == 200
    b.joined()
    registry.regfast("drain", GROUP, "a")
    assert [int.from_bytes(read_frame(frames)[:2]) for frames in sockets] == [1012, 1012]
    assert select.select([upload.sock, requests["POST/poll"].sock], [], [], TIMEOUT_S)[0]
    assert time.monotonic() - began >= 10, "a request that may write gets the whole limit"
    for stream in streams:
        with pytest.raises(http.client.IncompleteRead):
            stream.read()
    assert {key: requests[key].getresponse().status for key in canceled} == dict.fromkeys(canceled, 503)
    assert upload.getresponse().status == 400
    assert {key: b.write(key) for key in unwritten} == dict.fromkeys(unwritten, 2)

    assert not select.select([requests["POST/callable"].sock], [], [], 0)[0]
    a.request("POST", "/proceed")
    assert requests["POST/callable"].getresponse().read() == b"2"
    assert {key: b.write(key) for key in written} == dict.fromkeys(written, 3)
    assert {key: b.write(key) for key in cleaned_up} == dict.fromkeys(cleaned_up, 4)
    # The login comes before the admission, so a visitor neither keeps a key nor adds load.
    assert [a.request("POST", "/write", "key", headers=headers).status for headers in ({}, LOGIN)] == [401, 421]


def test_state_follows_the_registration_over_https_and_below_paths(cluster):
    spring.built(cluster.build)
    registry, certificate = cluster.registry("-allow-leases"), Certificate(cluster, "shared")
    other, trusted = Certificate(cluster, "other", host=GROUP), cluster.dir / "trusted.pem"
    trusted.write_text(certificate.pem + other.pem)
    a = Member(cluster, registry, "a", ("/shop", "/api"), certificate, {"server.ssl.trust-certificate": trusted})
    b = Member(cluster, registry, "b", ("/app", ""), certificate)
    members, total = {"a": a.joined(), "b": b.joined()}, 0
    listed = registry.members(GROUP)["a"]
    assert listed["meta"]["color"] == "blue"
    a.process.wait_for(f"a serves https://{listed['addr']}")

    def write_in_ring(*names):
        nonlocal total
        until(
            lambda: {name for name, member in registry.members(GROUP).items() if member["in_ring"]} == set(names),
            f"the ring is {names}",
        )
        total += 1
        assert [members[spring.owner(registry, GROUP, key)].write(key) for key in KEYS] == [total] * len(KEYS)

    write_in_ring("a", "b")
    for status, ring in ("OUT_OF_SERVICE", "b"), ("UP", "ab"):
        a.request(
            "POST",
            "/actuator/serviceregistry",
            body=json.dumps({"status": status}),
            headers=LOGIN | {"Content-Type": "application/json"},
        )
        write_in_ring(*ring)
        assert status in a.request("GET", "/actuator/serviceregistry").text
    a.request("POST", "/pause")
    a.process.wait_for("paused")
    write_in_ring("b")
    a.process.popen.stdin.close()
    write_in_ring("a", "b")
    b.request("POST", "/deregister")
    write_in_ring("a")

    # The member accepts this certificate, but its holder does not trust the member's.
    untrusting = Member(cluster, registry, "c", certificate=other)
    untrusting.process.ready().wait_for("has a problem: unreachable")
    write_in_ring("a")


def test_jetty_hands_over_the_keys_of_canceled_requests(cluster):
    jetty = spring.class_path(cluster.build, "jetty")[1:]
    without_tomcat = spring.without(("tomcat-embed-core", "tomcat-embed-websocket", "spring-boot-tomcat"))
    registry = cluster.registry("-allow-leases")
    settings = {"spring.cloud.service-registry.enabled": "false"}
    a, b = (
        Member(
            cluster,
            registry,
            name,
            ("/app", ""),
            settings=own,
            jars=lambda jars: without_tomcat(dict.fromkeys(jars + jetty)),
        )
        for name, own in (("a", {}), ("b", settings))
    )
    keys = "GET/poll", "GET/feed"
    b.process.ready()
    assert [a.joined().write(key) for key in keys] == [1, 1]
    assert a.send("GET/socket", {"Connection": "Upgrade", "Upgrade": "websocket"}).getresponse().status == 501
    poll, stream = a.begin("GET/poll", {}), a.begin("GET/feed", {}).getresponse()
    b.request("POST", "/register")
    b.joined()
    a.process.stop()
    assert poll.getresponse().status == 503
    with pytest.raises(http.client.IncompleteRead):
        stream.read()
    assert [b.write(key) for key in keys] == [2, 2]
