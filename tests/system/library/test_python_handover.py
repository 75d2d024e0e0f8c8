# SPDX-License-Identifier: MIT
"""Next weights and handover in the Python module."""

import asyncio
import gc
import re
import sys
import threading
import time

import pytest
from harness import TIMEOUT_S, TOP, run, until

pytestmark = pytest.mark.unsanitized

KEYS = [f"user-{number}" for number in range(300)]


@pytest.fixture
def registry(cluster):
    return cluster.registry("-allow-leases")


@pytest.fixture
def join(regfast, cluster, registry):
    """join(id, handover) returns a Registration. They are in join.members, and are dropped at the end."""

    def join(name, handover=None, lease=True, **options):
        if handover:
            options = {"handover": handover, "handover_timeout": TIMEOUT_S * 2} | options
        join.members[name] = regfast.register(
            id=name,
            group="web",
            addr=f"{name}:80",
            registries=registry.addr,
            lease=lease,
            bind=None if lease else f"{cluster.ip}:0",
            **options,
            drain=0,
        )
        return join.members[name]

    join.members = {}
    yield join
    for member in join.members.values():
        member._abandon()


@pytest.fixture
def watch(regfast, registry):
    with regfast.Client(registry.addr, background=True) as client:
        yield client.watch("web")


def await_owners(registry, *names):
    until(
        lambda: (
            {
                name
                for name, member in registry.members("web").items()
                if member.get("in_ring") and "next_weight" not in member
            }
            == set(names)
        ),
        f"{names} own keys",
    )


def test_the_next_owner_becomes_the_owner(regfast, join, watch):
    a, b = join("a"), join("b")
    until(lambda: watch.status.in_ring_count == 2)
    owners = [watch.match(key).id for key in KEYS]
    assert [watch.next_owner(key).id for key in KEYS] == owners
    b.set_next_weight(3000)
    until(lambda: [member.next_weight for member in watch.members()] == [None, 3000])
    next_owners = [watch.next_owner(key).id for key in KEYS]
    assert [watch.match(key).id for key in KEYS] == owners != next_owners
    b.set_weight(3000)
    until(lambda: [watch.match(key).id for key in KEYS] == next_owners)

    a.set_next_weight(0)
    b.set_next_weight(0)
    until(lambda: [member.next_weight for member in watch.members()] == [0, 0])
    with pytest.raises(regfast.NotFoundError):
        watch.next_owner("k")
    a.set_next_weight(None)
    until(lambda: watch.members().members[0].next_weight is None)


@pytest.mark.data_dirs
def test_the_first_pin_takes_only_its_key_from_a_member(registry, join, watch):
    join("a"), join("b")
    until(lambda: watch.status.in_ring_count == 2)
    key = next(key for key in KEYS if watch.match(key).id == "a")
    with watch.track("a") as tracker:
        tracker.wait(TIMEOUT_S)
        registry.regfast("pin", "web", key, "b")
        moves = tracker.wait(TIMEOUT_S)
        assert [each for each in KEYS if moves.lost_to(each)] == [key] and moves.lost_to(key).id == "b"
        assert (moves.gained, watch.match(key).id, watch.next_owner(key).id) == ((), "b", "b")
        registry.regfast("unpin", "web", key)
        moves = tracker.wait(TIMEOUT_S)
        assert ([each for each in KEYS if moves.gained_from(each)], moves.lost) == ([key], ())


@pytest.mark.parametrize("lease", (True, False))
def test_entries_follow_their_keys(registry, join, watch, lease):
    entries = {"a": set(KEYS), "b": set()}

    def sender(name):
        def send(transfer):
            assert transfer.addr == f"{transfer.id}:80" and 0 < transfer.timeout <= TIMEOUT_S * 2 + 1
            moving = {key for key in entries[name].copy() if key in transfer}
            entries[name] -= moving
            entries[transfer.id] |= moving
            until(lambda: transfer.id in join.members)
            join.members[transfer.id].handover_received(name)

        return send

    def is_in_place():
        return watch.status.in_ring_count and all(key in entries[watch.match(key).id] for key in KEYS)

    a = join("a", sender("a"), lease)
    await_owners(registry, "a")
    b = join("b", sender("b"), lease)
    await_owners(registry, "a", "b")
    until(is_in_place)
    before = len(entries["b"])
    assert b.handover(5000) == 0 and 0 < before < len(entries["b"])  # it receives during the call
    until(is_in_place)
    a.leave()
    assert entries == {"a": set(), "b": set(KEYS)}
    a.handover_received("b")  # ignored


def test_a_callback_that_fails_is_logged_and_called_again(registry, join, caplog):
    transfers = []

    def send(transfer):
        transfers.append(transfer)
        if len(transfers) == 1:
            raise ConnectionError("refused")
        if len(transfers) == 2:
            sys.exit()
        if len(transfers) == 3:
            a.leave()

    a = join("a", send)
    await_owners(registry, "a")
    join("b")
    await_owners(registry, "a", "b")
    assert a.handover(0) == 0
    assert [record.exc_info[0] for record in caplog.records] == [ConnectionError, SystemExit, RuntimeError]
    assert caplog.messages[0] == "the transfer to 'b' has failed"
    with pytest.raises(ValueError, match="has ended"):
        _ = "k" in transfers[0]


def test_the_time_limit_cancels_a_transfer_silently(regfast, registry, join, caplog):
    ended = threading.Event()

    def send(transfer):
        try:
            until(lambda: ("k" in transfer) is None)
        except regfast.Error as error:
            assert error.name == "ECANCELED"
            ended.set()
            raise

    a, _ = join("a", send, handover_timeout=0.5), join("b")
    await_owners(registry, "a", "b")
    assert a.handover(0) == 1
    await_owners(registry, "b")
    assert ended.wait(TIMEOUT_S)
    a.leave()
    assert not caplog.records


def test_an_asynchronous_callback_runs_in_the_loop_and_is_called_again(registry, join, caplog):
    loops, sent = [], set()

    async def send(transfer):
        loops.append(asyncio.get_running_loop())
        await asyncio.sleep(0.1)
        if len(loops) == 1:
            raise TimeoutError
        sent.update(key for key in KEYS if key in transfer)

    async def main():
        async with join("a", send) as a:
            await_owners(registry, "a")
            join("b")
            await_owners(registry, "a", "b")
            owned = {key for key in KEYS if registry.get(f"/v1/match/web/{key}")["id"] == "a"}
            for blocking in a.leave, lambda: a.handover(0):
                with pytest.raises(RuntimeError, match="would block the event loop"):
                    blocking()
        assert sent == owned and loops == [asyncio.get_running_loop()] * 2

    asyncio.run(main())
    assert [record.exc_info[0] for record in caplog.records] == [TimeoutError]


def test_the_time_limit_cancels_an_asynchronous_callback(regfast, registry, join, caplog):
    canceled = asyncio.Event()

    async def send(transfer):
        try:
            await asyncio.Future()
        finally:
            canceled.set()

    async def main():
        a, _ = join("a", send, handover_timeout=0.5), join("b")
        while not canceled.is_set():  # on a busy machine the time may be up before the call
            a.set_weight(1000)
            await asyncio.to_thread(await_owners, registry, "a", "b")
            await asyncio.to_thread(a.handover, 0)
            await asyncio.sleep(0.1)

    asyncio.run(asyncio.wait_for(main(), TIMEOUT_S))
    assert not caplog.records


def test_the_callback_may_drop_the_last_reference(registry, join):
    def send(transfer):
        join.members.pop("a", None)
        gc.collect()

    join("a", send)
    await_owners(registry, "a")
    join("b", lambda transfer: None, handover_timeout=1)
    until(lambda: registry.states("web")["a"] in ("failed", "left"))


def test_the_interpreter_may_exit_during_a_callback(regfast, registry, join):
    join("b")
    await_owners(registry, "b")
    result = run(
        sys.executable,
        "-Bc",
        f"""if True:
        import regfast, threading, time
        began = threading.Event()
        def send(transfer):
            began.set()
            while ("k" in transfer) is not None:
                time.sleep(0.01)
        a = regfast.register(id="a", group="web", addr="a:80", registries="{registry.addr}", lease=True,
                             handover=send, handover_timeout=5, drain=0)
        with regfast.Client("{registry.addr}", background=True) as client:
            watch = client.watch("web")
            a.wait(60)
            a.set_weight(1000)
            while watch.status.in_ring_count < 2:
                time.sleep(0.01)
        a.set_next_weight(0)
        began.wait()""",
    )
    assert result.stderr == ""


@pytest.fixture
def join_with(regfast, cluster):
    """join_with(token, id) returns a Registration at join_with.registry, which is secured."""

    def join_with(token, name, **options):
        member = regfast.register(
            id=name,
            group="web",
            addr=f"{name}:80",
            registries=join_with.registry.addr,
            lease=True,
            ca_file=secure.ca,
            token_file=secure.token_file(token),
            **options,
            drain=0,
        )
        cluster.defer(member._abandon)
        return member

    secure = cluster.secure()
    secure.add("no-read", "register:web")
    secure.add("small", "register:web", "read:web", "points=500")
    join_with.registry = cluster.registry(*secure.options)
    return join_with


def failure_of(member, kind, timeout):
    with pytest.raises(kind) as raised:
        member.wait(timeout)
    return str(raised.value)


def test_a_token_that_cannot_read_is_reported_and_delays_nothing(regfast, join_with):
    a = join_with("no-read", "a", handover=print, handover_timeout=TIMEOUT_S * 2)
    until(lambda: "lacks the grant read" in failure_of(a, regfast.RefusedError, TIMEOUT_S))
    await_owners(join_with.registry, "a")
    assert a.handover(500) == 1
    a.leave()


@pytest.mark.parametrize("step", ("take", "announce", "set_weight", "set_next_weight"))
def test_a_weight_above_the_quota_is_reported(regfast, join_with, step):
    if step == "announce":
        join_with("root", "b").wait(TIMEOUT_S)
    if step.startswith("set_"):
        a = join_with("small", "a", weight=100)
        until(lambda: a.state == regfast.RegistrationState.JOINED)  # it follows `wait`
        getattr(a, step)(1000)
        until(lambda: a.state == regfast.RegistrationState.JOINING)
    else:
        a = join_with("small", "a", handover=print, handover_timeout=TIMEOUT_S * 2)
    until(lambda: "exceed the quota" in failure_of(a, regfast.UnavailableError, 0))
    a.set_weight(400)
    a.wait(TIMEOUT_S)
    until(lambda: join_with.registry.members("web")["a"]["weight"] == 400)


def test_wrong_arguments(regfast, join):
    async def send(transfer):
        pass

    with pytest.raises(TypeError, match="in the event loop"):
        join("a", send)
    with pytest.raises(ValueError, match="needs handover"):
        join("a", handover_timeout=1)
    with pytest.raises(regfast.Error, match="handover is off"):
        join("a").handover(1)
    with pytest.raises(ValueError, match="allowed 0..65535"):
        join.members["a"].set_next_weight(-1)


def test_the_program_of_the_guide(regfast, cluster, registry):
    (program,) = re.findall(r"(?s)```python\n(.*?)```", (TOP / "docs/guides/cache-handover.md").read_text())
    program = program.replace("127.0.0.1:9800", registry.addr)

    def start(name, entries):
        return cluster.start(sys.executable, "-Buc", program.replace("entries = {}", f"entries = {entries}"), name)

    a = start("a", dict.fromkeys(KEYS, "value"))
    await_owners(registry, "a")
    b = start("b", {})
    await_owners(registry, "a", "b")
    moved = sum(registry.get(f"/v1/match/web/{key}")["id"] == "b" for key in KEYS)
    b.wait_for(f"{moved} entries from a")
    a.stop()
    b.wait_for(f"{len(KEYS) - moved} entries from a")


# ---- where handover meets other features ----


def acknowledge(join, name):
    """A callback that has no entries, and reports that to the receiver."""

    def send(transfer):
        until(lambda: transfer.id in join.members)
        join.members[transfer.id].handover_received(name)

    return send


def weights(registry, name):
    member = registry.members("web").get(name, {})
    return member.get("weight"), member.get("next_weight")


@pytest.mark.parametrize("lease", (True, False))
@pytest.mark.parametrize(
    "options, weight",
    [
        ({}, 1000),
        ({"weight": 10000}, 1000),
        ({"placement": "crc32", "weight": 1000}, 10000),
        ({"placement": "nginx"}, 1),
    ],
)
def test_a_joiner_announces_and_takes_the_default_weight_of_its_group(registry, join, lease, options, weight):
    join("a", lease=lease, **options)
    await_owners(registry, "a")
    b = join("b", acknowledge(join, "b"), lease, placement=options.get("placement"))
    until(lambda: weights(registry, "b") == (0, weight), "b waits for a transfer")
    b.handover_received("a")
    until(lambda: weights(registry, "b") == (weight, None))


@pytest.mark.parametrize("lease", (True, False))
def test_the_time_limit_of_a_joiner_starts_when_it_is_healthy(registry, join, lease):
    join("a", lease=lease)
    await_owners(registry, "a")
    with registry.paused():  # so that it cannot join while it is healthy
        b = join("b", acknowledge(join, "b"), lease, handover_timeout=0.05)
        b.set_healthy(False)
    until(lambda: weights(registry, "b") == (0, None))
    time.sleep(0.3)
    assert weights(registry, "b") == (0, None)
    b.set_healthy(True)
    await_owners(registry, "a", "b")


@pytest.mark.both_backends
def test_a_join_outlasts_a_restart_of_the_registry(registry, join):
    join("a", ttl=6)  # the restarted registry is stale for one TTL
    await_owners(registry, "a")
    b = join("b", acknowledge(join, "b"), ttl=6)
    until(lambda: weights(registry, "b") == (0, 1000))
    registry.kill()
    registry = registry.again()
    until(lambda: (weights(registry, "a"), weights(registry, "b")) == ((1000, None), (0, 1000)))
    b.handover_received("a")
    await_owners(registry, "a", "b")


def test_a_joiner_that_returns_first_to_a_restarted_registry_still_waits_for_its_sender(registry, join):
    registry.write("PUT", "/v1/groups/web/members/a", {"addr": "a:80", "ttl": 3600})
    b = join("b", acknowledge(join, "b"), ttl=6)
    until(lambda: weights(registry, "b") == (0, 1000))
    registry.kill()
    registry = registry.again()
    until(lambda: [member.id for member in b._sender.watch.members()] == ["b"])
    time.sleep(0.3)
    assert weights(registry, "b") == (0, 1000)
    join("a", ttl=6).wait(TIMEOUT_S)
    b.handover_received("a")
    await_owners(registry, "a", "b")


@pytest.mark.data_dirs
def test_a_member_that_an_operator_drains_waits_for_no_transfer(registry, join):
    join("a")
    await_owners(registry, "a")
    join("b", acknowledge(join, "b"))
    until(lambda: weights(registry, "b") == (0, 1000))
    registry.regfast("drain", "web", "b")
    until(lambda: not join.members["b"].handover(500))
    registry.regfast("undrain", "web", "b")
    until(lambda: weights(registry, "b") == (500, None))


def test_handover_is_off_beside_a_go_registry(regfast, cluster, registry, join):
    cluster.serf(
        "go",
        "-tag",
        "group=registry-group",
        "-tag",
        "addr=127.0.0.1:9",
        "-tag",
        "replicas=10000",
        "-join",
        registry.gossip,
    )
    registry.await_state("registry-group", "go", "alive")
    transfers = []
    for name in "ab":
        join(name, transfers.append, lease=False, placement="crc32")
        until(lambda: weights(registry, name) == (10000, None))
    with pytest.raises(regfast.Error, match="while a Go registry is in the cluster"):
        join.members["a"].set_next_weight(0)
    join.members["a"].leave()
    await_owners(registry, "b")
    history = registry.get("/v1/groups/web/history")["changes"]
    assert transfers == [] and not [
        change for change in history if change.get("after") and change["after"]["state"] == "draining"
    ]
