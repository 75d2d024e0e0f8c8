# SPDX-License-Identifier: MIT
"""The exclusive handover in the Python module, and through it the edges of libregfast. The rules are tested in ../conformance."""
import asyncio
import collections
import concurrent.futures
import contextlib
import signal
import ssl
import threading
import time

import pytest
from harness import TIMEOUT_S, until
from harness.certificates import Certificate
from harness.handover import GROUP, SECRET, Peer, post

pytestmark = pytest.mark.unsanitized

KEYS = [b"key-%d" % number for number in range(200)]


class Member:
    """Keeps a list of values for each key, behind the middleware. A request for /KEY?hang does not end by itself."""

    def __init__(self, regfast, cluster, registry, name, certificate=None, limit=TIMEOUT_S, register=None, **options):
        self.regfast, self.entries, self.resets, self.hanging = regfast, collections.defaultdict(list), [], threading.Event()
        self.port = cluster.reserve_port(cluster.ip)
        self.addr = f"{cluster.ip}:{self.port}"
        defaults = {"pack": self.pack, "install": self.install, "drop": self.drop, "reset": self.reset, "secret": SECRET}
        self.state = regfast.Exclusive(**defaults | options)
        self.app = regfast.ASGIMiddleware(self.serve, exclusive=self.state, key=lambda scope: scope["path"][1:])
        files = {"ssl_certfile": certificate.cert, "ssl_keyfile": certificate.key} if certificate else {}
        uvicorn = pytest.importorskip("uvicorn")
        server = uvicorn.Server(uvicorn.Config(self.app, host=cluster.ip, port=self.port, lifespan="off", log_config=None, **files))
        thread = threading.Thread(target=server.run, daemon=True)
        thread.start()
        cluster.defer(thread.join)
        cluster.defer(setattr, server, "should_exit", True)
        until(lambda: server.started, "the server listens")  # messages arrive as soon as the member is in the ring
        self.registration = regfast.register(GROUP, id=name, addr=self.addr, registries=registry.addr, lease=True, drain=0,
                                             exclusive=self.state, handover_timeout=limit, **register or {})
        cluster.defer(self.registration._abandon)

    def pack(self, keys):
        return ((key, value) for key, values in self.entries.copy().items() if key in keys for value in values.copy())

    def install(self, key, value):
        self.entries[key].append(value)

    def drop(self, keys):
        for key in self.entries.copy():
            if key in keys:
                del self.entries[key]

    def reset(self, keys, reason):
        self.resets.append((reason, {key for key in KEYS if key in keys}))

    async def serve(self, scope, receive, send):
        if scope["query_string"] == b"hang":
            if scope["type"] == "websocket":
                await send({"type": "websocket.accept"})
            self.hanging.set()
            await asyncio.Event().wait()
        await send({"type": "http.response.start", "status": 200})
        await send({"type": "http.response.body"})

    def fill(self, *values):
        for key in KEYS:
            with self.state.acquire(key, TIMEOUT_S):
                self.entries[key] += values
        return self

    def await_keys(self):
        until(lambda: self.state.status.held_share > 0.3, "it holds its keys")
        return self


@pytest.fixture
def registry(cluster):
    return cluster.registry("-allow-leases")


@pytest.fixture
def start(regfast, cluster, registry):
    return lambda name, **options: Member(regfast, cluster, registry, name, **options)


def test_large_entries_move_in_order_by_tls_after_a_first_copy(cluster, start):
    certificate = Certificate(cluster, "member", host=cluster.ip)
    options = {"certificate": certificate, "tls": ssl.create_default_context(cafile=certificate.cert), "first_copy": True}
    values = [b"", b"x" * 100_000, b"last"]
    a = start("a", **options).fill(*values)
    packed, pack = [], a.state._pack
    a.state._pack = lambda keys: (packed.append(entry) or entry for entry in pack(keys))
    b = start("b", **options).await_keys()
    until(lambda: a.state.status.transfers_sent == 1)
    assert len(packed) == 3 * len(b.entries) and a.entries | b.entries == dict.fromkeys(KEYS, values)
    assert a.entries.keys().isdisjoint(b.entries)
    a.registration.leave()
    assert b.entries == dict.fromkeys(KEYS, values) and (b.resets, b.state.status.transfers_received) == ([], 2)
    with pytest.raises(a.regfast.MisdirectedError), a.state.acquire(KEYS[0]):
        pass


def response_of(app, **scope):
    """Returns the status and the headers."""
    messages = []

    async def send(message):
        messages.append(message)
    asyncio.run(app({"type": "http", "query_string": b""} | scope, None, send))
    return messages[0]["status"], messages[0].get("headers")


def test_the_middleware_takes_only_the_exact_path_and_keys_that_can_move(regfast, start):
    a = start("a").fill()
    assert post(a.addr, "/.regfast/handover").text != ""
    assert post(a.addr, "/.regfast/h%61ndover").text == ""  # the application has answered
    assert [response_of(a.app, path="/" + "k" * size)[0] for size in (65264, 65265)] == [200, 400]
    with pytest.raises(TypeError, match="accept"):
        regfast.ASGIMiddleware(a.serve, exclusive=a.state, key=str, accept="zone")


def test_an_admitted_response_is_never_a_refusal(regfast, registry, start):
    async def relay(scope, receive, send):
        await send({"type": "http.response.start", "status": 421, "headers": [(b"Regfast-Misdirected", b"1"), (b"a", b"b")]})

    a = start("a").fill()
    with regfast.watch(GROUP, registries=registry.addr) as watch:
        until(lambda: watch.ownership("a", "key").is_mine)
        for options in {"exclusive": a.state}, {"watch": watch, "id": "a"}:
            assert response_of(regfast.ASGIMiddleware(relay, key=lambda _: "key", **options), path="/") == (421, [(b"a", b"b")])


def test_a_slow_receiver_slows_the_sender(start):
    produced, may_install = [], threading.Event()

    def pack(keys):
        key = next(key for key in KEYS if key in keys)
        for _ in range(100):
            produced.append(None)
            yield key, bytes(1 << 20)
    start("a", pack=pack).fill()
    b = start("b", install=lambda *_: may_install.wait(TIMEOUT_S))
    until(lambda: produced)
    time.sleep(1)
    count = len(produced)
    may_install.set()
    b.await_keys()
    assert count < 40 and len(produced) == 100


@pytest.mark.parametrize("failing", ["pack", "install"])
def test_a_transfer_is_repeated_after_an_exception(start, caplog, failing):
    a = start("a").fill(b"1")
    calls = []

    def fail_once():
        calls.append(None)
        if len(calls) == 10:
            raise OSError("the disk is full")
    if failing == "pack":
        a.state._pack = lambda keys: (fail_once() or entry for entry in a.pack(keys))
    members = []
    members.append(start("b", install=lambda *entry: (failing == "install" and fail_once(), until(lambda: members)[0].install(*entry))))
    b = members[0].await_keys()
    until(lambda: a.state.status.transfers_sent == 1)
    assert a.entries | b.entries == dict.fromkeys(KEYS, [b"1"]) and not b.resets
    assert "the disk is full" in caplog.text and (a if failing == "pack" else b).state.status.messages_failed == 1


@pytest.mark.realtime
def test_a_permit_that_is_not_released_costs_only_its_key_and_is_reported(start, caplog):
    a = start("a", limit=3).fill(b"1")
    with contextlib.ExitStack() as stack:
        permits = {key: stack.enter_context(a.state.acquire(key)) for key in KEYS[:20]}
        b = start("b", limit=3)
        until(lambda: b.resets and a.state.status.transfers_sent == 1)
        lost = {key for key, permit in permits.items() if permit.is_stopped}
        assert b.resets == [("timeout", lost)] and (a.state.status.transfers_failed, b.state.status.resets) == (len(lost), 1)
        assert a.entries.keys() | b.entries.keys() == set(KEYS) and b.entries  # nothing is dropped during a request
        b.registration.leave()  # nor do these requests hold up the keys that return
        assert a.entries.keys() == set(KEYS) and len(a.resets) == 1
    until(lambda: a.state.status.held_share == 1 and not a.entries.keys() & lost)
    assert a.entries.keys() == set(KEYS) - lost
    a.registration.leave()
    assert "transfer_failed member='a' error='it leaves, and no other member is in the ring'" in caplog.text
    assert "keys_reset reason=timeout" in caplog.text
    assert "transfer_failed member='b' error='a key is left out, because its request did not finish'" in caplog.text


@pytest.mark.realtime
def test_long_requests_and_websockets_end_when_their_key_stops(cluster, registry, start):
    a = start("a", limit=10).fill(b"1")
    events = []

    async def send(event):
        events.append(event)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        request = pool.submit(post, a.addr, "/key-0?hang")
        assert a.hanging.wait(TIMEOUT_S)
        socket = pool.submit(asyncio.run, a.app({"type": "websocket", "path": "/key-1", "query_string": b"hang"}, None, send))
        until(lambda: events)
        peer = Peer(cluster, registry)
        peer.register()
        a.registration.set_weight(0)
        assert request.result().status == 503 and "canceled" in request.result().text
        socket.result()
    assert events[-1] == {"type": "websocket.close", "code": 1012}
    until(lambda: a.state.status.pending_share == a.state.status.held_share == 0)
    assert sum(len(transfer.entries) for transfer in peer.of_kind("transfer")) == len(KEYS)


def test_a_message_arrives_behind_a_root_path_while_the_threads_of_the_loop_are_busy(start):
    a = start("a").fill(b"1")
    events, may_return = [], threading.Event()

    async def receive():
        return {"type": "http.request", "body": bytes(4 + 32)}  # an empty ticket with a wrong proof

    async def send(event):
        events.append(event)

    async def main():
        asyncio.get_running_loop().set_default_executor(concurrent.futures.ThreadPoolExecutor(1))
        waiting = asyncio.get_running_loop().run_in_executor(None, may_return.wait, 2 * TIMEOUT_S)
        scope = {"type": "http", "root_path": "/api", "path": "/api/.regfast/handover", "query_string": b""}
        await a.app(scope, receive, send)
        assert not waiting.done()
        may_return.set()
    asyncio.run(main())
    assert events[-1]["body"] == b"denied"


def test_an_event_stream_ends_at_once_when_its_key_stops(cluster, registry, start):
    a = start("a", limit=3600).fill(b"1")
    events = []

    async def send(event):
        events.append(event)
    scope = {"type": "http", "path": "/key-0", "query_string": b"hang", "headers": [(b"accept", b"text/event-stream")]}
    threading.Thread(target=asyncio.run, args=[a.app(scope, None, send)], daemon=True).start()
    assert a.hanging.wait(TIMEOUT_S)
    Peer(cluster, registry).register()
    a.registration.set_weight(0)
    assert until(lambda: events)[0]["status"] == 503


def test_many_waiting_requests_cost_no_signal(regfast, cluster, registry):
    """A wake-up for each request would fill the socket through which signals reach the event loop."""
    state = regfast.Exclusive(pack=list, install=max, drop=id)

    async def request():
        async with state.acquire("key", TIMEOUT_S):
            pass

    async def main():
        has_signal = asyncio.Event()
        asyncio.get_running_loop().add_signal_handler(signal.SIGUSR1, has_signal.set)
        requests = asyncio.gather(*(request() for _ in range(5000)))
        await asyncio.sleep(0)
        member = regfast.register(GROUP, id="a", addr="a:1", registries=registry.addr, lease=True, exclusive=state)
        cluster.defer(member._abandon)
        until(lambda: state.status.held_share == 1)  # the loop is blocked meanwhile
        signal.raise_signal(signal.SIGUSR1)
        await asyncio.wait_for(asyncio.gather(requests, has_signal.wait()), TIMEOUT_S)
    asyncio.run(main())


def test_a_write_after_its_key_has_gone_does_not_come_back(start):
    a = start("a").fill(b"1")
    b = start("b").await_keys()
    until(lambda: a.state.status.transfers_sent == 1)
    a.entries[next(iter(b.entries))].append(b"from a handler that was not canceled")
    b.registration.leave()
    assert a.entries == dict.fromkeys(KEYS, [b"1"])


def test_a_callback_cannot_deadlock_on_the_status(start, caplog):
    members = []
    members.append(start("a", reset=lambda *_: until(lambda: members)[0].state.status))
    members[0].fill()
    assert "a callback cannot read the status" in caplog.text


def test_a_secret_can_be_changed_and_a_wrong_one_is_reported(start, caplog):
    new = "a new secret of the tests"
    a = start("a", second_secret=new).fill(b"1")
    b = start("b", secret=new, second_secret=SECRET).await_keys()
    b.registration.leave()
    assert len(a.entries) == len(KEYS) and not caplog.text
    c = start("c", secret=new)
    until(lambda: a.state.status.messages_failed > 0 and c.state.status.messages_failed > 0)
    assert "message_failed member='c' error='denied; give all members the same secret'" in caplog.text
    assert len(a.entries) == len(KEYS) and not c.entries


def test_a_member_that_leaves_without_a_handover_counts_as_crashed(registry, start):
    a = start("a").fill(b"1")
    b = start("b").await_keys()
    a.registration._call("regfast_leave", TIMEOUT_S * 1000)
    until(lambda: b.state.status.held_share == 1)
    assert b.resets == [("crash", set(KEYS) - b.entries.keys())] and registry.members(GROUP)["a"]["state"] == "failed"


@pytest.mark.parametrize("options, register, text", [
    ({"secret": "short"}, {}, "secret of 5 bytes, allowed 16..1024"),
    ({"secret": None}, {"token": "a" * 32}, "no secret, but this member uses a token or TLS"),
    ({}, {"placement": "nginx"}, "placement 'nginx', allowed v2, crc32"),
    ({}, {"slow_start": 10}, "exclusive with slow start"),
    ({}, {"meta": {"exclusive-handover": "0"}}, "with the exclusive handover"),
    ({}, {"lease": False}, "exclusive needs lease=True"),
    ({"pack": asyncio.sleep}, {}, "expected a plain function")])
def test_wrong_options_are_named(regfast, options, register, text):
    with pytest.raises((regfast.Error, ValueError, TypeError), match=text):
        state = regfast.Exclusive(**{"pack": list, "install": max, "drop": id, "secret": SECRET} | options)
        regfast.register(GROUP, id="a", addr="a:1", registries="127.0.0.1:1", exclusive=state, **{"lease": True} | register)


def test_a_token_without_the_grant_to_read_is_reported(regfast, cluster):
    secure = cluster.secure()
    secure.add("member", f"register:{GROUP}")
    registry = cluster.registry(*secure.options)
    member = Member(regfast, cluster, registry, "a", register={"ca_file": secure.ca, "token_file": secure.token_file("member")})
    with pytest.raises(regfast.DeniedError, match="handover needs to watch the group"):
        member.registration.wait(TIMEOUT_S)
