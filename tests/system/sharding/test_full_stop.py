# SPDX-License-Identifier: MIT
"""The procedure "Stop the whole group" of docs/guides/state.md, with client/examples/saving.py and reminders.py."""

import base64
import collections
import contextlib
import http.client
import itertools
import json
import os
import random
import re
import resource
import signal
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from harness import TIMEOUT_S, TOP, run, until
from harness.handover import SECRET

pytestmark = pytest.mark.unsanitized

EXAMPLES = TOP / "client/examples"
FAULTY = Path(__file__).with_name("faulty_saver.py")
LONG_S = 300
DAY_S = 86400
OLD, NEW = {"due": None, "version": 1}, {"due": None, "version": 2}
VALUES = {f"key-{number}": OLD for number in range(30)}
STOPPED = 0, -signal.SIGTERM  # Newer versions of uvicorn raise the signal again.


class Group:
    """The members a, b and c of reminders.py."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.registry = cluster.registry(
            "-allow-leases", "-workers", 1, "-busy-poll", 0, "-data-dir", cluster.dir / "registry", warm=True
        )
        self.addrs = {name: f"{cluster.ip}:{cluster.reserve_port()}" for name in "abc"}
        self.directory = cluster.dir / "shared"
        self.directory.mkdir()
        (self.directory / "lock").touch()

    def start(self, name, directory=None, example="reminders.py", wrapper=(), **faults):
        """faulty_saver.py describes the faults."""
        program = [FAULTY, EXAMPLES / example] if faults else [EXAMPLES / example]
        arguments = name, self.addrs[name], self.registry.addr, directory or self.directory
        env = {"HANDOVER_SECRET": SECRET, "RESUME": self.cluster.dir / "resume"} | faults
        member = self.cluster.start(*wrapper, sys.executable, "-B", *program, *arguments, name=name, env=env)
        member.addr = self.addrs[name]
        return member

    def start_together(self, names="abc"):
        return [ready(member) for member in [self.start(name) for name in names]]

    def resume(self):
        (self.cluster.dir / "resume").touch()

    def write(self, name, values, in_doubt=False):
        file = self.directory / "saved" / name
        file.parent.mkdir(exist_ok=True)
        with file.open("a") as output:
            for key, value in values.items():
                encoded = base64.b64encode(json.dumps(value).encode()).decode()
                print(json.dumps({"key": key, "value": encoded, "in_doubt": in_doubt}), file=output)
        return file

    def saved(self, in_doubt=False):
        files = self.directory.glob("saved/*.jsonl")
        entries = [json.loads(line) for file in files for line in file.read_text().splitlines()]
        pairs = [(e["key"], json.loads(base64.b64decode(e["value"]))) for e in entries if e["in_doubt"] == in_doubt]
        assert len(pairs) == len(dict(pairs)), "a key is repeated"
        return dict(pairs)

    def command(self, *arguments, code=0, **faults):
        program = [FAULTY, EXAMPLES / "saving.py"] if faults else [EXAMPLES / "saving.py"]
        return run(sys.executable, "-B", *program, self.directory, *arguments, code=code, env=faults)

    def assert_blocked(self, reason):
        member = self.start("a")
        assert member.wait() == 1
        assert reason in member.log() and f"saving.py {self.directory} list" in member.log()


@pytest.fixture
def group(cluster, regfast):
    pytest.importorskip("uvicorn")
    pytest.importorskip("sortedcontainers")
    return Group(cluster)


def exchange(addr, method, path):
    """Returns the status and the body. The status is 0 for a closed port, and None for a broken connection."""
    with contextlib.closing(http.client.HTTPConnection(addr, timeout=TIMEOUT_S)) as connection:
        try:
            connection.request(method, path)
            response = connection.getresponse()
            return response.status, response.read()
        except ConnectionRefusedError:
            return 0, None
        except (ConnectionError, http.client.HTTPException):
            return None, None


def request(member, method, path):
    """Returns the body of a successful response, or None."""
    status, body = exchange(member.addr, method, path)
    return body if status == 200 else None


def at_owner(members, method, path):
    return until(lambda: next(filter(None, (request(member, method, path) for member in members)), None))


def put(members, keys):
    return {key: json.loads(at_owner(members, "PUT", f"/{key}?{DAY_S}")) for key in keys}


def served(members, keys):
    """Has the first successful answer for each key."""
    return {key: json.loads(at_owner(members, "GET", f"/{key}")) for key in keys}


def ready(member, path="/"):
    until(lambda: request(member, "GET", path) or not member.running(), "the member is ready", LONG_S)
    assert member.running(), member.log()
    return member


def stop(*members):
    for member in members:
        member.terminate()
    for member in members:
        assert member.wait(LONG_S) in STOPPED


def stop_in_turn(*members):
    for member in members:
        stop(member)


# ---- orderly stops ----


@pytest.mark.parametrize("stop_all", [stop, pytest.param(stop_in_turn, marks=pytest.mark.extended)])
def test_members_that_start_together_serve_no_saved_key_as_empty(group, stop_all):
    members = group.start_together()
    values = put(members, VALUES)
    stop_all(*members)
    assert served([group.start(name) for name in "cab"], values) == values


@pytest.mark.extended
def test_the_first_member_restores_the_shares_of_all(group):
    members = group.start_together()
    values = put(members, VALUES)
    stop(*members)
    assert served([group.start("c")], values) == values


@pytest.mark.extended
def test_the_counter_keeps_any_key_if_it_has_a_directory(group):
    for count in 1, 2:
        counter = ready(group.start("a", group.directory / "new", "counter.py"), "/ready")
        for key in "alice", "%C3%A4%0A%22":
            assert request(counter, "POST", f"/{key}") == b"a %d\n" % count
        stop(counter)
    assert (group.directory / "new/lock").stat().st_mode & 0o077 == 0, "another user could hold the locks"


@pytest.mark.full
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("is_killed", [False, True], ids=["plain", "killed"])
def test_all_values_and_timers_return_after_a_full_stop(group, is_killed):
    values = {f"key-{number}": {"due": time.time() + DAY_S} for number in range(100_000)}
    group.write("1.jsonl", values)
    members = group.start_together()
    for number in range(100):
        at_owner(members, "DELETE", f"/key-{number}")
        del values[f"key-{number}"]
        values |= put(members, [f"new-{number}"])
    stop_in_turn(*members)
    assert group.saved() == values

    # This stands for a long stop, during which all timers have become due.
    values = {key: {"due": value["due"] - DAY_S} for key, value in values.items()}
    (file,) = group.directory.glob("saved/*")
    file.unlink()
    group.write(file.name, values)
    if is_killed:
        killed = group.start("c", HOLD_AT="restore:50000")
        killed.wait_for("reminder ", LONG_S)
        assert request(killed, "DELETE", "/new-0") is None
        killed.kill()
        assert group.saved() == values
    members = group.start_together("cab")

    def fired():
        return [line.removeprefix("reminder ") for member in members for line in member.output().splitlines()]

    until(lambda: len(fired()) >= len(values), "all timers have fired", LONG_S)
    stop(*members)
    assert sorted(fired()) == sorted(values)
    assert group.saved() == dict.fromkeys(values, {"due": None})


@pytest.mark.full
def test_saving_and_restoring_need_little_memory(group):
    def peak_kib(member):
        return int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{member.pid}/status").read_text())[1])

    member = ready(group.start("a", MESSAGES=830, HOLD_AT="rename:1"))
    for number in range(1000):
        assert request(member, "PUT", f"/key-{number}?{DAY_S}")
    running = peak_kib(member)
    member.terminate()
    member.wait_for("holding")
    saving = peak_kib(member)
    group.resume()
    assert member.wait() in STOPPED
    member = ready(group.start("a"))
    assert len(json.loads(request(member, "GET", "/key-999"))["lines"]) == 830
    assert max(saving, peak_kib(member)) <= 1.5 * running


# ---- starts and stops that overlap ----


@pytest.mark.extended
@pytest.mark.parametrize("step", ["restore:10", "rename:1", "save:10"])
def test_a_member_waits_while_another_restores_or_saves(group, step):
    group.write("1.jsonl", VALUES)
    a = group.start("a", HOLD_AT=step)
    if step.startswith("save"):
        ready(a).terminate()
    a.wait_for("holding")
    b, c = group.start("b"), group.start("c", QUIET=1)
    for member in b, c:
        member.wait_for("waiting for .*/lock")
    assert [request(member, "GET", path) for member in (a, b) for path in ("/", "/key-0")] == [None] * 4
    assert set(group.registry.members("reminders")) == {"a"}
    stop(c)
    group.resume()
    assert served([a, b], VALUES) == VALUES


@pytest.mark.extended
@pytest.mark.parametrize("step", ["register:1", "restore:10", "rename:1"])
def test_a_stop_during_the_start_keeps_each_value_once(group, step):
    group.write("1.jsonl", VALUES)
    a = group.start("a", HOLD_AT=step)
    a.wait_for("holding")
    a.terminate()
    group.resume()
    assert a.wait() in STOPPED
    assert group.saved() == VALUES and group.saved(in_doubt=True) == {}


@pytest.mark.extended
def test_a_container_stops_before_its_server_handles_signals(group):
    """The first process of a container ignores a signal without a handler, and would be killed after restoring."""
    counter = (TOP / "tools/packaging/compose.yaml").read_text().partition("\nservices:")[0]
    script = re.search(r"- sh\n +- -c\n +- \|\n(.*)\n +- sh\n", counter, re.DOTALL)[1]
    entrypoint = "sh", "-c", script.replace("$$", "$"), "sh"
    group.write("1.jsonl", {"alice": 1})
    a = group.start(
        "a", example="counter.py", wrapper=["unshare", "-rp", "--kill-child", *entrypoint], HOLD_AT="import:1"
    )
    a.wait_for("holding")
    os.kill(int(Path(f"/proc/{a.pid}/task/{a.pid}/children").read_text()), signal.SIGTERM)
    group.resume()
    a.wait()
    assert group.saved() == {"alice": 1}


@pytest.mark.extended
def test_a_member_stops_while_it_waits_for_a_registry(group):
    group.write("1.jsonl", VALUES)
    group.registry.stop()
    a = group.start("a")
    a.wait_for("waiting for a registry")
    stop(a)
    assert group.saved() == VALUES


@pytest.mark.extended
def test_a_member_serves_nothing_if_the_group_ends_while_it_joins(group):
    group.write("1.jsonl", VALUES)
    a = ready(group.start("a"))
    b = group.start("b", HOLD_AT="register:1")
    b.wait_for("holding")
    stop(a)
    group.resume()
    assert b.wait() == 1 and "has stopped while this member was joining" in b.log()
    assert served([group.start("b")], VALUES) == VALUES


@pytest.mark.extended
def test_a_member_serves_nothing_if_the_group_ends_while_it_is_paused_in_joining(group):
    group.write("1.jsonl", VALUES)
    a = ready(group.start("a"))
    b = group.start("b", HOLD_AT="lock:4", TTL=3)  # This call takes the serving lock.
    b.wait_for("holding")
    with b.paused():
        group.registry.await_state("reminders", "b", "failed")
        a.terminate()
        a.wait_for("saved the remaining values", LONG_S)
        group.resume()
    until(lambda: request(b, "GET", "/key-0") or not b.running())
    assert not b.running() and "has stopped while this member was joining" in b.log()


@pytest.mark.extended
def test_restoring_begins_again_after_a_pause(group):
    group.write("1.jsonl", VALUES)
    a = group.start("a", HOLD_AT="restore:10", TTL=3)
    a.wait_for("holding")
    with a.paused():
        group.registry.await_state("reminders", "a", "failed")
        group.resume()
    assert served([ready(a)], VALUES) == VALUES


@pytest.mark.extended
def test_a_member_that_starts_unhealthy_is_refused(group):
    """It could not restore, because only its block would make it healthy."""
    program = group.cluster.dir / "unhealthy.py"
    source = (EXAMPLES / "reminders.py").read_text().replace("timeout=None", "starts_unhealthy=True")
    program.write_text(f"import sys; sys.path.append({str(EXAMPLES)!r})\n{source}")
    group.write("1.jsonl", VALUES)
    a = group.start("a", example=program)
    assert a.wait() == 1 and "remove starts_unhealthy" in a.log()


@pytest.mark.extended
def test_values_are_in_doubt_beside_a_member_that_has_lost_its_lease(group):
    a, b = ready(group.start("a")), ready(group.start("b", TTL=3))
    with b.paused():
        group.registry.await_state("reminders", "b", "failed")
        values = put([a], VALUES)
        stop(a)
    assert group.saved() == {} and group.saved(in_doubt=True) == values


@pytest.mark.extended
def test_a_failed_handover_blocks_only_the_next_first_start(group):
    fault = group.cluster.dir / "fault"
    a = ready(group.start("a", example="counter.py", LIMIT="2s"), "/ready")
    b = ready(group.start("b", example="counter.py", LIMIT="2s", NO_INSTALL=fault), "/ready")
    owners = {key: at_owner([a, b], "POST", f"/{key}").split()[0] for key in VALUES}
    fault.touch()
    a.terminate()
    assert a.wait() == 1 and "StateLostError" in a.log()
    fault.unlink()
    lost = [key for key in VALUES if owners[key] == b"a"]
    assert group.saved(in_doubt=True) == dict.fromkeys(lost, 1)

    a = ready(group.start("a", example="counter.py"), "/ready")
    for count in b"1", b"2":
        assert at_owner([a, b], "POST", f"/{lost[0]}").split()[1] == count
    stop_in_turn(b, a)
    group.assert_blocked("has values in doubt")
    group.command("accept")
    assert group.saved() == dict.fromkeys(VALUES, 1) | {lost[0]: 2}


# ---- two directories ----


@pytest.mark.extended
def test_values_are_not_restored_beside_other_members_or_after_them(group):
    group.write("1.jsonl", VALUES)
    b = ready(group.start("b", group.cluster.dir / "other"))
    newer = put([b], VALUES)
    group.assert_blocked("members that do not share this directory")
    assert served([b], VALUES) == newer
    stop(b)
    group.assert_blocked("the group has run without it")
    group.command("accept")
    assert group.saved() == VALUES


@pytest.mark.extended
def test_values_are_in_doubt_if_another_member_joins_while_they_are_restored(group):
    group.write("1.jsonl", VALUES)
    a = group.start("a", HOLD_AT="restore:10")
    a.wait_for("holding")
    b = ready(group.start("b", group.cluster.dir / "other"))
    group.resume()
    assert a.wait() == 1
    stop(b)
    group.assert_blocked("the group has run without it")


@pytest.mark.extended
def test_a_member_that_sends_no_keys_counts_too(group):
    group.write("1.jsonl", VALUES)
    group.cluster.leased_service([group.registry], "reminders", "other", "127.0.0.1:1", "-ttl", "300s")
    group.registry.await_state("reminders", "other", "alive")
    group.assert_blocked("members that do not share this directory")


@pytest.mark.extended
def test_a_paused_member_with_another_directory_counts_too(group):
    group.write("1.jsonl", VALUES)
    b = ready(group.start("b", group.cluster.dir / "other"))
    put([b], VALUES)
    with b.paused():
        group.assert_blocked("members that do not share this directory")


@pytest.mark.extended
def test_a_killed_member_with_the_same_directory_only_delays_restoring(group):
    group.write("1.jsonl", VALUES)
    assert group.start("a", KILL_AT="restore:10", TTL=300, GRACE=300).wait() == -signal.SIGKILL
    b = group.start("b")
    b.wait_for("waiting for the leases of a")
    instance = group.registry.members("reminders")["a"]["instance"]
    assert group.registry.write("DELETE", f"/v1/groups/reminders/members/a?instance={instance}").status == 200
    assert served([ready(b)], VALUES) == VALUES


# ---- kills and faults of the disk ----


@pytest.mark.extended
@pytest.mark.parametrize("step", ["restore:10", "rename:1"])
def test_a_kill_while_restoring_loses_nothing(group, step):
    group.write("1.jsonl", VALUES)
    assert group.start("a", KILL_AT=step, TTL=8).wait() == -signal.SIGKILL
    assert served([group.start("b")], VALUES) == VALUES


@pytest.mark.full
def test_a_crash_after_restoring_brings_back_no_deleted_value(group):
    group.write("1.jsonl", VALUES)
    a = ready(group.start("a"))
    assert request(a, "DELETE", "/key-0")
    a.kill()
    assert request(ready(group.start("a")), "GET", "/key-0") == b"null\n"


@pytest.mark.extended
def test_a_kill_while_saving_blocks_the_start_and_keeps_the_whole_lines(group):
    values = {f"key-{number}": OLD for number in range(2000)}
    group.write("1.jsonl", values)
    a = ready(group.start("a", KILL_AT="save:1000"))
    a.terminate()
    assert a.wait() == -signal.SIGKILL
    group.assert_blocked(".unfinished is unfinished")
    group.command("discard")
    lost = re.findall(r"lost (\S+)", a.output())
    assert 1000 < len(lost) < 2000 and group.saved() == {key: OLD for key in values.keys() - lost}


@pytest.mark.extended
def test_each_step_is_on_the_disk_before_the_next(group):
    group.write("1.jsonl", VALUES)
    a = ready(group.start("a", TTL=30))
    assert a.output().replace(str(group.directory), ".") == "fsync .\nrename ./restored\nfsync .\n"
    stop(a)
    steps = re.sub(r"saved/[^\n]*\.", "saved/*.", a.output().replace(str(group.directory), ".")).splitlines()
    assert steps[-4:] == ["fsync ./saved/*.unfinished", "rename ./saved/*.jsonl", "fsync ./saved", "fsync ."]


@pytest.mark.extended
def test_saving_waits_until_the_file_can_be_written(group):
    values = {f"key-{number}": OLD for number in range(2000)}
    size = group.write("1.jsonl", values).stat().st_size
    a = ready(group.start("a"))
    limits = resource.prlimit(a.pid, resource.RLIMIT_FSIZE)
    resource.prlimit(a.pid, resource.RLIMIT_FSIZE, (size // 2, limits[1]))
    a.terminate()
    a.wait_for("File too large")
    resource.prlimit(a.pid, resource.RLIMIT_FSIZE, limits)
    assert a.wait() in STOPPED
    assert group.saved() == values and not list(group.directory.glob("saved/*.unfinished"))


@pytest.mark.extended
def test_a_value_that_cannot_be_decoded_does_not_cost_the_others(group):
    group.write("1.jsonl", {"bob": {"due": 1e12}} | VALUES)
    a = ready(group.start("a", BAD_KEY=1))
    a.terminate()
    assert a.wait() == 1
    assert "`decode` has failed for the remaining key b'bob'" in a.log()
    assert group.saved() == VALUES


@pytest.mark.extended
def test_a_version_that_cannot_decode_a_saved_value_changes_no_file(group):
    file = group.write("1.jsonl", VALUES)
    text = file.read_text()
    counter = group.start("a", example="counter.py")
    assert counter.wait() == 1 and "`decode` has failed for the saved key b'key-0'" in counter.log()
    assert [file.read_text() for file in group.directory.glob("saved/*")] == [text]


@pytest.mark.extended
def test_saving_on_a_full_disk_deletes_only_the_restored_copy(group):
    """The disk has room for the values once, but not twice."""
    values = {f"key-{number}": OLD for number in range(2000)}
    size = group.write("1.jsonl", values).stat().st_size
    disk = group.cluster.dir / "disk"
    disk.mkdir()
    script = f'mount -t tmpfs -o size={size * 3 // 2} none {disk}; cp -r {group.directory}/saved {disk}; "$@"'
    script += f" & echo pid $!; wait; cp {disk}/saved/* {group.directory}/saved"
    a = ready(group.start("a", disk, wrapper=["unshare", "-rm", "sh", "-c", script, "sh"]))
    (group.directory / "saved/1.jsonl").unlink()
    os.kill(int(a.wait_for(r"pid (\d+)")[1]), signal.SIGTERM)
    assert a.wait() == 0 and "No space left on device" in a.log()
    assert group.saved() == values


@pytest.mark.full
def test_the_command_recovers_a_stop_without_a_registry(group):
    members = group.start_together()
    values = put(members, VALUES)
    group.registry.stop()
    for member in members:
        member.terminate()
    for member in members:
        member.wait(LONG_S)
    group.registry = group.registry.again()
    group.assert_blocked("has values in doubt")
    group.command("accept")
    assert served(group.start_together("cb"), values) == values


# ---- the command ----


@pytest.mark.parametrize(
    "action, expected",
    [("accept", {"both": NEW, "sure": NEW, "doubtful": OLD}), ("discard", {"both": NEW, "sure": NEW})],
)
def test_values_in_doubt_wait_for_the_command(group, action, expected):
    group.write("1.jsonl", {"both": OLD, "doubtful": OLD}, in_doubt=True)
    file = group.write("1.jsonl", {"sure": NEW})
    text = file.read_text()
    group.write("2.jsonl", {"both": NEW})
    group.assert_blocked(f"{file} has values in doubt")
    assert group.command("list").stdout.splitlines()[1:] == [
        "'both': in doubt in 1.jsonl, unmarked in 2.jsonl",
        "'doubtful': in doubt in 1.jsonl",
    ]
    result = group.command(action, "--prefer", "1.jsonl")
    assert "'doubtful': in doubt in 1.jsonl" in result.stdout
    assert ("deleted values may return" in result.stderr) == (action == "accept")
    assert group.saved() == expected and group.saved(in_doubt=True) == {}
    assert [file.read_text() for file in group.directory.glob("discarded-*/*")] == [text]
    assert "Nothing is in doubt" in group.command("list").stdout


@pytest.mark.parametrize("in_doubt, action", [(True, "accept"), (False, "accept"), (False, "discard")])
def test_a_key_with_two_values_needs_a_choice(group, in_doubt, action):
    group.write("1.jsonl", {"both": OLD, "first": OLD}, in_doubt)
    file = group.write("2.jsonl", {"both": NEW}, in_doubt)
    group.assert_blocked(str(file))
    assert "'both' has values in 1.jsonl and 2.jsonl" in group.command(action, code=1).stderr
    group.command(action, "--prefer", file)
    assert group.saved() == {"both": NEW, "first": OLD}


def test_the_command_needs_no_package(group):
    """The members' packages may be in a virtual environment, and the operator's Python may not."""
    assert "Nothing is in doubt" in run(sys.executable, "-IS", EXAMPLES / "saving.py", group.directory, "list").stdout


def test_a_damaged_line_blocks_the_start(group):
    file = group.write("1.jsonl", VALUES)
    file.write_bytes(b"\0\xff\n" + file.read_bytes())
    group.assert_blocked("is damaged in line 1")
    group.command("discard")
    assert group.saved() == VALUES


@pytest.mark.extended
def test_the_command_needs_the_lock(group):
    ready(group.start("a"))
    group.write("1.jsonl", VALUES, in_doubt=True)
    assert "stop all members" in group.command("accept", code=1).stderr
    assert group.saved(in_doubt=True) == VALUES


@pytest.mark.extended
@pytest.mark.parametrize("step", ["save:2", "rename:1", "rename:2", "rename:3"])
def test_a_killed_command_can_be_repeated(group, step):
    group.write("1.jsonl", {"both": OLD, "first": OLD}, in_doubt=True)
    group.write("2.unfinished", {"both": NEW, "second": NEW})
    group.command("accept", code=-signal.SIGKILL, KILL_AT=step)
    group.assert_blocked("no member starts")
    group.command("accept", *(f"--prefer={copy}" for copy in group.directory.glob("saved/*-resolved.jsonl")))
    assert group.saved() == {"both": NEW, "first": OLD, "second": NEW}


# ---- random rounds ----


class Client:
    """Reads, writes and deletes its own keys. The due time of a reminder, in days, is the number of its write."""

    def __init__(self, group, name, seed, processes):
        self._addrs = list(group.addrs.values())
        self._random = random.Random(seed)
        self._processes = processes
        self._numbers = itertools.count(10)
        self.possible = {f"{name}-{number}": {None} for number in range(100)}
        self.counts = collections.Counter()

    @staticmethod
    def _number_of(text):
        value = json.loads(text)
        return value and round((value["due"] - time.time()) / DAY_S)

    def _was_lost_in_a_kill(self, key):
        outputs = "".join(process.output() for process in self._processes)
        return any(self._number_of(text) in self.possible[key] for text in re.findall(f"lost {key} (.*)", outputs))

    def access(self, method, key):
        number = next(self._numbers) if method == "PUT" else None
        for addr in self._addrs:
            status, body = exchange(addr, method, f"/{key}?{(number or 0) * DAY_S}")
            if status == 200:
                break
            if method != "GET" and status not in (0, 421, 503):
                self.possible[key].add(number)
        else:
            return False
        if method == "GET":
            number = self._number_of(body)
            if number not in self.possible[key]:
                assert number is None and self._was_lost_in_a_kill(key), f"{key}: {number}, not {self.possible[key]}"
                self.counts["lost in a kill"] += 1
        self.possible[key] = {number}
        self.counts[method] += 1
        return True

    def run(self, has_ended):
        """It reads before each write, which would otherwise hide a loss."""
        while not has_ended.wait(0.02):
            key = self._random.choice(list(self.possible))
            if self.access("GET", key):
                self.access(self._random.choice(["PUT", "PUT", "PUT", "DELETE"]), key)
        for key in self.possible:
            until(lambda key=key: self.access("GET", key), f"{key} is served")


class Supervisor:
    """Stops and starts the members at random. Only after a kill may it restart a member, or run the command."""

    def __init__(self, group, seed, has_kills):
        self._group = group
        self._random = random.Random(seed)
        self._has_kills = has_kills
        self._members = {}
        self.processes = []
        self.counts = collections.Counter()

    def start(self, name, may_kill=True):
        faults = {"TTL": 10} if self._has_kills else {}
        if self._has_kills and may_kill and self._random.random() < 0.5:
            step, count = self._random.choice([("save", 60), ("restore", 100), ("rename", 2), ("fsync", 7)])
            faults["KILL_AT"] = f"{step}:{self._random.randint(1, count)}"
        self._members[name] = self._group.start(name, **faults)
        self.processes.append(self._members[name])

    def _await_end(self, member):
        code = member.wait(LONG_S)
        is_blocked = code == 1 and "is unfinished" in member.log() and "in doubt" not in member.log()
        assert code in STOPPED or (self._has_kills and (code == -signal.SIGKILL or is_blocked)), member.log()
        self.counts["kills"] += code == -signal.SIGKILL

    def _pause(self):
        time.sleep(self._random.choice([0, 0, 0.1, 0.5, 1, 3]) * self._random.random())

    def run_round(self):
        """The first mention of a member stops it, and the second starts it."""
        names = self._random.sample("abcabc", 6)
        if self._random.random() < 0.6:
            names = self._random.sample("abc", 3) + self._random.sample("abc", 3)
        for index, name in enumerate(names):
            self._pause()
            if name not in names[:index]:
                self._members[name].terminate()
                continue
            self._await_end(self._members[name])
            self.start(name)
        if self._random.random() < 0.7:
            self.settle()

    def settle(self):
        def are_all_ready():
            ended = [name for name, member in self._members.items() if not member.running()]
            assert self._has_kills or not ended, self._members[ended[0]].log()
            if len(ended) == len(self._members):
                self.counts["commands"] += "The old files" in self._group.command("discard").stdout
            elif ended and list(self._group.directory.glob("saved/*.unfinished")):
                return False
            for name in ended:
                self._await_end(self._members[name])
                self.start(name, may_kill=False)
            return all(request(member, "GET", "/") for member in self._members.values())

        until(are_all_ready, "all members are ready", LONG_S)


@pytest.mark.timeout(7200)
@pytest.mark.parametrize("has_kills", [False, True], ids=["orderly", "kills"])
@pytest.mark.parametrize(
    "rounds", [pytest.param(3, id="short", marks=pytest.mark.full), pytest.param(50, id="long", marks=pytest.mark.long)]
)
def test_random_stops_and_starts_under_writes(group, settings, rounds, has_kills):
    options = settings(rounds=rounds)
    supervisor = Supervisor(group, options.seed, has_kills)
    for name in "abc":
        supervisor.start(name)
    supervisor.settle()
    clients = [Client(group, name, f"{options.seed}{name}", supervisor.processes) for name in "xy"]
    has_ended = threading.Event()
    with ThreadPoolExecutor() as pool:
        runs = [pool.submit(client.run, has_ended) for client in clients]
        try:
            for _ in range(options.rounds):
                supervisor.run_round()
                for early in filter(lambda future: future.done(), runs):
                    early.result()
            supervisor.settle()
        finally:
            has_ended.set()
        for future in runs:
            future.result()
    restores = sum("saving:restored" in process.log() for process in supervisor.processes)
    print("result:", restores, "restores", dict(sum((client.counts for client in clients), supervisor.counts)))
    assert all(client.counts["PUT"] for client in clients)
