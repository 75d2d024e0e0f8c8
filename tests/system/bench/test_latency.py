# SPDX-License-Identifier: MIT
"""What regfast bench reports when the server, the group or the benchmark itself is disturbed."""

import contextlib
import json
import os
import re
import signal
import socket
import threading
import time

import pytest
from harness import MissedTimeLimit, assert_in_time, need, run, until

pytestmark = pytest.mark.realtime

PROTOCOLS = ("registry", "registry-http", "registry-grpc")
UNPINNED = "-cpu none -server-cpu none"


@pytest.fixture
def registry(cluster):
    registry = cluster.registry("-allow-leases", "-workers", "1")
    for group in "web", "web-00000", "web-00001":
        for n in range(6):
            registry.put(group, f"m{n}", f"10.0.0.{n + 1}:80", instance=1, meta={"zone": "eu west"} if n % 2 else {})
    return registry


@pytest.fixture
def start(cluster):
    """Starts a benchmark in a process group of its own, as a shell does. It does not ignore SIGINT."""

    def start(command, *more):
        return cluster.start(
            "env", "--default-signal=INT", cluster.build.regfast, "bench", *command.split(), *more, "-warmup=0"
        )

    return start


@pytest.fixture
def relay(registry):
    """relay(change) returns an address of the registry at which `change` gets, and returns, the bytes of the replies."""

    def copy(source, target, change):
        with contextlib.suppress(OSError), source:
            while data := source.recv(65536):
                target.sendall(change(data))
            target.shutdown(socket.SHUT_RDWR)

    def serve(change):
        with contextlib.suppress(OSError):
            while True:
                client, server = listener.accept()[0], registry.connect()
                for arguments in (client, server, bytes), (server, client, change):
                    threading.Thread(target=copy, args=arguments, daemon=True).start()

    def relay(change):
        threading.Thread(target=serve, args=(change,), daemon=True).start()
        return f"127.0.0.1:{listener.getsockname()[1]}"

    with socket.create_server(("127.0.0.1", 0)) as listener:
        yield relay
        listener.shutdown(socket.SHUT_RDWR)


def delayed(data):
    time.sleep(0.1)
    return data


def lookups(registry):
    text = registry.request("GET", "/metrics").body.decode()
    return sum(map(int, re.findall(r'(?m)^regfast_requests_total\{.*"match(?:_many)?".* (\d+)$', text)))


def await_lookups(registry, count=20):
    goal = lookups(registry) + count
    until(lambda: lookups(registry) >= goal, "the benchmark sends lookups")


def interrupt(process):
    os.killpg(process.pid, signal.SIGINT)


def results(process, code=0):
    assert process.wait() == code, process.log()
    return json.loads(process.output())["results"]


@pytest.mark.parametrize("command", [*(f"load -depth 1 -protocol {name}" for name in PROTOCOLS), "load -rate 200"])
def test_requests_that_are_never_answered_count_with_their_wait(registry, start, command):
    load = start(f"{command} -s {registry.addr} -duration 600s -json")
    await_lookups(registry)
    with registry.paused():
        time.sleep(0.3)
        interrupt(load)
        [result] = results(load, 130)
    assert result["errors"] > 0 and result["max_us"] == result["seconds"][-1]["max_us"] >= 2e6


@pytest.mark.parametrize("command", ["load -depth 1", "client"])
def test_a_stall_at_the_end_is_in_the_maximum(registry, start, command):
    began = time.monotonic()
    load = start(f"{command} -s {registry.addr} -duration 1s -json")
    await_lookups(registry)
    with registry.paused():
        assert_in_time(time.monotonic() - began, 0.9)
        time.sleep(1.1)
    assert results(load)[0]["max_us"] > 0.9e6


@pytest.mark.parametrize(
    "options",
    [
        *(f"-protocol {name}" for name in PROTOCOLS),
        "-protocol registry-grpc -spread",
        "-groups 2",
        "-groups 2 -match-many 4",
        "-groups 2 -protocol registry-http",
    ],
)
def test_a_change_makes_no_right_answer_wrong(registry, start, options):
    load = start(f"load -s {registry.addr} -rate 2000 -duration 600s -json {options}")
    await_lookups(registry)
    for weight in 0, 5000:
        registry.put("web-00001" if "-groups" in options else "web", "m0", "10.0.0.1:80", instance=1, weight=weight)
        await_lookups(registry, 500)
    interrupt(load)
    [result] = results(load, 130)
    assert result["errors"] == 0 and result["checked"] > 0 and result["skipped"] > 0


def test_wrong_answers_without_a_version_are_errors_also_after_a_change(registry, start, relay):
    addr = relay(lambda data: data.replace(b'"id":"new"', b'"id":"bad"'))
    load = start(f"load -s {addr} -protocol registry-http -rate 1000 -duration 600s -json")
    await_lookups(registry)
    registry.put("web", "new")
    await_lookups(registry, 2000)
    interrupt(load)
    assert results(load, 130)[0]["errors"] > 0
    assert 'not the member that the local ring gives: {"id":"bad"' in load.log()


def test_a_rate_beyond_the_depth_is_marked_and_is_no_error(start, relay):
    load = start(f"load -s {relay(delayed)} -rate 200 -connections 1 -depth 2 -duration 1s")
    assert load.wait() == 0, load.log()
    assert re.search(r"(?m)^warning .* not sustained.*\nwarning .* -depth", load.output())


@pytest.mark.parametrize("rate", [0, 200])
def test_a_pause_of_the_generator_has_a_warning(registry, start, rate):
    load = start(f"load -s {registry.addr} -rate {rate} -depth 1 -duration 600s")
    await_lookups(registry)
    with load.paused():
        time.sleep(1)
    await_lookups(registry)
    interrupt(load)
    assert load.wait() == 130
    assert re.search(r"(?m)^warning .* generator itself", load.output())
    assert re.search(r"(?m)^load +second +requests/s +p99 us +max us\n8 x 1 .* 1 ", load.output())


def test_each_second_shows_when_the_server_stalled(registry, start, tmp_path):
    need("gnuplot")
    load = start(f"load -s {registry.addr} -rate 200,400 -threads 2 -duration 600s -json -plot", tmp_path / "a.svg")
    await_lookups(registry)
    with registry.paused():
        time.sleep(2.5)
    await_lookups(registry)
    interrupt(load)
    [result] = results(load, 130)
    rates = [second["requests_per_second"] for second in result["seconds"]]
    assert any((second["max_us"] or 0) > 2e6 for second in result["seconds"][rates.index(0) :])
    assert result["requests"] == pytest.approx(200 * result["duration_s"], rel=0.05)
    assert "Maximum of each second" in (tmp_path / "a.svg").read_text()


def test_an_interrupted_client_prints_its_rows_so_far(registry, start):
    client = start(f"client -s {registry.addr} -duration 600s -json")
    await_lookups(registry)
    interrupt(client)
    [row] = results(client, 130)
    assert row["lookups"] / row["lookups_per_second"] < 100


@pytest.mark.parametrize(
    "command", ["ceiling -duration 600s", "compare -duration 0.2s -rounds 101 -members 3 -peers=false"]
)
def test_an_interruption_does_not_turn_into_errors_of_the_own_servers(start, command):
    process = start(f"{command} {UNPINNED} -rate 200 -json")
    time.sleep(3)
    interrupt(process)
    assert process.wait() == 130
    if not process.output():
        raise MissedTimeLimit("nothing was measured in 3 s")
    assert {row["errors"] for row in results(process, 130)} == {0}


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_lookups_with_a_zone_or_spreading_are_verified(registry, start, protocol):
    for options in ("-zone", "eu west"), ("-zone", "empty"), ("-spread",), ("-spread", "-zone", "eu west"):
        command = f"load -s {registry.addr} -protocol {protocol} -rate 10000 -distribution zipf:2 -duration 0.3s -json"
        [result] = results(start(command, *options))
        assert (result["checked"], result["skipped"]) == (3000, 0)


def test_compare_draws_three_panels_for_a_list_of_rates(start, tmp_path):
    need("gnuplot")
    command = f"compare {UNPINNED} -rate 200,400 -duration 0.2s -rounds 1 -members 3 -peers=false -json -plot"
    rows = results(start(command, tmp_path / "a.svg"))
    assert {(row["rate"], row["depth"], row["sustained"]) for row in rows} == {(200, 1024, None), (400, 1024, None)}
    assert re.findall(r">([\w.]+): \d", (tmp_path / "a.svg").read_text()) == ["p50", "p99", "p99.9"]


@pytest.mark.parametrize("wrapper", ["without_uring", "old_kernel"])
def test_epoll_is_used_where_io_uring_is_forbidden_or_missing(build, registry, wrapper):
    for command in f"load -s {registry.addr}", f"ceiling {UNPINNED}":
        words = f"{command} -rate 100,200 -warmup 0 -duration 0.1s -json".split()
        done = run(build.dir / "tests" / wrapper, build.regfast, "bench", *words)
        assert "using epoll" in done.stderr
        rows = json.loads(done.stdout)["results"]
        assert [(row["client_engine"], row["requests"]) for row in rows] == [("epoll", 10), ("epoll", 20)]
