# SPDX-License-Identifier: MIT
"""What the Java library does with the requests of an HTTP or gRPC server when their keys move."""

import concurrent.futures
import contextlib
import http.client
import itertools
import re
import socket
import time

import pytest
from harness import TIMEOUT_S, TOP, refuses, run, until
from harness.handover import ALL, GROUP, SECRET, Message, Peer, post, send
from harness.java import class_path, counters_program

pytestmark = [pytest.mark.unsanitized, pytest.mark.realtime]  # a handover has a time limit

KEYS = [f"key-{number}" for number in range(30)]


@pytest.fixture
def registry(cluster):
    return cluster.registry("-allow-leases")


@pytest.fixture
def start(cluster, registry):
    """start(ID, VARIABLE=...) returns a member of tests/harness/counters.py once it is in the ring."""

    def start_member(name, **env):
        port = cluster.reserve_port()
        member = cluster.start(
            *counters_program(),
            name,
            f"{cluster.ip}:{port}",
            registry.addr,
            name=name,
            env={"HANDOVER_SECRET": SECRET, "DRAIN_DELAY": "1ms"} | env,
        )
        member.addr, member.endpoint = f"{cluster.ip}:{port}", (cluster.ip, port)
        until(lambda: registry.members(GROUP).get(name, {}).get("in_ring"), f"{name} is in the ring")
        return member

    return start_member


def add(member, key, prefix=""):
    """Returns the new count, once the member serves the key."""

    def attempt():
        response = post(member.addr, f"{prefix}/{key}")
        assert response.status in (200, 421)
        return response.status == 200 and int(response.text.split()[1])

    return until(attempt, f"{member.name} serves {key}")


def begin(cluster, member, key, query, header):
    """Starts a request whose client then neither reads nor writes."""
    connection = cluster.enter(socket.create_connection(member.endpoint))
    connection.sendall(f"POST /{key}?{query} HTTP/1.1\r\nHost: web\r\n{header}\r\n\r\n".encode())
    member.wait_for(f"began {key}\n")


def ask(cluster, member, method, key, query, prefix="", headers=None):
    """Returns the connection of a request whose handler has begun. Its Accept header must decide nothing."""
    connection = cluster.enter(contextlib.closing(http.client.HTTPConnection(*member.endpoint, timeout=TIMEOUT_S)))
    accept = {"Accept": "text/event-stream" if method == "POST" else "*/*"}
    connection.request(method, f"{prefix}/{key}?{query}", headers=accept | (headers or {}))
    member.wait_for(f"began {key}\n")
    return connection


def test_the_handler_guards_the_path_the_size_of_keys_and_the_header_of_refusals(start):
    a = start("a")
    assert add(a, "k" * 65264) == 1
    assert post(a.addr, "/" + "k" * 65265).status == 400
    assert add(a, ".regfast/h%61ndover") == 1  # an ordinary key
    relayed = post(a.addr, "/key-0?relay")
    assert (relayed.status, relayed.getheader("Regfast-Misdirected")) == (421, None)


def test_an_event_stream_ends_at_once_and_keys_move_below_a_context_path(cluster, start):
    a = start("a", LIMIT="3600s", CONTEXT_PATH="/app")
    assert [add(a, key, "/app") for key in KEYS] == [1] * len(KEYS)
    assert [post(a.addr, f"/.regfast/handover{suffix}").text for suffix in ("", "/key")] == ["retry", "not found\n"]
    streams = [ask(cluster, a, "GET", f"{query}-events", query, "/app").getresponse() for query in ("poll", "park")]
    b = start("b", LIMIT="3600s", CONTEXT_PATH="/app")
    a.stop()  # a tenth of the limit would be too long for this
    assert [add(b, key, "/app") for key in KEYS] == [2] * len(KEYS)
    for stream in streams:
        with pytest.raises(http.client.IncompleteRead):
            stream.read()


def test_the_cleanup_of_an_upgrade_moves_with_its_key(cluster, start):
    a = start("a", LIMIT="3600s")
    assert add(a, "room") == 1
    ask(cluster, a, "GET", "room", "cleanup", headers={"Upgrade": "websocket"})
    b = start("b", LIMIT="3600s")
    a.stop()
    assert add(b, "room") == 3


@pytest.mark.data_dirs
@pytest.mark.full
def test_a_key_waits_for_other_threads_and_a_canceled_request_gets_an_error(cluster, registry, start):
    a = start("a")
    statuses = {"later": 200, "background": 202, "poll": 503, "park": 503}
    assert [add(a, key) for key in statuses] == [1] * 4
    connections = {key: ask(cluster, a, "POST", key, key) for key in statuses}
    stream = ask(cluster, a, "POST", "events", "poll").getresponse()
    b = start("b")
    registry.regfast("drain", GROUP, "a")
    assert {key: connection.getresponse().status for key, connection in connections.items()} == statuses
    assert [add(b, key) for key in statuses] == [3, 3, 2, 2]
    with pytest.raises(http.client.IncompleteRead):
        stream.read()


@pytest.mark.full
def test_a_request_that_may_write_gets_the_whole_limit(cluster, start):
    a = start("a", LIMIT="10s")
    assert add(a, "write") == 1
    read = ask(cluster, a, "OPTIONS", "read", "later")
    write = ask(cluster, a, "POST", "write", "later", headers={"Upgrade": "websocket"})
    began = time.monotonic()
    b = start("b", LIMIT="10s")
    a.terminate()
    assert read.getresponse().status == 200
    read_s = time.monotonic() - began
    assert write.getresponse().read() == b"a 2\n"
    write_s = time.monotonic() - began
    a.wait()
    assert add(b, "write") == 3
    assert write_s >= 10
    assert write_s - read_s > 5


@pytest.mark.data_dirs
@pytest.mark.full
def test_the_key_of_a_canceled_grpc_call_waits_for_its_thread(cluster, registry, start):
    grpc = pytest.importorskip("grpc")

    def call(member, method):
        channel = cluster.enter(grpc.insecure_channel(member.addr, [("grpc.enable_http_proxy", 0)]))
        return channel.unary_unary(f"/Counters/{method}").future(b"\n\x03key", timeout=TIMEOUT_S)

    def count(member):
        return until(lambda: (reply := call(member, "Add")).exception() is None and reply.result()[2:], "it serves")

    a = start("a", GRPC=1, LIMIT="15s")
    assert count(a) == b"a 1\n"
    abandoned = call(a, "Later")
    a.wait_for("began key")
    began = time.monotonic()
    b = start("b", GRPC=1, LIMIT="15s")
    registry.regfast("drain", GROUP, "a")
    # The thread writes one limit after the key has stopped, and a call keeps its key for one limit after its end.
    a.wait_for("has a problem: busy: ")
    abandoned.cancel()
    assert count(b) == b"b 3\n"
    assert time.monotonic() - began >= 15


@pytest.mark.data_dirs
@pytest.mark.full
def test_a_silent_client_costs_nothing_and_a_stuck_request_delays_only_its_key(cluster, registry, start):
    a = start("a")
    assert [add(a, key) for key in KEYS] == [1] * len(KEYS)
    begin(cluster, a, "key-0", "stuck", "Content-Length: 0")
    begin(cluster, a, "key-1", "read", "Content-Length: 10")
    begin(cluster, a, "key-2", "follow", "Content-Length: 0")
    b = start("b")
    registry.regfast("drain", GROUP, "a")
    assert [add(b, key) for key in KEYS[1:]] == [2] * (len(KEYS) - 1)
    a.wait_for("has a problem: busy: ")
    registry.regfast("undrain", GROUP, "a")
    b.stop()
    assert [add(a, key) for key in KEYS] == [2] + [3] * (len(KEYS) - 1)


def test_waiting_requests_leave_a_thread_for_their_transfer(cluster, registry, start):
    member = start("member", THREADS=4, LIMIT="3600s")
    assert [add(member, key) for key in KEYS] == [1] * len(KEYS)
    peer = Peer(cluster, registry)
    peer.register()
    first = peer.await_message("offer")
    header = dict(sender=first.receiver, receiver=first.sender, addr=peer.addr, nonce=1, echo=first.nonce)
    numbers = itertools.count(1)

    def tell(kind, number, **fields):
        return send(member.addr, Message(kind, number=number, **header, **fields).encode())

    def take_keys():
        """Answers the last offer, and returns whether the member has no further keys for the peer."""
        offer = peer.of_kind("offer")[-1]
        outcome = {}
        if "ended" in offer.flags:
            outcome = dict(transfer=offer.transfer, ranges=ALL)
        tell("answer", offer.number, flags={"accepted"}, **outcome)
        return not offer.ranges

    def offer_keys():
        """Offers the keys back, and returns whether the member has accepted them."""
        assert tell("offer", next(numbers), ranges=first.ranges) == "ok"
        return "accepted" in peer.await_message("answer").flags

    until(take_keys, "the peer has taken its keys")
    transfer = next(message for message in peer.of_kind("transfer") if message.entries)
    key = transfer.entries[0][0]
    returned = dict(labels=transfer.labels, entries=[(key, b"5")])

    peer.register(weight=0)
    until(offer_keys, "the offer is accepted")
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        requests = [pool.submit(post, member.addr, f"/{key.decode()}") for _ in range(8)]
        until(lambda: sum(request.done() for request in requests) == 6, "all but two requests are refused")
        until(lambda: tell("transfer", next(numbers), **returned) == "ok", "the transfer is installed")
        responses = [request.result() for request in requests]
    assert sorted(response.text for response in responses if response.status != 421) == ["member 6\n", "member 7\n"]


def test_a_transfer_survives_exceptions_of_the_store(start):
    a = start("a", LIMIT="3600s", FAIL_ONCE="pack")
    assert [add(a, key) for key in KEYS] == [1] * len(KEYS)
    b = start("b", LIMIT="3600s", FAIL_ONCE="install,drop")
    a.stop()
    assert [add(b, key) for key in KEYS] == [2] * len(KEYS)
    assert "cannot install" in b.log() and "cannot drop" in b.log()


@pytest.mark.full
def test_a_silent_sender_keeps_no_thread(cluster, start):
    member = start("a", LIMIT="2s", THREADS=1)
    connection = cluster.enter(socket.create_connection(member.endpoint, TIMEOUT_S))
    connection.sendall(b"POST /.regfast/handover HTTP/1.1\r\nHost: web\r\nContent-Length: 100\r\n\r\n")
    assert connection.recv(1) == b""
    assert add(member, "key-0") == 1


@pytest.mark.full
@pytest.mark.parametrize("not_exclusive", [None, 1])
@pytest.mark.parametrize(
    "accept, zone, serves_all", [("SPREAD", "east", True), ("ZONE", "west", True), ("ZONE", "east", False)]
)
def test_a_member_accepts_keys_of_its_zone_or_all(registry, start, not_exclusive, accept, zone, serves_all):
    start("a", NOT_EXCLUSIVE=not_exclusive, ZONE="east")
    b = start("b", NOT_EXCLUSIVE=not_exclusive, ZONE=zone, ACCEPT=accept if not_exclusive else None)
    prefix = "" if not_exclusive else f"/acquire/{accept}"  # the guard of an exclusive member takes no Accept
    owned = [key for key in KEYS if registry.get(f"/v1/match/{GROUP}/{key}")["id"] == "b"]
    add(b, owned[0])
    assert [key for key in KEYS if post(b.addr, f"{prefix}/{key}").status == 200] == (KEYS if serves_all else owned)


def test_a_token_without_the_grant_to_read_is_reported(cluster):
    secure = cluster.secure()
    secure.add("member", f"register:{GROUP}")
    registry = cluster.registry(*secure.options)
    member = cluster.start(
        *counters_program(),
        "a",
        f"{cluster.ip}:{cluster.reserve_port()}",
        registry.addr,
        env={"HANDOVER_SECRET": SECRET, "REGFAST_CA": secure.ca, "REGFAST_TOKEN_FILE": secure.token_file("member")},
    )
    member.wait_for("registered: .*the exclusive handover must read the group")
    member.stop()


def test_the_examples_of_the_guide_compile(tmp_path):
    page = (TOP / "docs/guides/java.md").read_text()
    titles = "Route HTTP requests|Check the owner in a gRPC server|Move state with its keys|Let values expire|Run one task for each key|Test your service"
    titles += "|Values that remain"
    sections = re.findall(rf"(?ms)^## (?:{titles})\n(.*?)(?=^## |\Z)", page)
    client, server, state, registration, expiry, timer, saving, test, task, grpc_server = re.findall(
        r"(?ms)^```java\n(.*?)^```", "".join(sections)
    )
    packages = "regfast regfast.http regfast.grpc java.io java.net java.net.http java.time java.util java.util.concurrent com.sun.net.httpserver io.grpc"
    (tmp_path / "Examples.java").write_text(
        "".join(f"import {package}.*;" for package in packages.split())
        + f"""
        import java.net.http.HttpResponse.BodyHandlers;
        import static java.nio.charset.StandardCharsets.UTF_8;
        import regfast.testing.TestRegistry;
        abstract class Examples {{
            {state}
            void a(Client client) throws Exception {{ {client} }}
            void b(HttpServer server, Registration member, HttpHandler carts) {{ {server} }}
            void c(int port, ServerCredentials serverCredentials, Registration member, BindableService carts) {{ {grpc_server} }}
            void d(Client client, String id, String address) {{ {registration} }}
            void e(Registration member) throws Exception {{ {task} {test} }}
            record Room(Instant expires) {{}}
            void f(ExclusiveMap<Room> rooms, Registration member) {{ {expiry} {timer} {saving} }}
            abstract void archive(String key, Room room, Duration timeout);
            abstract void save(String key, Room room, boolean inDoubt);
            abstract void fetch(String feed);
            abstract void startServer(Registration member);
            abstract byte[] keyOf(Object request);
        }}"""
    )
    run(
        "javac",
        "-J-XX:TieredStopAtLevel=1",
        "-proc:none",
        "-cp",
        class_path("regfast-grpc"),
        tmp_path / "Examples.java",
        timeout=120,
    )


def test_a_member_with_a_token_needs_a_secret(cluster, tmp_path):
    (tmp_path / "token").write_text("rft_x")
    refuses(
        1,
        'a secret is "none", but the cluster is secured',
        *counters_program(),
        "a",
        f"{cluster.ip}:{cluster.reserve_port()}",
        cluster.ip,
        env={"REGFAST_TOKEN_FILE": tmp_path / "token", "SECOND_SECRET": "none"},
    )


@pytest.mark.data_dirs
@pytest.mark.parametrize("is_exclusive", [True, False])
def test_a_grpc_stream_ends_when_its_key_moves(cluster, registry, start, is_exclusive):
    grpc = pytest.importorskip("grpc")
    env = {"GRPC": 1, "LIMIT": "3600s", "NOT_EXCLUSIVE": None if is_exclusive else 1}
    request = b"\n\x05key-0"

    def call(member, method):
        """Returns the reply, or the error."""
        with grpc.insecure_channel(member.addr, [("grpc.enable_http_proxy", 0)]) as channel:
            try:
                return channel.unary_unary(f"/Counters/{method}")(request, timeout=TIMEOUT_S)[2:].decode()
            except grpc.RpcError as error:
                assert error.code() == grpc.StatusCode.UNAVAILABLE
                return error.details(), dict(error.trailing_metadata()).get("grpc-retry-pushback-ms")

    a = start("a", **env)
    until(lambda: call(a, "Add") == "a 1\n", "a serves")
    assert call(a, "Fail") == ("a 2\n", "-1" if is_exclusive else None)
    channel = cluster.enter(grpc.insecure_channel(a.addr, [("grpc.enable_http_proxy", 0)]))
    if is_exclusive:
        long_key = b"\n\xf1\xfd\x03" + b"k" * 65265
        assert (
            channel.unary_unary("/Counters/Add").future(long_key, timeout=TIMEOUT_S).code()
            == grpc.StatusCode.INVALID_ARGUMENT
        )
    stream = channel.unary_stream("/Counters/Follow")(request, timeout=TIMEOUT_S)
    assert next(stream)[2:] == b"a 3\n"

    b = start("b", **env)
    registry.regfast("drain", GROUP, "a")
    with pytest.raises(grpc.RpcError):
        next(stream)
    assert (stream.code(), stream.details()) == (grpc.StatusCode.UNAVAILABLE, "the key is moving to another member")
    a.wait_for("canceled key-0")
    assert until(lambda: isinstance(reply := call(b, "Add"), str) and reply, "b serves") == (
        "b 4\n" if is_exclusive else "b 1\n"
    )
    until(
        lambda: (reply := call(a, "Add"))[1] is None and "retry" in reply[0],
        "a refuses the key, so that clients repeat the call",
    )
