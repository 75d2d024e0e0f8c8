# SPDX-License-Identifier: MIT
"""A member knows what it owns: regfast_local_ownership(3) and its Python binding, on good and bad days."""

import asyncio
import contextlib
import copy
import os
import select
import threading
import time

import pytest
from harness import TIMEOUT_S, until

KEYS = [f"user-{number}" for number in range(300)]
python = pytest.mark.unsanitized


def put(registry, name, weight=1000):
    registry.put("web", name, f"{name}:80", weight=weight, ttl=3600)


def mine(watch):
    return {key for key in KEYS if watch.ownership("a", key).is_mine}


@pytest.fixture
def registry(cluster):
    return cluster.registry("-allow-leases", "-addr", cluster.ip)


@pytest.fixture
def watch(regfast, registry):
    with regfast.Client(registry.addr, background=True, heartbeat=600) as client:
        yield client.watch("web")


@python
def test_keys_that_go_and_come_back(regfast, registry, watch):
    put(registry, "a")
    until(lambda: watch.ownership("a", "k").is_mine and watch.ownership("a", "k").is_current)
    assert watch.ownership("b", "k") == regfast.Ownership(False, True, watch.match("k"))
    tracker = watch.track("a")
    moves = tracker.wait(TIMEOUT_S)
    assert (moves.lost, moves.gained, moves.is_current, moves.was_stale) == (
        (),
        (regfast.Move(None, None, 1.0),),
        True,
        False,
    )
    assert tracker.wait(0.01) is None and not select.select([tracker], [], [], 0)[0]

    put(registry, "b")
    until(lambda: watch.status.in_ring_count == 2)
    away = set(KEYS) - mine(watch)
    put(registry, "b", 0)
    until(lambda: mine(watch) == set(KEYS))
    assert select.select([tracker], [], [], TIMEOUT_S)[0]
    moves = tracker.wait(0)
    watch.close()  # a result outlives its tracker
    assert moves.lost == moves.gained and [(move.id, move.addr) for move in moves.lost] == [("b", "b:80")]
    assert away and {key for key in KEYS if moves.lost_to(key)} == away == {
        key for key in KEYS if moves.gained_from(key)
    }
    with pytest.raises(TypeError):
        copy.copy(moves)
    with pytest.raises(ValueError, match="closed"):
        tracker.wait(0)


@python
def test_iteration_ends_when_the_tracker_is_closed(regfast, registry, watch):
    async def follow():
        async with regfast.watch("web", registries=registry.addr) as web:
            assert not web.ownership("a", "k").is_mine
            tracker = web.track("a")
            put(registry, "a")
            async for moves in tracker:
                if moves.gained:
                    asyncio.get_running_loop().call_later(0.01, tracker.close)
            return mine(web)

    put(registry, "b")
    assert asyncio.run(asyncio.wait_for(follow(), TIMEOUT_S))
    for moves in watch.track("a"):
        if moves.gained:
            threading.Timer(0.01, watch.close).start()


def answers(regfast, watch):
    """The statuses of the middleware, without `accept` and with each of its values."""
    statuses = set()

    async def send(message):
        if "status" in message:
            statuses.add(message["status"])

    async def app(_scope, _receive, send):
        await send({"type": "http.response.start", "status": 200})

    for accept in None, "zone", "spread":
        middleware = regfast.ASGIMiddleware(app, watch=watch, id="a", key=lambda _: "k", accept=accept)
        asyncio.run(middleware({"type": "http"}, None, send))
    return statuses


@python
@pytest.mark.parametrize("addr", ["localhost:8081", ":8081"])
def test_a_replaced_process_has_no_keys_until_its_id_is_free(regfast, registry, watch, addr):
    with regfast.register("web", id="a", addr=addr, registries=registry.addr, lease=True, ttl=3, drain=0):
        until(lambda: mine(watch) == set(KEYS))
        assert answers(regfast, watch) == {200}
        tracker = watch.track("a")
        assert tracker.wait(TIMEOUT_S).gained

        successor = registry.cluster.leased_service([registry], "web", "a", "other:80")
        until(lambda: watch.match("k").addr == "other:80")
        assert not mine(watch) and answers(regfast, watch) == {421}
        for weight in 1000, 0:  # the successor loses keys, and gains them again
            put(registry, "b", weight)
            until(lambda: any(watch.match(key).id == "b" for key in KEYS) == bool(weight))
        moves = tracker.wait(TIMEOUT_S)
        assert all(moves.lost_to(key) for key in KEYS) and not moves.gained

        successor.stop()
        until(lambda: mine(watch) == set(KEYS))
        moves = tracker.wait(TIMEOUT_S)
        assert all(moves.gained_from(key) for key in KEYS) and not moves.lost
        assert answers(regfast, watch) == {200}


@python
@pytest.mark.parametrize("addr", ["localhost:8081", ":8081", "0.0.0.0:8081"])
def test_a_gossiping_process_has_no_keys_while_it_waits_for_its_id(regfast, cluster, registry, watch, addr):
    holder = registry.service("web", "a", "other:80")
    until(lambda: mine(watch))  # a process without a registration can compare only the id
    options = {"registries": registry.gossip, "bind": f"{cluster.ip}:0", "drain": 0, "timeout": 0}
    with regfast.register("web", id="a", addr=addr, **options):
        assert not mine(watch)
        holder.stop()
        until(lambda: mine(watch) == set(KEYS))


@python
@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_only_the_open_registrations_of_this_process_and_group_count(regfast, cluster, registry, watch):
    def register(group, addr):
        nowhere = f"{cluster.ip}:{cluster.reserve_port()}"
        return regfast.register(group, id="a", addr=addr, registries=nowhere, lease=True, drain=0, timeout=0)

    put(registry, "a")
    until(lambda: mine(watch))
    with register("db", "other:80"):
        assert mine(watch)
    with register("web", "other:80"):
        assert not mine(watch)
        with register("web", "a:80"):
            assert mine(watch)
        assert not mine(watch)
        if (child := os.fork()) == 0:
            os._exit(regfast._library.lib.regfast_is_replaced(b"web", b"a", b"a:80"))
        assert os.waitpid(child, 0)[1] == 0
    assert mine(watch)


@python
def test_misuse(regfast, registry, watch):
    for name in ("", "x" * 256):
        with pytest.raises(ValueError, match="allowed 1..255 bytes"):
            watch.track(name)
    with regfast.Client("127.0.0.1:1", background=False) as client:
        assert client.watch("web").ownership("a", "k") == regfast.Ownership(False, False, None)
        with pytest.raises(ValueError, match="background=True"):
            client.watch("web").track("a")


@python
def test_the_token_belongs_to_the_same_version_as_the_answer(regfast, cluster):
    registry = cluster.registry("-allow-leases", "-etcd", cluster.etcd().urls)
    registry.wait_for("source_state=current source=etcd")
    with regfast.Client(registry.addr, background=True) as client:
        watch, tokens = client.watch("web"), []
        tracker = watch.track("a")
        put(registry, "b")
        for weight in (1000, 0, 1000):
            put(registry, "a", weight)
            until(lambda: bool(mine(watch)) == bool(weight) and watch.ownership("a", "k").owner.fencing_token)
            tokens.append(until(lambda: watch.ownership("a", "k").owner.fencing_token))
            assert tracker.wait(TIMEOUT_S).fencing_token == tokens[-1]
        assert tokens == sorted(set(tokens))


@python
def test_a_frozen_registry_ends_the_copy_and_its_return_is_reported(regfast, registry):
    put(registry, "a")
    with regfast.Client(registry.addr, background=True, heartbeat=0.3) as client:
        watch = client.watch("web")
        tracker = watch.track("a")
        until(lambda: tracker.wait(TIMEOUT_S).is_current and mine(watch))
        with registry.paused():
            time.sleep(0.6)
            assert watch.ownership("a", "k") == regfast.Ownership(True, False, watch.match("k"))
            assert not tracker.wait(TIMEOUT_S).is_current
        moves = tracker.wait(TIMEOUT_S)
        assert moves.was_stale and not moves.lost and not moves.gained


@python
def test_pages_that_waited_in_the_socket_confirm_nothing(regfast, registry):
    """Without `background` the client reads only when asked, like a process that was paused."""
    put(registry, "a")
    with regfast.Client(registry.addr, background=False, heartbeat=0.3) as client:
        watch = client.watch("web")

        def is_current():
            client.ping()
            return watch.ownership("a", "k").is_current

        until(is_current)
        updates = watch.status.updates
        put(registry, "b")
        time.sleep(0.6)
        with registry.paused():
            with contextlib.suppress(regfast.UnavailableError):  # a slow registry has not sent the page
                watch.wait(updates, 1)
            assert not watch.ownership("a", "k").is_current


def follow(cluster, registry, **options):
    example = cluster.start(cluster.build.dir / "examples/ownership", registry.addr, "web", "a", "k", **options)
    example.wait_for("k: serve\n$")
    return example


@pytest.mark.threads
def test_a_member_that_came_and_went_during_a_pause_is_reported(cluster):
    registry = cluster.registry("-allow-leases", "-workers", "1")  # what the witness gets, the example gets too
    put(registry, "a")
    example = follow(cluster, registry)
    witness = cluster.start(cluster.build.dir / "examples/watch", registry.addr, "web", 600)
    with example.paused():
        put(registry, "b")
        witness.wait_for("b alive")
        put(registry, "b", 0)
        witness.wait_for("b draining")
    example.wait_for(r"(?s)lost to 'b'.*gained from 'b'.*k: serve\n$")


def test_a_registry_that_is_alone_does_not_make_a_copy_current(cluster):
    a, b, c = cluster.registries(3, "-profile", "local", hosts=True)
    c.service("web", "a", "a:80", "-profile", "local")
    example = follow(cluster, c, host=c.host)
    with cluster.partition(c.host):
        until(lambda: c.request("GET", "/v1/groups/web").getheader("Regfast-Stale") == "alone")
        example.wait_for("k: serve, by the last copy\n$")
        late = cluster.start(cluster.build.dir / "examples/ownership", c.addr, "web", "a", "k", host=c.host)
        late.wait_for("gained from.*\nk: serve, by the last copy")
    example.wait_for("(?s)by the last copy.*k: serve\n")
