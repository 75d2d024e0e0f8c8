# SPDX-License-Identifier: MIT
"""The Python module, against a registry with services that come and go."""

import asyncio
import collections
import contextlib
import ctypes
import dis
import functools
import gc
import importlib
import inspect
import itertools
import os
import pickle
import pkgutil
import re
import signal
import sys
import threading
import time
import traceback
import weakref
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from harness import TIMEOUT_S, TOP, run, until

pytestmark = [pytest.mark.unsanitized, pytest.mark.filterwarnings("ignore:.*use of fork:DeprecationWarning")]
quick = pytest.mark.quick

MODULE = TOP / "client/python"
NOBODY = "127.0.0.1:1"
KEYS = [f"user-{number}" for number in range(3000)]


@pytest.fixture
def registry(cluster):
    registry = cluster.registry("-addr", cluster.ip, warm=True)
    registry.await_alive(registry.id)
    return registry


@pytest.fixture
def services(registry):
    return {f"web-{n}": registry.service("web", f"web-{n}", f"10.0.0.{n}:80") for n in (1, 2, 3)}


@pytest.fixture
def client(regfast, registry):
    with regfast.Client(registry.addr, call_timeout=20, background=False) as client:
        yield client


def ids(owners):
    return {owner.id for owner in owners}


def test_a_member_with_a_key_joins_a_cluster_without_one_in_the_first_step(regfast, registry, cluster):
    options = {
        "id": "a",
        "group": "web",
        "addr": "a:80",
        "registries": registry.gossip,
        "bind": f"{cluster.ip}:0",
        "encrypt": "A" * 22 + "==",
    }
    with pytest.raises(regfast.Error, match="expected accept, send or require"):
        regfast.register(**options, gossip_encryption="yes", drain=0)
    with regfast.register(**options, gossip_encryption="accept", drain=0):
        registry.await_alive("a", group="web")


def in_threads(function):
    with ThreadPoolExecutor(4) as pool:
        return [future.result() for future in [pool.submit(function) for _ in range(4)]]


def in_child(body):
    """The exit code of a child process that runs `body`: 1 after an exception, -SIGALRM if it hangs."""
    child = os.fork()
    if child == 0:
        try:
            signal.signal(signal.SIGALRM, signal.SIG_DFL)
            signal.alarm(TIMEOUT_S)
            body()
            os._exit(0)
        except BaseException:
            traceback.print_exc()
        finally:
            os._exit(1)
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])


# ---- Lookups ----


@quick
def test_all_calls(regfast, registry, services, client):
    owner = client.match("web", "alice")
    assert owner.id in services and owner.addr == f"10.0.0.{owner.id[-1]}:80"
    assert client.last_registry == registry.addr
    assert client.match("web", b"alice") == owner
    assert client.match("web", b"\0\xff").id in services and client.match("web", b"").id in services

    owners = client.match_many("web", KEYS)
    assert len(owners) == len(KEYS) and ids(owners) == set(services)
    assert owners[7] == client.match("web", "user-7")
    assert client.match_many("web", []) == []

    two = client.owners("web", "alice", 2)
    assert two[0] == owner and len(ids(two)) == 2
    assert len(client.owners("web", "alice", 10)) == 3

    members = client.members("web")
    assert [member.id for member in members] == ["web-1", "web-2", "web-3"]
    assert (members.members[1].addr, members.members[1].weight) == ("10.0.0.2:80", 1000)
    assert members.members[1].state is regfast.MemberState.ALIVE
    assert members.version == owner.version

    groups = {group.name: group for group in client.groups()}
    assert set(groups) == {"web", "registry-group"}
    assert (groups["web"].members_count, groups["web"].in_ring_count, groups["web"].digest) == (3, 3, members.digest)

    info = client.info()
    assert info["placement"] == "v2" and isinstance(info["connections_open"], int)
    assert client.ping() > 0

    services["web-2"].send_signal(signal.SIGTERM)
    until(lambda: client.members("web").members[1].state is regfast.MemberState.LEFT)
    assert "web-2" not in ids(client.match_many("web", KEYS))
    for found in in_threads(lambda: ids(client.match("web", key) for key in KEYS[:50])):
        assert found <= {"web-1", "web-3"}


@quick
def test_tries_the_next_registry(regfast, registry):
    with regfast.Client(f"{NOBODY},{registry.addr}", call_timeout=20, in_order=True, discover=True) as client:
        assert client.ping() > 0 and client.last_registry == registry.addr


# ---- Watches ----


def test_watch_in_the_background(regfast, registry, services):
    keys = KEYS[:1000]
    with (
        regfast.Client(registry.addr, call_timeout=20, background=True, heartbeat=1) as client,
        client.watch("web") as watch,
    ):
        status = watch.wait(timeout=TIMEOUT_S)
        until(lambda: watch.status.state is regfast.WatchState.LIVE)
        assert (status.members_count, status.in_ring_count, status.registry) == (3, 3, registry.addr)
        assert watch.members() == client.members("web") and status.digest == watch.members().digest
        for key in (*keys, b"", b"\0\xff"):
            assert watch.match(key) == client.match("web", key)
        assert watch.match_many(keys) == client.match_many("web", keys)
        assert watch.owners("alice", 5) == client.owners("web", "alice", 5)
        with pytest.raises(regfast.UnavailableError):
            watch.wait(status.updates, timeout=0.1)

        services["web-2"].stop()
        while "web-2" in ids(watch.match_many(keys)):
            status = watch.wait(status.updates, timeout=TIMEOUT_S)
        assert watch.status.in_ring_count == 2

        registry.stop()
        until(lambda: watch.status.state is regfast.WatchState.STALE)
        assert watch.match("alice").id in ("web-1", "web-3")
        assert in_threads(lambda: ids(watch.match_many(keys))) == [{"web-1", "web-3"}] * 4
    for use in (lambda: watch.match("alice"), lambda: watch.status, watch.members):
        with pytest.raises(ValueError, match="closed"):
            use()
    watch.close()


@quick
def test_closing_ends_the_threads_that_wait(regfast, registry, services):
    def wait(watch, updates):
        while True:
            updates = watch.wait(updates, timeout=TIMEOUT_S).updates

    client = regfast.Client(registry.addr, call_timeout=20, background=True)
    watches = [client.watch("web"), client.watch("web")]
    with ThreadPoolExecutor(4) as pool:
        waits = [pool.submit(wait, watch, watch.wait(timeout=TIMEOUT_S).updates) for watch in watches * 2]
        watches[0].close()
        waits[0].exception()
        client.close()
    assert all(isinstance(wait.exception(), ValueError) for wait in waits)
    assert {str(wait.exception()) for wait in waits} >= {"the watch is closed", "the client is closed"}


@quick
def test_watch_driven_by_calls(regfast, client):
    watch = client.watch("nobody")
    with pytest.raises(regfast.Error) as raised:
        watch.match("alice")
    assert raised.value.name == "REGFAST_ENOTREADY"
    watch.wait(timeout=TIMEOUT_S)
    with pytest.raises(regfast.NotFoundError):
        watch.match("alice")
    with pytest.raises(regfast.Error):
        client.watch("g" * 256)
    client.close()
    with pytest.raises(ValueError, match="closed"):
        watch.match("alice")


# ---- Registration ----


@pytest.fixture
def registration(regfast, cluster):
    return lambda registries, name="py-1": regfast.register(
        id=name, group="web", addr="10.0.0.1:80", registries=registries, bind=f"{cluster.ip}:0", drain=0, timeout=0
    )


@pytest.mark.parametrize("seed", ["addr", "gossip"])
def test_is_a_member_until_it_leaves(regfast, registry, client, registration, seed):
    def await_state(state):
        registry.await_state("web", "py-1", state.name.lower())
        assert client.members("web").members[0].state is state

    with registration(getattr(registry, seed)) as member:
        member.wait(TIMEOUT_S)
        assert member.addr == "10.0.0.1:80" and member.state is regfast.RegistrationState.JOINED
        await_state(regfast.MemberState.ALIVE)
        member.set_weight(0)
        await_state(regfast.MemberState.DRAINING)
    await_state(regfast.MemberState.LEFT)
    with pytest.raises(ValueError, match="the registration is closed"):
        member.wait()


@quick
def test_drains(registry, registration):
    member = registration(registry.addr)
    member.wait(TIMEOUT_S)
    began = time.monotonic()
    member.leave(drain=0.5)
    assert time.monotonic() - began >= 0.5
    registry.await_state("web", "py-1", "left")


@quick
def test_metadata_and_a_failed_check_reach_lists_and_watches(regfast, registry):
    options = {"id": "a", "group": "web", "addr": "10.0.0.1:80", "registries": registry.gossip}
    with pytest.raises(regfast.Error, match="key 'a=b'"):
        regfast.register(**options, meta={"a=b": ""}, drain=0)
    with (
        regfast.register(**options, meta={"zone": "é", "a": ""}, drain=0) as member,
        regfast.Client(registry.addr, background=True) as client,
        client.watch("web") as watch,
    ):
        assert client.last_cluster_state is regfast.ClusterState.UNAVAILABLE
        member.wait(timeout=TIMEOUT_S)
        member.set_healthy(False, "disk full")
        watch.wait(timeout=TIMEOUT_S)
        [copied] = until(lambda: [m for m in watch.members() if m.output], "the watch has the output")
        [listed] = client.members("web")
        assert (listed.meta, listed.output) == ({"a": "", "zone": "é"}, "disk full")
        assert (listed.source, listed.reason) == (regfast.Source.GOSSIP, regfast.Reason.CHECK_FAILED)
        assert {listed} == {copied} and listed.since == copied.since == pytest.approx(time.time(), abs=3 * TIMEOUT_S)
        assert client.last_cluster_state is regfast.ClusterState.CURRENT


@quick
def test_says_why_it_has_not_joined(regfast, registration):
    with registration(NOBODY) as member:
        with pytest.raises(regfast.UnavailableError, match=f"{NOBODY}: Connection refused"):
            member.wait(timeout=1)
        assert member.state is regfast.RegistrationState.JOINING
    with pytest.raises(regfast.Error, match="only printable"):
        registration(NOBODY, "no\ttab")
    with pytest.raises(ValueError, match="weight 65536"):
        regfast.register(id="a", group="web", addr=":80", registries=":1", weight=65536, drain=0)


# ---- regfast.register and regfast.watch ----


def has_threads():
    return any(thread.name.startswith("regfast.") for thread in threading.enumerate())


def in_event_loop(test):
    @functools.wraps(test)
    def run_test(**fixtures):
        asyncio.run(asyncio.wait_for(test(**fixtures), 2 * TIMEOUT_S))
        until(lambda: not has_threads())

    return run_test


@pytest.fixture
def register(regfast, cluster, registry):
    return lambda name, **options: regfast.register(
        "web",
        id=name,
        addr=f"{name}:80",
        bind=f"{cluster.ip}:0",
        **{"registries": registry.gossip, "drain": 0} | options,
    )


@pytest.fixture
def watch_web(regfast, registry):
    return lambda: regfast.watch("web", registries=registry.addr, heartbeat=0.5)


async def next_change(changes):
    """Skips changes of `is_stale` alone, which a busy machine causes."""
    while True:
        change = await anext(changes)
        if change.joined or change.changed or change.gone:
            return change


@in_event_loop
async def test_a_cancelled_member_drains_while_the_loop_runs(regfast, register, watch_web):
    async def serve():
        async with register("a", weight=7, drain=3):
            has_joined.set()
            await asyncio.Future()

    async with watch_web() as web:
        has_joined, task = asyncio.Event(), asyncio.create_task(serve())
        assert (await next_change(web)).joined == (
            regfast.Member("a", "a:80", 7, regfast.MemberState.ALIVE, regfast.Health.HEALTHY, True),
        )
        await has_joined.wait()
        task.cancel()
        assert (await next_change(web)).changed[0].state is regfast.MemberState.DRAINING
        task.cancel()
        while not (await next_change(web)).gone:
            pass
        assert web.members().members[0].state is regfast.MemberState.LEFT


@in_event_loop
async def test_a_slow_consumer_gets_one_difference_after_a_cancelled_wait(regfast, register, watch_web):
    async with watch_web() as web:
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(next_change(web), 0.1)
        with pytest.raises(KeyError), register("a") as registration:
            for weight in (1, 2, 3):
                registration.set_weight(weight)
                until(lambda: [member.weight for member in web.members()] == [weight])
            assert [member.weight for member in (await next_change(web)).joined] == [3]
            for is_healthy, health in ((False, "UNHEALTHY"), (True, "HEALTHY")):
                registration.set_healthy(is_healthy)
                change = await next_change(web)
                (member,) = change.changed
                assert (member.state.name, member.health.name, member.in_ring) == ("ALIVE", health, True)
                assert change.members.panic == (not is_healthy)
            raise KeyError
        until(lambda: web.members().members[0].state is regfast.MemberState.LEFT)


@quick
def test_a_lease_needs_a_registry_that_allows_it(regfast, registry):
    options = {"id": "a", "addr": "127.0.0.1:1", "registries": registry.addr}
    with pytest.raises(ValueError, match="lease=True"), regfast.register("web", ttl=5, **options):
        pass
    with pytest.raises(regfast.DeniedError, match="-allow-leases"), regfast.register("web", lease=True, **options):
        pass


@quick
@pytest.mark.both_backends
def test_a_lease_follows_its_registration_and_ends_with_its_process(regfast, cluster):
    registry = cluster.registry("-allow-leases")
    options = {"id": "a", "addr": "127.0.0.1:1", "registries": f"{NOBODY},{registry.addr}", "lease": True, "ttl": 600}
    with regfast.register("web", drain=0, **options) as registration:
        assert registration.state is regfast.RegistrationState.JOINED
        registration.set_weight(0)
        registry.await_state("web", "a", "draining")
    assert registry.members("web")["a"]["reason"] == "stopped"

    reader, writer = os.pipe()

    def exit_before_a_worker():
        registration = regfast.register(group="web", **options, drain=0)
        registration.wait(TIMEOUT_S)
        if os.fork() == 0:
            os.close(writer)
            os.read(reader, 1)
        os._exit(0)

    with open(reader), open(writer, "w"):
        assert in_child(exit_before_a_worker) == 0
        until(lambda: registry.members("web")["a"]["reason"] == "crashed", "the worker does not hold the lease")


@pytest.mark.both_backends
def test_a_lease_sends_each_new_output_of_an_unhealthy_member(regfast, cluster):
    registry = cluster.registry("-allow-leases")
    with regfast.register(
        "web", id="a", addr=NOBODY, registries=registry.addr, lease=True, ttl=600, drain=0
    ) as registration:
        for outputs in ["disk full"], ["no database"], [""], [f"error {number}" for number in range(100)]:
            for output in outputs:
                registration.set_healthy(False, output)
            until(lambda: registry.members("web")["a"].get("output", "") == output, f"the output is {output!r}")


@pytest.mark.both_backends
def test_changes_in_quick_succession_keep_the_connection_of_a_lease(regfast, cluster):
    """A closed connection is taken for a crash, because the member's address refuses connections."""
    registry = cluster.registry("-allow-leases")
    until(lambda: registry.request("DELETE", "/v1/groups/web/members/none").status == 200, "it confirms writes")
    with regfast.register(
        "web", id="a", addr=NOBODY, registries=registry.addr, lease=True, ttl=600, drain=0
    ) as registration:
        for number in range(30):
            registration.set_healthy(True)
            time.sleep(number % 3 / 10_000)  # so that the first change is sometimes in flight
            registration.set_healthy(False, f"error {number}")
            until(
                lambda: registry.members("web")["a"].get("output") == f"error {number}", "the second change is listed"
            )
        registration.set_healthy(True)
    assert registry.members("web")["a"]["reason"] == "stopped"
    assert "member_crashed" not in registry.log()


def test_leases_with_the_same_list_start_at_different_registries(regfast, cluster):
    registries = [cluster.registry("-allow-leases") for _ in range(2)]  # they are not one cluster
    for registry in registries:
        until(lambda: registry.request("DELETE", "/v1/groups/web/members/none").status == 200, "it confirms writes")
    with contextlib.ExitStack() as stack:
        for number in range(30):
            stack.enter_context(
                regfast.register(
                    "web",
                    id=f"m{number}",
                    addr=NOBODY,
                    lease=True,
                    drain=0,
                    registries=",".join(registry.addr for registry in registries),
                )
            )
        until(lambda: all(registry.members("web") for registry in registries), "both hold leases")


@in_event_loop
async def test_a_restart_of_the_registry_changes_no_member(regfast, registry, register, watch_web):
    async with watch_web() as web, register("a"):
        await next_change(web)
        registry.kill()
        while not (await anext(web)).is_stale:
            pass
        assert web.match("alice").id == "a"
        registry.again()
        change = await anext(web)
        assert change == regfast.Change(change.members, (), (), (), is_stale=False)


@quick
@in_event_loop
async def test_a_watch_ends_by_break_and_by_close(watch_web):
    gc.collect()
    descriptors = len(os.listdir("/proc/self/fd"))
    async for change in watch_web():
        assert len(change.members) == 0
        break
    until(lambda: not has_threads() and len(os.listdir("/proc/self/fd")) <= descriptors)
    web = watch_web()
    asyncio.get_running_loop().call_later(0.1, web.close)
    with pytest.raises(StopAsyncIteration):
        await next_change(web)


@in_event_loop
async def test_blocks_without_a_registry(regfast, register):
    for make in (register, regfast.watch):
        with pytest.raises(regfast.UnavailableError, match=NOBODY):
            async with make("a", registries=NOBODY, timeout=1):
                pytest.fail("entered")
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0.1), make("a", registries=NOBODY, timeout=None):
                pytest.fail("entered")
    with register("a", registries=NOBODY, timeout=0) as registration:
        assert registration.state is regfast.RegistrationState.JOINING


@quick
@pytest.mark.parametrize(
    "name, value", [("placement", "nowhere"), ("hash_key", "p" * 999)], ids=["placement", "hash_key"]
)
def test_options_reach_the_library(regfast, register, name, value):
    with pytest.raises(regfast.Error, match=name), register("a", **{name: value}):
        pytest.fail("entered")
    until(lambda: not has_threads())


def test_the_programs_of_the_readme(regfast, cluster):
    def start(program):
        return cluster.start(
            sys.executable, "-Buc", program.replace("127.0.0.1:9800", registry.addr), env={"PYTHONPATH": MODULE}
        )

    registry = cluster.registry("-allow-leases")
    serve, ask_copy, ask, follow, ask_async, own = re.findall(
        r"(?s)```python\n(?!#)(.*?)```", (TOP / "docs/guides/python.md").read_text()
    )
    member, follower = start(serve), start(follow)
    member.wait_for("serving at")
    follower.wait_for(r"joined web-1 \S+ 2000")
    for program in (ask, ask_copy, ask_async):
        process = start(program)
        process.wait_for("(?m)^web-1")
        assert process.wait() == 0
    start(own).wait_for("True True")
    member.stop()
    follower.wait_for("gone web-1")


@quick
def test_a_member_starts_unhealthy_and_its_values_print_as_in_http(regfast, registry, register, watch_web):
    with watch_web() as web, register("a", starts_unhealthy=True) as registration:
        (member,) = next(change.joined for change in web if change.joined)
        assert not member.health and not member.in_ring and member.failure is regfast.Failure.NEVER_PASSED
        listed = registry.members("web")["a"]
        for name in "state", "health", "source", "reason", "failure":
            assert str(getattr(member, name)) == listed[name]
        registration.set_healthy(True)
        (member,) = next(change.changed for change in web if change.changed)
        assert member.health and member.failure is None
    assert list(web) == [] and registration.state is regfast.RegistrationState.LEFT


@quick
def test_registries_are_a_list_or_come_from_the_environment(regfast, registry, register, monkeypatch):
    monkeypatch.setenv("REGFAST_REGISTRIES", registry.addr)
    for registries in None, [NOBODY, registry.addr]:
        with regfast.Client(registries, call_timeout=20) as client, regfast.watch("web", registries=registries):
            assert client.ping() > 0
    with register("a", registries=None), pytest.raises(TypeError, match="registries 9800"):
        regfast.Client(9800)


@quick
def test_only_the_program_chooses_a_lease(cluster, registry, register, monkeypatch):
    (cluster.dir / "token").write_text("rft_x")
    monkeypatch.setenv("REGFAST_TOKEN_FILE", str(cluster.dir / "token"))
    with register("a"):
        assert until(lambda: registry.members("web"))["a"]["source"] == "gossip"
    with pytest.raises(ValueError, match="token: .* add lease=True"):
        register("a", token="rft_x")
    with pytest.raises(ValueError, match="bind: only for gossip"):
        register("a", lease=True)


@in_event_loop
async def test_the_asynchronous_client_has_all_calls_and_does_not_block_the_loop(regfast, registry, services, client):
    assert {name for name in dir(regfast.Client) if name[0] != "_"} <= set(dir(regfast.AsyncClient))
    async with regfast.AsyncClient(registry.addr, call_timeout=TIMEOUT_S) as asynchronous:
        with registry.paused():
            canceled, *calls = [asyncio.create_task(asynchronous.match("web", key)) for key in ("k", *KEYS[:100])]
            assert not (await asyncio.wait(calls, timeout=0.1))[0]
            canceled.cancel()
        assert await asyncio.gather(*calls) == client.match_many("web", KEYS[:100])
        for name, *arguments in ("match_many", "web", KEYS), ("owners", "web", "k", 2), ("members", "web"), ("groups",):
            assert await getattr(asynchronous, name)(*arguments) == getattr(client, name)(*arguments)
        assert await asynchronous.ping() > 0 and (await asynchronous.info())["groups"] == 2
        with pytest.raises(regfast.NotFoundError):
            await asynchronous.match("nobody", "k")
        assert await asyncio.to_thread(in_child, lambda: asyncio.run(asynchronous.ping())) == 0
    with pytest.raises(ValueError, match="closed"):
        await asynchronous.ping()


@in_event_loop
async def test_asynchronous_calls_do_not_queue_up_behind_a_silent_registry(regfast, registry):
    async with regfast.AsyncClient(registry.addr, call_timeout=0.2) as client:
        with registry.paused():
            errors = await asyncio.gather(*(client.ping() for _ in range(200)), return_exceptions=True)
    assert {type(error) for error in errors} == {regfast.UnavailableError}
    # Any single call may find the queue empty, if the loop has stalled before it.
    assert sum("earlier calls" in str(error) for error in errors) > len(errors) / 2


async def match_all(asynchronous, keys):
    return await asyncio.gather(*(asynchronous.match("web", key) for key in keys))


async def start_lookups(asynchronous, keys):
    """Returns the tasks of lookups that the loop has just submitted."""
    tasks = [asyncio.create_task(asynchronous.match("web", key)) for key in keys]
    await asyncio.sleep(0)
    await asyncio.sleep(0)
    return tasks


def count_epoll_descriptors():
    count = 0
    for path in Path("/proc/self/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):  # it has been closed since the listing
            count += "eventpoll" in os.readlink(path)
    return count


@in_event_loop
async def test_asynchronous_lookups_need_no_thread_and_get_their_own_answers(regfast, registry, services, client):
    async with regfast.AsyncClient(registry.addr, call_timeout=TIMEOUT_S, discover=False) as asynchronous:
        threads = set(threading.enumerate())
        keys = 2 * KEYS  # more than the library takes at one time
        tasks = await start_lookups(asynchronous, keys)
        for task in tasks[::2]:
            task.cancel()
        assert await asyncio.gather(*tasks[1::2]) == client.match_many("web", keys[1::2])
        for name, argument in ("match_with", "k"), ("match_many", KEYS[:1024]), ("match_many", []), ("match", b""):
            assert await getattr(asynchronous, name)("web", argument) == getattr(client, name)("web", argument)
        assert (asynchronous.last_registry, asynchronous.last_cluster_state) == (
            registry.addr,
            client.last_cluster_state,
        )
        with pytest.raises(regfast.Error, match="group"):
            await asynchronous.match("", "k")
        assert set(threading.enumerate()) <= threads
        large = [key * 5000 for key in KEYS[:5]]
        assert await asynchronous.match_many("web", large) == client.match_many("web", large)


@pytest.mark.parametrize("module", ["asyncio", "uvloop"])
def test_loops_share_an_asynchronous_client_and_leave_nothing_behind(regfast, registry, services, client, module):
    new_loop = pytest.importorskip(module).new_event_loop
    asynchronous = regfast.AsyncClient(registry.addr, call_timeout=TIMEOUT_S)
    descriptors, loops = count_epoll_descriptors(), weakref.WeakSet()

    def in_new_loop(keys):
        with asyncio.Runner(loop_factory=new_loop) as runner:
            loops.add(runner.get_loop())
            return runner.run(match_all(asynchronous, keys))

    parts = [KEYS[first::30] for first in range(12)]
    with ThreadPoolExecutor(4) as pool:
        assert list(pool.map(in_new_loop, parts)) == [client.match_many("web", keys) for keys in parts]
    gc.collect()
    assert not loops and count_epoll_descriptors() <= descriptors
    asyncio.run(asynchronous.close())


@in_event_loop
async def test_a_loop_does_not_keep_a_dropped_asynchronous_client(regfast, registry):
    descriptors = count_epoll_descriptors()
    await regfast.AsyncClient(registry.addr, call_timeout=TIMEOUT_S).match("registry-group", "k")
    while count_epoll_descriptors() > descriptors:
        await asyncio.sleep(0.01)


def test_a_fork_and_a_close_during_the_lookups_of_a_stopped_loop(regfast, registry, services, client):
    asynchronous = regfast.AsyncClient(registry.addr, call_timeout=TIMEOUT_S)
    owners = client.match_many("web", KEYS[:100])

    def child():
        assert asyncio.run(match_all(asynchronous, KEYS[50:100])) == owners[50:]
        asyncio.run(asynchronous.close())

    with asyncio.Runner() as runner:
        with registry.paused():
            tasks = runner.run(start_lookups(asynchronous, KEYS[:50]))
        assert in_child(child) == 0
        asyncio.run(asynchronous.close())
        runner.run(asyncio.wait(tasks, timeout=TIMEOUT_S))
        assert [task.result() for task in tasks] == owners[:50]
        with pytest.raises(ValueError, match="closed"):
            runner.run(asynchronous.match("web", "k"))


@in_event_loop
async def test_asynchronous_lookups_time_out_at_a_silent_registry(regfast, registry):
    async with regfast.AsyncClient(registry.addr, call_timeout=0.2) as asynchronous:
        with registry.paused():
            errors = await asyncio.gather(*await start_lookups(asynchronous, 2 * KEYS), return_exceptions=True)
    assert {type(error) for error in errors} == {regfast.UnavailableError}


@pytest.mark.extended
@pytest.mark.realtime
@in_event_loop
async def test_a_loop_that_is_blocked_during_a_handshake_fails_no_lookup(regfast, cluster, monkeypatch):
    secure = cluster.secure()
    registry = cluster.registry(*secure.options)
    registry.await_alive(registry.id)
    for name, value in secure.variables().items():
        monkeypatch.setenv(name, str(value))
    async with regfast.AsyncClient(registry.addr, call_timeout=3) as asynchronous:
        with registry.paused():
            lookup = asyncio.create_task(asynchronous.match("registry-group", "k"))
            assert not (await asyncio.wait([lookup], timeout=0.05))[0]
            time.sleep(3.1)
        assert (await lookup).id == (await asynchronous.match("registry-group", "k")).id == registry.id


@pytest.mark.extended
@pytest.mark.parametrize("first", ["match", "owners"])
def test_all_asynchronous_calls_fail_over_to_a_discovered_registry(regfast, cluster, first):
    given, *_ = cluster.registries(3)
    asynchronous = regfast.AsyncClient(given.addr, call_timeout=TIMEOUT_S)
    calls = {
        "match": lambda: asyncio.run(asynchronous.match("registry-group", "k")),
        "owners": lambda: asyncio.run(asynchronous.owners("registry-group", "k", 1)),
    }
    calls[first]()
    calls[first]()  # its reply follows the list of registries
    until(lambda: asynchronous._client.last_registry)
    asyncio.run(asynchronous.ping())
    given.kill()
    for call in calls.values():
        assert call() and asynchronous.last_registry != given.addr
    asyncio.run(asynchronous.close())


# ---- Types ----


def test_all_annotations_can_be_evaluated(regfast):
    """inspect.signature and mock.create_autospec do that. Some types, such as ctypes._Pointer, are generic only in mypy."""
    for found in pkgutil.walk_packages(regfast.__path__, "regfast."):
        if found.name.endswith("__main__"):
            continue
        module = importlib.import_module(found.name)
        for value in vars(module).values():
            if getattr(value, "__module__", None) == found.name:
                for each in value, *(vars(value).values() if inspect.isclass(value) else ()):
                    if inspect.isfunction(each) or inspect.isclass(each):
                        inspect.get_annotations(each)


def test_mypy_accepts_the_module_and_finds_wrong_arguments(tmp_path):
    pytest.importorskip("mypy")
    program = """import regfast
async def send(transfer: regfast.Transfer) -> None:
    async with regfast.AsyncClient(["a", "b"]) as client, client.watch("g") as watch:
        (await client.match("g", "k")).id + watch.match(b"k").addr
        watch.match(42)  # wrong
regfast.register("g", id="a", addr=":1", weight=3, handover=send, starts_unhealthy=True)
regfast.register("g", id="a", addr=":1", wieght=3)  # wrong
regfast.register("g", id="a", addr=":1", handover=5)  # wrong
regfast.watch("g", heartbaet=1)  # wrong
regfast.AsyncClient(call_timeout="1")  # wrong
"""
    (tmp_path / "program.py").write_text(program)
    found = run(
        sys.executable,
        "-m",
        "mypy",
        "--strict",
        "--cache-dir",
        os.devnull,
        "program.py",
        MODULE / "regfast",
        cwd=tmp_path,
        env={"PYTHONPATH": None},
        code=1,
        timeout=600,
    ).stdout
    wrong = [f"program.py:{number}" for number, line in enumerate(program.splitlines(), 1) if "# wrong" in line]
    assert re.findall(r"(\S+): error", found) == wrong, found


@quick
def test_each_way_to_connect_has_the_options_of_the_client(regfast):
    def options(function):
        return {
            str(parameter)
            for name, parameter in inspect.signature(function).parameters.items()
            if name not in ("background", "group", "timeout")
        }

    assert options(regfast.Client) == options(regfast.AsyncClient) == options(regfast.watch)


# ---- Errors ----


@quick
def test_nobody_answers(regfast):
    with regfast.Client(NOBODY, connect_timeout=1, call_timeout=1) as client:
        with pytest.raises(regfast.UnavailableError, match=NOBODY) as raised:
            client.match("web", "alice")
        assert (raised.value.name, client.last_registry) == ("REGFAST_EUNAVAILABLE", "")


@quick
def test_not_found(regfast, client):
    with pytest.raises(regfast.NotFoundError, match="nobody") as raised:
        client.match("nobody", "alice")
    assert isinstance(raised.value, LookupError)


@quick
def test_invalid_arguments(regfast):
    with pytest.raises(regfast.Error, match="99999") as raised:
        regfast.Client("127.0.0.1:99999")
    assert raised.value.name == "EINVAL"
    with pytest.raises(ValueError):
        regfast.Client(NOBODY, call_timeout=-1)
    with regfast.Client(NOBODY, background=False) as client, client.watch("web", timeout=0) as watch:
        with pytest.raises(ValueError):
            client.match("we\0b", "alice")
        for group, key in (("", "alice"), ("g" * 256, "alice"), ("web", b"k" * 100000)):
            with pytest.raises(regfast.Error):
                client.match(group, key)
        with pytest.raises(regfast.Error):
            client.owners("web", "alice", 0)
        for owners in (functools.partial(client.owners, "web"), watch.owners):
            with pytest.raises(regfast.Error) as raised:
                owners("alice", 10**12)
            assert raised.value.name == "EINVAL"


@quick
def test_keys_are_bytes_or_text(regfast):
    with regfast.Client(NOBODY, background=False) as client, client.watch("web", timeout=0) as watch:
        for match in (functools.partial(client.match, "web"), watch.match):
            for key in (5, True, None, 1.5, [1, 2]):
                with pytest.raises(TypeError, match="a key is str or bytes"):
                    match(key)
            for key in (bytearray(b"k"), memoryview(b"k")):
                with pytest.raises(regfast.Error):
                    match(key)
        for match_many in (functools.partial(client.match_many, "web"), watch.match_many):
            for keys in ("alice", b"alice", [5]):
                with pytest.raises(TypeError):
                    match_many(keys)


@quick
@pytest.mark.parametrize("group", ["web", ""])
def test_errors_can_be_pickled(regfast, group):
    with regfast.Client(NOBODY, call_timeout=1) as client, pytest.raises(regfast.Error) as raised:
        client.match(group, "alice")
    copy = pickle.loads(pickle.dumps(raised.value))
    assert (type(copy), copy.code, str(copy)) == (raised.type, raised.value.code, str(raised.value))


@quick
def test_a_closed_client(regfast):
    client = regfast.Client(NOBODY)
    client.close()
    client.close()
    with pytest.raises(ValueError, match="closed"):
        client.match("web", "alice")


@quick
def test_without_the_library():
    result = run(
        sys.executable,
        "-Bc",
        "import regfast",
        code=1,
        env={"PYTHONPATH": MODULE, "REGFAST_LIBRARY": "/nowhere/libregfast.so.0"},
    )
    assert "ImportError: cannot load libregfast" in result.stderr


def test_a_library_with_another_soname_is_refused(tmp_path):
    library = tmp_path / "libregfast.so"
    run("gcc", "-shared", "-Wl,-soname,libregfast.so.0", "-o", library, "-xc", "/dev/null")
    result = run(
        sys.executable, "-Bc", "import regfast", code=1, env={"PYTHONPATH": MODULE, "REGFAST_LIBRARY": library}
    )
    assert f"ImportError: {library} belongs to another release" in result.stderr


# ---- Signals and fork ----


@contextlib.contextmanager
def interrupted_by(handler):
    """Calls `handler` from a signal handler, so in the main thread and in the middle of the block. For in_child."""
    failures = []

    def handle(*_):
        try:
            handler()
        except BaseException as error:
            failures.append(error)

    signal.signal(signal.SIGUSR1, handle)
    timer = threading.Timer(0.3, os.kill, (os.getpid(), signal.SIGUSR1))
    timer.start()
    yield
    timer.join()
    if failures:
        raise failures[0]


@quick
@pytest.mark.parametrize("background", [True, False])
@pytest.mark.parametrize("closed", ["client", "watch"])
def test_a_signal_handler_closes_what_is_waited_for(regfast, background, closed):
    def body():
        with regfast.Client(NOBODY, background=background) as client:
            watch = client.watch("web")
            with interrupted_by(client.close if closed == "client" else watch.close):
                with pytest.raises(ValueError, match=f"the {closed} is closed"):
                    watch.wait(timeout=TIMEOUT_S)

    assert in_child(body) == 0


@pytest.mark.parametrize("background", [True, False])
def test_an_exception_from_a_signal_handler_leaves_nothing_in_use(regfast, registry, background):
    def body():
        with regfast.Client(registry.addr, call_timeout=20, background=background) as client:
            watch = client.watch("registry-group")
            watch.wait(timeout=TIMEOUT_S)
            signal.signal(signal.SIGALRM, signal.default_int_handler)
            for number in range(1000):
                with contextlib.suppress(KeyboardInterrupt):
                    signal.setitimer(signal.ITIMER_REAL, 0.0001 + number * 1e-6)
                    while True:
                        assert client.match("registry-group", "k").id == watch.match("k").id == registry.id
                        assert watch.status.in_ring_count == 1 and client.last_registry
                assert not client._guard._inside and not watch._guard._inside
            assert in_threads(lambda: client.match("registry-group", "k").id) == [registry.id] * 4

    assert in_child(body) == 0


def interrupted_at(point, function):
    """Calls `function`, and raises KeyboardInterrupt at the point-th place in the module where Python may run a signal
    handler: at the start of a function, and after a call of C code. Returns the exception, or None if there are fewer."""
    points, returned = itertools.count(), set()

    def trace(frame, event, _):
        if event == "return":
            if frame.f_code.co_name != "counted":  # it stands for a function of the library
                returned.add(frame.f_back)  # Python does not look for signals when its own function returns
        if not frame.f_code.co_filename.startswith(str(MODULE)) or frame.f_code.co_name == "__del__":
            return trace
        frame.f_trace_opcodes = True
        is_point = event == "call"
        if event == "opcode":
            is_point = last.get(frame, "") in ("CALL", "CALL_KW", "CALL_FUNCTION_EX") and frame not in returned
            last[frame] = dis.opname[frame.f_code.co_code[frame.f_lasti]]
            returned.discard(frame)
            # A real exception belongs to the call, which may be the last statement of a `try`.
            handler, before = handler_of(frame), handlers.get(frame)
            handlers[frame], is_point = handler, is_point and handler == before
        if is_point and next(points) == point:
            raise KeyboardInterrupt
        return trace

    def handler_of(frame):
        entries = dis.Bytecode(frame.f_code).exception_entries
        return next((entry.target for entry in entries if entry.start <= frame.f_lasti < entry.end), None)

    last, handlers = {}, {}
    gc.disable()  # the finalizer of an unrelated client would get the exception, and swallow it
    sys.settrace(trace)
    try:
        function()
    except KeyboardInterrupt as interrupt:
        return interrupt
    finally:
        sys.settrace(None)
        gc.enable()
    return None


@pytest.mark.parametrize("what", ["client", "watch", "registration"])
def test_closing_again_completes_an_interrupted_close(regfast, what):
    def body():
        descriptors = len(os.listdir("/proc/self/fd"))
        for point in itertools.count():
            client = regfast.Client(NOBODY)
            watch = client.watch("web")
            registration = regfast.register(id="a", group="web", addr="a:1", registries=NOBODY, lease=True, drain=0)
            close = {"client": client.close, "watch": watch.close, "registration": registration.leave}[what]
            interrupt = interrupted_at(point, close)
            close()
            assert what != "watch" or not (client._watches or watch._handle or watch._reader), point
            client.close()
            registration.leave()
            assert len(os.listdir("/proc/self/fd")) == descriptors, point
            if interrupt is None:
                assert point > 5
                break

    assert in_child(body) == 0


@pytest.mark.extended
def test_a_map_can_be_saved_after_leaving_was_interrupted(regfast):
    pytest.importorskip("sortedcontainers")

    def body():
        for point in itertools.count():
            values = regfast.Map(bytes, bytes)
            state = regfast.Exclusive(map=values, secret="sixteen letters!")
            registration = regfast.register("web", id="a", addr=NOBODY, registries=NOBODY, exclusive=state, drain=0)
            interrupt = interrupted_at(point, registration.leave)
            assert registration._handle.value in (None, registration._unfreed_handle), "a freed handle is still in use"
            registration.leave()
            assert not list(values.remaining())
            if interrupt is None:
                assert point > 5
                break

    assert in_child(body) == 0


def test_an_interrupted_call_frees_what_it_got(regfast, registry, client, monkeypatch):
    """A list, or a new watch, of which a client has only 256."""
    watch = client.watch("registry-group")
    watch.wait(timeout=TIMEOUT_S)
    counts = collections.Counter()

    def count(name, kind, step):
        def counted(*arguments):
            code = original(*arguments)
            counts[kind] += step if step > 0 or arguments[0] else 0
            return code

        original = getattr(regfast._library.lib, name)
        monkeypatch.setattr(regfast._library.lib, name, counted)

    for made, freed in (
        ("members", "member_list_free"),
        ("groups", "group_list_free"),
        ("info", "info_list_free"),
        ("watch", "watch_close"),
    ):
        count(f"regfast_{made}", made, 1)
        count(f"regfast_{freed}", made, -1)
    count("regfast_watch_members", "members", 1)
    for function in (lambda: client.members("registry-group"), watch.members, client.groups, client.info):
        for point in range(40):
            interrupted_at(point, function)
            assert not any(counts.values()), point
    watches = []
    for point in range(60):
        interrupted_at(point, lambda: watches.append(client.watch("web")))
        assert counts["watch"] == len(watches), point
    assert watches


def test_local_matches_share_their_owners_until_the_group_changes(registry, client):
    registry.service("web", "web-1", "10.0.0.1:80")
    with client.watch("web") as watch:
        watch.wait(timeout=TIMEOUT_S)
        before = watch.match("alice")
        assert watch.match(b"bob") is before and watch.match("k" * 300) is before
        registry.service("web", "web-2", "10.0.0.2:80")
        until(lambda: client.ping() and watch.status.in_ring_count == 2)
        assert [watch.match(key) for key in KEYS[:100]] == client.match_many("web", KEYS[:100])
        assert len(watch._owners) == 2


def test_a_signal_handler_that_asks_is_refused(regfast):
    def body():
        with regfast.Client(NOBODY, background=False) as client, client.watch("web", timeout=0) as watch:
            with pytest.raises(RuntimeError, match="the client is in use"), interrupted_by(client.ping):
                with pytest.raises(regfast.UnavailableError):
                    watch.wait(timeout=3)

    assert in_child(body) == 0


@pytest.mark.parametrize("background", [True, False])
def test_fork_while_a_thread_waits(regfast, registry, background):
    def wait():
        while not ended.is_set():
            with contextlib.suppress(regfast.UnavailableError):
                watch.wait(updates, timeout=0.4)

    def close():
        with contextlib.suppress(regfast.Error, ValueError):
            client.match("web", "alice")
        watch.close()
        client.close()

    with regfast.Client(registry.addr, call_timeout=20, background=background) as client:
        watch = client.watch("nobody")
        updates = watch.wait(timeout=TIMEOUT_S).updates
        ended = threading.Event()
        thread = threading.Thread(target=wait)
        thread.start()
        try:
            until(lambda: len(client._guard._inside) > 0)
            assert [in_child(close) for _ in range(20)] == [0] * 20
        finally:
            ended.set()
            thread.join()
        assert client.ping() > 0


@quick
def test_a_client_works_in_a_child_and_afterwards_in_the_parent(client):
    client.ping()
    assert in_child(lambda: (client.ping(), client.close())) == 0
    assert client.ping() > 0


@quick
@pytest.mark.parametrize("kind", ["background", "foreground", "own client"])
def test_a_watch_starts_again_in_a_child(regfast, cluster, monkeypatch, kind):
    """Each use is the first one of a child, after a member has left that the inherited copy still has."""
    monkeypatch.setattr(regfast._watch, "FORK_WAIT_S", TIMEOUT_S)
    registry = cluster.registry("-allow-leases")
    client = cluster.enter(regfast.Client(registry.addr, call_timeout=TIMEOUT_S, background=kind != "foreground"))
    own = functools.partial(regfast.watch, registries=registry.addr, call_timeout=TIMEOUT_S)
    watch = cluster.enter((own if kind == "own client" else client.watch)("web", timeout=0))

    def put(name, weight):
        registry.write(
            "PUT", f"/v1/groups/web/members/{name}", {"addr": "a:1", "ttl": 600, "weight": weight, "instance": 1}
        )
        registry.await_state("web", name, "alive" if weight else "draining")

    def await_both():
        put("b", 1000)
        until(lambda: client.ping() and watch.status.version == client.members("web").version)

    def check(use, generations=2):
        put("b", 0)
        assert ids(use()) == {"a"}
        await_both()  # it keeps following the group
        assert generations == 1 or in_child(lambda: check(use, 1)) == 0
        watch.close()

    def after_a_wait():
        watch.wait(updates, TIMEOUT_S)
        return watch.owners("k", 2)

    put("a", 1000)
    for use in (
        lambda: map(watch.match, KEYS),
        lambda: watch.match_many(KEYS),
        lambda: watch.owners("k", 2),
        lambda: map(watch.next_owner, KEYS[:50]),
        lambda: [watch.ownership("a", key).owner for key in KEYS[:50]],
        lambda: [member for member in watch.members() if member.in_ring],
        after_a_wait,
        lambda: itertools.chain(*in_threads(lambda: list(map(watch.match, KEYS)))),
    ):
        await_both()
        updates = watch.status.updates
        assert in_child(lambda: check(use)) == 0


@pytest.mark.parametrize("background", [True, False])
def test_a_child_without_a_registry_answers_from_the_copy_of_its_parent(regfast, cluster, background):
    def use(generations=2):
        assert watch.match_many(KEYS) == owners and watch.members() == members
        assert watch.ownership(owners[0].id, KEYS[0]) == regfast.Ownership(True, False, owners[0])
        assert watch.status.state is regfast.WatchState.STALE
        if generations > 1:
            assert in_child(lambda: use(1)) == 0
            os.kill(registry.pid, signal.SIGCONT)
            until(lambda: client.ping() and watch.status.state is regfast.WatchState.LIVE)

    registry = cluster.registry("-allow-leases")
    for name, weight in ("a", 1000), ("b", 3000), ("c", 0):
        registry.write(
            "PUT",
            f"/v1/groups/web/members/{name}",
            {"addr": "a:1", "ttl": 600, "weight": weight, "meta": {"zone": name}},
        )
    registry.await_state("web", "c", "draining")
    with (
        regfast.Client(registry.addr, background=background, call_timeout=TIMEOUT_S) as client,
        client.watch("web") as watch,
    ):
        owners, members = watch.match_many(KEYS), watch.members()
        with registry.paused():
            assert in_child(use) == 0


def test_a_child_of_a_parent_without_a_copy_raises_until_it_has_one(regfast, registry):
    def use():
        for lookup in watch.match, watch.next_owner, functools.partial(watch.ownership, "a"):
            with pytest.raises(regfast.UnavailableError):
                lookup("k")
        assert watch.status.state is regfast.WatchState.EMPTY
        os.kill(registry.pid, signal.SIGCONT)
        watch.wait(timeout=TIMEOUT_S)
        assert ids(next(watch).joined) == {watch.match("k").id} == {registry.id}
        with pytest.raises(regfast.ForkedError):
            next(tracker)
        assert watch.track(registry.id).wait(0).gained

    with (
        registry.paused(),
        regfast.watch("registry-group", registries=registry.addr, call_timeout=1, timeout=0) as watch,
    ):
        with watch.track("a") as tracker:
            assert in_child(use) == 0


def test_a_child_keeps_the_credentials_of_its_parent(regfast, cluster, monkeypatch):
    def use():
        os.chdir("/")
        os.environ.clear()
        until(lambda: watch.status.state is regfast.WatchState.LIVE, "it has connected")

    secure = cluster.secure()
    registry = cluster.registry(*secure.options)
    registry.await_alive(registry.id)
    monkeypatch.chdir(cluster.dir)
    monkeypatch.setenv("REGFAST_CA", os.path.relpath(secure.ca))
    with regfast.watch(
        "registry-group",
        registries=registry.addr,
        call_timeout=TIMEOUT_S,
        token_file=os.path.relpath(secure.token_file("root")),
    ) as watch:
        assert in_child(use) == 0


def test_a_fork_during_a_handshake_leaves_tls_usable(regfast, cluster):
    """As with gunicorn --preload. OpenSSL holds a global lock for a small part of each handshake, so this takes many forks."""
    secure = cluster.secure()
    registry = cluster.registry(*secure.options)
    registry.await_alive(registry.id)
    run(
        sys.executable,
        "-Bc",
        f"""if True:
        import os, regfast, signal
        for _ in range(40):
            clients = [regfast.Client("{registry.addr}", call_timeout={TIMEOUT_S}) for _ in range(8)]
            watches = [client.watch("registry-group") for client in clients]
            for watch in watches[:4]:
                if os.fork() == 0:
                    signal.alarm({TIMEOUT_S})
                    while watch.wait(timeout={TIMEOUT_S}).state is not regfast.WatchState.LIVE:
                        os.sched_yield()
                    os._exit(0)
            assert [os.wait()[1] for _ in range(4)] == [0] * 4
            for client in clients:
                client.close()""",
        env={"REGFAST_CA": secure.ca, "REGFAST_TOKEN_FILE": secure.token_file("root")},
        timeout=5 * TIMEOUT_S,
    )


def test_a_registration_stays_with_the_parent(regfast, registry, registration):
    def use():
        for call in (
            member.wait,
            member.__enter__,
            lambda: member.state,
            lambda: member.set_weight(1),
            lambda: member.set_healthy(False),
            lambda: member.handover(1),
            lambda: member.handover_received("b"),
        ):
            with pytest.raises(regfast.ForkedError, match="belongs to the parent"):
                call()
        member.leave()

    with registration(registry.addr) as member:
        member.wait(TIMEOUT_S)
        registry.await_state("web", "py-1", "alive")
        assert in_child(use) == 0
        member.wait(TIMEOUT_S)
        assert registry.states("web") == {"py-1": "alive"}


# ---- Packages ----


@quick
def test_ctypes_has_the_structs_and_constants_of_the_header(regfast, build):
    library = regfast._library
    header = re.sub(
        r"(?s)/\*.*?\*/",
        "",
        "".join(map(Path.read_text, [TOP / "client/c/regfast.h", *TOP.glob("client/c/regfast/*.h")])),
    )
    facts = []
    for name, struct in library.STRUCTS.items():
        body = re.search(rf"struct {name} {{(.*?)}};", header, re.DOTALL)[1]
        members = [re.search(r"\(\*(\w+)\)|(\w+)(?:\[.*\])?$", member) for member in body.split(";")[:-1]]
        assert [field for field, _ in struct._fields_] == [member[1] or member[2] for member in members]
        facts.append(f"sizeof(struct {name}) == {ctypes.sizeof(struct)}")
        for field, _ in struct._fields_:
            facts += [
                f"offsetof(struct {name}, {field}) == {getattr(struct, field).offset}",
                f"sizeof(((struct {name} *)0)->{field}) == {getattr(struct, field).size}",
            ]
    for name in re.findall(r"(?m)^ +REGFAST_(\w+)(?: = .*|,)", header):
        if hasattr(library, name):
            facts.append(f"REGFAST_{name} == {getattr(library, name)}")
    for kind in regfast._values.Constant.__subclasses__():
        name = re.sub("(?=[A-Z])", "_", kind.__name__).lower()
        constants = re.findall(r"REGFAST_\w+", re.search(rf"(?s)enum regfast{name} {{(.*?)}}", header)[1])
        for number, constant in enumerate(constants):
            assert constant.endswith(f"_{kind._of(number).name}")
            facts.append(f"{constant} == {number}")
        assert kind._of(len(constants)) is kind._of(255) is kind.UNKNOWN
    run(
        build.cache["CMAKE_C_COMPILER"],
        "-fsyntax-only",
        "-include",
        TOP / "client/c/regfast.h",
        "-xc",
        "-",
        input="".join(f'_Static_assert({fact}, "{fact}");\n' for fact in facts),
    )
    assert set(library.NAMES.values()) == set(re.findall(r"(REGFAST_\w+) = -\d", header))
    assert set(library.FUNCTIONS) <= set(re.findall(r"REGFAST_API [^(;]*\b(regfast_\w+)\(", header))


def test_repeated_calls_keep_no_memory(regfast, cluster):
    """A steady loop never starts the garbage collector, which is what empties CPython's free lists."""
    registry = cluster.registry("-allow-leases")
    registry.write("PUT", "/v1/groups/web/members/a", {"addr": "h:1", "ttl": 600})
    with regfast.Client(registry.addr, call_timeout=60) as client, client.watch("web") as web:

        def first_moves():
            with web.track("a") as tracker:
                assert tracker.wait(60).gained

        web.wait(timeout=60)
        for call in client.groups, lambda: client.members("web"), first_moves:
            gc.collect()
            before = sys.getallocatedblocks()
            for _ in range(1000):
                call()
            assert sys.getallocatedblocks() - before < 500


@pytest.mark.realtime  # the update must arrive within the timeout of a wait
def test_a_group_above_the_budget_is_named_with_its_size_and_the_remedy(regfast, cluster):
    registry = cluster.registry("-allow-leases")
    for name, fields in ("a", {"weight": 10, "next_weight": 60000}), ("b", {"weight": 10}):
        body = {"addr": "h:80", "ttl": 600, "placement": "crc32", "meta": {"text": "x" * 200}, **fields}
        assert registry.write("PUT", f"/v1/groups/web/members/{name}", body).status == 200
    until(lambda: len(registry.members("web")) == 2)
    with regfast.Client(registry.addr, max_copy_memory=300) as client:
        with pytest.raises(
            regfast.Error, match=r"group 'web' is too large: .* \d+ bytes .* allowed 300; .* max_copy_memory"
        ):
            client.watch("web").wait(timeout=3)
        with pytest.raises(regfast.Error, match="allowed 300; raise max_copy_memory"):
            client.members("web")
    with regfast.watch("web", registries=registry.addr, max_copy_memory=10000) as watch:
        assert watch.match("alice").id in "ab"
        with pytest.raises(regfast.Error, match="limit"):
            watch.next_owner("alice")
    watcher = cluster.start(
        cluster.build.regfast, "watch", "web", "-registries", registry.addr, "-max-copy-memory", "1KiB"
    )
    watcher.wait_for("is too large")


@pytest.mark.parametrize("call, arguments", [("members", ["web"]), ("groups", [])], ids=["members", "groups"])
def test_a_list_above_the_budget_fails_no_other_call(regfast, cluster, call, arguments):
    registry = cluster.registry("-allow-leases")
    for number in range(10):
        registry.put("web", f"member-{number}", "h:80")
        registry.put(f"group-{number}", "a", "h:80")
    with regfast.Client(registry.addr, max_copy_memory=100) as client, ThreadPoolExecutor(4) as pool:
        lookups = [pool.submit(client.match, "web", "alice") for _ in range(2000)]
        while not lookups[-1].done():
            with pytest.raises(regfast.Error, match="raise max_copy_memory"):
                getattr(client, call)(*arguments)
        assert len({lookup.result().id for lookup in lookups}) == 1
