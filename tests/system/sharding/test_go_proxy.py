# SPDX-License-Identifier: MIT
"""regfast-proxy before a small server that fails on request. test_go_proxy_servers.py has real servers."""

import contextlib
import hashlib
import json
import os
import re
import signal
import ssl
import time
from concurrent.futures import ThreadPoolExecutor
from socket import SHUT_WR
from urllib.parse import quote

import pytest
from harness import TOP, need, refuses, run, until
from harness.certificates import Certificate, Volume
from harness.go import MODULE_PATH, go, go_test
from harness.proxy import NOTES, SOURCE, Proxies, build_proxy, connect, request
from notes_lab import (
    CARRY,
    KEYS,
    MOVE,
    SHORT_LIMIT,
    UPGRADE,
    WRAPPED,
    append,
    ask_server,
    await_close,
    await_death,
    await_problem,
    begin,
    fill,
    read_until,
    set_fault,
    start_pair,
    unload,
)

pytestmark = [pytest.mark.unsanitized, pytest.mark.data_dirs]


@pytest.fixture
def group(proxies):
    return proxies


# ---- the module and its pages ----


@pytest.mark.parametrize(
    "flags", [pytest.param([], id="plain"), pytest.param(["-race"], id="race", marks=pytest.mark.realtime)]
)
def test_the_module(build, flags):
    go_test("-vet=off", *flags, "./...", cwd=SOURCE, env={"RF_BUILD_DIR": build.dir})


def test_it_uses_only_the_public_api():
    assert f"{MODULE_PATH}/internal/" not in go("list", "-f", "{{.Imports}}", "./...", cwd=SOURCE).stdout


def test_the_pages_have_all_options_and_metrics(group):
    options = set(re.findall(r"(?m)^  (-[\w-]+)", run(group.program, "sidecar", "-help").stdout))
    manual, reference = (
        (SOURCE / "regfast-proxy.1.scd").read_text(),
        (TOP / "docs/reference/regfast-proxy.md").read_text(),
    )
    assert set(re.findall(r"\*(-[\w-]+)\*", manual)) == options | {"-help", "-version"}
    assert set(re.findall(r"`(-[a-z][\w-]*)", reference)) == options
    sidecar = group.sidecar("a")
    assert sidecar.request("GET", "/?room=a")[0] == 421
    assert set(re.findall(r"TYPE (regfast_\w+)", sidecar.status("/metrics"))) == set(
        re.findall(r"`(regfast_proxy_\w+)", reference)
    )


def test_a_request_reaches_the_server(group):
    sidecar, router = group.join("a", *MOVE, "-ttl", "10m", server=NOTES), group.router()
    assert append(router, "1", ["a/b"]) == {"1"}
    forged = dict.fromkeys(("X-Forwarded-For", "X-Forwarded-Proto", "Regfast-Proxy-Key"), "forged") | {
        "Host": "example.org"
    }
    assert json.loads(router.request("GET", "/?room=a/b", None, forged)[1])["headers"] == {
        "Host": "example.org",
        "Accept-Encoding": "identity",
        "Regfast-Proxy-Key": "a%2Fb",
        "X-Forwarded-For": "127.0.0.1",
        "X-Forwarded-Host": "example.org",
        "X-Forwarded-Proto": "http",
    }
    for proxy in router, sidecar:
        assert proxy.request("GET", "/metrics") == (400, "regfast-proxy: the key (query=room) is missing\n")
        assert proxy.request("GET", "/.regfast/keys?room=a")[0] == 404
    assert router.request("POST", "/.regfast/handover?room=a")[0] == 404
    assert router.metric('response_seconds_count{code="404"}') == 2


def test_the_escapes_of_a_path_reach_the_server(group):
    sidecar, router = group.join("a", server=NOTES), group.router().await_ready()
    for proxy in sidecar, router:
        reply = until(lambda: (reply := proxy.request("GET", "/a%2Fb/c|d%3B?room=k"))[0] == 200 and reply[1])
        assert json.loads(reply)["target"] == "/a%2Fb/c%7Cd%3B?room=k"


@pytest.mark.parametrize("query", ["?room=k", ""])
def test_a_client_that_half_closes_a_websocket_gets_the_last_message(group, query):
    group.options += "-key", "query=room&missing=any"
    group.join("a", server=NOTES)
    router = group.router()
    append(router, "1", ["k"])
    socket = begin(group, router, f"GET /socket{query}", UPGRADE)
    read_until(socket, b"\r\n\r\n")
    socket.shutdown(SHUT_WR)
    read_until(socket, b"last message")
    await_close(socket)


def test_wrong_starts(group):
    refuses(2, "-group is missing", group.program, "router")
    assert group.sidecar("a", server=["no-such-program"]).wait() == 127
    assert group.sidecar("a", server=["sh", "-c", "exit 7"]).wait() == 7
    assert group.sidecar("a", "-port", group.registry.port, server=NOTES).wait() == 125
    assert not group.registry.members("rooms")


# ---- moves ----


@pytest.mark.realtime
def test_state_is_carried_and_its_end_is_no_success(group):
    first, router = group.join("a", *CARRY, "-stop-signal", "USR1", server=NOTES), group.router()
    assert append(router, "1") == {"1"}
    second = group.join("b", *CARRY, server=NOTES)
    assert append(router, "2") == {"12"}
    first.stop()
    assert "SIGUSR1 with 0 keys" in first.output()
    assert ask_server(second)["notes"] == dict.fromkeys(KEYS, "12")
    second.terminate()
    assert second.wait() == 1 and f"no member has taken the state of {len(KEYS)} keys" in second.log()


@pytest.mark.realtime
@pytest.mark.parametrize(
    "side, fault", [(0, "list=garbage"), (0, "GET=error"), (1, "PUT=garbage"), (0, "GET=hang"), (1, "list=error")]
)
def test_a_failed_hook_deletes_no_state(group, side, fault):
    *sidecars, router = start_pair(group, *CARRY, *SHORT_LIMIT)
    before = ask_server(sidecars[0])["notes"]
    set_fault(sidecars[side], fault)
    group.registry.regfast("drain", "rooms", "a")
    until(lambda: sidecars[side].metric("hook_failures_total") >= 3)
    assert before and ask_server(sidecars[0])["notes"] == before
    set_fault(sidecars[side])
    until(lambda: not ask_server(sidecars[0])["notes"], "the state moves")
    assert append(router, "2") == {"12"}


@pytest.mark.realtime
def test_a_move_ends_streams_and_waits_for_the_delay(group):
    first, second, router = start_pair(group, "-delay", "2s")
    query = f"?room={quote(min(ask_server(first)['notes']))}"
    socket, events = begin(group, router, f"GET /socket{query}", UPGRADE), begin(group, router, f"GET /events{query}")
    read_until(socket, b"\r\n\r\n")
    socket.sendall(b"hello\n")
    read_until(socket, b"hello")
    read_until(events, b"tick")
    began = time.monotonic()
    group.registry.regfast("drain", "rooms", "a")
    await_close(socket)
    await_close(events)
    assert json.loads(router.request("GET", f"/{query}")[1])["pid"] == ask_server(second)["pid"]
    assert time.monotonic() - began >= 2


@pytest.mark.realtime
def test_a_key_that_is_not_unloaded_stays_and_is_reported(group):
    first, second, router = start_pair(group, *MOVE, *SHORT_LIMIT)
    stuck, *others = ask_server(first)["notes"]
    for key in others:
        unload(first, key)
    group.registry.regfast("drain", "rooms", "a")
    until(lambda: first.metric("stuck_keys") == 1)
    await_problem(group, "a", "busy")
    first.wait_for("keys are stuck")
    assert append(router, "2", others) == {"2"}
    assert second.request("GET", f"/?room={quote(stuck)}")[0] == 421
    group.registry.regfast("undrain", "rooms", "a")
    assert append(router, "2", [stuck]) == {"12"}
    assert first.metric("stuck_keys") == 0
    first.terminate()
    assert first.wait() == 1 and "has not unloaded" in first.log() and "SIGTERM with 1 keys" in first.output()
    assert append(router, "3", [stuck]) == {"3"}


@pytest.mark.realtime
def test_a_hanging_server_keeps_its_loaded_keys(group):
    first, _, router = start_pair(group, *MOVE, *SHORT_LIMIT, "-check", "http:///health", "-check-fall", 2)
    server = ask_server(first)
    os.kill(server["pid"], signal.SIGSTOP)
    group.registry.await_state("rooms", "a", "unhealthy")
    until(lambda: first.metric("stuck_keys") == len(server["notes"]) and first.metric("hook_failures_total"))
    assert first.status() != "ready\n"
    os.kill(server["pid"], signal.SIGCONT)
    group.registry.await_state("rooms", "a", "alive")
    assert append(router, "2") == {"12"}


@pytest.mark.realtime
def test_the_last_member_lets_its_server_unload_first(group):
    sidecar = group.join("a", *MOVE, server=WRAPPED)
    append(sidecar, "1", ["k"])
    socket = begin(group, sidecar, "GET /socket?room=k", UPGRADE)
    read_until(socket, b" 101 ")
    sidecar.terminate()
    await_close(socket)
    time.sleep(1)
    group.registry.await_state("rooms", "a", "draining")  # a new member could open the key once this one has left
    unload(sidecar, "k")
    group.registry.await_state("rooms", "a", "left")
    assert sidecar.wait() == 128 + signal.SIGTERM  # of the wrapper
    assert "SIGTERM with 0 keys" in sidecar.output()


@pytest.mark.realtime
def test_if_nobody_takes_the_keys_the_server_stops_before_the_member_leaves(group):
    first, second, _ = start_pair(group, *MOVE, *SHORT_LIMIT, "-ttl", "10m")
    with second.paused():
        first.terminate()
        group.registry.await_state("rooms", "a", "failed")
        assert "SIGTERM" in first.output() and first.wait() == 1


@pytest.mark.realtime
def test_a_stop_without_registries_lets_the_server_unload(group):
    sidecar = group.join("a", *MOVE, "-handover-timeout", "6s", server=NOTES)
    append(sidecar, "1", ["k"])
    socket = begin(group, sidecar, "GET /socket?room=k", UPGRADE)
    read_until(socket, b" 101 ")
    group.registry.kill()
    sidecar.terminate()
    await_close(socket)
    unload(sidecar, "k")
    sidecar.wait_for("SIGTERM with 0 keys")


@pytest.mark.realtime
def test_websocket_messages_count_as_load(group):
    sidecar = group.join("a", "-rebalance", server=NOTES)
    socket = begin(group, sidecar, "GET /socket?room=k", UPGRADE)
    read_until(socket, b"\r\n\r\n")

    def load():
        socket.sendall(b"hello\n")
        read_until(socket, b"hello")
        return group.registry.members("rooms")["a"].get("load", 0)

    until(lambda: load() > 30, "the load exceeds that of one request")


# ---- slow requests and hooks ----


def begin_slow_write(group, sidecar, router):
    """Returns a key of the sidecar, and the connection of a request that appends "2" to it when the fault is removed."""
    key = max(key for key in ask_server(sidecar)["notes"] if key.startswith("room"))
    set_fault(sidecar, "write=late")
    client = begin(group, router, f"POST /slow-notes?room={key}", "Content-Length: 1\r\n")
    client.sendall(b"2")
    sidecar.wait_for("write is waiting")
    return key, client


def unload_all(sidecar):
    for key in ask_server(sidecar)["notes"]:
        unload(sidecar, key)


@pytest.mark.realtime
@pytest.mark.parametrize("mode", ["delay", "move", "carry"])
def test_a_write_keeps_only_its_own_key_until_the_server_has_answered(group, mode):
    first, second, router = start_pair(group, "-mode", mode, *SHORT_LIMIT)
    key, client = begin_slow_write(group, first, router)
    client.close()
    if mode == "move":
        unload_all(first)
    group.registry.regfast("drain", "rooms", "a")
    first.wait_for(f"keys are stuck.* count=1 example={key}")
    append(second, "x", set(KEYS) - {key})
    with begin(group, second, f"POST /notes?room={key}"):  # This client gives up while it waits for the key.
        until(lambda: second.metric("open_requests"))
    assert second.request("GET", f"/?room={key}")[0] == 421 and first.metric("stuck_keys") == 1
    set_fault(first)
    if mode == "move":
        until(lambda: key in ask_server(first)["notes"])
        unload(first, key)
    assert append(second, "3", [key]) == {"123" if mode == "carry" else "3"}


@pytest.mark.realtime
def test_a_stop_waits_for_a_write_beyond_the_handover_timeout(group):
    first, _, router = start_pair(group, *CARRY, "-handover-timeout", "6s")
    key, client = begin_slow_write(group, first, router)
    first.terminate()
    time.sleep(10)
    set_fault(first)
    assert b" 200 " in read_until(client, b"\r\n\r\n12")
    assert first.wait() == 0 and append(router, "3", [key]) == {"123"}


@pytest.mark.realtime
@pytest.mark.parametrize("mode, fault", [("delay", "write=late"), ("carry", "write=late"), ("carry", "GET=hang")])
def test_a_server_that_never_answers_is_ended_before_its_keys_open(group, mode, fault):
    # The server ignores this signal, and so lives until the end of its grace period.
    first, second, router = start_pair(group, "-mode", mode, *SHORT_LIMIT, "-stop-signal", "WINCH")
    server = ask_server(first)["pid"]
    key, _ = begin_slow_write(group, first, router)
    set_fault(first, fault)
    first.terminate()
    append(second, "x", [key])
    assert not os.path.exists(f"/proc/{server}")
    assert first.wait() == 1 and f'"{key}"' in first.log().partition("\nregfast-proxy: ")[2]


@pytest.mark.realtime
def test_the_last_member_ends_its_server_before_a_successor_opens_its_keys(group):
    first = group.join("a", "-stop-signal", "WINCH", server=NOTES)
    append(first, "1")
    server = ask_server(first)["pid"]
    key, _ = begin_slow_write(group, first, first)
    first.terminate()
    until(lambda: first.request("GET", "/?room=k")[0] == 421, "the handover has ended")
    append(group.sidecar("successor", "-id", "a", server=NOTES), "x", [key])
    assert not os.path.exists(f"/proc/{server}")
    assert first.wait() == 1


@pytest.mark.realtime
def test_an_undone_move_cuts_no_reply(group):
    first, _, router = start_pair(group, *CARRY, "-handover-timeout", "8s")
    query = f"?room={quote(min(ask_server(first)['notes']))}"
    read_until(begin(group, router, f"POST /events{query}"), b"tick")
    group.registry.regfast("drain", "rooms", "a")
    until(lambda: first.request("GET", f"/{query}")[0] == 421, "the key is stopped")
    group.registry.regfast("undrain", "rooms", "a")
    time.sleep(10)
    assert first.metric("cut_replies_total") == first.metric("stuck_keys") == 0


@pytest.mark.realtime
@pytest.mark.parametrize("method", ["GET", "POST"])
def test_a_request_counts_toward_the_limit_until_the_server_has_answered(group, method):
    sidecar = group.join("a", "-max-connections", 1, server=NOTES)
    set_fault(sidecar, "write=late")
    with begin(group, sidecar, f"{method} /slow-notes?room=k"):
        sidecar.wait_for("write is waiting")
    until(lambda: sidecar.metric("abandoned_requests") == 1)
    assert sidecar.request("GET", "/?room=k")[0] == 503
    set_fault(sidecar)
    until(lambda: sidecar.request("GET", "/?room=k")[0] == 200)


@pytest.mark.realtime
def test_unanswered_writes_are_reported_before_their_keys_have_to_move(group):
    sidecar = group.join("a", "-max-connections", 2, "-timeout", "1s", server=NOTES)
    set_fault(sidecar, "write=late")
    with begin(group, sidecar, "POST /slow-notes?room=first"):
        sidecar.wait_for("write is waiting")
    sidecar.wait_for("has not answered a request.* method=POST path=/slow-notes key=first")
    until(lambda: sidecar.metric("stuck_keys") == 1)
    assert sidecar.status() == "ready\n"
    assert sidecar.request("POST", "/slow-notes?room=second")[0] == 504
    until(lambda: sidecar.metric("stuck_keys") == 2)
    assert "filled by 2 that the server has never answered" in sidecar.status()
    set_fault(sidecar)
    until(lambda: sidecar.metric("stuck_keys") == 0)
    assert sidecar.status() == "ready\n"


@pytest.mark.realtime
def test_a_router_names_a_wrong_group_or_key(group):
    first, second, router = start_pair(group, *CARRY)
    group.router("-group", "room").wait_for("the group is unknown.* group=room\n")
    assert "the group is unknown" not in router.log()

    mistaken = group.router("-key", "query=user")
    user, room = (quote(min(ask_server(sidecar)["notes"])) for sidecar in (first, second))
    until(lambda: "keeps refusing" in mistaken.request("POST", f"/notes?user={user}&room={room}", "2")[1])
    mistaken.wait_for('may read different keys.* member=a -key="query=user"')


@pytest.mark.realtime
def test_visitors_cannot_hold_up_a_stop(group):
    first, second, router = start_pair(group, *CARRY, "-handover-timeout", "5s")
    query = f"?room={quote(min(ask_server(first)['notes']))}"
    begin(group, router, f"POST /{query}", "Content-Length: 100000000\r\n")
    read_until(begin(group, router, f"POST /flood{query}"), b" 200 ")
    events = begin(group, router, f"POST /events{query}")
    read_until(events, b"tick")
    until(lambda: first.metric("open_requests") == 3)
    began = time.monotonic()
    first.terminate()
    await_close(events)
    assert time.monotonic() - began >= 5
    assert first.wait() == 0 and "a long reply was closed" in first.log()
    assert ask_server(second)["notes"] == dict.fromkeys(KEYS, "1")


@pytest.mark.realtime
def test_a_stop_finishes_the_requests_without_a_key(group):
    sidecar = group.join("a", "-key", "query=room&missing=any", "-grace", "1m", server=NOTES)
    set_fault(sidecar, "write=late")
    client = begin(group, sidecar, "POST /slow-notes")
    sidecar.wait_for("write is waiting")
    sidecar.terminate()
    sidecar.wait_for("the member has left")
    time.sleep(1)
    set_fault(sidecar)
    read_until(client, b" 200 ")
    assert sidecar.wait() == 0


@pytest.mark.realtime
def test_a_slow_hook_is_neither_abandoned_nor_repeated(group):
    first, second, router = start_pair(group, *CARRY, *SHORT_LIMIT)
    set_fault(second, "PUT=late")
    group.registry.regfast("drain", "rooms", "a")
    await_problem(group, "b", "blocked")
    second.wait_for("keys are stuck")
    assert second.output().count("PUT is waiting") == 1
    set_fault(second)
    until(lambda: not ask_server(first)["notes"], "the state moves")
    assert append(router, "2") == {"12"}


@pytest.mark.realtime
@pytest.mark.parametrize("fault, text", [("hang", "has not answered a hook"), ("error", "DELETE /.regfast/state")])
def test_a_broken_delete_hook_fails_a_stop_but_loses_nothing(group, fault, text):
    first, _, router = start_pair(group, *CARRY, *SHORT_LIMIT)
    set_fault(first, f"DELETE={fault}")
    first.terminate()
    assert first.wait() == 1 and text in first.log() and "goroutine" not in first.log()
    assert append(router, "2") == {"12"}


@pytest.mark.realtime
def test_state_under_a_foreign_key_is_reported_and_fails_the_stop(group):
    first, second, _ = start_pair(group, *CARRY, *SHORT_LIMIT)
    key = max(ask_server(second)["notes"])
    fill(first, {key: "misplaced"})
    first.wait_for(f"does not hold.* key={key}")
    first.terminate()
    assert first.wait() == 1 and f'the state of 1 key ["{key}"]' in first.log()


@pytest.mark.realtime
def test_an_oversized_key_fires_the_alert(group):
    first, _, _ = start_pair(group, *CARRY)
    set_fault(first, f"GET=huge&key={quote(max(ask_server(first)['notes']))}")
    group.registry.regfast("drain", "rooms", "a")
    await_problem(group, "a", "oversized")
    until(lambda: first.metric("stuck_keys") == first.metric("handover_problem") == 1)


@pytest.mark.realtime
def test_many_small_keys_move_in_many_batches(group):
    first = group.join("a", *CARRY, server=NOTES)
    fill(first, dict.fromkeys(range(4000), "1"))
    second = group.join("b", *CARRY, server=NOTES)
    assert 0 < len(ask_server(second)["notes"]) / second.metric("transfers_received_total") < 100


# ---- starts, deaths and outages ----


@pytest.mark.realtime
def test_it_registers_only_when_the_server_is_healthy(group):
    sidecar = group.sidecar("a", "-check", "test -e healthy", server=NOTES)
    until(lambda: "exited with the status 1" in sidecar.status())
    assert not group.registry.members("rooms")
    (group.cluster.dir / "healthy").touch()
    sidecar.await_ready().stop()


@pytest.mark.realtime
@pytest.mark.parametrize("victim", ["sidecar", "server"])
def test_both_processes_and_the_member_die_together(group, victim):
    sidecar = group.join("a", server=WRAPPED)
    server = ask_server(sidecar)["pid"]
    os.kill(server if victim == "server" else sidecar.pid, signal.SIGKILL)
    assert sidecar.wait() in (-signal.SIGKILL, 128 + signal.SIGKILL)
    await_death(server)
    group.registry.await_state("rooms", "a", "failed")


@pytest.mark.realtime
def test_a_sidecar_neither_serves_nor_deletes_the_keys_that_its_server_starts_with(group):
    sidecar = group.sidecar("a", *CARRY, "-check", "test -e healthy", server=NOTES)
    until(lambda: "exited with the status 1" in sidecar.status())
    fill(sidecar, {"k": "1"})
    (group.cluster.dir / "healthy").touch()
    until(lambda: "already has 1 key [" in sidecar.status())
    assert ask_server(sidecar)["notes"] == {"k": "1"} and sidecar.request("GET", "/?room=k")[0] == 421
    unload(sidecar, "k")
    group.registry.await_state("rooms", "a", "alive")


@pytest.mark.realtime
def test_a_server_that_has_detached_is_reported(group):
    sidecar = group.join("a", server=("setsid", "-fw", *NOTES))
    server = ask_server(sidecar)["pid"]
    try:
        sidecar.terminate()
        assert sidecar.wait() == 1 and "is still open" in sidecar.log()
    finally:
        os.kill(server, signal.SIGKILL)


@pytest.mark.realtime
@pytest.mark.parametrize("mode", ["move", "carry"])
def test_a_frozen_sidecar_restarts_its_server_unless_it_carries_state(group, mode):
    sidecar = group.join("a", "-mode", mode, "-ttl", "6s", server=WRAPPED)
    append(sidecar, "1")
    server = ask_server(sidecar)["pid"]
    with sidecar.paused():
        group.registry.await_state("rooms", "a", "failed")
        if mode == "move":
            await_death(server)
    group.registry.await_state("rooms", "a", "alive")
    assert append(sidecar, "2") == {"2" if mode == "move" else "12"}
    assert "SIGTERM" not in sidecar.output()  # it would have saved old documents


@pytest.mark.realtime
def test_a_sidecar_that_was_cut_off_restarts_its_server(cluster, proxy_program):
    group = Proxies(cluster, proxy_program, [cluster.registry("-allow-leases", host=cluster.host())])
    first, second = (group.join(name, *MOVE, "-ttl", "6s", server=NOTES, host=cluster.host()) for name in "ab")
    server = ask_server(first)["pid"]
    with cluster.partition(first.host):
        group.registry.await_state("rooms", "a", "failed")
    await_death(server)
    first.wait_for("starting again")
    first.await_ready()
    assert (first.metric("restarts_total"), second.metric("restarts_total")) == (1, 0)


@pytest.mark.realtime
def test_an_outage_of_the_registries_interrupts_nothing(group):
    *sidecars, router = start_pair(group, *MOVE, "-ttl", "10s")
    group.registry.kill()
    late = group.router()
    assert late.request("GET", "/?room=a")[0] == 503 and "no copy" in late.status()
    for sidecar in sidecars:
        sidecar.wait_for("lease is lost")
    assert append(router.await_ready(), "2") == {"12"}
    group.registry.again()
    for sidecar in sidecars:
        sidecar.wait_for("the member is registered")
        until(lambda: sidecar.metric("copy_current"))
    assert append(late.await_ready(), "3") == {"123"}


@pytest.mark.realtime
def test_a_stop_without_registries_keeps_the_state_or_fails(group):
    first, second, _ = start_pair(group, *CARRY, *SHORT_LIMIT)
    group.registry.kill()
    first.terminate()
    first.wait()
    assert ask_server(second)["notes"] == dict.fromkeys(KEYS, "1")
    second.terminate()
    assert second.wait() == 1 and "state was lost" in second.log()


@pytest.mark.realtime
def test_a_refused_registration_ends_the_sidecar(cluster, proxy_program):
    assert Proxies(cluster, proxy_program, [cluster.registry()]).sidecar("a", server=NOTES).wait() == 125


# ---- the public port ----


@pytest.mark.realtime
def test_large_uploads_take_little_memory(group, tmp_path_factory):
    group.program = build_proxy(tmp_path_factory.getbasetemp())  # the race detector takes much memory
    sidecar, router = group.join("a", server=NOTES), group.router().await_ready()
    body = os.urandom(1 << 20) * 64
    with ThreadPoolExecutor() as pool:
        replies = list(pool.map(lambda key: router.request("POST", f"/?room={key}", body), "ab"))
    assert {json.loads(text)["digest"] for _, text in replies} == {hashlib.sha256(body).hexdigest()}
    for proxy in sidecar, router:
        assert proxy.metric("process_resident_memory_bytes") < len(body)


@pytest.mark.realtime
def test_the_refusal_of_a_large_upload_reaches_its_client(group):
    need("curl")
    group.registry.hold(
        "rooms", "a", addr=f"127.0.0.1:{group.sidecar('a').port}"
    )  # without a server, it refuses all keys
    router = group.router().await_ready()
    for _ in range(10):
        reply = run(
            "curl",
            "-si",
            "--noproxy",
            "*",
            "-T",
            "/dev/zero",
            "-H",
            "Transfer-Encoding: chunked",
            f"127.0.0.1:{router.port}/file?room=a",
            code=None,
        ).stdout
        assert "HTTP/1.1 503 " in reply and "Retry-After" in reply


@pytest.mark.realtime
def test_unfinished_bodies_fill_only_the_buffers(group):
    options = "-key", "json=room", "-body-buffer", 4096
    group.join("a", *options, server=NOTES)
    router, body = group.router(*options).await_ready(), '{"room": "a"}' + " " * 4000
    visitors = [begin(group, router, "POST /", "Content-Length: 4096\r\n") for _ in range(100)]
    for visitor in visitors:
        visitor.sendall(body.encode())
    until(lambda: 'code="503"' in router.status("/metrics"), "a body is refused")
    for visitor in visitors:
        visitor.close()
    until(lambda: router.metric("open_requests") == 0)
    assert router.request("POST", "/notes", body) == (200, body)


@pytest.mark.realtime
def test_stalled_visitors_and_servers_are_dropped(group):
    sidecar, router = group.join("a", server=NOTES), group.router("-timeout", "3s", "-body-buffer", 100).await_ready()
    socket = begin(group, router, "GET /socket?room=a", UPGRADE)
    read_until(socket, b"\r\n\r\n")
    read_until(begin(group, router, "GET /flood?room=a"), b" 200 ")
    silent, late = (
        group.cluster.enter(connect(router.port)),
        begin(group, router, "POST /?room=a&sleep=100", "Content-Length: 1\r\n"),
    )
    late.sendall(b"x")
    for upload in [begin(group, router, "POST /?room=a", f"Content-Length: {size}\r\n") for size in (10, 1000)]:
        read_until(upload, b" 408 ")
    read_until(late, b" 504 ")
    await_close(silent)
    until(
        lambda: (router.metric("open_requests"), sidecar.metric("open_requests")) == (1, 2),
        "only the idle WebSocket remains, and the POST that the server has not answered",
    )
    socket.sendall(b"hello\n")
    read_until(socket, b"hello")


@pytest.mark.realtime
def test_a_stopping_router_finishes_its_requests(group):
    group.join("a", server=NOTES)
    router = group.router("-grace", "1m").await_ready()
    upload = begin(group, router, "POST /?room=a&sleep=1", "Content-Length: 1\r\n")
    until(lambda: router.metric("open_requests"))
    router.terminate()
    until(lambda: "stopping" in router.status())
    upload.sendall(b"x")
    assert b"Connection: close" in read_until(upload, b" 200 ")
    assert router.wait() == 0


@pytest.mark.realtime
def test_tls_on_both_hops_and_a_renewed_certificate(group, cluster):
    need("curl")
    inner = Certificate(cluster, "sidecars", host="rooms")
    old, new = (Certificate(cluster, name, host="127.0.0.1") for name in ("old", "new"))
    volume = Volume(cluster, **old.files)
    for name in "ab":
        group.join(name, *inner.options, "-member-ca", inner.cert, server=NOTES)
    router = group.router(*volume.options, "-member-ca", inner.cert, "-body-buffer", 1000).await_ready()
    for body in "x", "x" * 100_000:
        output = run(
            "curl",
            "-s",
            "--noproxy",
            "*",
            "--cacert",
            old.cert,
            "--data-binary",
            "@-",
            "-w",
            "\n%{http_version}",
            f"https://127.0.0.1:{router.port}/?room=a",
            input=body,
        ).stdout
        assert (
            hashlib.sha256(body.encode()).hexdigest() in output
            and '"X-Forwarded-Proto": "https"' in output
            and output.endswith("\n2")
        )
    upload = "-T", "/dev/zero", "-H", "Transfer-Encoding: chunked", f"https://127.0.0.1:{router.port}/file"
    assert "HTTP/2 400" in run("curl", "-si", "--noproxy", "*", "--cacert", old.cert, *upload, code=None).stdout
    assert group.router("-member-ca", old.cert).await_ready().request("GET", "/?room=a")[0] == 502

    def served():
        return ssl.get_server_certificate(("127.0.0.1", router.port))

    volume.swap(cert=new.pem)
    until(lambda: served() == old.pem and "previous certificate stays" in router.log())
    volume.swap(**new.files)
    until(lambda: served() == new.pem)


@pytest.mark.realtime
def test_a_new_ca_needs_no_restart(group, cluster):
    old, new = (Certificate(cluster, name, host="rooms", days=days) for name, days in (("old", 1), ("new", 9)))
    volume = Volume(cluster, ca=old.pem, **old.files)
    group.options += "-member-ca", volume / "ca"
    unused_router = group.router()
    first, second, _ = start_pair(group, *CARRY, *volume.options)
    expiry = second.metric("certificate_expiry_timestamp_seconds")
    volume.swap(ca=old.pem + new.pem, **new.files)
    until(lambda: second.metric("certificate_expiry_timestamp_seconds") > expiry)
    assert append(unused_router, "2") == {"12"}
    first.stop()
    assert append(unused_router, "3") == {"123"}


@pytest.mark.realtime
def test_a_websocket_ends_when_its_server_closes_it(group, cluster):
    certificate = Certificate(cluster, "routers", host="127.0.0.1")
    group.join("a", server=NOTES)
    router = group.router(*certificate.options).await_ready()
    context = ssl.create_default_context(cafile=certificate.cert)
    with context.wrap_socket(connect(router.port), server_hostname="127.0.0.1") as socket:
        socket.sendall(f"GET /socket?room=a HTTP/1.1\r\nHost: a\r\n{UPGRADE}\r\n".encode())
        read_until(socket, b" 101 ")
        socket.sendall(b"close\n")
        until(lambda: router.metric("open_requests") == 0)


@pytest.mark.full
def test_idle_connections_outlast_those_of_their_senders(group):
    proxies = group.join("a", server=NOTES), group.router().await_ready()
    connections = [begin(group, proxy, "GET /?room=a") for proxy in proxies]
    time.sleep(95)  # Go's default transport keeps them for 90 s
    for connection in connections:
        connection.sendall(b"GET / HTTP/1.1\r\nHost: a\r\n\r\n")
        read_until(connection, b" 400 ")


@pytest.mark.realtime
@pytest.mark.parametrize("limit", ["option", "descriptors"])
def test_a_stop_loses_nothing_while_visitors_fill_every_limit(group, limit):
    options = ("-max-connections", 20)
    if limit == "descriptors":
        wrapper = group.cluster.dir / "limited"
        wrapper.write_text(f'#!/bin/sh\nulimit -n 400 && exec {group.program} "$@"\n')
        wrapper.chmod(0o755)
        group.program = wrapper
        options = ()
    first, second, _ = start_pair(group, *CARRY, "-body-buffer", 100, *options)
    for sidecar in first, second:
        query = f"?sleep=10&room={quote(min(ask_server(sidecar)['notes']))}"
        streams = (begin(group, sidecar, f"GET /events{query}") for _ in range(220))
        assert {read_until(stream, b"\r\n").split()[1] for stream in streams} == {b"200", b"503"}
        for _ in range(100):
            begin(group, sidecar, f"POST /{query}", "Content-Length: 100\r\n")
            begin(group, sidecar, "POST /.regfast/handover", "Content-Length: 100\r\n")
            group.cluster.enter(connect(sidecar.port))
    first.stop()
    assert ask_server(second)["notes"] == dict.fromkeys(KEYS, "1")
    assert second.metric("open_requests") == second.metric("max_requests") and second.status() == "ready\n"
    second.wait_for("requests get 503")
    assert second.log().count("requests get 503") == 1


@pytest.mark.realtime
def test_checks_and_hooks_work_while_visitors_have_all_local_ports(cluster, proxy_program):
    group = Proxies(cluster, proxy_program, [cluster.registry("-allow-leases", host=cluster.host())])
    host = cluster.host()
    sidecar = group.join("a", "-check", "http:///health", *CARRY, server=NOTES, host=host)
    append(sidecar, "1")
    visitors = [cluster.enter(connect(sidecar.port, host)) for _ in range(60)]
    host.run("sh", "-ec", "cd /proc/sys/net/ipv4; echo 0 >tcp_max_tw_buckets; echo 2000 2029 >ip_local_port_range")
    group.registry.regfast("pin", "rooms", "k", "a")
    statuses = set()
    for visitor in visitors:
        visitor.sendall(f"GET /socket?room=k HTTP/1.1\r\nHost: a\r\n{UPGRADE}\r\n".encode())
        statuses.add(read_until(visitor, b"\r\n\r\n").split()[1])
    assert statuses == {b"101", b"503"}
    assert ask_server(group.join("b", *CARRY, server=NOTES, host=cluster.host()))["notes"]
    time.sleep(4)
    visitors[0].sendall(b"hello\n")
    read_until(visitors[0], b"hello")
    assert "unhealthy" not in sidecar.log() and "checks are skipped" not in sidecar.log()


def test_a_full_log_pipe_blocks_neither_requests_nor_the_exit(group, cluster):
    port = cluster.reserve_port()
    command = group.program, "router", *group.options, "-listen", f"127.0.0.1:{port}"
    router = cluster.start(*command, stderr=cluster.full_pipe())

    def refuses_a_request_without_a_key():
        with contextlib.suppress(ConnectionRefusedError):
            return request(port, "GET", "/")[0] >= 400

    until(refuses_a_request_without_a_key)
    router.stop()
    assert cluster.start(*command, "-unknown", stderr=cluster.full_pipe()).wait() == 2
