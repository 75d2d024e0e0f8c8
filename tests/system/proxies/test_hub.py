# SPDX-License-Identifier: MIT
"""client/examples/hub.js without a proxy. test_proxies.py restarts it behind each."""

import contextlib
import json
import socket

import pytest
from harness import TIMEOUT_S, need, run, until
from harness.rooms import HUB, NODE_ENV, ROOMS, Visitors, import_websocket, path_of

MOVED, TRY_LATER, INVALID = 1012, 1013, 1008


class Hubs:
    """Hubs with leases at the last registry."""

    def __init__(self, cluster, *registries):
        need("node")
        if run("node", "-e", "require('ws')", env=NODE_ENV, code=None).returncode:
            pytest.skip("the package ws is not installed")
        self.cluster, self.registries, self.ports = cluster, registries, {}

    def start(self, name):
        self.ports[name] = self.cluster.reserve_port()
        secure = self.registries[0].secure
        urls = [f"{'https' if secure else 'http'}://{registry.addr}" for registry in self.registries]
        env = NODE_ENV | (secure.variables() | {"NODE_EXTRA_CA_CERTS": secure.ca} if secure else {})
        self.cluster.start("node", HUB, "rooms", name, self.ports[name], *urls, name=name, env=env)
        until(lambda: run("ss", "-Hltn", f"sport = :{self.ports[name]}").stdout, f"{name} listens")
        self.write("PUT", name, {"addr": f"127.0.0.1:{self.ports[name]}", "ttl": 600})

    def write(self, method, name, body=None):
        assert self.registries[-1].request(method, f"/v1/groups/rooms/members/{name}", body).status == 200

    def owners(self, rooms=ROOMS):
        reply = self.registries[-1].request("POST", "/v1/match/rooms", {"keys": rooms})
        if reply.status != 200:
            raise ConnectionError(reply.body)
        return dict(zip(rooms, (owner["id"] for owner in json.loads(reply.body)["owners"])))

    def connect(self, name):
        return socket.create_connection(("127.0.0.1", self.ports[name]), TIMEOUT_S)

    def visit(self, rooms=ROOMS):
        visitors = Visitors(self.cluster, lambda room: self.connect(self.owners([room])[room]), rooms)
        until(lambda: visitors.hubs == self.owners(rooms), "all sockets are at their owners")
        return visitors

    def open(self, name, path, **options):
        connection = self.cluster.enter(self.connect(name))
        return import_websocket().create_connection("ws://hub" + path, socket=connection, **options)

    def verdict(self, name, path):
        """The hub's first message, or its close code. A busy machine can make the hub's own lookup time out."""

        def attempt():
            data = self.open(name, path).recv_data()[1]
            verdict = json.loads(data) if data.startswith(b"{") else int.from_bytes(data, "big")
            return verdict != TRY_LATER and verdict

        return until(attempt)


def start_registry(cluster, *options):
    return cluster.registry("-workers", "1", "-data-dir", cluster.dir / "data", *options)


def test_sockets_follow_their_rooms(cluster):
    hubs = Hubs(cluster, start_registry(cluster, "-allow-leases"))
    hubs.start("a")
    rooms = [f"{i:\1<64}" for i in range(300)]  # more than one request can have
    visitors = hubs.visit(rooms)
    hubs.start("b")
    until(lambda: visitors.hubs == hubs.owners(rooms), "the rooms of b have moved")
    assert MOVED in visitors.codes
    hubs.write("DELETE", "a")
    until(lambda: visitors.hubs == dict.fromkeys(rooms, "b"), "all rooms have moved")


def test_each_new_socket_is_checked_with_a_token(cluster):
    hubs = Hubs(cluster, start_registry(cluster, *cluster.secure().options))
    hubs.start("a")
    hubs.start("b")
    for room, owner in hubs.owners(ROOMS[:10]).items():
        for name in "ab":
            assert hubs.verdict(name, path_of(room)) == ({"hub": name} if name == owner else MOVED)
    for path in "/", "/?room=", "/?room=%FF", path_of("k" * 65):
        assert hubs.verdict("a", path) == INVALID
    for name in "ab":
        hubs.write("DELETE", name)
    # A registry that was starved of CPU does not confirm for a minute that the group is empty.
    assert int.from_bytes(hubs.open("a", "/?room=a").recv_data()[1], "big") in (MOVED, TRY_LATER)


def test_a_hub_refuses_a_socket_for_another_member(cluster):
    hubs = Hubs(cluster, start_registry(cluster, "-allow-leases"))
    hubs.start("a!")
    assert hubs.open("a!", "/?room=a", header={"Regfast-Member": "rooms/a%21"}).status == 101
    with pytest.raises(import_websocket().WebSocketBadStatusException) as refusal:
        hubs.open("a!", "/?room=a", header={"Regfast-Member": "games/a%21"})
    assert (refusal.value.status_code, refusal.value.resp_headers["regfast-misdirected"]) == (421, "1")


@pytest.mark.full
def test_messages_stay_in_their_room_and_a_silent_client_is_dropped(cluster):
    hubs = Hubs(cluster, start_registry(cluster, "-allow-leases"))
    hubs.start("a")
    visitors = hubs.visit(["one", "two"])
    silent = hubs.open("a", "/?room=one")
    silent.send("before the greeting")
    until(lambda: {"text": "before the greeting"} in visitors.inbox["one"])
    with contextlib.suppress(ConnectionResetError):
        while silent.sock.recv(4096):  # it answers no ping
            pass
    until(lambda: len(visitors.inbox["two"]) >= 3)
    assert visitors.inbox["two"][:3] == [{"heartbeat": True}] * 3 and visitors.codes == []


@pytest.mark.full
@pytest.mark.realtime
def test_a_hub_outlasts_one_frozen_registry_and_keeps_its_rooms_without_any(cluster):
    registries = cluster.registries(3, "-workers", "1", "-allow-leases")
    hubs = Hubs(cluster, *registries)
    hubs.start("a")
    visitors = hubs.visit()
    for number, frozen in enumerate(registries):  # one of them is the one that the hubs follow
        hubs.registries = [registry for registry in registries if registry is not frozen]
        with frozen.paused():
            hubs.start(f"b{number}")
            until(lambda: visitors.hubs == hubs.owners(), "the rooms have moved")
        until(lambda: f"b{number}" in frozen.alive("rooms") and frozen.request("GET", "/readyz").status == 200)
    assert set(visitors.codes) == {MOVED}

    with contextlib.ExitStack() as pauses:
        for registry in registries:
            pauses.enter_context(registry.paused())
        room, hub = next(iter(visitors.hubs.items()))
        heartbeats = len(visitors.inbox[room])
        until(lambda: len(visitors.inbox[room]) >= heartbeats + 4, "15 s have passed")
        assert len(visitors.hubs) == len(ROOMS) and TRY_LATER not in visitors.codes
        assert json.loads(hubs.open(hub, path_of(room)).recv_data()[1]) == {"hub": hub}
        assert hubs.open("a", "/?room=unknown").recv_data()[1] == TRY_LATER.to_bytes(2, "big")
    until(
        lambda: len(visitors.hubs) == len(ROOMS) and visitors.hubs == hubs.owners(), "the sockets are at their owners"
    )
