# SPDX-License-Identifier: MIT
"""The file registry.snapshot: after a crash, damage or a full disk, it restores members that once were listed."""

import contextlib
import http.client
import random
import resource
import threading
import time

import pytest
from harness import until

ADDR = "10.0.0.5:80"
PADDING = {f"key{i}": "x" * 240 for i in range(15)}  # so that about 150 changes cause a compaction


def numbers(registry):
    return {
        name: member["meta"]["number"] for name, member in registry.members("web").items() if member["state"] == "alive"
    }


class Writer:
    """Starts a registry, and changes its members one at a time. `states` has the members after each change."""

    def __init__(self, cluster, name="data"):
        self.path = cluster.dir / name / "registry.snapshot"
        self.registry = cluster.registry("-allow-leases", "-data-dir", self.path.parent)
        self.states, self.times = [{}], []
        self.change()
        self.await_saved()

    def change(self):
        number, state = len(self.states), dict(self.states[-1])
        name = "first" if number == 1 else f"m{number * 7 % 23}"
        is_removal = number % 5 == 0 and state.pop(name, None) is not None
        self.states.append(state if is_removal else state | {name: f"n{number}n"})
        if is_removal:
            assert self.registry.request("DELETE", f"/v1/groups/web/members/{name}").status == 200
        else:
            assert self.registry.try_put("web", name, ADDR, meta=PADDING | {"number": f"n{number}n"}).status == 200
        self.times.append(time.monotonic())

    def change_until_killed(self):
        with contextlib.suppress(OSError, http.client.HTTPException):
            while True:
                self.change()

    def await_saved(self):
        """Waits until the file has all changes so far. It makes one more, whose batch must follow theirs."""
        for _ in range(2):
            while len(self.states) % 5 == 0:
                self.change()
            self.change()
            text = f"n{len(self.states) - 1}n".encode()
            until(lambda: self.path.exists() and text in self.path.read_bytes(), "the change is saved")
        return len(self.states) - 3

    def restore(self):
        """Restarts the registry, and returns the number of the state that it has restored."""
        self.registry = self.registry.again("-cluster-size", "3")  # it stays stale, and keeps the saved members
        members = until(lambda: numbers(self.registry), "members are restored")
        self.registry.kill()
        return self.states.index(members)


@pytest.mark.parametrize(
    "rounds",
    [
        pytest.param(3, marks=pytest.mark.threads),
        pytest.param(60, marks=[pytest.mark.full, pytest.mark.realtime, pytest.mark.timeout(900)]),
    ],
)
def test_a_kill_at_any_moment_leaves_a_true_state(cluster, rounds):
    is_full = rounds > 3
    for i in range(rounds):
        writer = Writer(cluster, f"data-{i}")
        saved = writer.await_saved()
        thread = threading.Thread(target=writer.change_until_killed)
        thread.start()
        time.sleep(random.uniform(0, 4 if is_full else 0.5))
        if i % 2 == 1:  # aim at a compaction, which a fast disk may end first
            temporary, inode = writer.path.with_suffix(".snapshot.new"), writer.path.stat().st_ino
            while not temporary.exists() and writer.path.stat().st_ino == inode:
                assert thread.is_alive()
        killed = time.monotonic()
        writer.registry.kill()
        thread.join()
        restored = writer.restore()
        assert restored >= saved
        if is_full:
            assert restored >= sum(at < killed - 2 for at in writer.times), "a change of over 2 s ago is lost"


@pytest.mark.parametrize("rounds", [2, pytest.param(40, marks=[pytest.mark.full, pytest.mark.timeout(900)])])
def test_a_cut_or_damaged_file_gives_an_earlier_state(cluster, rounds):
    writer = Writer(cluster)
    start = writer.path.stat().st_size
    for _ in range(6):
        writer.await_saved()
    writer.registry.kill()
    data = writer.path.read_bytes()
    for i in range(rounds):
        at = random.randrange(start, len(data))
        writer.path.write_bytes(data[:at] + (bytes([data[at] ^ 1]) + data[at + 1 :] if i % 2 else b""))
        newest = max(writer.states[writer.restore()].values(), key=lambda number: int(number[1:-1]))
        assert newest.encode() in data[:at], "a change behind the damage is used"


@pytest.mark.parametrize("is_freed", [False, True], ids=["killed", "freed"])
def test_a_full_disk(cluster, is_freed):
    writer = Writer(cluster)
    registry, saved = writer.registry, writer.await_saved()
    limits = resource.prlimit(registry.pid, resource.RLIMIT_FSIZE)
    limit = writer.path.stat().st_size + 6000  # within an entry; all members together need more
    resource.prlimit(registry.pid, resource.RLIMIT_FSIZE, (limit, limits[1]))
    for _ in range(40):
        writer.change()
    failing = b'\nregfast_data_dir_failing{file="registry"} 1\n'
    until(lambda: failing in registry.request("GET", "/metrics").body)
    if is_freed:
        resource.prlimit(registry.pid, resource.RLIMIT_FSIZE, limits)
        saved = writer.await_saved()
        until(lambda: failing not in registry.request("GET", "/metrics").body)
    registry.kill()
    assert writer.restore() >= saved


def test_a_change_appends_only_itself_and_a_renewal_nothing(cluster):
    writer = Writer(cluster)

    def saved_size(name):
        assert writer.registry.try_put("web", name, ADDR).status == 200
        until(lambda: name.encode() in writer.path.read_bytes())
        return writer.path.read_bytes().rindex(name.encode())

    start = saved_size("renewed")
    for _ in range(20):
        assert writer.registry.try_put("web", "renewed", ADDR).status == 200
    assert 0 < saved_size("changed") - start < 120  # a new file would list it first, by its name
    assert writer.path.read_bytes().count(b"renewed") == 1


def test_a_stop_leaves_one_batch_with_every_member(cluster):
    writer = Writer(cluster)
    for _ in range(30):
        writer.change()
    writer.registry.stop()
    assert writer.path.read_bytes().count(b"10.0.0.5:80") == len(writer.states[-1])
    assert writer.restore() == len(writer.states) - 1


@pytest.mark.parametrize(
    "change",
    [
        lambda data: data[:-1],
        lambda data: data[:-15],  # the size of the last entry
        lambda data: b"",
        lambda data: data[:4] + b"\2" + data[5:],
    ],
    ids=["truncated", "truncated between entries", "empty", "newer"],
)
def test_a_file_without_a_complete_batch_is_ignored_with_a_warning(cluster, change):
    registry = cluster.registry("-allow-leases", "-data-dir", cluster.dir / "data")
    registry.try_put("web", "a", ADDR)
    registry.stop()
    path = cluster.dir / "data/registry.snapshot"
    path.write_bytes(change(path.read_bytes()))
    registry = registry.again()
    registry.wait_for("ring_snapshot_ignored file=registry.snapshot")
    assert registry.members("web") == {}
    assert registry.try_put("web", "a", ADDR).status == 200
