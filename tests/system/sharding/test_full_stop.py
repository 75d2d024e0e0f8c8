# SPDX-License-Identifier: MIT
"""The procedure "Stop the whole group" of docs/guides/state.md, with its example."""

import contextlib
import http.client
import json
import resource
import signal
import sys
import time

import pytest
from harness import TIMEOUT_S, TOP, until
from harness.handover import SECRET

pytestmark = [pytest.mark.unsanitized, pytest.mark.extended]

EXAMPLE = TOP / "client/examples/reminders.py"
LONG_S = 300
DAY_S = 86400
VALUES = {"alice": {"due": None}}


@pytest.fixture
def start(cluster, regfast):
    pytest.importorskip("uvicorn")
    pytest.importorskip("sortedcontainers")
    registry = cluster.registry("-allow-leases")
    addrs = {name: f"{cluster.ip}:{cluster.reserve_port()}" for name in "abc"}

    def start(name, example=EXAMPLE):
        env = {"HANDOVER_SECRET": SECRET}
        member = cluster.start(sys.executable, example, name, addrs[name], registry.addr, cluster.dir / name, env=env)
        member.addr = addrs[name]
        return member

    return start


def request(member, method, path):
    """Returns the body of a successful response, or None."""
    connection = http.client.HTTPConnection(member.addr, timeout=TIMEOUT_S)
    with contextlib.closing(connection), contextlib.suppress(ConnectionRefusedError):
        connection.request(method, path)
        response = connection.getresponse()
        return response.read() if response.status == 200 else None
    return None


def at_owner(members, method, path):
    return until(lambda: next(filter(None, (request(member, method, path) for member in members)), None))


def ready(member):
    until(lambda: request(member, "GET", "/"), "the member is ready", LONG_S)
    return member


def stop(*members):
    for member in members:
        member.terminate()
        assert member.wait(LONG_S) in (0, -signal.SIGTERM)  # Newer versions of uvicorn raise the signal again.


def write(file, values, in_doubt=False):
    entries = ({"key": key, "value": value, "in_doubt": in_doubt} for key, value in values.items())
    file.write_text("".join(f"{json.dumps(entry)}\n" for entry in entries))


def read(file):
    return {entry["key"]: entry["value"] for entry in map(json.loads, file.read_text().splitlines())}


def assert_refuses(member, reason):
    assert member.wait() == 1
    assert "is kept but not restored" in member.log() and reason in member.log()


@pytest.mark.full
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("is_killed", [False, True], ids=["plain", "killed"])
def test_all_values_and_timers_return_after_a_full_stop(cluster, start, is_killed):
    values = {f"key-{number}": {"due": time.time() + DAY_S} for number in range(100_000)}
    write(cluster.dir / "a", values)
    members = [ready(start(name)) for name in "abc"]
    for number in range(100):
        at_owner(members, "DELETE", f"/key-{number}")
        del values[f"key-{number}"]
        values[f"new-{number}"] = json.loads(at_owner(members, "PUT", f"/new-{number}?{DAY_S}"))
    stop(*members)
    assert not (cluster.dir / "a").exists() and not (cluster.dir / "b").exists()
    assert read(cluster.dir / "c") == values

    # This stands for a long stop, during which all timers have become due.
    values = {key: {"due": value["due"] - DAY_S} for key, value in values.items()}
    write(cluster.dir / "c", values)
    if is_killed:
        killed = start("c")
        killed.wait_for("reminder ", LONG_S)
        assert request(killed, "DELETE", "/new-0") is None
        killed.kill()
        assert read(cluster.dir / "c") == values
    members = [ready(start(name)) for name in "cab"]

    def fired():
        return [line.removeprefix("reminder ") for member in members for line in member.output().splitlines()]

    until(lambda: len(fired()) >= len(values), "all timers have fired", LONG_S)
    stop(*members)
    assert sorted(fired()) == sorted(values)
    assert read(cluster.dir / "b") == dict.fromkeys(values, {"due": None})


@pytest.mark.full
def test_a_crash_after_restoring_brings_back_no_deleted_value(cluster, start):
    write(cluster.dir / "a", VALUES)
    a = ready(start("a"))
    assert json.loads(request(a, "GET", "/alice")) == VALUES["alice"]
    assert request(a, "DELETE", "/alice")
    a.kill()
    assert request(ready(start("a")), "GET", "/alice") == b"null\n"


def test_values_in_doubt_are_not_restored(cluster, start):
    write(cluster.dir / "a", VALUES, in_doubt=True)
    assert_refuses(start("a"), "in doubt")
    assert read(cluster.dir / "a") == VALUES


def test_values_are_not_restored_beside_other_members_or_after_them(cluster, start):
    write(cluster.dir / "a", VALUES)
    b = ready(start("b"))
    newer = {"bob": json.loads(at_owner([b], "PUT", f"/bob?{DAY_S}"))}
    assert_refuses(start("a"), "other members")
    stop(b)
    assert_refuses(start("a"), "other members")
    assert read(cluster.dir / "a") == VALUES and read(cluster.dir / "b") == newer


def test_a_file_that_was_not_restored_is_not_overwritten(cluster, start):
    a = ready(start("a"))
    newer = {"bob": json.loads(at_owner([a], "PUT", f"/bob?{DAY_S}"))}
    write(cluster.dir / "a", VALUES)
    a.terminate()
    assert_refuses(a, "has further values")
    assert read(cluster.dir / "a") == VALUES
    assert [read(file) for file in cluster.dir.glob("a.new-*")] == [newer]


def test_saving_waits_until_the_file_can_be_written(cluster, start):
    values = {f"key-{number}": {"due": None} for number in range(2000)}
    write(cluster.dir / "a", values)
    size = (cluster.dir / "a").stat().st_size
    a = ready(start("a"))
    limits = resource.prlimit(a.pid, resource.RLIMIT_FSIZE)
    resource.prlimit(a.pid, resource.RLIMIT_FSIZE, (size // 2, limits[1]))
    a.terminate()
    a.wait_for("File too large")
    resource.prlimit(a.pid, resource.RLIMIT_FSIZE, limits)
    assert a.wait() in (0, -signal.SIGTERM)
    assert read(cluster.dir / "a") == values and not list(cluster.dir.glob("a.new-*"))


def test_a_value_that_cannot_be_decoded_does_not_cost_the_others(cluster, start):
    example = cluster.dir / "faulty.py"
    faulty_decoder = 'decode=lambda data: json.loads(data.replace(b"true", b"?"))'
    example.write_text(EXAMPLE.read_text().replace("decode=json.loads", faulty_decoder))
    write(cluster.dir / "a", VALUES | {"bob": {"due": None, "is_bad": True}})
    a = ready(start("a", example))
    a.terminate()
    assert a.wait() == 1
    assert "`decode` has failed for the remaining key b'bob'" in a.log()
    assert read(cluster.dir / "a") == VALUES


def test_a_member_does_not_start_empty_after_an_unfinished_save(cluster, start):
    write(cluster.dir / "a.new-1", VALUES)
    a = start("a")
    assert a.wait() == 1
    assert "a.new-1 is from an unfinished save" in a.log()
    assert read(cluster.dir / "a.new-1") == VALUES
