# SPDX-License-Identifier: MIT
"""regfast.saving within the test's process: the hold of all keys during the start, the map's options, and the locks."""

import asyncio
import importlib
import json
import os
import shutil
import sys
import threading
import time
from contextlib import AsyncExitStack, closing

import pytest
from harness import TIMEOUT_S, run, until
from harness.handover import SECRET
from harness.reminders import OLD, VALUES

pytestmark = pytest.mark.unsanitized


@pytest.fixture
def saving(group):
    return importlib.import_module("regfast.saving")


@pytest.fixture
def locks(saving):
    return saving._locks


class Member:
    """The only member of its group, which therefore needs no server."""

    def __init__(self, regfast, group, placement=None, **options):
        self.map = regfast.Map(lambda value: json.dumps(value).encode(), json.loads, **options)
        self.state = regfast.Exclusive(map=self.map, secret=SECRET)
        self.should_stop = threading.Event()
        self.options = {
            "directory": group.directory,
            "should_stop": self.should_stop.is_set,
            "id": "a",
            "addr": group.addrs["a"],
            "registries": group.registry.addr,
            "exclusive": self.state,
            "placement": placement,
            "drain": 0,
        }
        self.registration = regfast.saving.register("reminders", **self.options)


def run_async(coroutine):
    asyncio.run(asyncio.wait_for(coroutine, TIMEOUT_S))


@pytest.fixture
def pause_before_retiring(saving, monkeypatch):
    """The member then has its keys and the values, so only the hold keeps it from serving. Returns two events."""
    has_paused, may_resume = threading.Event(), threading.Event()
    retire = saving._saver.Saver._retire_files

    def pause(*arguments):
        has_paused.set()
        assert may_resume.wait(TIMEOUT_S)
        retire(*arguments)

    monkeypatch.setattr(saving._saver.Saver, "_retire_files", pause)
    return has_paused, may_resume


def test_threads_coroutines_and_tasks_wait_until_the_files_are_retired(regfast, group, pause_before_retiring):
    has_paused, may_resume = pause_before_retiring
    group.write("1.map", VALUES)
    a = Member(regfast, group)
    seen_by_task = []

    async def task():
        seen_by_task.append(await a.map.aget("key-2"))
        await asyncio.Future()

    async def main():
        async with AsyncExitStack() as stack:
            running = asyncio.create_task(a.state.run("key-2", task))
            starting = asyncio.create_task(stack.enter_async_context(a.registration))
            await asyncio.sleep(0)
            reads = [asyncio.create_task(read) for read in (a.map.aget("key-0"), asyncio.to_thread(a.map.get, "key-1"))]
            await asyncio.to_thread(has_paused.wait, TIMEOUT_S)
            with pytest.raises(regfast.UnavailableError, match="has not arrived.*the member is restoring"):
                async with a.state.acquire("key-3", timeout=1):
                    pass
            for call in a.state.check_ready, lambda: list(a.map.keys()):
                with pytest.raises(regfast.Error, match="the member is restoring") as raised:
                    call()
                assert raised.value.name == "REGFAST_ENOTREADY"
            assert not seen_by_task and not any(read.done() for read in reads)

            may_resume.set()
            await starting
            assert await asyncio.gather(*reads) == [OLD, OLD]
            await asyncio.to_thread(until, lambda: seen_by_task == [OLD])
            a.state.check_ready()
            assert len(list(a.map.keys())) == len(VALUES)
        await running

    run_async(main())
    assert group.saved() == VALUES


def test_a_request_without_a_key_passes_and_a_stop_ends_the_others(regfast, group, locks):
    a = Member(regfast, group)

    async def answer(_scope, _receive, send):
        await send({"type": "http.response.start", "status": 200})
        await send({"type": "http.response.body"})

    app = regfast.ASGIMiddleware(answer, exclusive=a.state, key=regfast.key_from_path)

    async def status_of(path):
        sent = asyncio.Queue()
        await app({"type": "http", "method": "GET", "path": path, "headers": []}, asyncio.Future, sent.put)
        return sent.get_nowait()["status"]

    async def start():
        async with a.registration as registration:
            return registration

    async def main():
        starting = asyncio.create_task(start())
        await asyncio.sleep(0)
        waiting = [asyncio.create_task(status_of("/key")), asyncio.create_task(asyncio.to_thread(a.map.get, "key"))]
        running = asyncio.create_task(a.state.run("key", asyncio.Future))
        assert await status_of("/") == 200
        await asyncio.sleep(0.2)
        assert not any(task.done() for task in (starting, running, *waiting))
        a.should_stop.set()
        assert await starting is None and await waiting[0] == 421
        with pytest.raises(regfast.Error, match="the map is closed"):
            await waiting[1]
        await running

    with closing(locks.Locks(group.directory)) as other:
        assert other.take(locks.MEMBER)
        run_async(main())


def test_marking_fails_for_a_key_that_is_not_served(regfast, group, saving, monkeypatch):
    a = Member(regfast, group)
    marks = []
    monkeypatch.setattr(regfast._gate, "unchecked_mark_written", marks.append)

    async def main():
        async with a.registration as registration:
            await a.map.aget("key")
            assert a.state._gate.mark_all_written([b"a", b"b"]) and len(marks) == 2
            group.cluster.leased_service([group.registry], "reminders", "other", "127.0.0.1:1")
            registration.set_weight(0)
            await asyncio.to_thread(until, lambda: a.state.status.held_share == 0)
            assert not a.state._gate.mark_all_written([b"a", b"b"]) and len(marks) == 2

    with pytest.raises(regfast.StateLostError, match="regfast.saving saves"):  # The other member takes no values.
        run_async(main())


@pytest.mark.parametrize("placement", ["v2", "crc32"])
def test_restored_values_keep_their_expiry(regfast, group, saving, placement):
    """Only the value `soon` expires while the member runs."""
    now = time.time()
    values = {"never": {"due": None}, "later": {"due": now + 3600}, "past": {"due": 1}, "soon": {"due": now + 3}}
    group.write("1.map", values)
    a = Member(regfast, group, placement, due=lambda value: value["due"])

    async def main():
        async with a.registration:
            assert await a.map.aget("past") is None
            await asyncio.to_thread(until, lambda: len(a.map) == 2)
            assert a.map._store.size == sum(len(key) + len(value) for key, value in a.map._store._values.items())

    run_async(main())
    assert group.saved() == {key: values[key] for key in ("never", "later")}


def test_adopted_values_replace_no_stored_ones(regfast, saving):
    store, timer = regfast._store.Store(), regfast._store.Timer
    first, second = (regfast._store.Schedule(due, due) for due in (1, 2))
    store.put(b"newer", b"2")
    store.put(b"own", b"2", second)
    store.adopt({b"newer": b"1", b"saved": b"1"}, {key: timer(first, key) for key in (b"newer", b"saved")})
    keys = regfast.Keys.of("newer", "own", "saved")
    assert dict(store.pack(keys)) == {b"newer": b"2", b"own": b"2", b"saved": b"1"}
    assert [store.pop_timer(2) for _ in range(3)] == [timer(first, b"saved"), timer(second, b"own"), None]


def test_misuse_is_named_before_anything_changes(regfast, group, saving):
    a = Member(regfast, group)

    async def start(**changes):
        async with saving.register("reminders", **a.options | changes):
            pass

    async def main():
        with pytest.raises(TypeError, match="only a map can be saved"):
            await start(exclusive=regfast.Exclusive())
        with pytest.raises(TypeError, match="should_stop False: expected a function"):
            await start(should_stop=False)
        async with a.registration:
            with pytest.raises(ValueError, match="it has been used for a registration"):
                await start()
            assert await a.map.aget("key") is None

    run_async(main())


def test_a_refused_start_can_be_caught_like_any_error(regfast, group, saving):
    group.write("1.map", VALUES, in_doubt=True)

    async def main():
        with pytest.raises(RuntimeError, match="has values in doubt") as raised:
            async with Member(regfast, group).registration:
                pass
        assert isinstance(raised.value, saving.StartError)

    run_async(main())


# ---- the locks ----


def test_a_member_keeps_its_locks_when_it_copies_its_directory(regfast, group, saving, tmp_path):
    async def main():
        async with Member(regfast, group).registration:
            shutil.copytree(group.directory, tmp_path / "backup")
            program = "import fcntl; fcntl.lockf(open('lock', 'a'), fcntl.LOCK_EX | fcntl.LOCK_NB, 1)"
            assert "BlockingIOError" in run(sys.executable, "-c", program, cwd=group.directory, code=1).stderr

    run_async(main())


def test_a_forked_child_neither_keeps_nor_releases_the_locks(group, locks):
    parent, other = locks.Locks(group.directory), locks.Locks(group.directory)
    assert parent.take(locks.MEMBER)
    (started, starts), (ends, end) = os.pipe(), os.pipe()
    child = os.fork()
    if child == 0:
        os.write(starts, b"x")
        os.read(ends, 1)
        os._exit(0)
    try:
        os.read(started, 1)
        assert other.is_held_by_others(locks.MEMBER)
        parent.close()
        assert other.take(locks.MEMBER)
    finally:
        os.write(end, b"x")
        os.waitpid(child, 0)
        other.close()
        for descriptor in started, starts, ends, end:
            os.close(descriptor)
