# SPDX-License-Identifier: MIT
"""When the Java library's HTTP client repeats a request, and when it ends one. The tests play the members."""

import concurrent.futures
import http.server
import threading

import pytest
from harness import TIMEOUT_S, until
from harness.drivers import Driver
from harness.java import java_program

pytestmark = pytest.mark.unsanitized


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        member = self.server
        member.requests.append((self.command, self.path, self.rfile.read(int(self.headers["Content-Length"] or 0))))
        if member.behavior == "hang":
            member.ended.wait(TIMEOUT_S)
            return
        if self.path.endswith("?redirect"):
            self.send_response(303)
            self.send_header("Location", "/other")
            self.send_header("Content-Length", 0)
            self.send_header("Connection", "close")
            self.end_headers()
            return
        self.send_response(421 if member.behavior in ("refuse", "own 421") else 200)
        if member.behavior == "refuse":
            self.send_header("Regfast-Misdirected", "1")
        self.send_header("Content-Length", 2 if member.behavior == "stall" else 1)
        self.send_header("Connection", "close")
        self.end_headers()
        self.wfile.write(member.name.encode())
        if member.behavior == "stall":
            member.ended.wait(TIMEOUT_S)

    do_POST = do_GET

    def log_message(self, *_):
        pass


class Member(http.server.ThreadingHTTPServer):
    def __init__(self, cluster, registry, name, behavior="serve"):
        super().__init__((cluster.ip, 0), Handler)
        self.name, self.behavior, self.requests, self.ended = name, behavior, [], threading.Event()
        threading.Thread(target=self.serve_forever, kwargs={"poll_interval": 0.05}, daemon=True).start()
        self.lease = registry.hold("web", name, addr=f"{cluster.ip}:{self.server_port}")
        cluster.defer(self.ended.set)
        cluster.defer(self.crash)

    def crash(self):
        """Leaves its requests open, as a dead host would."""
        self.shutdown()
        self.server_close()
        self.lease.close()


@pytest.fixture
def registry(cluster):
    return cluster.registry("-allow-leases")


@pytest.fixture
def start(cluster, registry):
    return lambda stale_after_ms=1000 * TIMEOUT_S, redirects="NEVER": cluster.start(
        *java_program("regfast.programs.HttpCalls", f"-Dredirects={redirects}"),
        registry.addr,
        "web",
        stale_after_ms,
        name="client",
        kind=Driver,
    )


@pytest.fixture
def pool():
    with concurrent.futures.ThreadPoolExecutor() as threads:
        yield threads


def key_of(registry, name):
    return next(key for key in map(str, range(1000)) if registry.get(f"/v1/match/web/{key}")["id"] == name)


@pytest.mark.data_dirs
def test_a_refused_request_follows_its_key(cluster, registry, start, pool):
    a, b = Member(cluster, registry, "a", "refuse"), Member(cluster, registry, "b")
    key = key_of(registry, "a")
    reply = pool.submit(start().ask, "POST", f"http://web/{key}?x=%2F")
    until(lambda: len(a.requests) >= 3, "the request is repeated")
    registry.regfast("drain", "web", "a")
    assert reply.result() == "200 b"
    assert b.requests == [("POST", f"/{key}?x=%2F", b"body")]


@pytest.mark.data_dirs
@pytest.mark.extended
def test_a_refusal_is_repeated_only_without_a_redirect(cluster, registry, start, pool):
    a = Member(cluster, registry, "a", "refuse")
    client = start(redirects="NORMAL")
    assert client.ask("POST", "http://web/key?redirect") == "error IOException"
    assert [method for method, _, _ in a.requests] == ["POST", "GET"]
    reply = pool.submit(client.ask, "POST", "http://web/key")
    until(lambda: len(a.requests) >= 4, "the request is repeated")
    Member(cluster, registry, "b")
    registry.regfast("drain", "web", "a")
    assert reply.result() == "200 b"


@pytest.mark.realtime
def test_the_caller_gets_a_lasting_refusal_and_the_421_of_an_application(cluster, registry, start):
    client = start(stale_after_ms=1000)
    a = Member(cluster, registry, "a", "own 421")
    client.reaches("421 a", "POST", "http://web/key")
    assert client.ask("GET", f"http://{cluster.ip}:{a.server_port}/other") == "421 a"
    assert [path for _, path, _ in a.requests] == ["/key", "/other"]
    a.behavior = "refuse"
    assert client.ask("POST", "http://web/key") == "421 a"
    assert 4 <= len(a.requests) < 20


@pytest.mark.parametrize(
    "behavior, words, expected",
    [
        ("hang", ["GET"], "200 b"),
        ("hang", ["POST", "Idempotency-Key"], "200 b"),
        ("hang", ["POST"], "error MEMBER_FAILED"),
        ("stall", ["GET"], "error MEMBER_FAILED"),
    ],
)
def test_a_request_ends_when_its_member_fails(cluster, registry, start, pool, behavior, words, expected):
    a, b = Member(cluster, registry, "a", behavior), Member(cluster, registry, "b")
    client = start()
    reply = pool.submit(client.ask, words[0], f"http://web/{key_of(registry, 'a')}", *words[1:])
    until(lambda: a.requests, "the request has arrived")
    if behavior == "stall":
        client.wait_for("status 200")
    a.crash()
    assert reply.result() == expected
    assert len(b.requests) == (expected == "200 b")


def test_a_request_is_delivered_at_most_twice(cluster, registry, start, pool):
    members = [Member(cluster, registry, name, "hang") for name in "abc"]
    reply = pool.submit(start().ask, "GET", "http://web/key")
    for _ in range(2):
        victim = until(lambda: next((member for member in members if member.requests), None), "the request has arrived")
        members.remove(victim)
        victim.crash()
    assert reply.result() == "error MEMBER_FAILED"
    assert not members[0].requests
