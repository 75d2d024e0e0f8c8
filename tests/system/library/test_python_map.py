# SPDX-License-Identifier: MIT
"""The map, the tasks and the test helper of the Python module."""

import asyncio
import contextlib
import functools
import json
import signal
import sys
import threading
import time
import types
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import TIMEOUT_S, TOP, run, until
from harness.handover import post
from python_member import KEYS, Member

pytestmark = pytest.mark.unsanitized

VECTORS = json.loads((TOP / "tests/vectors/handover/map.json").read_text())


def increment(count):
    return (count or 0) + 1


@pytest.fixture
def start(regfast, cluster):
    return functools.partial(Member, regfast, cluster, cluster.registry("-allow-leases"))


@pytest.fixture
def new_map(regfast):
    pytest.importorskip("sortedcontainers")
    return lambda encode=b"%d".__mod__, decode=int, **options: regfast.Map(encode, decode, **options)


@pytest.fixture
def helper(regfast, build, monkeypatch):
    monkeypatch.setenv("REGFAST_TEST_REGISTRY", str(build.registry))
    return pytest.importorskip("regfast.testing")


@pytest.mark.data_dirs
def test_a_map_keeps_and_a_cache_drops_the_keys_of_a_plain_owner(regfast, cluster, new_map):
    registries = [cluster.registry("-allow-leases") for _ in range(2)]
    counts = new_map()
    Member(regfast, cluster, registries[0], "a", map=counts)
    cache = Member(regfast, cluster, registries[1], "a", pack=None, install=None).fill(b"cached")
    for key in KEYS:
        counts.update(key, increment)
    for registry in registries:
        registry.put("counters", "plain")
    kept = {key for key in KEYS if registries[0].get(f"/v1/match/counters/{key.decode()}")["id"] == "a"}
    until(lambda: set(counts.keys()) == set(cache.entries) == kept, "neither serves the keys of the plain member")
    assert 0 < len(kept) < len(KEYS)
    registries[0].regfast("drain", "counters", "plain")
    until(lambda: len(set(counts.keys())) == len(KEYS), "the map serves all keys again")
    assert {counts.get(key) for key in KEYS} == {1}


def test_a_map_refuses_a_large_value_that_arrives(start, new_map):
    a = start("a").fill(b"1")
    b = start("b", map=new_map(bytes, bytes)).await_keys()
    until(lambda: len(a.entries) + len(set(b.map.keys())) == len(KEYS), "each key is at one member")
    large = next(iter(a.entries))
    a.entries[large] = [bytes((16 << 20) + 1)]
    a.registration.set_weight(0)
    until(lambda: list(a.entries) == [large] and b.state.status.messages_failed > 0, "only the large value is left")
    assert len(set(b.map.keys())) == len(KEYS) - 1


def test_positions_and_ranges(regfast):
    for entry in VECTORS["entries"]:
        assert {name: f"{regfast.position(name, entry['key']):016x}" for name in ("v2", "crc32")} == entry["positions"]
    keys = regfast.Keys.of("alice", b"a\0b", "alice")
    assert "alice" in keys and "a\0b" in keys and "a" not in keys
    assert keys.ranges("v2") == [(regfast.position("v2", key),) * 2 for key in ("alice", "a\0b")]
    assert keys.ranges("crc32") == [(0, 2**64 - 1)]
    assert regfast.Keys.of().ranges("crc32") == []


class Selection(types.SimpleNamespace):
    """Stands for Keys."""

    def ranges(self, _placement):
        return [(int(first, 16), int(last, 16)) for first, last in self.vector["ranges"]]


def test_the_store_packs_and_drops_the_selections_of_the_vectors(regfast, new_map, monkeypatch):
    monkeypatch.setattr(regfast._store, "CHUNK_SIZE", 1)
    entries = {entry["key"].encode(): bytes.fromhex(entry["value"]) for entry in VECTORS["entries"]}
    store = new_map()._store
    for vector in VECTORS["selections"]:
        for key, value in entries.items():
            store.put(key, value)
        keys = Selection(vector=vector, _placement=vector["placement"])
        selected = {key.encode() for key in vector["keys"]}
        assert sorted(store.pack(keys)) == sorted((key, entries[key]) for key in selected)
        store.drop(keys)
        assert {key for key in entries if store.get(key) is None} == selected
        assert store.size == sum(len(key + entries[key]) for key in entries.keys() - selected)


def test_a_sealed_store_packs_only_the_selection(regfast, new_map):
    entries = {entry["key"].encode(): bytes.fromhex(entry["value"]) for entry in VECTORS["entries"]}
    for vector in VECTORS["selections"]:
        selected = {key.encode(): entries[key.encode()] for key in vector["keys"]}
        for stored in entries, selected:
            store = new_map()._store
            store.adopt(dict(stored), {})
            store.is_sealed = True
            assert dict(store.pack_sealed(Selection(vector=vector, _placement=vector["placement"]))) == selected


def test_a_map_names_its_misuse(regfast, new_map, monkeypatch):
    counts = new_map()
    with pytest.raises(TypeError, match="replaces pack"):
        regfast.Exclusive(map=counts, drop=id)
    regfast.Exclusive(map=counts)
    with pytest.raises(ValueError, match="another Exclusive"):
        regfast.Exclusive(map=counts)
    with pytest.raises(regfast.Error, match="has no member"):
        counts.get("key")
    with pytest.raises(ValueError, match="invalid literal"):
        counts._install(b"key", b"text")
    counts._install(b"key", b"1")
    with pytest.raises(ValueError, match="several entries"):
        counts._install(b"key", b"2")
    with pytest.raises(TypeError, match="on_due needs due"):
        new_map(on_due=max)
    with pytest.raises(TypeError, match="plain function"):
        new_map(due=float, on_due=asyncio.sleep)
    with pytest.raises(TypeError, match="encode must return bytes, not str"):
        new_map(json.dumps, json.loads)._encode_checked(b"key", [])
    monkeypatch.setitem(sys.modules, "sortedcontainers", None)
    with pytest.raises(ImportError, match="pip install sortedcontainers"):
        new_map()


def test_a_failed_update_stores_nothing(regfast, start, new_map):
    a = start("a", map=new_map(bytes, bytearray))
    a.map.update("key", lambda _: b"")
    with pytest.raises(TypeError, match="has returned None"):
        a.map.update("key", lambda value: value.append(1))
    with pytest.raises(ZeroDivisionError):
        a.map.update("key", lambda value: value.append(1) or 1 / 0)
    with pytest.raises(ValueError, match="use `pack`"):
        a.map.update("key", lambda _: bytes((16 << 20) + 1))
    with pytest.raises(ValueError, match="too long"):
        a.map.get("k" * 65265)
    with pytest.raises(RuntimeError, match="its own update"):
        a.map.update("key", lambda _: a.map.delete("key"))
    with pytest.raises(RuntimeError, match="its own update"):
        asyncio.run(a.map.aupdate("key", lambda _: a.map.adelete("key")))
    with pytest.raises(RuntimeError, match="its own update"):
        a.map.update("key", lambda _: asyncio.run(a.map.adelete("key")))
    a.state._gate.handover_timeout = 0.01
    with pytest.raises(regfast.UnavailableError, match="do not nest"):
        asyncio.run(a.map.aupdate("key", lambda _: asyncio.to_thread(a.map.delete, "key")))
    with pytest.raises(regfast.UnavailableError, match="do not nest"):
        asyncio.run(a.map.aupdate("key", lambda _: asyncio.create_task(a.map.adelete("key"))))
    with pytest.raises(RuntimeError, match="aget"):
        asyncio.run(a.map.aupdate("key", lambda _: a.map.get("key")))
    assert a.map.get("key") == b""
    a.map.delete("key")
    with pytest.raises(regfast.Error, match="is closed"):  # the permits outlast this call
        a.map.update("key", lambda _: bytes(a.registration._call("regfast_drain_and_leave", 0, TIMEOUT_S * 1000)))
    assert len(a.map) == 0


def test_a_request_that_meets_a_closed_map_fails(regfast, start, new_map):
    async def leave_and_write(scope, receive, send):
        if scope["type"] != "http":
            return
        await asyncio.to_thread(a.registration.leave, drain=0, timeout=0)
        await a.map.aupdate("key", increment)
        await a.serve(scope, receive, send)

    def app(member):
        return regfast.ASGIMiddleware(leave_and_write, exclusive=member.state, key=regfast.key_from_path)

    a = start("a", map=new_map(), app=app).await_keys()
    assert post(a.addr, "/key").status == 500
    assert len(a.map) == 0


@pytest.mark.parametrize("is_canceled_outside", [False, True])
def test_a_request_ends_if_its_key_stops_right_after_its_admission(regfast, start, new_map, is_canceled_outside):
    a = start("a", map=new_map()).await_keys()
    a.state._gate.handover_timeout = 1  # This shortens only the time of requests.
    sent = asyncio.Queue()

    def cost(_scope):
        a.registration._abandon()
        return 1

    async def app(*_):
        try:
            await asyncio.Event().wait()
        finally:
            if is_canceled_outside:
                asyncio.current_task().cancel()

    async def main():
        middleware = regfast.ASGIMiddleware(app, exclusive=a.state, key=regfast.key_from_path, cost=cost)
        request = asyncio.create_task(middleware({"type": "websocket", "path": "/key"}, None, sent.put))
        await asyncio.wait([request], timeout=TIMEOUT_S)
        assert sent.get_nowait() == {"type": "websocket.close"}
        assert request.cancelled() == request.cancelling() == is_canceled_outside

    asyncio.run(main())


CANCELED_MEMBER = """
import asyncio, os, signal, sys, anyio, regfast
registry, registry_pid, cause = sys.argv[1:]
signal.signal(signal.SIGINT, signal.default_int_handler)
values = regfast.Map(str.encode, bytes.decode)
loop_turns = 0

class Loop(asyncio.SelectorEventLoop):
    def _run_once(self):
        global loop_turns
        loop_turns += 1
        super()._run_once()

async def main():
    loop, task, scope = asyncio.get_running_loop(), asyncio.current_task(), anyio.CancelScope()
    cancel = {"task": task.cancel, "ctrl-c": lambda: signal.raise_signal(signal.SIGINT)}.get(cause, scope.cancel)
    options = {"id": "a", "addr": "127.0.0.1:1", "registries": registry, "drain": 0, "timeout": None}
    with scope:
        try:
            state = regfast.Exclusive(map=values, secret="a secret of the tests")
            async with regfast.register("web", exclusive=state, handover_timeout=60, **options):
                await values.aupdate("key", lambda _: "value")
                os.kill(int(registry_pid), signal.SIGSTOP)  # Leaving waits for the registry.
                loop.call_later(0.1, cancel)
                loop.call_later(0.6, os.kill, int(registry_pid), signal.SIGCONT)
                first_turn = loop_turns
                if cause != "scope-while-leaving":
                    cancel()
                    await asyncio.Future()
        except asyncio.CancelledError:
            print([entry.value for entry in values.remaining()], loop_turns - first_turn)
            raise

try:
    with asyncio.Runner(loop_factory=Loop) as runner:
        runner.run(main())
except (asyncio.CancelledError, KeyboardInterrupt):
    pass
"""


@pytest.mark.parametrize("cause", ["scope", "scope-while-leaving", "task", "ctrl-c"])
def test_a_canceled_block_ends_after_leaving_without_a_busy_loop(cluster, new_map, cause):
    pytest.importorskip("anyio")
    registry = cluster.registry("-allow-leases")
    cluster.defer(registry.send_signal, signal.SIGCONT)
    result = run(sys.executable, "-B", "-c", CANCELED_MEMBER, registry.addr, registry.pid, cause)
    remaining, _, loop_turns = result.stdout.partition(" ")
    assert remaining == "['value']" and int(loop_turns) < 100, result.stderr


def test_threads_and_coroutines_take_turns(start, new_map):
    a = start("a", map=new_map()).await_keys()

    async def slow_increment(count):
        await asyncio.sleep(0)
        return increment(count)

    async def main():
        stuck = [asyncio.create_task(a.map.aupdate("key", lambda _: asyncio.Event().wait())) for _ in range(2)]
        updates = asyncio.gather(
            *(a.map.aupdate("key", slow_increment) for _ in range(50)),
            *(asyncio.to_thread(a.map.update, "key", increment) for _ in range(50)),
        )
        assert await a.map.aupdate("other", slow_increment) == 1 and await a.map.aget("key") is None
        for task in reversed(stuck):
            task.cancel()
        assert sorted(await updates) == list(range(1, 101))
        await a.map.adelete("key")

    asyncio.run(main())
    assert len(a.map) == 1 and not a.map._writers._queues and not a.state._gate._users_by_handle


@pytest.mark.extended
@pytest.mark.parametrize("placement", ["v2", "crc32"])
def test_a_map_moves_in_batches(regfast, start, new_map, placement):
    options = {"register": {"placement": placement}}
    a = start("a", map=new_map(bytes, bytes), **options)
    values = {key: a.map.update(key, lambda _, key=key: key * 10_000) for key in KEYS}
    b = start("b", map=new_map(bytes, bytes), **options).await_keys()
    assert b.state.status.transfers_received > 1
    a.registration.leave()
    assert {key: b.map.get(key) for key in KEYS} == values and len(a.map) == 0
    with pytest.raises(regfast.Error, match="is closed"):
        a.map.get(KEYS[0])


def drain(start, member, new_map):
    """Returns a member that gets all keys."""
    successor = start("b", map=new_map())
    until(lambda: successor.state.status.held_share > 0)
    member.registration.set_weight(0)
    return successor


@pytest.mark.extended
def test_a_request_admits_accesses_to_its_stopped_key_and_those_keep_it(regfast, start, new_map):
    a = start("a", map=new_map())
    has_begun, may_end = threading.Event(), threading.Event()

    def change(count):
        has_begun.set()
        assert may_end.wait(TIMEOUT_S)
        return count + 1

    with ThreadPoolExecutor() as pool:
        with a.state.acquire("key"):
            b = drain(start, a, new_map)
            until(lambda: a.state.status.held_share == 0)
            a.map.update("key", increment)
            update = pool.submit(a.map.update, "key", change)
            assert has_begun.wait(TIMEOUT_S)
        with pytest.raises(regfast.MisdirectedError):
            a.map.get("key")
        with pytest.raises(regfast.UnavailableError), b.state.acquire("key", 0.3):
            pass
        may_end.set()
    assert update.result() == b.map.get("key") == 2


@pytest.mark.extended
def test_a_key_waits_for_the_thread_of_its_task(start, new_map):
    a = start("a", map=new_map())
    has_begun, is_canceled, may_end = threading.Event(), threading.Event(), threading.Event()

    def work():
        has_begun.set()
        assert may_end.wait(TIMEOUT_S)
        a.map.update("key", increment)

    async def task():
        try:
            await asyncio.to_thread(work)
        finally:
            is_canceled.set()

    running = threading.Thread(target=asyncio.run, args=[a.state.run("key", task)], daemon=True)
    running.start()
    assert has_begun.wait(TIMEOUT_S)
    b = drain(start, a, new_map)
    until(lambda: is_canceled.is_set() and b.state.status.held_share > 0.99)
    may_end.set()
    assert b.map.get("key") == 1
    a.registration.leave()
    until(lambda: not running.is_alive(), "run has returned")


def test_a_task_starts_again_until_its_run_is_canceled(regfast, start, monkeypatch, caplog):
    a = start("a", map=None)
    endings = [OSError("no feed"), TimeoutError(), OSError(), None, asyncio.CancelledError(), OSError()]
    is_waiting = asyncio.Event()
    delays = []

    async def pause(gate, seconds):
        assert not gate._users_by_handle, "the key can move"
        delays.append(seconds)

    async def task():
        if not endings:
            await fail_when_canceled()
        ending = endings.pop(0)
        if ending is not None:
            raise ending

    async def fail_when_canceled():
        is_waiting.set()
        try:
            await asyncio.Event().wait()
        finally:
            raise OSError("the progress was not saved")

    async def main():
        running = asyncio.create_task(a.state.run("key", task))
        await asyncio.wait_for(is_waiting.wait(), TIMEOUT_S)
        running.cancel()
        await asyncio.wait([running], timeout=TIMEOUT_S)
        assert running.cancelled()
        with pytest.raises(ValueError, match="too long"):
            await a.state.run("k" * 65265, task)
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(a.state.run("key", asyncio.Event().wait), 0.01)

    monkeypatch.setattr(regfast._work, "pause", pause)
    asyncio.run(main())
    assert delays == [1, 2, 4, 1, 1, 1]
    assert a.state.status.tasks_failed == 5 and "no feed" in caplog.text
    assert not a.state._gate._users_by_handle


# In the tests of timers, each value is its own due time.
PAST = 1
FUTURE = 1 << 40


def put(member, key, value):
    member.map.update(key, lambda _: value)


def test_failing_timers_keep_their_values_and_wait_longer_each_time(start, new_map, caplog):
    endings = {b"raises": lambda: 1 / 0, b"exits": sys.exit, b"forgets": lambda: None, b"stays due": lambda: PAST}
    calls = {key: [] for key in endings}

    def on_due(key, _value):
        calls[key].append(time.time())
        return endings[key]()

    a = start("a", map=new_map(due=float, on_due=on_due))
    for key in endings:
        put(a, key, PAST)
    until(lambda: all(len(times) >= 2 for times in calls.values()))
    put(a, "stays due", PAST)  # An update that keeps the due time keeps the delay too.
    until(lambda: all(len(times) >= 4 for times in calls.values()))
    for key, times in calls.items():
        assert all(times[retry + 1] - times[retry] >= 0.1 * 2**retry for retry in range(3))
        assert a.map.get(key) == PAST
    assert a.state.status.timers_failed >= 9 and "so the value stays" in caplog.text


def test_a_value_stays_until_its_due_function_succeeds(start, new_map):
    times = {1: False, 2: float("nan"), 3: "1"}
    a = start("a", map=new_map(due=times.__getitem__))
    for value in 0, 1, 2, 3:
        put(a, str(value), value)
    a.map._install(b"arrived", b"0")
    until(lambda: a.state.status.timers_failed >= 10)
    assert len(list(a.map.keys())) == 5
    times.update({0: PAST, 1: PAST, 2: FUTURE, 3: None})
    until(lambda: len(a.map) == 2)
    assert sorted(a.map.keys()) == [b"2", b"3"]


def test_timers_that_hang_delay_no_other_key(regfast, start, new_map):
    may_end = threading.Event()

    def on_due(key, _value):
        if key != b"quick":
            may_end.wait()
        return regfast.DELETE

    a = start("a", map=new_map(due=float, on_due=on_due))
    for key in KEYS[:40]:
        put(a, key, PAST)
    put(a, "quick", PAST + 1)
    until(lambda: a.map.get("quick") is None)
    may_end.set()
    until(lambda: len(a.map) == 0)
    a.registration.leave()
    until(lambda: not any(thread.name.startswith("regfast.timer") for thread in threading.enumerate()))


def test_the_timer_of_a_busy_key_fires(start, new_map):
    a = start("a", map=new_map(due=float, on_due=lambda _key, _value: 2**40))
    due = int(time.time()) + 2

    def keep_due_time(value):
        time.sleep(0.005)
        return value or due

    def write_until_fired(_):
        deadline = time.monotonic() + 60
        while a.map.update("key", keep_due_time) == due:
            assert time.monotonic() < deadline

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(write_until_fired, range(4)))


def test_a_due_value_is_hidden_and_only_writes_are_uses(regfast, start, new_map, monkeypatch):
    uses = []
    monkeypatch.setattr(regfast._gate.Access, "mark_written", lambda access: uses.append(access._key))
    a = start("a", map=new_map(due=float))
    with monkeypatch.context() as patch:
        patch.setattr(regfast._timers, "WORKERS_MAX", 0)
        put(a, "expired", PAST)
        put(a, "live", FUTURE)
        assert len(a.map) == 2 and a.map.get("expired") is None and list(a.map.keys()) == [b"live"]
    until(lambda: len(a.map) == 1)
    with pytest.raises(ZeroDivisionError):
        a.map.update("failed", lambda _: 1 / 0)
    assert a.map.update("live", lambda _: regfast.DELETE) is None
    a.map.delete("absent")
    assert uses == [b"expired", b"live", b"live", b"absent"]
    assert len(a.map) == 0 and not a.map._store._timer_queue


@pytest.mark.extended
def test_the_timer_of_a_stopped_key_fires_at_its_next_holder(start, new_map):
    a = start("a", map=new_map(due=float, on_due=lambda *_: FUTURE))
    put(a, "listed", FUTURE)
    put(a, "key", FUTURE)
    listing = a.map.keys()
    next(listing)  # An unfinished listing must not hold up the move.
    with a.state.acquire("key"):
        b = drain(start, a, functools.partial(new_map, due=float, on_due=lambda *_: FUTURE + 1))
        until(lambda: a.state.status.held_share == 0)
        put(a, "key", PAST)
        until(a.map._store.parked_timers)
        assert list(listing) == []
    until(lambda: b.map.get("key") == FUTURE + 1)
    assert b.map.get("listed") == FUTURE
    until(lambda: not a.map._store.parked_timers())


@pytest.mark.extended
def test_a_leaving_member_abandons_a_timer_and_discards_its_result(regfast, start, new_map, caplog):
    workers = []
    may_end = threading.Event()

    def on_due(_key, _value):
        workers.append(threading.current_thread())
        may_end.wait()
        return regfast.DELETE

    a = start("a", map=new_map(due=float, on_due=on_due))
    put(a, "key", PAST)
    until(lambda: workers)
    b = drain(start, a, functools.partial(new_map, due=float, on_due=lambda _key, value: FUTURE + value))
    until(lambda: a.state.status.held_share == 0)
    a.state._gate.handover_timeout = 0.01
    # This permit keeps the value here until the abandoned call has returned.
    permit = a.state._gate.duplicate(a.map._timers._permits[workers[0]])
    with ThreadPoolExecutor() as pool:
        leaving = pool.submit(a.registration.leave)
        until(lambda: "has abandoned 1 calls" in caplog.text)
        put(a, "key", PAST + 1)
        may_end.set()
        workers[0].join()
        a.state._gate.release(permit)
        leaving.result()
    until(lambda: b.map.get("key") == FUTURE + PAST + 1)
    assert len(workers) == a.state.status.timers_failed == 1


def test_the_values_of_the_last_member_remain(start, new_map):
    a = start("a", map=new_map(str.encode, int, due=lambda value: PAST if value == "0" else None))
    a.map._timers.stop(TIMEOUT_S)  # The expired value stays in memory.
    for key, value in {"unreadable": "text", "expired": "0", "deleted": "1", "kept": "2"}.items():
        put(a, key, value)
    a.map.delete("deleted")
    with pytest.raises(RuntimeError, match="has not left"):
        a.map.remaining()
    with contextlib.suppress(a.regfast.StateLostError):  # On a busy machine, its member list may be stale.
        a.registration.leave()
    for _ in range(2):
        entries = a.map.remaining()
        entry = next(entries)
        assert (entry.key, entry.value) == (b"kept", 2)
        with pytest.raises(ValueError, match="invalid literal"):
            next(entries)


@pytest.mark.extended
def test_values_are_in_doubt_if_the_group_goes_on(regfast, start, new_map):
    a = start("a", map=new_map())
    for key in KEYS:
        put(a, key, 1)
    b = start("b", map=new_map()).await_keys()
    until(lambda: len(a.map) + len(b.map) == len(KEYS))
    keys = set(a.map.keys())
    a.map._install(next(b.map.keys()), b"0")  # A sample is installed like this.
    with pytest.raises(regfast.StateLostError, match="Map.remaining"):
        a.registration.leave(drain=0, timeout=0)
    assert set(a.map.remaining()) == {regfast.RemainingEntry(key, 1, True) for key in keys}


def test_an_access_from_reset_names_its_cause(regfast, start, new_map):
    counts = new_map()
    errors = []
    may_end = threading.Event()

    def reset(_keys, _reason):
        try:
            counts.update("key", increment)
        except RuntimeError as error:
            errors.append(str(error))
        may_end.wait(TIMEOUT_S)

    a = start("a", map=counts, reset=reset, conflict=reset)
    assert "must not use the map" in until(lambda: errors)[0]
    a.state._gate.handover_timeout = 0.01
    with pytest.raises(regfast.UnavailableError, match="for `reset` or `conflict`"):
        counts.get("key")  # The library cannot tell whether `reset` waits for this thread.
    a.state._gate.handover_timeout = TIMEOUT_S
    may_end.set()
    assert counts.update("key", increment) == 1


def test_a_deletion_does_not_decode_the_value(start, new_map):
    a = start("a", map=new_map(str.encode, int))
    put(a, "key", "unreadable")
    asyncio.run(a.map.adelete("key"))
    assert len(a.map) == 0


def test_the_helper_ignores_the_environment_and_names_failures(regfast, helper, monkeypatch):
    monkeypatch.setenv("REGFAST_IO", "nonsense")
    with helper.Registry() as started, regfast.Client(started.addr, call_timeout=TIMEOUT_S) as client:
        client.groups()
    assert started._process.poll() is not None
    with pytest.raises(RuntimeError, match="has exited.*nonsense"):
        helper.Registry("-nonsense")
    monkeypatch.setenv("REGFAST_TEST_REGISTRY", "/nowhere")
    with pytest.raises(RuntimeError, match="set REGFAST_TEST_REGISTRY"):
        helper.Registry()


@pytest.mark.extended
def test_the_test_of_the_example(helper, new_map):
    run(sys.executable, "-B", TOP / "client/examples/test_counter.py")


@pytest.mark.full
@pytest.mark.parametrize("store", ["map", "scan"])
def test_the_benchmark_loses_nothing(helper, new_map, store):
    assert (
        "longest wait"
        in run(sys.executable, "-B", TOP / "bench/scripts/python_leave.py", store, "--entries", 5000).stdout
    )
