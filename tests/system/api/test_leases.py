# SPDX-License-Identifier: MIT
"""Registration by lease: HTTP, gRPC and the binary protocol, the documented scripts, and our own clients."""

import http.server
import json
import os
import re
import signal
import socket
import struct
import sys
import threading
import time
from pathlib import Path

import pytest
from channels import V1
from harness import TIMEOUT_S, TOP, Cluster, lease_holder, need, raw, refuses, run, until
from protocols import Client, proto

pytestmark = pytest.mark.both_backends

CURL = ["curl", "-qsSgN", "--noproxy", "*"]
VERSIONS = ["--http1.1", "--http2-prior-knowledge"]
QUICK = ["-workers", "1"]
WRITE = ["-allow-leases", *QUICK]
NOBODY = "127.0.0.1:1"
HOLD = {"instance": 1, "sequence": 1, "hold": True}
PREFACE = b"\xabRFB\x01\0\0\0"
REGISTER, DEREGISTER = 9, 10
CONFIRMED, UNCONFIRMED, SUPERSEDED, CONFLICT, DELETED, INVALID = range(6)


def curl(registry, method, name, *arguments, group="web"):
    """Status and JSON."""
    need("curl")
    done = run(
        *CURL,
        "-w",
        "%{stderr}%{http_code}",
        "-X",
        method,
        *arguments,
        f"{registry.addr}/v1/groups/{group}/members/{name}",
    )
    return int(done.stderr), json.loads(done.stdout)


def put(registry, name, *arguments, group="web", **fields):
    return curl(
        registry, "PUT", name, "-d", json.dumps({"addr": NOBODY, "ttl": 600, **fields}), *arguments, group=group
    )


def hold(registry, name, protocol, addr=NOBODY):
    """Returns the connection."""
    if protocol == "http1":
        return registry.hold("web", name, addr=addr)
    client = Client(registry.connect, None)
    if protocol == "grpc":  # instance 1, sequence 1, hold
        request = client.grpc_request(
            "/regfast.v1.Registry/Register", proto("web", name, addr) + b"\x20\1\xa8\1\1\xb0\1\1"
        )
    else:
        request = "PUT", f"/v1/groups/web/members/{name}", json.dumps({"addr": addr, "ttl": 600, **HOLD}).encode()
    connection = client.start_http2(*request)
    assert connection.next() in ("200", "grpc 0")
    return connection


def await_member(registries, name, group="web", **fields):
    def has_fields(registry):
        return fields.items() <= registry.members(group).get(name, {}).items()

    until(lambda: all(map(has_fields, registries)), f"{name} has {fields}")


def refused(answer, status, words):
    assert answer[0] == status, answer
    assert words in answer[1]["message"]


def count(registry, protocol, method, code):
    return registry.metric(f'requests_total{{protocol="{protocol}",method="{method}",code="{code}"}}', default=0)


def start_cluster(cluster):
    """Three registries, each of which confirms writes."""
    registries = cluster.registries(3, *WRITE, "-cluster-size", "3")
    for registry in registries:
        until(lambda: curl(registry, "DELETE", "none")[0] == 200, f"{registry.id} hears a majority")
    return registries


@pytest.fixture(scope="module")
def registry(module_cluster):
    return module_cluster.registry(*WRITE, "-http-hosts", "one.example,two.example")


@pytest.fixture(scope="module")
def minority(build, engine, tmp_path_factory):
    """Only embedded leases can be unconfirmed."""
    with Cluster(build, engine, tmp_path_factory.mktemp("minority")) as cluster:
        yield cluster.registry(*WRITE, "-cluster-size", "3")


@pytest.fixture(scope="module")
def reader(module_cluster):
    return module_cluster.registry(*QUICK)


# ---- HTTP ----


def test_wrong_requests(registry):
    for fields, words in [
        ({"addr": None}, "addr is missing"),
        ({"addr": ":80"}, "is a wildcard address"),
        ({"addr": "x\0y:1"}, "printable"),
        ({"ttl": 0}, "1..3600"),
        ({"ttl": "9s"}, "not a number"),
        ({"weight": 1.5}, "0..65535"),
        ({"tll": 1}, "unknown field 'tll'"),
        ({"check": "http://169.254.169.254/"}, "must use the host of addr"),
        ({"check": "touch x"}, "'touch x'"),
        ({"check": "http://127.0.0.1@example.com/"}, "example.com"),
        ({"placement": "best"}, "'best'"),
        ({"hash_key": "p" * 256}, "256 bytes"),
        ({"group": "registry-group"}, "for registries"),
        ({"instance": 0}, "instance"),
        ({"instance": 2**53}, "instance"),
        ({"close_grace": 3601}, "0..3600"),
        ({"meta": []}, "not an object"),
        ({"meta": {"a": 1}}, "not a string"),
        ({"meta": {"a=": ""}}, "meta"),
        ({"meta": {"a": "x" * 4096}}, "4096"),
        ({"healthy": "no"}, "not a boolean"),
        ({"hold": 1}, "hold is not a boolean"),
        ({"sequence": 2**53}, "sequence"),
        (HOLD | {"sequence": 0}, "hold needs"),
        (HOLD | {"instance": None}, "hold needs"),
    ]:
        refused(put(registry, "wrong", **fields), 400, words)
    refused(put(registry, "n" * 256), 400, "256 bytes")
    for query in "instance=", "instance=1x", "instance=0", "instance=%zz", "addr=", "addr=nothing":
        assert curl(registry, "DELETE", f"wrong?{query}")[0] == 400, query
    refused(curl(registry, "POST", "wrong"), 405, "PUT, DELETE")
    assert "wrong" not in registry.members("web")


def test_the_host_of_addr_is_an_ip_address_or_a_name(registry):
    for host in "a;b", "{a}", "$(a)", "`a`", "a'b", 'a"b', "a,b", "a..b", ".a", "-a", "a#b", "a*", "\u00e4", "a" * 64:
        refused(put(registry, "host", addr=f"{host}:80"), 400, "addr")
    for host in "a", "Web_1.example-2.org.", "10.0.0.1", "[2001:db8::1]", "a" * 63:
        assert put(registry, "host", group="hosts", addr=f"{host}:80")[0] == 200, host
    refuses(
        2,
        "the host must be an IP address, or a name",
        registry.cluster.build.regfast,
        "register",
        "-check",
        "none",
        "-lease",
        "-registries",
        registry.addr,
        "-group",
        "web",
        "-id",
        "host",
        "-addr",
        "a;b:80",
    )


@pytest.mark.embedded_only("a group in etcd has no gossiping members")
def test_one_gossiping_member_and_drained_members_do_not_outvote_the_others(registry):
    def placement(group):
        return registry.get(f"/v1/groups/{group}")["placement"]

    registry.service("vote", "gossips", "10.0.0.1:80")
    put(registry, "weighted", group="drained")
    for number in range(3):
        assert put(registry, f"one-{number}", group="vote", placement="crc32", weight=1)[0] == 200
        assert put(registry, f"zero-{number}", group="drained", placement="crc32", weight=0)[0] == 200
    until(lambda: (len(registry.members("vote")), len(registry.members("drained"))) == (4, 4), "all are listed")
    assert (placement("vote"), placement("drained")) == ("crc32", "v2")
    for number in range(3):
        assert put(registry, f"one-{number}", group="vote", placement="crc32", weight=0)[0] == 200
    assert placement("vote") == "v2"


def test_a_web_page_cannot_write(registry):
    for version in VERSIONS:
        for host in ("localhost:1", "[::1]:1", "TWO.example"):
            assert put(registry, "guarded", version, "-H", f"Host: {host}")[0] == 200
        refused(put(registry, "guarded", version, "-H", "Origin: null"), 403, "Origin")
        for host in ("127.0.0.1.evil.example:9800", "localhost" + ".x" * 99):
            refused(curl(registry, "DELETE", "guarded", version, "-H", f"Host: {host}"), 403, "-http-hosts")


def test_a_write_without_a_host_header_is_refused(registry):
    with registry.connect() as connection, connection.makefile("rb") as reply:
        connection.sendall(b"DELETE /v1/groups/web/members/web-1 HTTP/1.0\r\n\r\n")
        assert reply.readline() == b"HTTP/1.1 403 Forbidden\r\n"


def test_a_gossiping_member_keeps_its_name(registry):
    registry.service("gossips", "taken", "10.0.0.1:80")
    assert put(registry, "taken", group="gossips")[0] == 409
    assert registry.members("gossips")["taken"]["source"] == "gossip"


@pytest.mark.embedded_only("a group in etcd has no gossiping members")
def test_a_lease_is_told_that_a_gossiping_member_took_its_name(registry):
    assert put(registry, "moved", group="moves")[0] == 200
    service = registry.service("moves", "moved", "10.0.0.1:80")
    await_member([registry], "moved", group="moves", source="gossip")
    status, error = put(registry, "moved", group="moves")
    assert (status, error.get("code")) == (409, "aborted")
    service.stop()
    await_member([registry], "moved", group="moves", source="lease", state="alive")
    assert put(registry, "moved", group="moves")[0] == 200


def test_a_member_that_the_catalog_refuses_is_told(registry):
    answers = [put(registry, f"heavy-{i}", group="heavy", placement="nginx", weight=409) for i in range(316)]
    assert {status for status, _ in answers[:-1]} == {200}
    refused(answers[-1], 429, "allowed 256.00")
    assert "heavy-315" not in registry.members("heavy")


def test_put_drain_delete_and_the_end_of_the_time_to_live(registry):
    assert put(registry, "a%2F1", ttl=None, instance=5)[1] == {"group": "web", "id": "a/1", "instance": 5, "ttl": 30}
    assert put(registry, "a%2F1", group="db", meta={"zone": "b", "a": ""})[0] == 200
    assert put(registry, "a%2F1", weight=0, instance=5)[0] == 200
    assert registry.states("web")["a/1"] == "draining"
    assert curl(registry, "DELETE", "a%2F1?instance=5") == (200, {"group": "web", "id": "a/1", "instance": 5, "ttl": 0})
    assert registry.states("web")["a/1"] == "left"
    assert put(registry, "a%2F1", instance=5)[0] == 410
    assert count(registry, "http", "register", "deleted") > 0
    assert curl(registry, "DELETE", "a%2F1?addr=10.0.0.9:80", group="db")[0] == 200
    assert {"state": "alive", "meta": {"a": "", "zone": "b"}}.items() <= registry.members("db")["a/1"].items()
    assert curl(registry, "DELETE", "never-seen")[0] == 200
    put(registry, "short", ttl=1)
    await_member([registry], "short", state="failed", reason="expired")


def test_the_older_instance_is_a_standby(registry):
    assert put(registry, "twice", instance=2, addr="10.0.0.2:80")[0] == 200
    status, error = put(registry, "twice", instance=1, addr="10.0.0.1:80")
    assert (status, error["code"]) == (409, "aborted")
    curl(registry, "DELETE", "twice?instance=2")
    assert {"state": "alive", "addr": "10.0.0.1:80"}.items() <= registry.members("web")["twice"].items()


def test_a_minority_stores_a_write_and_sends_the_client_to_the_others(minority):
    before = count(minority, "http", "register", "unconfirmed")
    refused(curl(minority, "DELETE", "elsewhere"), 202, "next registry")
    refused(put(minority, "here"), 202, "next registry")
    refused(put(minority, "held", **HOLD), 202, "next registry")
    await_member([minority], "here", state="alive")
    assert count(minority, "http", "register", "unconfirmed") == before + 2


@pytest.mark.parametrize("protocol", ["http2", "grpc", "binary"])
def test_an_unconfirmed_write_holds_a_lease_only_on_request(minority, protocol):
    def write_and_close(name, is_requested):
        if protocol == "binary":
            with minority.connect() as connection:
                connection.sendall(PREFACE + register(name, 1, is_held=True, holds_unconfirmed=is_requested))
                assert connection.recv(4096)[12] == UNCONFIRMED
            return
        client = Client(minority.connect, None)
        body = {"addr": NOBODY, "ttl": 600, "hold_unconfirmed": is_requested, **HOLD}
        request = "PUT", f"/v1/groups/web/members/{name}", json.dumps(body).encode()
        if protocol == "grpc":  # instance 1, sequence 1, hold, hold_unconfirmed
            fields = proto("web", name, NOBODY) + b"\x20\1\xa8\1\1\xb0\1\1\xb8\1" + bytes([is_requested])
            request = client.grpc_request("/regfast.v1.Registry/Register", fields)
        connection = client.start_http2(*request)
        assert connection.next() in ("202", "grpc 0")
        connection.close()

    write_and_close(f"plain-{protocol}", False)
    write_and_close(f"asked-{protocol}", True)
    await_member([minority], f"asked-{protocol}", state="failed", reason="crashed")
    assert minority.states("web")[f"plain-{protocol}"] == "alive"


def test_an_open_connection_renews_nothing(registry):
    registry.hold("web", "open", ttl=1)
    await_member([registry], "open", state="failed", reason="expired")


@pytest.mark.parametrize("version", ["http1", "http2", "grpc"])
def test_a_closed_connection_ends_the_lease_only_if_the_address_refuses(cluster, registry, version):
    listening = cluster.enter(socket.create_server(("127.0.0.1", 0)))
    listening.settimeout(60)
    hold(registry, f"living{version}", version, addr=f"127.0.0.1:{listening.getsockname()[1]}").close()
    listening.accept()[0].close()
    hold(registry, f"dead{version}", version).close()
    await_member([registry], f"dead{version}", state="failed", reason="crashed")
    assert registry.states("web")[f"living{version}"] == "alive"


@pytest.mark.realtime
def test_a_crash_is_found_although_the_port_closes_late(cluster, registry):
    listening = cluster.enter(socket.create_server(("127.0.0.1", 0)))
    listening.settimeout(TIMEOUT_S)
    registry.hold("web", "slow", addr=f"127.0.0.1:{listening.getsockname()[1]}").close()
    for _ in range(6):  # the five attempts of the first probe, and a repetition
        listening.accept()[0].close()
    listening.close()
    await_member([registry], "slow", state="failed", reason="crashed")


@pytest.mark.realtime
def test_probes_end_and_spare_a_member_that_has_renewed_since(cluster, registry):
    def probed(name):
        listening = cluster.enter(socket.create_server(("127.0.0.1", 0)))
        listening.settimeout(TIMEOUT_S)
        addr = f"127.0.0.1:{listening.getsockname()[1]}"
        registry.hold("web", name, addr=addr).close()
        return listening, addr

    moved, addr = probed("moved")
    registry.hold("web", "moved", addr=addr, sequence=2)
    moved.close()
    living, _ = probed("living")
    for _ in range(10):
        living.accept()[0].close()
    living.settimeout(1)
    with pytest.raises(TimeoutError):
        living.accept()
    assert registry.states("web")["moved"] == registry.states("web")["living"] == "alive"


@pytest.mark.realtime
def test_a_connection_to_a_silent_host_stops_renewing(cluster):
    registry, host = cluster.registry(*WRITE, host=cluster.host()), cluster.host()
    connection = cluster.enter(host.socket())
    connection.connect((registry.ip, registry.port))
    connection.sendall(PREFACE + register("silent", 1, is_held=True, ttl=2))
    await_member([registry], "silent", addr=NOBODY)
    host.filter("ip protocol tcp drop")
    await_member([registry], "silent", state="failed", reason="expired")


@pytest.mark.both_engines
def test_a_paused_registry_drops_the_writes_of_clients_that_have_gone(cluster):
    registry = cluster.registry(*WRITE)
    put(registry, "kept")
    body = b'{"addr":"10.0.0.1:80"}'
    http2 = raw.PREFACE + raw.headers(
        raw.block(b"/v1/groups/web/members/kept", b"DELETE").replace(
            raw.field(b":authority", b"a"), raw.field(b":authority", b"localhost")
        )
    )
    requests = [
        b"PUT /v1/groups/web/members/late HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s"
        % (len(body), body),
        b"DELETE /v1/groups/web/members/kept HTTP/1.1\r\nHost: localhost\r\n\r\n",
        http2,
        PREFACE + register("late"),
        PREFACE + deregister("kept"),
    ]
    registry.send_signal(signal.SIGSTOP)
    for request in requests:
        with registry.connect() as connection:
            connection.sendall(request)
    cancelled = cluster.enter(registry.connect())  # stays open, with the reset beyond the first receive buffer
    cancelled.sendall(http2 + raw.frame(0xF0, 0, 0, bytes(12000)) + raw.frame(raw.RST_STREAM, 0, 1, raw.u32(8)))
    registry.send_signal(signal.SIGCONT)
    until(
        lambda: (
            sum(
                count(registry, protocol, method, "cancelled")
                for protocol in ("http", "binary")
                for method in ("register", "deregister")
            )
            == len(requests) + 1
        ),
        "all are dropped",
    )
    assert put(registry, "last")[0] == 200
    assert registry.states("web") == {"kept": "alive", "last": "alive"}


class Health(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(self.server.status if self.path == "/health" else 404)
        self.end_headers()

    def log_message(self, *_):
        pass


@pytest.mark.realtime
def test_a_check_outlives_the_registry_that_took_the_member(cluster):
    first, *others = start_cluster(cluster)
    service = cluster.enter(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Health))
    service.status = 500
    threading.Thread(target=service.serve_forever).start()
    cluster.defer(service.shutdown)
    port = service.server_port
    fields = {"addr": f"localhost:{port}", "check": f"http://localhost:{port}/health", "instance": 1}
    put(others[0], "good", addr=f"127.0.0.1:{port}", check="tcp")
    put(first, "checked", **fields)
    await_member(others, "checked", health="unhealthy", reason="check_failed")
    first.stop()
    put(others[0], "checked", **fields)
    service.status = 200
    await_member(others, "checked", health="healthy", state="alive")


def test_beside_a_go_registry_only_renewals_are_accepted(cluster):
    registry = cluster.registry(*WRITE)
    assert put(registry, "early", instance=1)[0] == 200
    agent = cluster.serf(
        "go",
        "-tag",
        "group=registry-group",
        "-tag",
        "addr=127.0.0.1:9",
        "-tag",
        "replicas=10000",
        "-join",
        registry.gossip,
    )
    registry.await_state("registry-group", "go", "alive")
    refused(put(registry, "late"), 409, "Go registry")
    assert put(registry, "early", instance=1)[0] == 200
    service = cluster.leased_service([registry], "web", "waiting", NOBODY)
    service.wait_for("Go registry")
    assert "early" not in agent.output()
    agent.send_signal(signal.SIGINT)
    service.wait_for("joined group")


# ---- the scripts of the manual ----


def script(index, *addrs):
    page = (TOP / "docs/reference/registration.md").read_text(encoding="utf-8")
    text = re.findall(r"```(?:sh|python)\n(.*?)```", page, re.S)[index].replace("curl ", "curl -q --noproxy '*' ")
    return text.replace("10.0.0.1:9800 10.0.0.2:9800 10.0.0.3:9800", " ".join(addrs)).replace("10.0.0.5:8081", NOBODY)


@pytest.mark.realtime
@pytest.mark.parametrize("index", [0, 1], ids=["renewing", "holding"])
def test_the_scripts_of_the_page_pass_a_minority_and_a_paused_registry(cluster, minority, backend, index):
    paused, good = cluster.registry(*WRITE), cluster.registry(*WRITE)
    name = f"script-{index}-{backend}"
    text = script(index, NOBODY, minority.addr, paused.addr, good.addr).replace("web-1", name)
    shell = cluster.start(
        sys.executable if index else "sh", "-c", text.replace("sleep 10", "sleep 1").replace("sleep(10)", "sleep(1)")
    )
    await_member([minority, paused], name, addr=NOBODY)
    paused.send_signal(signal.SIGSTOP)
    await_member([good], name, state="alive")
    if index == 0:
        shell.stop()
        await_member([good], name, state="left", weight=0)
    else:
        shell.kill()
        await_member([good], name, reason="crashed")


# ---- the binary protocol ----


def sized(text):
    return bytes([len(text)]) + text.encode()


def frame(op, payload, request_id=1):
    return struct.pack("<IBBHI", len(payload), op, 0, 0, request_id) + payload


def register(
    name,
    instance=0,
    is_held=False,
    ttl=600,
    weight=None,
    request_id=1,
    addr=NOBODY,
    sequence=1,
    holds_unconfirmed=False,
):
    flags = is_held | (weight is not None) << 1 | holds_unconfirmed << 3
    numbers = struct.pack("<QBHHH11x", sequence if instance else 0, flags, weight or 0, ttl, 0)
    return frame(
        REGISTER,
        sized("web") + sized(name) + struct.pack("<Q", instance) + sized(addr) + numbers + bytes(4) + b"a=b\n",
        request_id,
    )


def deregister(name, instance=0):
    return frame(DEREGISTER, sized("web") + sized(name) + struct.pack("<Q", instance) + sized(""))


class Binary:
    def __init__(self, cluster, registry):
        self.socket = cluster.enter(registry.connect())
        self.file = cluster.enter(self.socket.makefile("rb"))
        self.socket.sendall(PREFACE)

    def next(self):
        size, self.op, status, _, self.request_id = struct.unpack("<IBBHI", self.file.read(12))
        self.payload = self.file.read(size)
        return self.payload[0] if status == 0 else f"status {status}"

    def ask(self, request):
        self.socket.sendall(request)
        return self.next()


def test_binary_results(cluster, registry, minority, reader):
    denied = Binary(cluster, reader)
    assert denied.ask(register("b")) == "status 11" and b"-allow-leases" in denied.payload
    assert Binary(cluster, minority).ask(register("b", 1, is_held=True)) == UNCONFIRMED
    connection = Binary(cluster, registry)
    assert connection.ask(register("b", ttl=0)) == INVALID
    assert connection.ask(register("b", addr="a;b:80")) == INVALID
    assert connection.ask(register("b", 2)) == CONFIRMED and connection.payload[1:] == struct.pack("<QH", 2, 600)
    assert registry.members("web")["b"]["meta"] == {"a": "b"}
    assert connection.ask(register("b", 1)) == SUPERSEDED
    assert connection.ask(deregister("b", 2)) == CONFIRMED
    assert connection.ask(register("b", 2)) == DELETED
    assert connection.ask(frame(DEREGISTER, b"\3web")) == "status 2"
    assert connection.file.read() == b""


def test_binary_and_grpc_carry_the_settings_of_a_check(cluster, registry):
    def over_binary(name, timeout_ms):
        numbers = struct.pack("<8xBHHHIIBBB", 0, 0, 600, 0, 500, timeout_ms, 1, 2, 0)
        payload = sized("web") + sized(name) + bytes(8) + sized(addr) + numbers + sized(url) + bytes(3)
        return connection.ask(frame(REGISTER, payload)) == CONFIRMED

    def over_grpc(name, timeout_ms):
        timeout = bytes([0x80, 1, timeout_ms & 127 | 128, timeout_ms >> 7])  # field 16; 17 is the fall
        body = (
            b"\x0a"
            + sized("web")
            + b"\x12"
            + sized(name)
            + b"\x1a"
            + sized(addr)
            + b"\x4a"
            + sized(url)
            + timeout
            + b"\x88\1\1"
        )
        return (
            registry.request(
                "POST", "/regfast.v1.Registry/Register", body, {"Content-Type": "application/proto"}
            ).status
            == 200
        )

    silent, connection = cluster.enter(socket.create_server(("127.0.0.1", 0))), Binary(cluster, registry)
    addr = f"127.0.0.1:{silent.getsockname()[1]}"
    url = f"http://{addr}/"
    for write in over_binary, over_grpc:
        assert not write(write.__name__, 10001) and write(write.__name__, 123)
        until(lambda: "within 123 ms" in registry.members("web")[write.__name__]["output"], "its check times out")
        assert registry.request("DELETE", f"/v1/groups/web/members/{write.__name__}").status == 200


@pytest.mark.both_engines
@pytest.mark.realtime  # etcd must store all registrations within 4 s
def test_a_binary_connection_holds_leases_up_to_its_limit_and_all_end_with_it(cluster):
    registry = cluster.registry(*WRITE)
    connection = Binary(cluster, registry)
    connection.socket.sendall(b"".join(register(f"m{i}", 1, is_held=True, weight=1) for i in range(256)))
    assert [connection.next() for _ in range(256)] == [CONFIRMED] * 256
    assert connection.ask(register("more", 1, is_held=True)) == "status 4"
    assert connection.ask(register("m0", 1, is_held=True, weight=0, sequence=2)) == CONFIRMED  # replaces the first
    registry.await_state("web", "m0", "draining")
    connection.socket.shutdown(socket.SHUT_WR)
    until(lambda: set(registry.states("web").values()) == {"failed"}, "all have crashed")


def test_binary_renewals_are_answered_beside_a_watch(cluster, registry):
    connection = Binary(cluster, registry)
    connection.socket.sendall(frame(8, sized("other") + bytes(16), 2))
    put(registry, "change", group="other")
    for sequence in 1, 2:
        connection.socket.sendall(register("renewing", 1, is_held=True, sequence=sequence))
        while (connection.next(), connection.op) != (CONFIRMED, REGISTER):
            pass


# ---- gRPC ----


def test_grpc_results(cluster, clients, registry, minority, reader):
    request = {"group": "web", "id": "g", "addr": NOBODY, "instance": 2, "ttl": 600}
    reply = {"group": "web", "id": "g", "instance": "2", "ttl": 600}
    assert clients.channel(cluster, "grpcio", reader.addr).ask(V1 + "Register", request).code == "PERMISSION_DENIED"
    channel = clients.channel(cluster, "grpcio", minority.addr)
    assert channel.ask(V1 + "Register", request) == reply

    channel = clients.channel(cluster, "grpc-go", registry.addr)
    for wrong in (
        {"addr": ""},
        {"addr": "a;b:80"},
        {"ttl": 3601},
        {"hold": True},
        {"meta": {"a": "b\0c"}},
        {"id": "a\0b"},
    ):
        assert channel.ask(V1 + "Register", request | wrong).code == "INVALID_ARGUMENT"
    assert channel.ask(V1 + "Register", request | {"meta": {"a": "b"}, "draining": True}) == reply | {"confirmed": True}
    assert {"state": "draining", "meta": {"a": "b"}}.items() <= registry.members("web")["g"].items()
    assert channel.ask(V1 + "Register", request | {"instance": 1}).code == "ABORTED"
    assert channel.ask(V1 + "Register", request | {"sequence": 1, "hold": True})["confirmed"]
    assert channel.ask(V1 + "Deregister", {"group": "web", "id": "g", "instance": 2})["confirmed"]
    assert channel.ask(V1 + "Register", request | {"sequence": 2}).code == "FAILED_PRECONDITION"


@pytest.mark.realtime
def test_a_grpc_watch_has_heartbeats(cluster, clients, registry):
    channel = clients.channel(cluster, "grpc-go", registry.addr)
    put(registry, "only", group="quiet")
    watch = channel.start(V1 + "Watch", {"group": "quiet"})
    assert watch.next()["snapshot"]
    until(lambda: watch.next_message() == {"heartbeat": True}, "a heartbeat arrives")


# ---- regfast register and run ----


def test_register_names_the_missing_option(build, reader):
    command = [
        build.regfast,
        "register",
        "-check",
        "none",
        "-registries",
        reader.addr,
        "-group",
        "web",
        "-id",
        "a",
        "-addr",
        NOBODY,
    ]
    refuses(5, "start the registry with -allow-leases", *command, "-lease")
    refuses(2, "need -lease", *command, "-ttl", "5s")
    refuses(2, "whole seconds", *command, "-lease", "-ttl", "1500ms")


def test_register_passes_registries_that_do_not_confirm(cluster, minority, reader, backend):
    name = f"passing-{backend}"
    silent = cluster.enter(socket.create_server(("127.0.0.1", 0)))
    silent.settimeout(TIMEOUT_S)
    registry = cluster.registry(*WRITE, "-addr", f"{cluster.ip}:0")
    registry.stop()  # the order is random, so it returns only after a whole round
    registries = [NOBODY, reader, f"127.0.0.1:{silent.getsockname()[1]}", reader.gossip, minority, registry]
    service = cluster.leased_service(registries, "web", name, ":1", "-meta", "a=b", "-weight", "7", "-ttl", "600s")
    with silent.accept()[0]:
        await_member([minority], name, state="alive")
    cluster.enter(silent.accept()[0])
    registry = registry.again()
    await_member([minority, registry], name, state="alive", addr=NOBODY, meta={"a": "b"}, weight=7, ttl=600)
    service.stop()
    await_member([registry], name, state="left", reason="stopped")


def test_register_retries_with_jitter(cluster):
    """Without jitter, every pause after the first few would be a third of the TTL."""
    listener = cluster.enter(socket.create_server(("127.0.0.1", 0)))
    listener.settimeout(TIMEOUT_S)
    cluster.leased_service([f"127.0.0.1:{listener.getsockname()[1]}"], "web", "retrying", NOBODY, "-ttl", "1s")
    times = []

    def has_three_short_pauses():
        listener.accept()[0].close()
        times.append(time.monotonic())
        return sum(b - a < 0.28 for a, b in zip(times[4:], times[5:])) >= 3

    until(has_three_short_pauses)


def test_a_frozen_member_loses_its_keys_until_it_resumes(cluster, registry):
    service = cluster.leased_service([registry], "web", "frozen", NOBODY, "-ttl", "2s")
    service.wait_for("joined group")
    service.send_signal(signal.SIGSTOP)
    await_member([registry], "frozen", state="failed", reason="expired")
    service.send_signal(signal.SIGCONT)
    await_member([registry], "frozen", state="alive")
    service.wait_for("lost the lease")


def test_a_successor_waits_for_its_first_pass_and_a_crashed_standby_does_not_return(cluster, registry):
    flag = cluster.dir / "healthy"
    old = cluster.leased_service([registry], "web", "warm", "127.0.0.1:2", "-ttl", "600s")
    old.wait_for("joined group")
    new = cluster.leased_service(
        [registry], "web", "warm", NOBODY, "-check", f"test -e {flag}", "-check-interval", "500ms", "-check-fall", "1"
    )
    new.wait_for("is listed as .*still trying")
    assert registry.members("web")["warm"]["addr"] == "127.0.0.1:2"
    flag.touch()
    new.wait_for("joined group")
    registry.hold("web", "warm", status=409, addr="127.0.0.1:3").close()
    old.kill()
    new.stop()
    until(lambda: registry.states("web")["warm"] in ("left", "failed"), "no instance remains")


def test_register_waits_as_a_standby_and_ends_when_it_is_deleted(cluster, registry):
    old = cluster.leased_service([registry], "web", "both", "127.0.0.1:2", "-ttl", "6s")
    old.wait_for("joined group")
    new = cluster.leased_service([registry], "web", "both", NOBODY)
    old.wait_for("still trying")
    assert registry.members("web")["both"]["addr"] == NOBODY
    new.stop()
    until(lambda: old.output().count("joined group") == 2, "the old one is listed again")
    curl(registry, "DELETE", f"both?instance={registry.members('web')['both']['instance']}")
    assert old.wait() == 1 and "was deleted" in old.log()


def test_register_reports_its_own_check(cluster, registry):
    flag = cluster.dir / "healthy"
    service = cluster.leased_service(
        [registry], "web", "checked", NOBODY, "-check", f"test -e {flag}", "-check-interval", "500ms"
    )
    await_member([registry], "checked", health="unhealthy", reason="check_failed")
    until(lambda: registry.members("web")["checked"].get("output"), "the output is listed")
    flag.touch()
    await_member([registry], "checked", health="healthy")
    service.kill()
    await_member([registry], "checked", state="failed", reason="crashed")


@pytest.mark.realtime
def test_no_key_moves_while_register_fails_over(cluster):
    registries = start_cluster(cluster)
    listening = cluster.enter(socket.create_server(("127.0.0.1", 0)))
    service = cluster.leased_service(
        registries, "web", "moving", f"127.0.0.1:{listening.getsockname()[1]}", "-ttl", "6s"
    )
    await_member(registries, "moving", state="alive")
    first = lease_holder(service, registries)
    second, third = (registry for registry in registries if registry is not first)
    before = third.members("web")
    put(first, "orphan", group="db", ttl=6)
    first.send_signal(signal.SIGSTOP)
    await_member([second, third], "orphan", group="db", state="failed")
    assert third.members("web") == before  # with `since`, so it has not changed in between either
    service.stop()
    await_member([second, third], "moving", state="left")
    first.send_signal(signal.SIGCONT)
    until(lambda: first.states("web").get("moving") != "alive", "the first agrees")


@pytest.mark.realtime
def test_watch_leaves_a_paused_registry(cluster):
    registries = {name: cluster.registry(*QUICK, name=name) for name in ("one", "two")}
    for name, registry in registries.items():
        registry.service("web", "common", NOBODY)
        registry.service("web", f"at-{name}", NOBODY)
    watch = cluster.start(
        cluster.build.regfast, "-s", ",".join(registry.addr for registry in registries.values()), "watch", "web"
    )
    first = watch.wait_for("at-(one|two)")[1]
    registries.pop(first).send_signal(signal.SIGSTOP)
    watch.wait_for(f"at-{next(iter(registries))}")


def test_register_returns_to_the_only_registry_after_its_restart(cluster):
    registry = cluster.registry(*WRITE, "-addr", f"{cluster.ip}:0")
    cluster.leased_service([registry], "web", "kept", NOBODY).wait_for("joined group")
    registry.stop()
    await_member([registry.again()], "kept", state="alive")


@pytest.mark.parametrize("ending, reason", [("crash", "crashed"), ("stop", "stopped")])
def test_run_tells_a_crash_from_a_stop(cluster, registry, ending, reason):
    port = cluster.reserve_port()
    process = cluster.start(
        cluster.build.regfast,
        "run",
        "-lease",
        "-ttl",
        "600s",
        "-registries",
        registry.addr,
        "-group",
        "web",
        "-id",
        ending,
        "-port",
        port,
        "-drain",
        "0",
        "--",
        sys.executable,
        Path(__file__).parents[1] / "regfast/service.py",
        port,
    )
    await_member([registry], ending, state="alive")
    if ending == "crash":
        os.kill(int(process.wait_for(r"pid (\d+)")[1]), signal.SIGKILL)
    else:
        process.terminate()
    await_member([registry], ending, reason=reason)
    process.wait()


def test_a_delete_after_the_end_of_the_held_connection_is_a_planned_stop(cluster, registry):
    registry.hold("web", "late", instance=7).close()
    await_member([registry], "late", reason="crashed")
    assert curl(registry, "DELETE", "late?instance=7")[0] == 200
    await_member([registry], "late", state="left", reason="stopped")
