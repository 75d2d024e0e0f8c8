# SPDX-License-Identifier: MIT
"""Peer streams between registries, the cluster size, and the file registry.snapshot."""

import contextlib
import json
import socket
import threading
import time

import pytest
from harness import until, until_equal

ADDR = "10.0.0.5:80"
OLD, NEW = "b2xkIGtleSBvZiAzMiBieXRlcyBmb3IgdGhlIHRlc3Q=", "bmV3IGtleSBvZiAyNCBieXRlcyBsb25n"


def await_connected(registries):
    for registry in registries:
        until(lambda: registry.info()["registries_connected"] == len(registries), f"{registry.id} has all streams")


def state(registry):
    return registry.get("/v1/status")["cluster_state"]


def size(cluster, directory, *arguments, code=0):
    result = cluster.regfast("-admin", directory / "admin.sock", "cluster-size", "-json", *arguments, code=code)
    return json.loads(result.stdout) if code == 0 else result.stderr


@pytest.mark.threads
def test_a_registry_without_allow_leases_copies_and_confirms(cluster):
    first = cluster.registry("-allow-leases")
    second = cluster.registry(join=first)
    await_connected([first, second])
    until_equal(lambda: first.try_put("web", "a", ADDR, meta={"zone": "b"}).status, 200, "a majority confirms")
    until(lambda: second.members("web") == first.members("web"), "both list the same fields")
    assert (first.info()["leases_held"], second.info()["leases_held"]) == (1, 0)
    second.kill()
    until_equal(lambda: first.try_put("web", "a", ADDR).status, 202, "nobody confirms")
    assert first.info()["peer_streams_lost"] >= 1


class Tap:
    """Forwards TCP to `target`, and records the bytes of peer streams: all in `seen`, and each direction in `streams`."""

    def __init__(self, cluster):
        self.listener = cluster.enter(socket.create_server((cluster.ip, 0)))
        self.addr = "%s:%d" % self.listener.getsockname()
        self.target, self.seen, self.streams = None, b"", []
        cluster.defer(self.listener.shutdown, socket.SHUT_RDWR)
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            try:
                client = self.listener.accept()[0]
            except OSError:
                return
            try:
                server = socket.create_connection(self.target or (self.listener.getsockname()[0], 1))
            except OSError:
                client.close()
                continue
            for ends in (client, server), (server, client):
                threading.Thread(target=self.copy, args=ends, daemon=True).start()

    def copy(self, source, sink):
        try:
            is_peer_stream = source.recv(1, socket.MSG_PEEK) == b"\xb7"
            self.streams.append(stream := bytearray())
            while data := source.recv(65536):
                stream += data * is_peer_stream
                self.seen += data * is_peer_stream
                sink.sendall(data)
            sink.shutdown(socket.SHUT_WR)
        except OSError:
            pass


@pytest.mark.parametrize("key", [None, OLD], ids=["plain", "encrypted"])
def test_streams_are_encrypted_whenever_gossip_is(cluster, key):
    options = cluster.keyring(key) if key else ()
    registries, taps = [], [Tap(cluster), Tap(cluster)]
    for tap in taps:
        registries.append(
            cluster.registry(
                "-allow-leases", "-bind-advertise", tap.addr, *options, join=registries[0] if registries else None
            )
        )
        host, port = registries[-1].gossip.rsplit(":", 1)
        tap.target = host, int(port)
    until(
        lambda: registries[0].try_put("web", "visible-name", ADDR) and "visible-name" in registries[1].members("web"),
        "the copy",
    )
    seen = taps[0].seen + taps[1].seen
    assert seen and (b"visible-name" in seen) == (not options)


def test_a_recorded_stream_is_rejected_also_after_a_restart(cluster):
    registries, taps = [], [Tap(cluster), Tap(cluster)]
    for tap in taps:
        registries.append(
            cluster.registry(
                "-allow-leases",
                "-bind-advertise",
                tap.addr,
                *cluster.keyring(OLD),
                join=registries[0] if registries else None,
            )
        )
        host, port = registries[-1].gossip.rsplit(":", 1)
        tap.target = host, int(port)
    until(lambda: registries[0].try_put("web", "a", ADDR) and "a" in registries[1].members("web"), "the copy")
    registries[0].kill()
    recorded = [bytes(stream) for tap in taps for stream in tap.streams if len(stream) > 200]
    assert len(recorded) >= 2

    def replay(registry):
        before = registry.info()
        for stream in recorded:
            with socket.create_connection(taps[1].target) as connection, contextlib.suppress(ConnectionError):
                connection.sendall(stream)
                while connection.recv(65536):
                    pass
        until(
            lambda: registry.info()["peer_streams_rejected"] >= before["peer_streams_rejected"] + len(recorded),
            "all are rejected",
        )
        assert registry.info()["peer_streams_opened"] == before["peer_streams_opened"]

    replay(registries[1])
    registries[1].kill()
    restarted = registries[1].again()
    restarted.wait_for("join_failed")  # it closes peer streams while its seed may still reply
    replay(restarted)
    assert not restarted.members("web")


def test_streams_follow_a_key_rotation(cluster):
    def start(name, key, join=None):
        keyring = cluster.dir / f"{name}.keys"
        keyring.write_text(json.dumps([key]))
        keyring.chmod(0o600)
        return cluster.registry("-allow-leases", "-keyring-file", keyring, "-data-dir", cluster.dir / name, join=join)

    first = start("a", OLD)
    second = start("b", OLD, first)
    await_connected([first, second])
    for step, key in ("install", NEW), ("use", NEW), ("remove", OLD):
        cluster.regfast("-admin", cluster.dir / "a/admin.sock", "keyring", step, "-", input=key)
    third = start("c", NEW, first)
    await_connected([first, second, third])
    first.try_put("web", "a", ADDR)
    third.await_alive("a", group="web")


def test_a_stream_without_the_key_is_rejected_and_idle_connections_lock_no_peer_out(cluster):
    first = cluster.registry(*cluster.keyring(OLD))
    host, port = first.gossip.rsplit(":", 1)
    with socket.create_connection((host, port)) as connection:
        connection.sendall(b"\xb7RP\x01" + bytes(16) + b"\x02\0\0\0\0\x0a\0")
        first.wait_for("peer_rejected addr=.* does not encrypt; give it the gossip key")
    for _ in range(100):
        cluster.enter(socket.create_connection((host, port))).send(b"\xb7")
    await_connected([first, cluster.registry(*cluster.keyring(OLD), join=first)])


def test_a_dead_registry_counts_until_the_size_is_set_and_the_size_survives_a_restart(cluster):
    data = cluster.dir / "data"
    first = cluster.registry("-allow-leases", "-data-dir", data)
    others = [cluster.registry(join=first) for _ in range(2)]
    await_connected([first, *others])
    assert size(cluster, data) == {"size": 3, "heard": 3, "connected": 3}
    assert "cluster size 2: allowed are 3" in size(cluster, data, "2", code=2)
    assert "expected the number of registries" in size(cluster, data, "two", code=2)
    for other in others:
        other.kill()
    until(lambda: state(first) == "alone", "the survivor is alone")
    first.stop()
    first = first.again()
    assert size(cluster, data) == {"size": 3, "heard": 1, "connected": 1}
    assert first.try_put("web", "a", ADDR, ttl=1).status == 202
    assert size(cluster, data, "1")["size"] == 1
    assert first.try_put("web", "a", ADDR, ttl=1).status == 200
    until(lambda: state(first) == "current", "it is current")
    first.stop()
    first.again("-cluster-size", "5")
    assert size(cluster, data)["size"] == 5


@pytest.mark.realtime
def test_a_clean_stop_lowers_the_size(cluster):
    first, *others = cluster.registries(3, "-allow-leases")
    await_connected([first, *others])
    for count, other in zip((2, 1), others):
        until(lambda: state(first) == "current", "it is current")
        other.stop()
        until(lambda: first.info()["cluster_size"] == count, "the size falls")
    assert first.try_put("web", "a", ADDR).status == 200


@pytest.mark.realtime
def test_a_registry_that_loses_its_name_does_not_lower_the_size(cluster):
    first, second = cluster.registries(2)
    await_connected([first, second])
    until(lambda: state(first) == "current", "it is current")
    twin = cluster.start(*cluster.registry_command("-registries", first.gossip, name=second.id))
    assert twin.wait(60) == 1
    assert "cluster_size size=1" not in first.log()


@pytest.mark.both_engines
def test_a_lookup_that_waited_during_a_pause_is_marked_stale(cluster, engine):
    registry = cluster.registry("-allow-leases")
    registry.try_put("web", "a", ADDR)
    registry.try_put("web", "b", ADDR, ttl=3)  # it lapses in the pause
    connections = [cluster.enter(registry.connect()) for _ in range(8)]
    with registry.paused():
        for connection in connections:
            connection.sendall(b"GET /v1/match/web/alice HTTP/1.1\r\nHost: localhost\r\n\r\n")
        time.sleep(3.3)
    for connection in connections:
        assert b"regfast-stale: 1" in connection.recv(4096)


def test_a_restart_serves_the_last_ring_as_stale_and_holds_no_lease(cluster):
    registry = cluster.registry("-allow-leases", "-data-dir", cluster.dir / "data")
    assert registry.request("GET", "/v1/groups/web").status == 503  # it may replace a registry that had members
    for name, weight in ("a", 1), ("b", 3), ("c", 0):
        registry.try_put("web", name, addr=f"10.0.0.5:8{weight}", weight=weight, placement="ketama", meta={"k": name})
    before = registry.get("/v1/groups/web")
    registry.stop()
    registry = registry.again()
    after = registry.request("GET", "/v1/groups/web")
    assert after.getheader("regfast-stale") == "1"
    assert [json.loads(after.body)[name] for name in ("digest", "members")] == [before["digest"], before["members"]]
    assert registry.info()["leases_held"] == 0
    assert registry.request("DELETE", "/v1/groups/web/members/a").status == 200
    assert registry.alive("web") == {"b"}


def test_a_delete_does_not_remove_a_gossiping_member_from_the_saved_ring(cluster):
    registry = cluster.registry("-allow-leases", "-data-dir", cluster.dir / "data")
    service = registry.service("web", "g", "10.0.0.5:80")
    registry.await_alive("g", group="web")
    registry.stop()
    service.kill()
    registry = registry.again("-cluster-size", "3")
    registry.await_alive("g", group="web")
    assert registry.request("DELETE", "/v1/groups/web/members/g").status == 202
    assert registry.alive("web") == {"g"}


def test_a_member_without_a_weight_keeps_the_default_after_a_drain_and_a_restart(cluster):
    def weight_after_put(name):
        assert registry.try_put("web", name, ADDR).status == 200
        return until(lambda: registry.members("web")[name]["weight"], f"{name} has a weight")

    registry = cluster.registry("-allow-leases", "-placement", "crc32", "-data-dir", cluster.dir / "data")
    registry.try_put("web", "go", ADDR, weight=1000)
    registry.await_alive("go", group="web")
    assert weight_after_put("a") == 10000
    registry.try_put("web", "a", ADDR, weight=0)
    registry.await_state("web", "a", "draining")
    assert weight_after_put("a") == 10000
    registry.stop()
    registry = registry.again()
    registry.await_alive("a", "go", group="web")
    assert weight_after_put("a") == 10000
