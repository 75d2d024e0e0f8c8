# SPDX-License-Identifier: MIT
"""ASGIMiddleware within FastAPI."""

import asyncio
import contextlib
import functools
import http.client
import ssl
import threading
import types
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import TIMEOUT_S, until
from harness.certificates import Certificate
from harness.handover import GROUP, PATH, post
from python_member import KEYS, Member

try:
    import fastapi
except ImportError:  # importorskip would report a skip even in runs that select none of these tests.
    fastapi = None

pytestmark = [pytest.mark.unsanitized, pytest.mark.extended, pytest.mark.skipif(not fastapi, reason="needs fastapi")]

CLOSE_FRAME = b"\x88\x02" + (1012).to_bytes(2)
EVENTS = "text/event-stream"


@pytest.fixture
def start(regfast, cluster):
    return functools.partial(Member, regfast, cluster, cluster.registry("-allow-leases"))


async def login(request, proceed):
    return await proceed(request) if "authorization" in request.headers else fastapi.Response(status_code=401)


def behind_login(member, app=None):
    app = app or fastapi.FastAPI()
    app.add_middleware(member.regfast.ASGIMiddleware, exclusive=member.state, key=member.regfast.key_from_header)
    app.middleware("http")(login)
    return app


def mounted(member):
    app = fastapi.FastAPI()
    app.mount("/api", behind_login(member))
    return app


def wrapped(member):
    return member.regfast.ASGIMiddleware(mounted(member), exclusive=member.state)


class Service:
    """Each handler works on the key that is its name. It waits until it may end, and then writes."""

    def __init__(self, cluster, start, limit, has_inner_middleware=False):
        self.cluster, self.start = cluster, start
        self.begun, self.may_end = set(), threading.Event()
        app = fastapi.FastAPI()
        for name in (
            "plain",
            "to_thread",
            "executor",
            "background",
            "plain_background",
            "poll",
            "swallow",
            "events",
            "download",
        ):
            app.add_api_route(f"/{name}", getattr(self, name), methods=["GET", "POST"])
        app.add_api_websocket_route("/socket", self.socket)
        if has_inner_middleware:  # it runs the handler in another task
            app.middleware("http")(login)
        self.member = start("a", app=lambda member: behind_login(member, app)).await_keys()
        self.member.state._gate.handover_timeout = limit  # only for requests
        cluster.defer(self.may_end.set)

    def work(self, key):
        self.begun.add(key)
        assert self.may_end.wait(TIMEOUT_S)
        self.member.entries[key.encode()].append(b"written")

    async def work_in_loop(self, key):
        self.begun.add(key)
        while not self.may_end.is_set():
            await asyncio.sleep(0.02)
        self.work(key)

    def plain(self):
        self.work("plain")

    async def to_thread(self):
        await asyncio.wait_for(asyncio.to_thread(self.work, "to_thread"), TIMEOUT_S)

    async def executor(self):
        asyncio.get_running_loop().run_in_executor(ThreadPoolExecutor(1), self.work, "executor")

    async def background(self, tasks: fastapi.BackgroundTasks):
        tasks.add_task(self.work_in_loop, "background")

    async def plain_background(self, tasks: fastapi.BackgroundTasks):
        tasks.add_task(self.work, "plain_background")

    async def poll(self):
        await self.work_in_loop("poll")

    async def swallow(self):
        with contextlib.suppress(asyncio.CancelledError):
            await self.work_in_loop("swallow")

    async def chunks(self, key):
        yield "data: 1\n\n"
        await self.work_in_loop(key)

    async def events(self, request: fastapi.Request):
        return fastapi.responses.StreamingResponse(self.chunks(request.headers["regfast-key"]), media_type=EVENTS)

    async def download(self):
        return fastapi.responses.StreamingResponse(self.chunks("download"))

    async def socket(self, socket: fastapi.WebSocket):
        await socket.accept()
        try:
            await socket.receive_text()
        finally:
            await socket.close()
            await self.work_in_loop("socket")

    def call(self, key, method="POST", path=None):
        connection = self.cluster.enter(
            contextlib.closing(http.client.HTTPConnection(self.member.addr, timeout=TIMEOUT_S))
        )
        connection.request(
            method, path or f"/{key}", headers={"Regfast-Key": key, "Authorization": "x", "Accept": EVENTS}
        )
        until(lambda: key in self.begun, f"{key} has begun")
        return connection

    def drain(self):
        self.successor = self.start("b")
        until(lambda: self.successor.state.status.held_share > 0)
        self.member.registration.set_weight(0)
        until(lambda: self.successor.state.status.held_share > 0.99)

    def written(self, key):
        with self.successor.state.acquire(key, TIMEOUT_S):
            return self.successor.entries[key.encode()] == [b"written"]


@pytest.mark.parametrize("has_inner_middleware", [False, True])
def test_overdue_requests_fail_and_keys_wait_for_threads_and_background_tasks(cluster, start, has_inner_middleware):
    service = Service(cluster, start, 0.01, has_inner_middleware)
    promised, threaded, waiting = (
        ["background", "plain_background", "executor"],
        ["plain", "to_thread"],
        ["poll", "swallow"],
    )
    calls = {key: service.call(key) for key in promised + threaded + waiting}
    assert [calls[key].getresponse().read() for key in promised] == [b"null"] * 3
    download = service.call("download").getresponse()
    service.drain()
    with pytest.raises(http.client.IncompleteRead):
        download.read()
    assert [(calls[key].getresponse().status, service.written(key)) for key in waiting] == [(503, False)] * 2
    service.may_end.set()
    assert [key for key in promised + threaded if not service.written(key)] == []


def test_only_websockets_and_a_get_with_an_event_stream_end_at_once(cluster, start):
    websocket = pytest.importorskip("websocket")
    service = Service(cluster, start, 3600)
    socket = websocket.create_connection(
        f"ws://{service.member.addr}/socket", TIMEOUT_S, header=["Regfast-Key: socket"]
    )
    cluster.defer(socket.shutdown)
    stream = service.call("events", "GET").getresponse()
    calls = {"poll": service.call("poll", "GET"), "posted": service.call("posted", path="/events")}
    service.drain()
    with pytest.raises(http.client.IncompleteRead):
        stream.read()
    assert socket.sock.recv(4) == CLOSE_FRAME and not service.written("events")
    service.may_end.set()
    assert [call.getresponse().read() for call in calls.values()] == [b"null", b"data: 1\n\n"]
    assert [key for key in [*calls, "socket"] if not service.written(key)] == []


def test_transfers_reach_a_mounted_application_with_a_login_by_https(cluster, start):
    certificate = Certificate(cluster, "member", host=cluster.ip)
    options = {"app": wrapped, "certificate": certificate, "tls": ssl.create_default_context(cafile=certificate.cert)}
    a = start("a", **options).fill(b"1")
    b = start("b", **options).await_keys()
    a.registration.leave()
    assert b.entries == dict.fromkeys(KEYS, [b"1"])


def test_a_member_that_transfers_cannot_reach_names_the_remedy(cluster, start):
    a = start("a").fill(b"1")
    setups = {
        "login": {"app": behind_login},
        "mount": {"app": mounted},
        "https": {"certificate": Certificate(cluster, "member", host=cluster.ip)},
    }
    members = [start(name, second_secret="none", **options) for name, options in setups.items()]
    until(lambda: all("ASGIMiddleware(app, exclusive=state)" in member.why_unready() for member in members))
    assert a.state.status.held_share == 1
    assert post(members[0].addr, PATH).status == 401  # while anybody's messages are accepted, the login stays in front


async def status_of(regfast, answer=200, keys=(b"key",), **options):
    messages = []

    async def send(message):
        messages.append(message)

    async def app(_scope, _receive, send):
        await send({"type": "http.response.start", "status": answer})
        await send({"type": "http.response.body"})

    scope = {"type": "http", "path": "/key", "headers": [(b"regfast-key", key) for key in keys]}
    await regfast.ASGIMiddleware(app, **{"key": regfast.key_from_header} | options)(scope, None, send)
    return messages[0]["status"]


def test_ambiguous_keys_are_refused_and_visitors_add_no_load(regfast, start):
    state, served = start("a").state, []
    state._meter = types.SimpleNamespace(served=lambda key, cost: served.append(key))
    cases = [
        {"keys": [b"a", b"b"]},
        {"keys": [b"a", b"b"], "key": regfast.key_from_path},
        {"keys": ["é".encode()]},
        {"answer": 401},
        {"answer": 403},
        {},
    ]
    assert [asyncio.run(status_of(regfast, exclusive=state, **case)) for case in cases] == [
        400,
        400,
        400,
        401,
        403,
        200,
    ]
    assert served == ["key"]


def test_the_key_of_a_path_leaves_out_the_root_path(regfast):
    for root, path, key in [
        ("", "/a/b", "a/b"),
        ("/api", "/api/a", "a"),
        ("/api", "/a", "a"),
        ("/api", "/apiary", "apiary"),
        ("/api", "/api", ""),
        ("/", "//a", "a"),
    ]:
        assert regfast.key_from_path({"root_path": root, "path": path}) == key


def test_a_request_waits_for_the_first_copy(regfast, cluster, monkeypatch):
    monkeypatch.setattr(regfast._asgi, "FIRST_COPY_TIMEOUT_S", TIMEOUT_S)
    registry = cluster.registry("-allow-leases")
    registry.write("PUT", f"/v1/groups/{GROUP}/members/a", {"addr": "a:1", "ttl": 3600})
    until(lambda: registry.members(GROUP))

    async def main():
        with registry.paused():
            watch = cluster.enter(regfast.watch(GROUP, registries=registry.addr, timeout=0))
            request = asyncio.create_task(status_of(regfast, watch=watch, id="a"))
            await asyncio.sleep(0)
        return await request

    assert asyncio.run(main()) == 200
