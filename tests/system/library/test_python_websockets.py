# SPDX-License-Identifier: MIT
"""A WebSocket of an exclusive member in Python ends as if its server stopped, and its cleanup moves with its key."""

import asyncio
import collections
import contextlib
import functools
import itertools
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import TIMEOUT_S, until
from harness.rooms import import_websocket
from python_member import Member

pytestmark = pytest.mark.unsanitized

HOUR_S = 3600
SERVICE_RESTART = 1012


@pytest.fixture
def rooms(regfast, cluster):
    pytest.importorskip("sortedcontainers")
    return Rooms(regfast, cluster)


class Rooms:
    """The member "a" serves /HANDLER/ROOM with that method of this class. The whole path is the key."""

    def __init__(self, regfast, cluster):
        self.regfast, self.cluster, self.websocket = regfast, cluster, import_websocket()
        self.fastapi = pytest.importorskip("fastapi")
        self.begun, self.ended, self.visitors = set(), {}, collections.defaultdict(list)
        self.may_go_on = threading.Event()
        self._start = functools.partial(Member, regfast, cluster, cluster.registry("-allow-leases"))
        self.a = self.start("a", app=self.application).await_keys()
        self.limit_handlers(HOUR_S)
        cluster.defer(self.may_go_on.set)

    def start(self, name, **options):
        return self._start(name, map=self.regfast.Map(str.encode, bytes.decode), **options)

    def limit_handlers(self, seconds):
        self.a.state._gate.handover_timeout = seconds

    def application(self, member):
        app = self.fastapi.FastAPI()
        app.router.add_websocket_route("/{handler}/{room}", self.serve)
        app.middleware("http")(lambda request, proceed: proceed(request))
        app.add_middleware(self.regfast.ASGIMiddleware, exclusive=member.state, key=lambda scope: scope["path"])
        return app

    def enter(self, key):
        client = self.websocket.create_connection(f"ws://{self.a.addr}{key}", TIMEOUT_S)
        self.cluster.defer(client.shutdown)
        until(lambda: key in self.begun, f"the handler of {key} runs")
        return client

    def drain(self):
        self.b = self.start("b")
        until(lambda: self.b.state.status.held_share > 0)
        self.a.registration.set_weight(0)

    def await_stop(self, key):
        until(lambda: not self.a.state._gate.serves(key.encode()), f"{key} has stopped")

    def moved_values(self, keys):
        until(lambda: self.b.state.status.held_share == 1, "all keys have moved")
        return {key: self.b.map.get(key) for key in keys}

    def close_code(self, client):
        while (frame := client.recv_frame()).opcode != self.websocket.ABNF.OPCODE_CLOSE:
            pass
        return int.from_bytes(frame.data[:2])

    async def write(self, socket, word):
        return await self.a.map.aupdate(socket.url.path, lambda words: f"{words} {word}" if words else word)

    async def pause(self):
        while not self.may_go_on.is_set():
            await asyncio.sleep(0.02)

    async def accept(self, socket):
        await socket.accept()
        self.begun.add(socket.url.path)

    async def serve(self, socket):
        try:
            await getattr(self, socket.path_params["handler"])(socket)
        except self.fastapi.WebSocketDisconnect, OSError:  # Only later versions of Starlette convert the OSError.
            await asyncio.sleep(0.05)
            await self.write(socket, "left")

    # ---- handlers that learn of the disconnect ----

    async def plain(self, socket):
        await self.accept(socket)
        await socket.receive_text()

    async def limited(self, socket):
        await self.accept(socket)
        while True:
            await self.write(socket, await asyncio.wait_for(socket.receive_text(), HOUR_S))
            await socket.send_text("written")

    async def polling(self, socket):
        await self.accept(socket)
        while True:
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(socket.receive_text(), 0.005)

    async def two_tasks(self, socket):
        await self.accept(socket)
        messages = await asyncio.gather(socket.receive(), socket.receive())
        await self.write(socket, " ".join(str(message["code"]) for message in messages))

    async def canceled_before(self, socket):
        asyncio.current_task().cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.sleep(HOUR_S)
        await self.plain(socket)

    async def closing(self, socket):
        try:
            await self.plain(socket)
        finally:
            await socket.close()

    async def ticking(self, socket):
        await self.accept(socket)
        while True:
            await socket.send_text("tick")
            await asyncio.sleep(0.05)

    async def flooding(self, socket):
        await self.accept(socket)
        while True:
            await socket.send_bytes(bytes(1 << 20))

    async def working(self, socket):
        await self.accept(socket)
        while True:
            word = await socket.receive_text()
            await socket.send_text("working")
            await self.pause()
            await socket.send_text(await self.write(socket, word))

    async def not_accepted(self, socket):
        self.begun.add(socket.url.path)
        await self.pause()
        await self.plain(socket)

    async def broadcasting(self, socket):
        visitors = self.visitors[socket.url.path]
        await self.accept(socket)
        visitors.append(socket)
        try:
            await socket.receive_text()
        finally:
            visitors.remove(socket)
            for visitor in visitors.copy():
                await visitor.send_text("one has left")

    # ---- handlers that do not end by themselves ----

    async def silent(self, socket):
        await self.accept(socket)
        await asyncio.sleep(HOUR_S)

    async def never_accepting(self, socket):
        self.begun.add(socket.url.path)
        await asyncio.sleep(HOUR_S)

    async def ignoring(self, socket, call=lambda: asyncio.sleep(0.02)):
        await self.accept(socket)
        while not self.may_go_on.is_set():
            with contextlib.suppress(asyncio.CancelledError, OSError):
                await call()
        try:
            await self.write(socket, "late")
        except self.regfast.Error as error:
            self.ended[socket.url.path] = type(error)

    async def receiving_forever(self, socket):
        await self.ignoring(socket, socket._receive)

    async def sending_forever(self, socket):
        await self.ignoring(socket, lambda: socket._send({"type": "websocket.send", "bytes": bytes(1 << 20)}))


def test_each_kind_of_handler_cleans_up_before_its_key_moves(rooms, caplog):
    handlers = "plain", "limited", "polling", "canceled_before", "closing", "ticking", "flooding"
    expected = {f"/{handler}/1": "left" for handler in handlers}
    expected |= {"/two_tasks/1": "1012 1012", "/broadcasting/1": "left left"}
    clients = [rooms.enter(key) for key in [*expected, "/broadcasting/1"]]
    until(lambda: len(rooms.visitors["/broadcasting/1"]) == 2)
    rooms.drain()
    assert rooms.moved_values(expected) == expected
    assert {rooms.close_code(client) for client in clients} == {SERVICE_RESTART}
    assert not rooms.visitors["/broadcasting/1"] and "Traceback" not in caplog.text


def test_a_busy_handler_finishes_its_work_and_then_gets_the_disconnect(rooms, caplog):
    expected = {"/working/1": "hello left", "/working/gone": "hello left", "/not_accepted/1": "left"}
    client, gone = rooms.enter("/working/1"), rooms.enter("/working/gone")
    for each in client, gone:
        each.send("hello")
        assert each.recv() == "working"
    with ThreadPoolExecutor() as pool:
        late = pool.submit(rooms.enter, "/not_accepted/1")
        until(lambda: "/not_accepted/1" in rooms.begun)
        rooms.drain()
        for key in expected:
            rooms.await_stop(key)
        gone.shutdown()
        rooms.may_go_on.set()
    assert rooms.moved_values(expected) == expected
    assert client.recv() == "hello"
    assert [rooms.close_code(each) for each in (client, late.result())] == [SERVICE_RESTART] * 2
    assert "Traceback" not in caplog.text


def test_a_handler_that_does_not_end_loses_its_key_and_cannot_write(regfast, rooms):
    rooms.limit_handlers(0.5)
    stubborn = "/ignoring/1", "/receiving_forever/1", "/sending_forever/1"
    clients = [rooms.enter(key) for key in (*stubborn, "/silent/1")]
    with ThreadPoolExecutor() as pool:
        refused = pool.submit(rooms.enter, "/never_accepting/1")
        until(lambda: "/never_accepting/1" in rooms.begun)
        rooms.drain()
        assert isinstance(refused.exception(), rooms.websocket.WebSocketBadStatusException)
    assert {rooms.close_code(client) for client in clients} == {SERVICE_RESTART}
    assert rooms.moved_values(stubborn) == dict.fromkeys(stubborn)
    rooms.may_go_on.set()
    until(lambda: len(rooms.ended) == len(stubborn), "the handlers have tried to write")
    assert set(rooms.ended.values()) == {regfast.MisdirectedError} and len(rooms.a.map) == 0


def test_a_room_works_after_it_has_moved_away_and_returned(rooms):
    key = "/broadcasting/1"
    rooms.enter(key)
    rooms.drain()
    assert rooms.moved_values([key]) == {key: "left"}
    rooms.a.registration.set_weight(1000)
    until(lambda: rooms.a.state.status.held_share > 0)
    rooms.b.registration.leave()
    rooms.enter(key).close()
    until(lambda: rooms.a.map.get(key) == "left left", "the next visitor has left")
    assert not rooms.visitors[key]


@pytest.mark.parametrize("count", [10, pytest.param(200, marks=pytest.mark.extended)])
def test_a_member_with_busy_websockets_stops_without_a_loss(rooms, count):
    """An interruption that coincides with a message must not get lost."""
    clients = {key: rooms.enter(key) for key in (f"/limited/{number}" for number in range(count))}
    acknowledged = dict.fromkeys(clients, 0)

    def talk(key):
        with contextlib.suppress(OSError, rooms.websocket.WebSocketException):
            for number in itertools.count(1):
                clients[key].send("hello")
                if clients[key].recv() != "written" or rooms.may_go_on.wait(count / 1000):
                    return
                acknowledged[key] = number

    with ThreadPoolExecutor(count) as pool:
        try:
            talkers = pool.map(talk, clients)
            until(lambda: all(acknowledged.values()), "all rooms are busy")
            rooms.b = rooms.start("b")
            until(lambda: rooms.b.state.status.held_share > 0)
            rooms.a.registration.leave()
        finally:
            rooms.may_go_on.set()
        list(talkers)
    for key, value in rooms.moved_values(clients).items():
        assert value.count("hello") >= acknowledged[key] and value.endswith("left"), key
