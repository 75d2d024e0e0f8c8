# SPDX-License-Identifier: MIT
"""A process that has got the address of a dead member, which is still listed, runs none of that member's requests."""

import asyncio
import http.server
import json
import os
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import TOP, until
from harness.counters import GROUP, SECRET, assert_each_write_counts
from harness.proxy import NOTES, Proxies, build_proxy, request

pytestmark = pytest.mark.unsanitized

HEADER = "Regfast-Member"
ROOMS = [f"room-{number}" for number in range(40)]
CARRY = "-mode", "carry"
VECTORS = [
    (os.fsdecode(bytes.fromhex(group)), os.fsdecode(bytes.fromhex(id)), name)
    for group, id, name in map(str.split, (TOP / "tests/vectors/member-names/names.tsv").read_text().splitlines())
]


@pytest.fixture
def rooms(cluster, tmp_path_factory):
    registry = cluster.registry("-allow-leases", "-workers", 1, "-busy-poll", 0)
    return Proxies(cluster, build_proxy(tmp_path_factory.getbasetemp()), [registry], "-drain", "200ms")


def write(router, room):
    return router.request("POST", f"/notes?room={room}", "x")[0]


def notes_of(sidecar):
    return json.loads(request(sidecar.server_port, "GET", "/")[1])["notes"]


def is_closed(port):
    try:
        request(port, "GET", "/")
    except ConnectionError as error:
        return isinstance(error, ConnectionRefusedError)
    return False


@pytest.mark.realtime
def test_a_sidecar_of_another_group_acknowledges_no_write(rooms):
    """The grace keeps the dead member listed, as the silence of a rebooting host does."""
    dead = rooms.join("a", *CARRY, "-ttl", "600s", "-close-grace", "600s", server=NOTES)
    rooms.join("b", *CARRY, server=NOTES)
    router = rooms.router().await_ready()
    owners = {room: rooms.registry.get(f"/v1/match/rooms/{room}")["id"] for room in ROOMS}
    lost = [room for room in ROOMS if owners[room] == "a"]
    until(lambda: all(write(router, room) == 200 for room in ROOMS) and set(notes_of(dead)) == set(lost))
    until(lambda: {each["meta"]["exclusive-handover"] for each in rooms.registry.members("rooms").values()} == {"0"})

    dead.kill()
    until(lambda: is_closed(dead.server_port), "the server has ended")
    billing = rooms.sidecar("a", "-group", "billing", *CARRY, server=NOTES).await_ready()
    assert billing.port == dead.port
    with ThreadPoolExecutor(len(ROOMS)) as pool:
        statuses = list(pool.map(lambda room: write(router, room), ROOMS))
    assert statuses == [503 if room in lost else 200 for room in ROOMS]
    assert not notes_of(billing)
    # The pauses of the router double from 4 ms to a second, and it gives up after four seconds.
    assert len(lost) < billing.metric('response_seconds_count{code="421"}') < 25 * len(lost)
    router.wait_for("another process has its address.* member=a ")

    billing.kill()
    until(lambda: is_closed(billing.server_port), "the server has ended")
    rooms.sidecar("a", *CARRY, server=NOTES)
    until(lambda: write(router, lost[0]) == 200, "a successor with the same id serves")


def test_a_sidecar_checks_the_name_before_the_key(rooms):
    sidecar = rooms.sidecar("a")
    assert sidecar.request("POST", "/", None, {HEADER: "billing/a"})[0] == 421
    assert sidecar.request("POST", "/", None, {HEADER: "rooms/a"})[0] == 400


class NameEcho(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(self.headers.get_all(HEADER)).encode())

    def log_message(self, *_):
        pass


def test_a_visitor_cannot_set_or_remove_the_name(rooms, cluster):
    server = cluster.enter(http.server.ThreadingHTTPServer(("127.0.0.1", 0), NameEcho))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    cluster.defer(server.shutdown)
    rooms.registry.put("rooms", "a b/ü", f"127.0.0.1:{server.server_port}")
    router = rooms.router().await_ready()
    for headers in (
        {},
        {HEADER: "billing/a"},
        {"Connection": HEADER},
        {HEADER: "billing/a", "Connection": f"Upgrade, {HEADER}", "Upgrade": "websocket"},
    ):
        assert router.request("GET", "/?room=1", None, headers) == (200, '["rooms/a%20b%2F%C3%BC"]'), headers


@pytest.mark.extended
@pytest.mark.parametrize(
    "language, client, protocol",
    [
        ("c", "go", "http"),
        ("go", "go", "http"),
        ("python", "go", "http"),
        ("go", "go", "grpc"),
        *(
            pytest.param(language, client, protocol, marks=pytest.mark.full)
            for language, client in (("java", "go"), ("go", "java"))
            for protocol in ("http", "grpc")
        ),
    ],
)
def test_a_member_of_another_cluster_runs_no_request(new_group, cluster, commands, language, client, protocol):
    """The member holds all keys of a group with the same name, so only the id shows the mistake."""
    env = {"GRPC": 1} if protocol == "grpc" else {}
    own, other = new_group(languages=[language], **env), new_group(**env)
    (member,) = own.start("alive")
    own.await_rest(member)
    other.registries[0].put(GROUP, "dead", member.addr)

    sender = cluster.start(*commands[client], other.seeds, name="client", env=other.env)
    until(lambda: len(other.requests(sender)) >= 10, "some requests have ended")
    sender.kill()
    requests = other.requests(sender)
    assert {each.member for each in requests} == {"error"}
    assert any(("421" if protocol == "http" else "names another member") in each.count for each in requests)

    # Each count starts at 1 for the member's own client.
    assert_each_write_counts(own.requests(own.send(language=client)))


def test_the_counter_in_c_agrees_with_the_vectors(cluster, build):
    registry = cluster.registry("-allow-leases")
    for id, name in ((id, name) for group, id, name in VECTORS if group == GROUP):
        port = cluster.reserve_port()
        command = build.dir / "examples/counter", id, f"127.0.0.1:{port}", registry.addr
        member = cluster.start(*command, name="counter", env={"HANDOVER_SECRET": SECRET})
        until(lambda: not is_closed(port), "the member listens")
        for value, status in (name, 404), ("", 404), (name + "x", 421), (name[:-1], 421), (VECTORS[-1][2], 421):
            assert request(port, "GET", "/other", None, {HEADER: value})[0] == status, value
        assert request(port, "GET", "/other", None, {"A": "x" * 5000, HEADER: "other/a"})[0] == 421
        for size in range(3050, 3080):  # the text begins where the example's buffer for a line ends
            assert request(port, "GET", "/other", None, {"A": "x" * size + f"{HEADER}: other/a"})[0] == 404
        member.kill()


def test_python_agrees_with_the_vectors(regfast):
    assert [regfast._member_name.member_name(group, id).decode() for group, id, _ in VECTORS] == [
        name for _, _, name in VECTORS
    ]


async def report_headers(scope, receive, send):
    await send({"status": 200, "seen": scope["headers"]})


async def call(app, kind, *names):
    """Returns the status of an ASGI request without a key."""
    replies = asyncio.Queue()
    headers = [(b"host", b"web"), *((b"regfast-member", name) for name in names)]
    scope = {"type": kind, "path": "/", "headers": headers, "extensions": {"websocket.http.response": {}}}
    await app(scope, None, replies.put)
    reply = replies.get_nowait()
    if reply["status"] == 421:
        assert (b"regfast-misdirected", b"1") in reply["headers"]
    else:
        assert reply["seen"] == [(b"host", b"web")]
    return reply["status"]


@pytest.mark.parametrize("kind", ["http", "websocket"])
def test_python_accepts_the_names_of_its_process(regfast, cluster, kind):
    def status(*names):
        return asyncio.run(call(app, kind, *names))

    registry = cluster.registry("-allow-leases")
    registry.put("web", "a")
    watch = cluster.enter(regfast.watch("web", registries=registry.addr))
    app = regfast.ASGIMiddleware(report_headers, watch=watch, id="a", key=regfast.key_from_path)
    assert [status(), status(b""), status(b"web/a"), status(b"web/b", b"web/a")] == [200] * 4
    assert [status(b"web/b"), status(b"second/a"), status(b"web/a", b"web/b")] == [421] * 3
    with regfast.register("second", id="a", addr="127.0.0.1:1", registries=registry.addr, lease=True, drain=0):
        assert status(b"second/a") == 200
    assert status(b"second/a") == 421


@pytest.mark.parametrize("key", [None, lambda scope: None], ids=["only_transfers", "with_key"])
def test_python_waits_for_its_name_until_it_registers(regfast, cluster, key):
    async def call_and_register():
        calls = asyncio.gather(call(app, "http", b"web/a"), call(app, "http", b"web/b"))
        await asyncio.sleep(0)
        member = regfast.register("web", id="a", addr="127.0.0.1:1", registries=registry.addr, exclusive=state)
        cluster.defer(member._abandon)
        return await calls

    registry = cluster.registry("-allow-leases")
    state = regfast.Exclusive(secret=SECRET)
    app = regfast.ASGIMiddleware(report_headers, exclusive=state, key=key)
    assert asyncio.run(call_and_register()) == [200, 421]
