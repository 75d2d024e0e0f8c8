# SPDX-License-Identifier: MIT
"""The harness cleans up after a test, and reports failures that the test did not look for."""

import signal
import socket
from pathlib import Path
from unittest import mock

import pytest
from harness import Cluster, MissedTimeLimit, until, until_equal


def test_a_crash_in_the_background_fails_and_shows_the_log(build, tmp_path, capsys):
    with pytest.raises(AssertionError, match="crashed with code -11"), Cluster(build, "auto", tmp_path) as cluster:
        cluster.start("sh", "-c", "echo last words >&2; kill -SEGV $$").wait()
    assert "last words" in capsys.readouterr().out


def test_a_program_that_still_runs_is_killed(build, tmp_path):
    with Cluster(build, "auto", tmp_path) as cluster:
        program = cluster.start("sleep", "600")
    assert not program.running()


def test_no_thread_runs_after_sigstop(cluster):
    program = cluster.start(
        "python3",
        "-uc",
        "import threading, time\n"
        "for _ in range(50): threading.Thread(target=time.sleep, args=[600]).start()\nprint('started')",
    )
    program.wait_for("started")
    threads = list(Path(f"/proc/{program.pid}/task").glob("*/stat"))
    for _ in range(100):
        program.send_signal(signal.SIGSTOP)
        assert {thread.read_text().rpartition(") ")[2][0] for thread in threads} == {"T"}
        program.send_signal(signal.SIGCONT)


@pytest.mark.parametrize("is_paused", [False, True])
def test_only_a_paused_registry_is_resumed_before_it_is_stopped(build, tmp_path, is_paused):
    with Cluster(build, "auto", tmp_path) as cluster:
        registry = cluster.registry()
        if is_paused:
            registry.send_signal(signal.SIGSTOP)
        registry.send_signal = mock.Mock(wraps=registry.send_signal)
    assert (mock.call(signal.SIGCONT) in registry.send_signal.mock_calls) == is_paused
    assert registry.wait() == 0


@pytest.mark.both_engines
def test_the_port_of_a_stopped_registry_stays_reserved_and_refuses_connections(cluster):
    registry = cluster.registry()
    registry.stop()
    with socket.socket() as other, pytest.raises(OSError, match="in use"):
        other.bind((registry.ip, registry.port))
    until(lambda: "Connection refused" in registry.regfast("ping", code=4).stderr)
    assert registry.again().request("GET", "/livez").status == 200


def test_a_server_can_listen_on_all_addresses_with_a_reserved_port(cluster):
    host = cluster.host()
    host.run("sysctl", "net.ipv4.ip_local_port_range=40000 40099")

    def listen(ip, port):
        server = cluster.enter(host.socket())
        server.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        server.bind((ip, port))
        server.listen()

    # Other tests take free ports on their own addresses, before and after the reservations.
    for _ in range(40):
        listen("127.0.0.2", 0)
    ports = [cluster.reserve_port(host=host) for _ in range(20)]
    for _ in range(40):
        listen("127.0.0.3", 0)
    for port in ports:
        listen("", port)


def test_until_equal_polls_and_shows_both_values():
    values = [None, 1, 2]
    until_equal(values.pop, None)
    assert values == []
    with pytest.raises(MissedTimeLimit, match="after 0 s: the state: got 'failed', expected 'alive'"):
        until_equal(lambda: "failed", "alive", "the state", seconds=0)


def test_a_missing_metric_fails_unless_it_has_a_default(cluster):
    registry = cluster.registry()
    assert registry.metric("watches_open", default=7) == 0
    assert registry.metric("watches", default=7) == 7
    with pytest.raises(AssertionError, match="does not export watches"):
        registry.metric("watches")


def test_put_repeats_only_an_unconfirmed_write_and_shows_a_refusal(cluster):
    registry = cluster.registry()
    registry.request = mock.Mock(side_effect=[mock.Mock(status=status, body=b"why") for status in (202, 202, 200, 503)])
    assert registry.try_put("web", "a").status == 202
    registry.put("web", "a")
    with pytest.raises(AssertionError, match="why"):
        registry.put("web", "a")
