# SPDX-License-Identifier: MIT
"""WebSockets and bodies pass a router and a sidecar unchanged. Real libraries are at both ends."""

import itertools
import json
import os
import socket
import time

import pytest
from harness import run, until, until_equal
from harness.proxy import SERVERS, SOCKETS, Chain, request
from harness.rooms import import_websocket

pytestmark = pytest.mark.unsanitized

# With the header of a frame, the sizes near 1, 8 and 32 KiB fall on both sides of the size of each buffer.
SIZES = [0, 1, 200, *(kib * 1024 + offset for kib in (1, 8, 32) for offset in (-9, -8, -4, 0)), 1500, 1 << 20]
IN_TURN = [size for large in SIZES for size in (large, 1, large, large)]


@pytest.fixture(params=["plain", "tls"])
def chain(request, proxies):
    return Chain(proxies, request.param == "tls")


def counts_of(sidecar):
    return json.loads(request(sidecar.server_port, "GET", "/")[1])


def unload(sidecar, key):
    assert request(sidecar.server_port, "DELETE", f"/.regfast/state?key={key}")[0] == 204


def exchange(client, sizes):
    for size in sizes:
        message = os.urandom(size)
        client.send_binary(message)
        is_unchanged = client.recv() == message
        assert is_unchanged, f"a message of {size} bytes has changed"


def half_close(client):
    """The method of a TLS socket would also end the decryption of what is still to come."""
    socket.socket.shutdown(client.sock, socket.SHUT_WR)


def await_end(client):
    with pytest.raises((import_websocket().WebSocketConnectionClosedException, ConnectionResetError)):
        while True:
            client.recv()


def flood(sidecar, client, room):
    """Lets the server send until all buffers on the way to the client are full. Returns the number of its messages."""

    def count_once_stalled():
        before = counts_of(sidecar).get(room)
        time.sleep(0.5)
        return before if before == counts_of(sidecar).get(room) else None

    client.send("flood")
    return until(count_once_stalled, "the server stops sending")


def owner_of(chain, room):
    return chain.proxies.registry.get(f"/v1/match/rooms/{room}")["id"]


def join_pair(chain, *options):
    """Returns the id of the owner of the room "k", its sidecar, and the other sidecar."""
    sidecars = {name: chain.join(name, *options) for name in "ab"}
    owner = owner_of(chain, "k")
    return owner, sidecars.pop(owner), *sidecars.values()


def await_no_requests(*proxies):
    until_equal(lambda: [proxy.metric("open_requests") for proxy in proxies], [0] * len(proxies))


def test_messages_of_all_sizes_and_pings(chain):
    sidecar = chain.join("a")
    chain.start_router()
    client = chain.websocket()
    exchange(client, IN_TURN)
    client.ping("from the client")
    assert client.recv_data(control_frame=True) == (import_websocket().ABNF.OPCODE_PONG, b"from the client")
    client.send("ping")
    assert client.recv() == b"from the server"
    client.close()
    run("node", SERVERS / "compressing.js", chain.url("ws"), *IN_TURN, env=chain.node_env)
    assert counts_of(sidecar) == {"k": 2 * len(IN_TURN)}
    await_no_requests(chain.router, sidecar)


@pytest.mark.extended
def test_a_slow_reader_holds_its_server_back_and_misses_nothing(chain):
    sidecar = chain.join("a")
    chain.start_router()
    slow, other = chain.websocket("slow"), chain.websocket("other")
    sent = flood(sidecar, slow, "slow")
    # This would overwrite a buffer that the stalled connection had returned too early.
    exchange(other, IN_TURN)
    for number in range(1, sent + 50):
        is_unchanged = slow.recv() == bytes([number % 256]) * 100_000
        assert is_unchanged, f"message {number} has changed"


@pytest.mark.extended
def test_a_router_passes_a_half_close_on(chain, cluster):
    port = cluster.reserve_port()
    cluster.start(*SOCKETS, port)
    until(lambda: run("ss", "-Hltn", f"sport = :{port}").stdout, "the server listens")
    chain.proxies.registry.put("rooms", "a", f"127.0.0.1:{port}")
    chain.router = chain.proxies.router(*chain.outer.options * chain.has_tls).await_ready()
    client, message = chain.websocket(), os.urandom(16 << 20)
    client.send_binary(message)
    half_close(client)
    is_unchanged = client.recv() == message
    assert is_unchanged
    await_end(client)
    await_no_requests(chain.router)


@pytest.mark.extended
def test_a_half_close_ends_a_websocket_at_a_sidecar_after_its_last_message(chain):
    sidecar = chain.join("a")
    chain.start_router()
    client = chain.websocket()
    client.send_binary(bytes(4000))
    half_close(client)
    await_end(client)
    until_equal(lambda: counts_of(sidecar), {"k": 1})
    await_no_requests(chain.router, sidecar)


@pytest.mark.data_dirs
@pytest.mark.realtime
@pytest.mark.parametrize("mode", ["delay", "move", "carry"])
def test_a_move_ends_a_websocket_whatever_it_is_doing(chain, mode):
    owner, first, second = join_pair(chain, "-mode", mode)
    chain.start_router()
    neighbour = next(room for room in map(str, itertools.count()) if owner_of(chain, room) == owner)
    idle, large, stalled = chain.websocket(), chain.websocket(), chain.websocket(neighbour)
    exchange(idle, [1])
    exchange(large, [100_000])
    flood(first, stalled, neighbour)

    chain.proxies.registry.regfast("drain", "rooms", owner)
    for client in idle, large:
        await_end(client)
    await_no_requests(first)
    if mode == "move":
        for key in counts_of(first):
            unload(first, key)
    client = chain.websocket()
    exchange(client, IN_TURN)
    assert counts_of(second)["k"] == len(IN_TURN) + (2 if mode == "carry" else 0)
    await_end(stalled)


@pytest.mark.data_dirs
@pytest.mark.realtime
def test_bodies_are_repeated_after_a_refusal(chain, cluster):
    # With the key in it, a body is kept however slowly it arrives.
    key = "-key", "json=room"
    owner, first, second = join_pair(chain, *key, "-mode", "move", "-handover-timeout", "6s")
    chain.start_router(*key)
    command = "node", SERVERS / "posting.js", chain.url("http"), "k"
    count = int(run(*command, env=chain.node_env).stdout.split()[0])
    assert counts_of(first) == {"k": count}

    # The key stays at its old owner until it is unloaded. Meanwhile the new owner lets requests wait, and refuses them.
    chain.proxies.registry.regfast("drain", "rooms", owner)
    until(lambda: first.metric("stuck_keys"))
    client = cluster.start(*command, env=chain.node_env)
    until(lambda: f'response_seconds_count{{code="421"}} {count}\n' in second.status("/metrics"), "all are refused")
    unload(first, "k")
    assert client.wait() == 0, client.log()
    assert (counts_of(first), counts_of(second)) == ({}, {"k": count})
