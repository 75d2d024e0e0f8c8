# SPDX-License-Identifier: MIT
"""Registries that are killed, stopped and started again with -data-dir."""

import itertools
import os
import random
import re
import signal
import stat
import time

import pytest
from harness import refuses, until

# Slow enough for a sanitized build on a busy host, fast enough to detect a failure soon.
FAST = ("-profile", "local", "-gossip-option", "gossip-interval=50ms", "-gossip-option", "probe-interval=500ms")


@pytest.fixture
def data(cluster):
    return cluster.dir / "data"


@pytest.fixture
def start_a(cluster, data):
    """Starts the registry "a", always with the same gossip address and directory."""
    return lambda **options: cluster.registry(*FAST, "-bind", cluster.ip, "-data-dir", data, name="a", **options)


def await_second_write(registry):
    until(lambda: (info := registry.info())["gossip_snapshot_writes"] + info["gossip_snapshot_compactions"] >= 2)


@pytest.fixture
def without_seed(cluster, start_a):
    """(a, b, seed): a and b have joined by the seed, which is now dead."""
    seed = cluster.registry(*FAST, name="seed")
    b = cluster.registry(*FAST, name="b", join=seed)
    seed.await_alive("seed", "b")  # so that a learns of both at once
    a = start_a(join=seed)
    a.await_alive("seed", "a", "b")
    await_second_write(a)
    seed.kill()
    return a, b, seed


@pytest.mark.threads
def test_finds_the_others_when_the_only_seed_is_gone(without_seed, start_a):
    a, b, seed = without_seed
    a.kill()
    a = start_a(join=seed)
    a.await_alive("a", "b")
    a.wait_for("rejoined")
    b.await_alive("a", "b")


def test_needs_no_seed_after_a_graceful_leave(without_seed, start_a):
    a, b, _ = without_seed
    a.stop()
    b.await_alive("b")
    start_a().await_alive("a", "b")
    b.await_alive("a", "b")


def test_the_incarnation_grows_with_each_restart(start_a):
    a, before = start_a(), 0
    for _ in range(3):
        a.stop()  # a crash within half a second of the start may lose it
        a = start_a()
        incarnation = int(re.search(r"snapshot_read .* incarnation=(\d+)", a.log())[1])
        assert incarnation > before
        before = incarnation


def test_a_damaged_snapshot_gives_a_warning(without_seed, start_a, data):
    without_seed[0].kill()
    snapshot = data / "members.snapshot"
    assert [stat.S_IMODE(path.stat().st_mode) for path in (data, snapshot)] == [0o700, 0o600]
    snapshot.write_bytes(b"rubbish" + snapshot.read_bytes()[:-3])
    a = start_a()
    assert "snapshot_damaged" in a.log()
    a.await_alive("a", "b")
    a.kill()

    snapshot.write_bytes(os.urandom(100000))
    a = start_a()
    assert "snapshot_damaged" in a.log()
    until(lambda: snapshot.stat().st_size < 10000)
    a.kill()

    obstacle = data / "members.snapshot.new"
    obstacle.unlink(missing_ok=True)
    obstacle.mkdir()  # the snapshot cannot be replaced
    a = start_a()
    a.wait_for("snapshot_failed")
    obstacle.rmdir()
    a.wait_for("snapshot_resumed")


def test_the_snapshot_is_sound_after_a_kill_at_any_moment(cluster, start_a, data):
    seed = cluster.registry(*FAST, name="seed")
    a = start_a(join=seed)
    a.await_alive("seed", "a")
    await_second_write(a)
    for _ in range(12):
        a.kill()
        a = cluster.start(*cluster.registry_command(*FAST, "-bind", cluster.ip, "-data-dir", data, name="a"))
        time.sleep(random.uniform(0, 0.9))  # during the start, during a write, or later
        assert not re.search("snapshot_(unreadable|damaged)", a.log())
    a.kill()
    a = start_a()
    assert not re.search("snapshot_(unreadable|damaged)", a.log())
    a.await_alive("seed", "a")
    seed.await_alive("seed", "a")


def test_refuses_a_directory_that_another_process_has(cluster, start_a, data):
    a = start_a()
    refuses(1, f"process {a.pid}:", *cluster.registry_command("-data-dir", data, name="b"))
    refuses(1, "none/data", *cluster.registry_command("-data-dir", "none/data", name="b"), cwd=cluster.dir)
    assert (data / "admin.sock").is_socket()
    a.kill()
    start_a()  # the lock ended with its process


def test_serves_on_if_no_file_may_grow(start_a):
    a = start_a(wrapper=["bash", "-c", 'exec 2> >(cat >&2) && ulimit -f 0 && exec "$@"', "bash"])  # the log is a pipe
    a.wait_for('error="File too large"')
    a.regfast("ping")
    a.stop()


def test_serves_on_while_the_disk_is_full(cluster, start_a, data):
    host = cluster.host(configured=False)
    data.mkdir()
    if host.run("mount", "-t", "tmpfs", "-o", "size=64k,mode=700", "none", data, code=None).returncode != 0:
        pytest.skip("this user cannot mount a tmpfs")

    def fill():
        host.run("sh", "-c", "cat /dev/zero >>$0", data / "ballast", code=1)

    def notices():
        host.run("truncate", "-s", 0, data / "members.snapshot")  # its last page would take the next records
        fill()
        cluster.registry(*FAST, name=next(names), join=a, host=host).kill()
        return "snapshot_failed" in a.log()

    a = start_a(host=host)
    until(lambda: a.info()["gossip_snapshot_compactions"] >= 1)
    fill()
    for name in "bcd":
        cluster.registry(*FAST, name=name, join=a, host=host)
    a.await_alive(*"abcd")
    names = (f"x{number}" for number in itertools.count())
    until(notices)
    a.await_alive(*"abcd")
    until(lambda: a.info()["gossip_snapshot_errors"] >= 1)
    host.run("rm", data / "ballast")
    a.wait_for("snapshot_resumed")
    a.kill()
    a = start_a(host=host)
    assert "snapshot_damaged" not in a.log()
    a.await_alive(*"abcd")


@pytest.mark.threads
def test_ends_while_the_disk_is_stuck(cluster, start_a, data):
    a = start_a(wrapper=cluster.stuck_disk())
    a.send_signal(signal.SIGHUP)
    a.wait_for("nothing to reload")
    a.stop()
    assert "snapshot_abandoned file=members.snapshot" in a.log()
    cluster.registry(*FAST, "-data-dir", data, name="b")  # nothing holds the directory any more
