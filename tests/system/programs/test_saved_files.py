# SPDX-License-Identifier: MIT
"""The data directory when the disk, the clock or memory fails, and when it is copied."""

import shutil

import pytest
from harness import backlog, run, until
from harness.doctor import FAST, problems
from harness.host_faults import ALLOCATE, CLOCK, FULL_DISK, STALLED_DISK, HostFaults

FILES = ["drains.log", "history.log", "registry.snapshot", "members.snapshot"]
MONTH_S = 30 * 86400


@pytest.fixture
def data(cluster):
    """It is in memory, because a stop does not wait for a slow disk."""
    return cluster.memory_dir()


@pytest.fixture
def start(cluster, data):
    return lambda **options: cluster.registry(*FAST, "-allow-leases", "-data-dir", data, name="a", **options)


def pin(registry, key, **fields):
    return registry.request("PUT", f"/v1/groups/web/pins/{key}", {"id": "a", "force": True, **fields}).status


def count_marks(registry):
    return len(until(lambda: "marks" in (reply := registry.get("/v1/marks")) and reply)["marks"])


def kept(data):
    return {path.name: path.read_bytes() for path in data.glob("*.kept.*")}


@pytest.fixture
def saved(start):
    """A stopped registry has left a member and two pins."""
    registry = start()
    registry.put("web", "a")
    assert pin(registry, "alice") == pin(registry, "bob") == 200
    registry.stop()


@pytest.mark.parametrize("name", FILES)
def test_an_unreadable_file_stops_the_start(cluster, data, start, saved, name):
    file = data / name
    contents = file.read_bytes()
    file.chmod(0)
    without_privileges = [*cluster.host().prefix, "setpriv", "--bounding-set=-dac_override,-dac_read_search"]
    error = run(*without_privileges, *cluster.registry_command("-data-dir", data), code=1).stderr
    assert f"cannot read {name} in -data-dir" in error and "repair its owner" in error
    file.chmod(0o600)
    assert file.read_bytes() == contents
    registry = start()
    assert count_marks(registry) == 2 and registry.alive("web") == {"a"} and not kept(data)


@pytest.mark.parametrize("option", ["-addr", "-bind", "-dns"])
def test_a_start_that_cannot_listen_writes_no_file(cluster, data, saved, option):
    """The unit repeats such a start every second."""

    def versions():
        return {name: (data / name).stat().st_mtime_ns for name in [*FILES, "etcd.log"]}

    options = "-allow-leases", "-data-dir", data, "-etcd", "http://127.0.0.1:1"
    registry = cluster.registry(*FAST, *options, name="a")
    until((data / "etcd.log").exists)
    registry.stop()
    before = versions()
    command = cluster.registry_command(*options, option, "192.0.2.1:9800")
    assert "192.0.2.1" in run(*command, code=1).stderr
    assert versions() == before


@pytest.mark.parametrize("name", FILES)
def test_a_damaged_file_is_kept_and_reported_until_it_is_deleted(data, start, saved, name):
    damaged = bytearray((data / name).read_bytes())
    damaged[10] ^= 1
    (data / name).write_bytes(damaged)
    start().stop()
    registry = start()
    assert kept(data) == {f"{name}.kept.1": damaged}
    assert "kept_files" in problems(registry)
    (data / f"{name}.kept.1").unlink()
    until(lambda: registry.metric("data_dir_kept_files") == 0)


def test_of_many_newer_files_the_first_two_and_the_last_are_kept(data, start):
    for version in b"2345":
        (data / "drains.log").write_bytes(b"RFLG%c" % version)
        start().stop()
    assert kept(data) == {"drains.log.kept.1": b"RFLG2", "drains.log.kept.2": b"RFLG3", "drains.log.kept.3": b"RFLG5"}


def test_a_torn_last_record_is_no_damage(data, start, saved):
    for name in "drains.log", "members.snapshot":
        (data / name).write_bytes((data / name).read_bytes()[:-3])
    registry = start()
    assert count_marks(registry) == 1 and not kept(data) and "damaged" not in registry.log()


@pytest.mark.unsanitized
def test_marks_survive_the_correction_of_a_slow_clock(cluster, data, start, saved):
    faults = HostFaults(cluster)
    with faults.inject(CLOCK, -MONTH_S):
        registry = start(env=faults.env)
        assert pin(registry, "carol") == 200
    registry.stop()
    assert count_marks(start()) == 3 and not kept(data)


@pytest.mark.unsanitized
def test_marks_that_seem_expired_are_counted_and_their_file_is_kept(cluster, data, start, saved):
    registry = start()
    assert pin(registry, "alice", reason="again") == pin(registry, "carol") == 200
    assert registry.request("DELETE", "/v1/groups/web/pins/carol").status == 200
    registry.stop()
    faults = HostFaults(cluster)
    with faults.inject(CLOCK, MONTH_S):
        registry = start(env=faults.env)
        assert count_marks(registry) == 0 and "drains_dropped expired=2 " in registry.log()
    registry.stop()
    (data / "drains.log.kept.1").rename(data / "drains.log")
    assert count_marks(start()) == 2


@pytest.mark.unsanitized
def test_a_compaction_without_memory_truncates_nothing(cluster, start):
    registry = start()
    for number in range(50):
        assert pin(registry, f"{number:0200}", reason="x" * 200) == 200
    registry.stop()
    faults = HostFaults(cluster)
    with faults.inject(ALLOCATE, 20000, "rf-store"):
        registry = start(env=faults.env)
        registry.wait_for("save_failed file=drains.log")
        assert pin(registry, "last") == 503
        registry.kill()
    assert count_marks(start()) == 50


def register_many(registry, group):
    """They take about 300 KB in registry.snapshot, and more in history.log, so each file is written in several parts."""
    names = {f"{number:0250}" for number in range(1000)}
    backlog.write(registry, [backlog.register(group, name, 1) for name in names])
    registry.await_alive(*names, group=group)
    return names


@pytest.mark.unsanitized
@pytest.mark.parametrize("write", ["replacement", "append"])
@pytest.mark.parametrize(
    ("fault", "end"),
    [(FULL_DISK, "stop"), (STALLED_DISK, "stop"), (STALLED_DISK, "kill")],
    ids=["full", "stall", "kill"],
)
def test_a_write_that_ends_midway_leaves_the_previous_contents(cluster, data, start, write, fault, end):
    registry = start()
    names = register_many(registry, "web")
    registry.stop()
    files = [data / "registry.snapshot", data / "history.log"]
    before = {file: file.read_bytes() for file in files}
    snapshot, inode = files[0], files[0].stat().st_ino
    limit = 100_000 + (len(before[snapshot]) if write == "append" else 0)
    faults = HostFaults(cluster)
    with faults.inject(fault, limit, "rf-store"):
        registry = start(env=faults.env)
        if write == "append":
            until(lambda: snapshot.stat().st_ino != inode, "the start has replaced the file")
            before = {snapshot: snapshot.read_bytes()}
        register_many(registry, "later")
        if fault == FULL_DISK:
            registry.wait_for('save_failed file=registry.snapshot error="No space')
        else:
            stalled = snapshot if write == "append" else data / "registry.snapshot.new"
            until(lambda: stalled.exists() and stalled.stat().st_size == limit, "the write stalls")
        for sequence in 1, 2:
            registry.put("last", "a", instance=1, sequence=sequence)
        registry.await_alive("a", group="last")
        getattr(registry, end)()
    for file, contents in before.items():
        assert file.read_bytes().startswith(contents)
    registry = start()
    registry.await_alive(*names, group="web")
    assert not kept(data) and "damaged" not in registry.log()


def test_a_peer_confirms_a_mark_when_the_disk_is_stuck(cluster, start):
    stuck = start(wrapper=cluster.stuck_disk())
    peer = cluster.registry(*FAST, join=stuck)
    until(lambda: stuck.info()["registries_connected"] == 2)
    status = pin(stuck, "alice")
    # After 10 s, which a busy machine may need to get here, the disk counts as failed.
    assert status in (200, 202) or "save_stuck file=drains.log" in stuck.log()
    until(lambda: count_marks(peer) == 1)
    stuck.kill()


def test_another_id_uses_the_saved_addresses_only_without_seeds(cluster, data, start):
    production, staging = (cluster.registry(*FAST, name=name) for name in ("production", "staging"))
    original = start(join=production)
    original.await_alive("production", "a")
    original.stop()
    shutil.copytree(data, cluster.dir / "copy")
    clone = cluster.registry(*FAST, "-data-dir", cluster.dir / "copy", name="clone", join=staging)
    assert "saved_addresses_ignored written_by='a' count=1" in clone.log()
    cluster.registry(*FAST, "-data-dir", data, name="renamed")
    production.await_alive("production", "renamed")
    staging.await_alive("staging", "clone")
