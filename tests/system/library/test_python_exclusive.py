# SPDX-License-Identifier: MIT
"""The exclusive handover in the Python module, and through it the edges of libregfast. The rules are tested in ../conformance."""

import asyncio
import concurrent.futures
import contextlib
import dataclasses
import signal
import socket
import re
import ssl
import threading
import time

import pytest
from harness import TIMEOUT_S, until
from harness.certificates import Certificate
from harness.handover import ALL, GROUP, INFINITE, MAGIC, PATH, SECRET, Message, Peer, chain, post
from harness.handover import send as send_message
from python_member import KEYS, Member

pytestmark = pytest.mark.unsanitized


def offer_all(cluster, registry, member):
    """Offers all keys to the member "a". Returns their transfer, which has no entries and loses against any write."""
    peer = Peer(cluster, registry)
    receiver = ("a", registry.members(GROUP)["a"]["instance"])
    offer = Message("offer", ("peer", 1), receiver, 1, ALL, addr=peer.addr, flags={"fallback"}, version=2)
    assert send_message(member.addr, offer.encode()) == "ok"
    nonce = peer.await_message("answer").nonce
    labels = [(first, last, 1, INFINITE, True) for first, last in ALL]
    return dataclasses.replace(offer, kind="transfer", number=2, echo=nonce, flags=set(), labels=labels)


@pytest.fixture
def registry(cluster):
    return cluster.registry("-allow-leases")


@pytest.fixture
def start(regfast, cluster, registry):
    return lambda name, **options: Member(regfast, cluster, registry, name, **options)


def test_large_entries_move_in_order_by_tls(cluster, start):
    certificate = Certificate(cluster, "member", host=cluster.ip)
    options = {
        "certificate": certificate,
        "tls": ssl.create_default_context(cafile=certificate.cert),
    }
    values = [b"", b"x" * 100_000, b"last"]
    packs = []

    def pack(keys):
        entries = list(a.pack(keys))
        packs.append((keys.is_copy, len(entries)))
        return entries

    a = start("a", pack=pack, **options).fill(*values)
    b = start("b", **options).await_keys()
    until(lambda: a.state.status.transfers_sent == 1 and len(a.entries) + len(b.entries) == len(KEYS))
    *samples, transfer = packs
    assert set(samples) == {(True, 3 * len(KEYS))}
    assert transfer == (False, 3 * len(b.entries))
    assert a.entries | b.entries == dict.fromkeys(KEYS, values)
    assert a.entries.keys().isdisjoint(b.entries)
    a.registration.leave()
    assert b.entries == dict.fromkeys(KEYS, values) and (b.resets, b.state.status.transfers_received) == ([], 2)
    with pytest.raises(a.regfast.MisdirectedError), a.state.acquire(KEYS[0]):
        pass


def test_a_large_value_moves_last_and_an_unreadable_key_stays_alone(start, caplog):
    def pack(keys):
        for key in unreadable:
            if key in keys:
                keys.leave_out(key, OSError("a bad block"))
        return (entry for entry in a.pack(keys) if entry[0] not in unreadable)

    unreadable = []
    a = start("a", pack=pack).fill(b"1")
    b = start("b").await_keys()
    until(lambda: len(a.entries) + len(b.entries) == len(KEYS))
    large, *others = a.entries
    unreadable += others[::2]
    a.entries[large].append(bytes((16 << 20) + 1))
    entries = a.entries | b.entries
    a.registration.set_weight(0)
    until(lambda: set(a.entries) == set(unreadable), "only the unreadable keys are left")
    assert list(b.entries)[-1] == large and b.entries[large] == entries[large]
    assert re.search("key_left_out key=.* error=.*a bad block", caplog.text)
    unreadable.clear()
    a.registration.leave()
    assert b.entries == entries and b.resets == []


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
        await send(
            {"type": "http.response.start", "status": 421, "headers": [(b"Regfast-Misdirected", b"1"), (b"a", b"b")]}
        )

    a = start("a").fill()
    with regfast.watch(GROUP, registries=registry.addr) as watch:
        until(lambda: watch.ownership("a", "key").is_mine)
        for options in {"exclusive": a.state}, {"watch": watch, "id": "a"}:
            assert response_of(regfast.ASGIMiddleware(relay, key=lambda _: "key", **options), path="/") == (
                421,
                [(b"a", b"b")],
            )


def test_a_slow_receiver_slows_the_sender(start):
    produced, may_install = [], threading.Event()

    def pack(keys):
        key = next(key for key in KEYS if key in keys)
        for _ in range(0 if keys.is_copy else 100):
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
    calls, members, is_transferring = [], [], threading.Event()

    def fail_once(name):
        if name == failing and is_transferring.is_set():
            calls.append(None)
            if len(calls) == 10:
                raise OSError("the disk is full")

    def pack(keys):
        if not keys.is_copy:
            is_transferring.set()
        return (fail_once("pack") or entry for entry in a.pack(keys))

    a = start("a", pack=pack).fill(b"1")
    members.append(start("b", install=lambda *entry: (fail_once("install"), until(lambda: members)[0].install(*entry))))
    b = members[0].await_keys()
    until(lambda: len(a.entries) + len(b.entries) == len(KEYS), "the sender drops the keys")
    assert a.entries | b.entries == dict.fromkeys(KEYS, [b"1"]) and not b.resets
    assert (
        "the disk is full" in caplog.text and (a if failing == "pack" else b).state.status.messages_failed >= 1
    )  # late offers count too


@pytest.mark.extended
def test_keys_wait_until_their_reset_succeeds(start, caplog):
    reasons = []

    def reset(keys, reason):
        reasons.append(reason)
        if len(reasons) == 1:
            raise OSError("the database is down")

    start("a", reset=reset).fill()
    assert reasons == ["new_group"] * 2 and "the database is down" in caplog.text


@pytest.mark.extended
def test_a_member_that_cannot_install_is_not_ready(regfast, start, caplog):
    with pytest.raises(regfast.Error, match="not registered"):
        regfast.Exclusive(drop=id).check_ready()
    a = start("a").fill(b"text").await_keys()
    b = start("b", install=lambda key, value: int(value))
    until(lambda: "install: " in b.why_unready())
    assert a.state.status.held_share == 1 and 1 <= caplog.text.count("Traceback") < 16  # not one for each entry
    b.registration.leave()
    assert "has left" in b.why_unready()


@pytest.mark.extended
def test_a_member_without_pack_moves_only_its_keys(start):
    a = start("a", pack=None, install=None).fill(b"cached")
    b = start("b", pack=None, install=None).await_keys()
    until(lambda: 0 < len(a.entries) < len(KEYS))
    assert not b.entries and not b.resets
    a.registration.leave(timeout=TIMEOUT_S)
    assert b.state.status.held_share == 1


@pytest.mark.extended
@pytest.mark.parametrize("function, values", [("conflict", [b"1"]), ("reset", []), (None, [b"1"])])
def test_a_conflict_drops_only_the_entries_of_a_cache(cluster, registry, start, function, values):
    calls = []
    options = {"reset": None, "conflict": None}
    if function:
        options[function] = lambda keys, reason: calls.append((reason, KEYS[0] in keys))
    if function == "reset":
        options["pack"] = None
    a = start("a", **options).fill(b"1")
    transfer = offer_all(cluster, registry, a)
    assert send_message(a.addr, transfer.encode()) == "ok"
    until(lambda: a.state.status.conflicts == 1)
    with a.state.acquire(KEYS[0]):
        assert a.entries[KEYS[0]] == values and (("conflict", True) in calls) == bool(function)


@pytest.mark.realtime
@pytest.mark.parametrize("way", ["leave", pytest.param("with", marks=pytest.mark.full), "async_with"])
def test_an_oversized_entry_costs_only_its_key_and_fails_the_leaving(regfast, start, way):
    a = start("a", limit=3).fill(b"1")
    b = start("b", limit=3).await_keys()
    until(lambda: len(a.entries) + len(b.entries) == len(KEYS))
    key = next(iter(a.entries))
    a.entries[key].append(bytes((1 << 30) + 1))  # Its pages are never touched.
    expected = pytest.raises(regfast.StateLostError, match="oversized")

    async def block():
        async with a.registration:
            pass

    if way == "leave":
        with a.registration, expected:  # the block does not raise it again
            a.registration.leave()
    elif way == "with":
        with expected, a.registration:
            pass
    else:
        with expected:
            asyncio.run(block())
    assert until(lambda: b.resets) == [("crash", {key})]
    assert b.entries == dict.fromkeys(set(KEYS) - {key}, [b"1"])


@pytest.mark.full
@pytest.mark.realtime
def test_leaving_waits_for_a_transfer_that_makes_progress(start):
    """The sender has written everything at once, and gets its reply after four times the limit."""
    delay, installed = 0, set()

    def install(key, value):
        time.sleep(delay)
        installed.add(key)

    a = start("a", limit=2).fill(b"1")
    b = start("b", limit=2, install=install).await_keys()
    until(lambda: a.state.status.transfers_sent and len(a.entries) < len(KEYS))
    delay = 8 / len(a.entries)
    a.registration.leave()
    assert installed == set(KEYS) and not b.resets


@pytest.mark.extended
@pytest.mark.parametrize("tls", [None, ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)], ids=["plain", "tls"])
def test_an_aborted_message_does_not_wait_for_its_receiver(cluster, registry, start, tls):
    a = start("a", limit=3600, tls=tls).fill(b"1")
    listener = cluster.enter(socket.create_server((cluster.ip, 0)))
    listener.settimeout(TIMEOUT_S)
    peer = Peer(cluster, registry)
    peer.addr = "%s:%d" % listener.getsockname()
    peer.register()
    with listener.accept()[0] as connection:
        connection.settimeout(TIMEOUT_S)
        while connection.recv(65536):  # until the member gives up the offer
            pass
    assert until(lambda: a.state.status.messages_failed) and len(a.entries) == len(KEYS)


def begin_message(cluster, member, data):
    connection = cluster.enter(socket.create_connection((cluster.ip, member.port), TIMEOUT_S))
    connection.sendall(f"POST {PATH} HTTP/1.1\r\nHost: a\r\nContent-Length: {len(data) + 1}\r\n\r\n".encode() + data)
    return connection


def assert_is_aborted(connection):
    with connection.makefile("rb") as stream:
        response = stream.read()
    assert b"connection: close" in response.lower() and response.endswith(b"retry")


def test_unauthenticated_messages_take_no_thread_and_the_oldest_is_evicted(cluster, registry, start):
    a = start("a", limit=3600).fill(b"1")
    before = set(threading.enumerate())
    oldest = begin_message(cluster, a, MAGIC)
    until(lambda: a.state._receivers)
    for _ in range(64):
        begin_message(cluster, a, MAGIC)
    assert_is_aborted(oldest)
    assert not [thread for thread in set(threading.enumerate()) - before if thread.name.startswith("regfast")]
    offer_all(cluster, registry, a)


def test_a_stalled_message_ends_when_the_member_has_left(cluster, start):
    a = start("a", limit=3600, pack=None, install=None).await_keys()
    connection = begin_message(cluster, a, MAGIC)
    until(lambda: a.state._receivers)
    a.registration.leave()
    assert_is_aborted(connection)


@pytest.mark.realtime
def test_a_stalled_message_ends(cluster, registry, start):
    a = start("a", limit=2, reset=None).fill(b"1")
    transfer = offer_all(cluster, registry, a)
    without_end = transfer.encode(frame_size=8)[:-8]  # The frames of its envelope are complete.
    for connection in [begin_message(cluster, a, data) for data in (b"", MAGIC, without_end)]:
        assert_is_aborted(connection)
    assert a.fill(b"2").entries == dict.fromkeys(KEYS, [b"1", b"2"])


@pytest.mark.realtime
def test_a_permit_that_is_not_released_holds_up_only_its_key_and_is_reported(start, caplog):
    a = start("a", limit=3).fill(b"1")
    with contextlib.ExitStack() as stack:
        permits = {key: stack.enter_context(a.state.acquire(key)) for key in KEYS[:20]}
        b = start("b", limit=3)
        until(lambda: b.state.status.held_share > 0.3 and "busy: " in caplog.text)
        busy = {key for key, permit in permits.items() if permit.is_stopped}
        assert busy and busy <= a.entries.keys() and busy.isdisjoint(b.entries) and b.why_unready()
    b.await_keys()
    assert busy <= b.entries.keys() and not b.resets
    b.registration.leave()
    assert a.entries == dict.fromkeys(KEYS, [b"1"]) and a.state.status.transfers_failed == 0
    a.registration.leave()
    assert "no other member remains in the group" in caplog.text


@pytest.mark.realtime
def test_long_requests_and_websockets_end_when_their_key_stops(start):
    a = start("a", limit=10).fill(b"1")
    a.state._gate.handover_timeout = 1  # This shortens only the time of requests.
    events = []

    async def send(event):
        events.append(event)

    with concurrent.futures.ThreadPoolExecutor() as pool:
        request = pool.submit(post, a.addr, "/key-0?hang")
        assert a.hanging.wait(TIMEOUT_S)
        socket = pool.submit(
            asyncio.run, a.app({"type": "websocket", "path": "/key-1", "query_string": b"hang"}, None, send)
        )
        until(lambda: events)
        b = start("b", limit=10)
        until(lambda: b.state.status.held_share > 0)
        a.registration.set_weight(0)
        assert request.result().status == 503 and "canceled" in request.result().text
        socket.result()
    assert events[-1] == {"type": "websocket.close", "code": 1012}
    until(lambda: a.state.status.pending_share == a.state.status.held_share == 0)
    assert b.entries.keys() == set(KEYS)


async def hang(member, method, key):
    """Returns the status of a request that does not end by itself, and the time of its end."""
    events = asyncio.Queue()
    scope = {"type": "http", "method": method, "path": f"/{key.decode()}", "query_string": b"hang"}
    await member.app(scope, None, events.put)
    return events.get_nowait()["status"], time.monotonic()


@pytest.mark.extended
def test_a_request_that_may_write_gets_the_whole_limit_at_a_leaving_member(start):
    limit = 6
    a = start("a", limit=limit).fill(b"1")
    b = start("b", limit=limit).await_keys()
    methods = "GET", "HEAD", "OPTIONS", "POST", "PUT", "DELETE"

    async def main():
        requests = asyncio.gather(*(hang(b, method, min(b.entries)) for method in methods))
        await asyncio.sleep(0)
        await asyncio.to_thread(b.registration.leave)
        return await requests

    began = time.monotonic()
    results = asyncio.run(main())
    assert a.entries == dict.fromkeys(KEYS, [b"1"])
    assert [(status, (ended - began) // limit) for status, ended in results] == [(503, 0)] * 3 + [(503, 1)] * 3


@pytest.mark.extended
def test_a_leaving_member_admits_no_request_for_a_busy_key_while_it_tries_another_receiver(cluster, registry, start):
    a = start("a", limit=6).fill(b"1")
    b = start("b", limit=6).await_keys()
    Peer(cluster, registry).register(weight=0)  # This fallback receiver never answers.
    key = min(b.entries)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        with b.state.acquire(key) as permit:
            leaving = pool.submit(b.registration.leave)
            until(lambda: permit.is_stopped)
            statuses = set()
            deadline = time.monotonic() + 9  # The member tries both receivers in this time.
            while time.monotonic() < deadline:
                statuses.add(post(b.addr, f"/{key.decode()}").status)
                time.sleep(0.1)
        leaving.result()
    assert statuses == {421}
    assert a.entries == dict.fromkeys(KEYS, [b"1"])


def test_a_message_arrives_behind_a_root_path_while_the_threads_of_the_loop_are_busy(start):
    a = start("a").fill(b"1")
    events, may_return = [], threading.Event()

    async def receive():
        return {"type": "http.request", "body": chain([b"a header"], "a wrong secret")}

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


def test_many_waiting_requests_cost_no_signal(regfast, cluster, registry):
    """A wake-up for each request would fill the socket through which signals reach the event loop."""
    state = regfast.Exclusive(pack=list, install=max, drop=id, secret=SECRET)

    async def request():
        async with state.acquire("key", TIMEOUT_S):
            pass

    async def main():
        has_signal = asyncio.Event()
        asyncio.get_running_loop().add_signal_handler(signal.SIGUSR1, has_signal.set)
        requests = asyncio.gather(*(request() for _ in range(5000)))
        await asyncio.sleep(0)
        member = regfast.register(GROUP, id="a", addr="a:1", registries=registry.addr, exclusive=state)
        cluster.defer(member._abandon)
        until(lambda: state.status.held_share == 1)  # the loop is blocked meanwhile
        signal.raise_signal(signal.SIGUSR1)
        await asyncio.wait_for(asyncio.gather(requests, has_signal.wait()), TIMEOUT_S)

    asyncio.run(main())


def test_a_write_after_its_key_has_gone_does_not_come_back(start):
    a = start("a").fill(b"1")
    b = start("b").await_keys()
    until(lambda: len(a.entries) + len(b.entries) == len(KEYS))
    a.entries[next(iter(b.entries))].append(b"from a handler that was not canceled")
    b.registration.leave()
    assert a.entries == dict.fromkeys(KEYS, [b"1"])


def test_a_callback_cannot_deadlock_on_the_status(start, caplog):
    members = []
    members.append(start("a", reset=lambda *_: until(lambda: members)[0].state.status))
    until(lambda: "a callback cannot read the status" in caplog.text)


def test_a_secret_can_be_changed_and_a_wrong_one_is_reported(start, caplog):
    new = "a new secret of the tests"
    a = start("a", second_secret=new).fill(b"1")
    b = start("b", secret=new, second_secret=SECRET).await_keys()
    b.registration.leave()
    # On a slow machine, there may also be a warning about a late answer.
    assert len(a.entries) == len(KEYS) and a.state.status.messages_refused == 0 and "message_refused" not in caplog.text
    c = start("c", secret=new)
    until(lambda: c.state.status.messages_refused > 0 and "secret" in c.why_unready() and "secret" in caplog.text)
    assert len(a.entries) == len(KEYS) and not c.entries


def test_a_member_that_leaves_without_a_handover_counts_as_crashed(registry, start):
    a = start("a").fill(b"1")
    b = start("b").await_keys()
    with pytest.raises(a.regfast.StateLostError):
        a.registration._call("regfast_leave", TIMEOUT_S * 1000)
    until(lambda: b.state.status.held_share == 1)
    assert b.resets == [("crash", set(KEYS) - b.entries.keys())] and registry.members(GROUP)["a"]["state"] == "failed"


@pytest.mark.parametrize(
    "options, register, text",
    [
        ({"secret": "short"}, {}, "secret of 5 bytes, allowed 16..1024"),
        ({"secret": None, "second_secret": SECRET}, {}, "no secret; set `secret`.* to those bytes"),
        ({"second_secret": "none"}, {"token": "a" * 32}, '"none", but this member uses a token or TLS'),
        ({}, {"placement": "nginx"}, "placement 'nginx', allowed v2, crc32"),
        ({}, {"slow_start": 10}, "exclusive with slow start"),
        ({}, {"meta": {"exclusive-handover": "0"}}, "with the exclusive handover"),
        ({}, {"lease": False}, "remove lease=False"),
        ({}, {"bind": ":0"}, "bind: only for gossip"),
        ({}, {"handover": print}, "exclusive replaces handover"),
        ({"install": None}, {}, "pack needs install"),
        ({"drop": None}, {}, "install needs drop"),
        ({"map": {}}, {}, "expected a regfast.Map"),
        ({"pack": asyncio.sleep}, {}, "expected a plain function"),
    ],
)
def test_wrong_options_are_named(regfast, options, register, text):
    with pytest.raises((regfast.Error, ValueError, TypeError), match=text):
        state = regfast.Exclusive(**{"pack": list, "install": max, "drop": id, "secret": SECRET} | options)
        regfast.register(GROUP, id="a", addr="a:1", registries="127.0.0.1:1", exclusive=state, **register)


def test_a_token_without_the_grant_to_read_is_reported(regfast, cluster):
    secure = cluster.secure()
    secure.add("member", f"register:{GROUP}")
    registry = cluster.registry(*secure.options)
    member = Member(
        regfast, cluster, registry, "a", register={"ca_file": secure.ca, "token_file": secure.token_file("member")}
    )
    with pytest.raises(regfast.DeniedError, match="handover needs to watch the group"):
        member.registration.wait(TIMEOUT_S)
