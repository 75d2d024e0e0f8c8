# SPDX-License-Identifier: MIT
"""The files of regfast.saving: their format, what blocks a start, and the command that resolves it."""

import base64
import json
import re
import signal
import struct
import sys
import zlib

import pytest
from harness import TOP, run
from harness.reminders import FAULTY, NEW, OLD, VALUES, at_owner, put, ready, served, stop, stop_in_turn

pytestmark = pytest.mark.unsanitized

MANY = {f"key-{number}": OLD for number in range(2000)}


def increment_all(members):
    return {key: int(at_owner(members, "POST", f"/{key}").split()[1]) for key in VALUES}


def block(kind, count, body):
    rest = struct.pack("<III", kind, count, len(body)) + body
    return struct.pack("<I", zlib.crc32(rest)) + rest


# ---- the format ----


def test_the_format_stays_the_same(group):
    group.write("1.map", {"a": 1, "": 22})
    file = group.write("1.map", {b"\xff\0": 3}, in_doubt=True)
    assert file.read_bytes() == (
        b"regfast map 1\n"
        + block(1, 2, struct.pack("<4I", 1, 1, 0, 2) + b"a122")
        + block(2, 1, struct.pack("<2I", 2, 1) + b"\xff\x003")
        + block(3, 3, b"")
    )


def test_the_largest_value_fits_after_a_nearly_full_block(group):
    values = {"small": "x" * 16000, "k" * 65264: "x" * ((16 << 20) - 2)}
    file = group.write("1.map", values)
    assert [len(block.keys) for block in group.format.read_blocks(file)] == [2] and group.saved() == values


def test_each_truncation_and_each_changed_bit_is_noticed(group):
    group.write("1.map", {"doubtful": OLD}, in_doubt=True)
    file = group.write("1.map", {"first": OLD, "second": NEW})
    data, entries = file.read_bytes(), set(group.format.read_entries(file))
    copies = [data[:size] for size in range(len(data))] + [data + b"\0", data + data]
    copies += [data[:i] + bytes([data[i] ^ 1 << bit]) + data[i + 1 :] for i in range(len(data)) for bit in range(8)]
    for copy in copies:
        file.write_bytes(copy)
        assert None in group.format.read_blocks(file) and set(group.format.read_entries(file)) <= entries


@pytest.mark.parametrize(
    "blocks",
    [
        block(4, 1, struct.pack("<2I", 1, 1) + b"a1") + block(3, 1, b""),
        block(1, 9, struct.pack("<2I", 1, 1) + b"a1") + block(3, 9, b""),
        block(1, 1, struct.pack("<2I", 1, 5) + b"a1") + block(3, 1, b""),
        block(3, 1, b""),
    ],
    ids=["kind", "count", "size", "missing_block"],
)
def test_right_checksums_do_not_hide_a_wrong_structure(group, blocks):
    file = group.write("1.map", {})
    file.write_bytes(b"regfast map 1\n" + blocks)
    assert set(group.format.read_blocks(file)) == {None}


# ---- files that block a start ----


@pytest.mark.parametrize("damage", ["body", "cut", "zeros"])
def test_a_damaged_file_blocks_the_start_and_keeps_its_whole_blocks(group, damage):
    group.write("1.map", {"other": NEW})
    file = group.write("2.map", MANY)
    blocks = [{key.decode() for key in block.keys} for block in group.format.read_blocks(file)]
    hit = next(number for number, keys in enumerate(blocks) if "key-1000" in keys)
    before, _, after = file.read_bytes().partition(b"key-1000")
    file.write_bytes(before + {"body": b"key-100o" + after, "cut": b"", "zeros": bytes(8 + len(after))}[damage])
    contents = group.contents()
    group.assert_blocked(f"{file} is damaged")
    assert group.contents() == contents
    group.command("discard")
    kept = blocks[:hit] + (blocks[hit + 1 :] if damage == "body" else [])
    assert group.saved() == {"other": NEW} | {key: OLD for keys in kept for key in keys}


@pytest.mark.parametrize("kind", ["text", "empty", "directory", "link"])
def test_a_foreign_file_blocks_the_start_and_costs_no_other(group, kind):
    foreign = group.write("1.map", VALUES).with_name("notes.map")
    make = {
        "text": lambda: foreign.write_text("These are the notes of an operator.\n"),
        "empty": foreign.touch,
        "directory": foreign.mkdir,
        "link": lambda: foreign.symlink_to("missing"),
    }
    make[kind]()
    group.assert_blocked(f"{foreign} is damaged or incomplete, or is not a file of saved values")
    assert "The next start restores 30 values" in group.command("discard").stdout
    assert [file.name for file in group.directory.glob("saved/*")] == ["1.map"]


def test_the_values_of_a_renamed_file_are_in_doubt(group):
    group.write("1.map", VALUES)
    group.assert_blocked(f"{group.write('2.map.old', {'old': OLD})} is in doubt")
    group.command("discard")
    assert group.saved() == VALUES


def test_values_in_doubt_are_reported_before_a_value_that_decode_rejects(group):
    """The remedy for that value would also discard them."""
    group.write("1.map", {"bob": {"due": 1e12}})
    group.assert_blocked(f"{group.write('2.map', VALUES, in_doubt=True)} has values in doubt", BAD_KEY=1)


def test_a_file_of_a_later_release_is_neither_restored_nor_discarded(group):
    file = group.write("1.map", VALUES, in_doubt=True).with_name("2.map")
    file.write_text("regfast map 2\n")
    contents = group.contents()
    message = f"{file} has the format of a later release; start that release, and change it by a rolling restart"
    assert message in group.refused_start() and message in group.command("discard", code=1).stderr
    assert group.contents() == contents


@pytest.mark.parametrize("key", [b"bob", b"-a 'b\\\0\xff\n"], ids=["plain", "binary"])
def test_the_error_of_decode_has_a_command_that_drops_only_its_key(group, key):
    file = group.write("1.map", VALUES | {key: {"due": 1e12}})
    contents = group.contents()
    error = group.refused_start(BAD_KEY=1)
    assert f"`decode` has failed for the saved key {key!r} in {file} (JSONDecodeError: " in error
    assert group.contents() == contents
    run("sh", "-c", re.search("drop the key with `(.*)`", error)[1], env={"PYTHONDONTWRITEBYTECODE": 1})
    assert served([group.start("a", BAD_KEY=1)], VALUES) == VALUES


def test_the_guides_server_prints_only_the_reason_of_a_refused_start(group):
    pytest.importorskip("fastapi")
    server = re.search(r"(?s)```python\n(from regfast import saving.*?)```", (TOP / "docs/guides/state.md").read_text())
    program = group.cluster.dir / "server.py"
    program.write_text(
        "import sys, fastapi, regfast, uvicorn\n"
        "member_id, addr, registries, directory = sys.argv[1:]\n"
        "state = regfast.Exclusive(map=regfast.Map(bytes, bytes), secret='a secret of the tests')\n"
        + server[1].replace('"/var/lib/reminders"', "directory")
        + "Server(uvicorn.Config(fastapi.FastAPI(), host=addr.split(':')[0], port=int(addr.split(':')[1]))).run()\n"
    )
    group.write("1.map", VALUES, in_doubt=True)
    group.assert_blocked("has values in doubt", example=program)


# ---- the JSON lines of release 0.6; tests/compatibility has a file of the real program ----


def write_lines(group, name, values, in_doubt=False):
    file = group.directory / name
    file.parent.mkdir(exist_ok=True)
    with file.open("a") as output:
        for key, value in values.items():
            encoded = base64.b64encode(json.dumps(value).encode()).decode()
            print(json.dumps({"key": key, "value": encoded, "in_doubt": in_doubt}), file=output)
    return file


def test_the_files_of_both_releases_are_restored_together(group):
    group.write("1.map", {"other": NEW})
    write_lines(group, "saved/2.jsonl", VALUES)
    write_lines(group, "saved/3.jsonl", {})
    write_lines(group, "refused-1/4.jsonl", {})
    assert group.command("list").stdout == "Nothing is in doubt.\nThe next start restores 31 values.\n"
    member, values = group.start("a"), VALUES | {"other": NEW}
    assert served([member], values) == values
    stop(member)
    assert group.saved() == values and not list(group.directory.glob("saved/*.jsonl"))


@pytest.mark.parametrize("action, kept", [("accept", {"doubtful": OLD, "\udcff\0\u00e4": OLD}), ("discard", {})])
def test_lines_in_doubt_wait_for_the_command(group, action, kept):
    write_lines(group, "saved/1.jsonl", {"both": OLD, "doubtful": OLD}, in_doubt=True)
    file = write_lines(group, "saved/1.jsonl", {"sure": NEW})
    group.write("2.map", {"both": NEW})
    group.assert_blocked(f"{file} has values in doubt")
    write_lines(group, "refused-1/3.jsonl", {"\udcff\0\u00e4": OLD})
    assert "'both': in doubt in 1.jsonl, unmarked in 2.map" in group.command("list").stdout
    group.command(action)
    assert group.saved() == {"both": NEW, "sure": NEW} | kept and not list(group.directory.glob("saved/*.jsonl"))


def test_a_key_in_the_files_of_both_releases_needs_a_choice(group):
    group.write("1.map", {"both": OLD})
    group.assert_blocked(f"{write_lines(group, 'saved/2.jsonl', {'both': NEW})} has repeated keys")
    assert "'both' has values in 1.map and 2.jsonl" in group.command("accept", code=1).stderr
    group.command("accept", "--prefer", "2.jsonl")
    assert group.saved() == {"both": NEW}


@pytest.mark.parametrize(
    "name, damage, problem, kept",
    [
        ("1.unfinished", lambda data: data[:-9], "is unfinished", "ab"),
        ("1.unfinished", lambda data: bytes(9) + data[9:], "is unfinished", "bc"),
        ("1.jsonl", lambda data: data[:-9], "is damaged", "ab"),
        ("1.jsonl", lambda data: bytes(9) + data[9:], "is damaged", "bc"),
        ("1.jsonl", lambda data: data.replace(b'"b", "value": "', b'"b", "value": "?'), "is damaged", "ac"),
    ],
    ids=["unfinished", "unfinished-start", "cut", "start", "value"],
)
def test_a_damaged_line_blocks_the_start_and_costs_no_other(group, name, damage, problem, kept):
    file = write_lines(group, f"saved/{name}", dict.fromkeys("abc", OLD))
    file.write_bytes(damage(file.read_bytes()))
    group.assert_blocked(f"{file} {problem}")
    group.command("discard")
    assert group.saved() == dict.fromkeys(kept, OLD)


def test_the_largest_line_is_read_and_converted(group):
    values = {"\0" * 65264: "x" * ((16 << 20) - 2)}
    write_lines(group, "saved/1.jsonl", values, in_doubt=True)
    group.command("accept")
    assert group.saved() == values


# ---- the command ----


@pytest.mark.parametrize(
    "action, expected",
    [("accept", {"both": NEW, "sure": NEW, "doubtful": OLD}), ("discard", {"both": NEW, "sure": NEW})],
)
def test_values_in_doubt_wait_for_the_command(group, action, expected):
    group.write("1.map", {"both": OLD, "doubtful": OLD}, in_doubt=True)
    file = group.write("1.map", {"sure": NEW})
    text = file.read_bytes()
    group.write("2.map", {"both": NEW})
    group.assert_blocked(f"{file} has values in doubt")
    assert group.command("list").stdout.splitlines()[1:] == [
        "'both': in doubt in 1.map, unmarked in 2.map",
        "'doubtful': in doubt in 1.map",
    ]
    result = group.command(action, "--prefer", "1.map")
    assert "'doubtful': in doubt in 1.map" in result.stdout
    assert ("deleted values may return" in result.stderr) == (action == "accept")
    assert group.saved() == expected and group.saved(in_doubt=True) == {}
    assert [file.read_bytes() for file in group.directory.glob("discarded-*/*")] == [text]
    assert "Nothing is in doubt" in group.command("list").stdout


@pytest.mark.parametrize("in_doubt, action", [(True, "accept"), (False, "accept"), (False, "discard")])
def test_a_key_with_two_values_needs_a_choice(group, in_doubt, action):
    group.write("1.map", {"both": OLD, "first": OLD}, in_doubt)
    file = group.write("2.map", {"both": NEW}, in_doubt)
    group.assert_blocked("1.map has values in doubt" if in_doubt else f"{file} has repeated keys")
    assert "'both' has values in 1.map and 2.map" in group.command(action, code=1).stderr
    group.command(action, "--prefer", file)
    assert group.saved() == {"both": NEW, "first": OLD}


def test_the_command_names_a_wrong_directory_and_a_wrong_key(group):
    group.write("1.map", VALUES, in_doubt=True)
    before = group.contents()
    assert "no file has the key 'bob'" in group.command("discard", "--without", "bob", code=1).stderr
    assert group.contents() == before
    (group.directory / "lock").unlink()
    assert f"{group.directory} has no file `lock`" in group.command("list", code=1).stderr


@pytest.mark.full
def test_a_failed_handover_is_resolved_beside_the_running_group(group):
    fault = group.cluster.dir / "fault"
    counter = {"example": "counter.py", "LIMIT": "2s"}
    a, b = ready(group.start("a", **counter), "/ready"), ready(group.start("b", **counter, NO_INSTALL=fault), "/ready")
    owners = {key: at_owner([a, b], "POST", f"/{key}").split()[0] for key in VALUES}
    fault.touch()
    a.terminate()
    assert a.wait() == 1 and "Map.remaining" not in a.log()
    fault.unlink()
    (file,) = group.directory.glob("saved/*")
    joiner = ready(group.start("a", **counter), "/ready")
    for member in a, joiner:
        member.wait_for(f"WARNING.*{file} has values in doubt.*regfast.saving {group.directory} list")
    assert f"{file} has values in doubt" in group.command("list").stdout
    assert "next start" not in group.command("discard").stdout

    counts = increment_all([joiner, b])
    assert counts == {key: 1 if owner == b"a" else 2 for key, owner in owners.items()}
    stop_in_turn(joiner, b)
    assert increment_all([group.start("a", **counter)]) == {key: count + 1 for key, count in counts.items()}


def test_no_value_is_kept_beside_a_running_group(group):
    """Even an unmarked one would be outdated by the next start."""
    a = ready(group.start("a"))
    group.write("1.map", VALUES)
    group.write("2.unfinished", {"other": OLD})
    group.command("discard")
    assert not list(group.directory.glob("saved/*")) and len(list(group.directory.glob("discarded-*/*"))) == 2
    assert served([a], VALUES) == dict.fromkeys(VALUES)


@pytest.mark.extended
def test_the_command_discards_nothing_if_the_group_stops_meanwhile(group):
    a = ready(group.start("a"))
    values = put([a], VALUES)
    env = {"HOLD_AT": "scan:1", "RESUME": group.cluster.dir / "resume"}
    command = group.cluster.start(sys.executable, "-B", FAULTY, "regfast.saving", group.directory, "discard", env=env)
    command.wait_for("holding")
    stop(a)
    group.resume()
    assert command.wait() == 1 and "the group is stopping" in command.log()
    assert group.saved() == values


@pytest.mark.extended
def test_accepting_needs_all_members_stopped(group):
    ready(group.start("a"))
    group.write("1.map", VALUES, in_doubt=True)
    assert "stop all members" in group.command("accept", code=1).stderr
    assert group.saved(in_doubt=True) == VALUES


@pytest.mark.extended
@pytest.mark.parametrize("step", ["save:2", "rename:1", "rename:2", "rename:3"])
def test_a_killed_command_can_be_repeated(group, step):
    group.write("1.map", {"both": OLD, "first": OLD}, in_doubt=True)
    group.write("2.unfinished", {"both": NEW, "second": NEW})
    group.command("accept", code=-signal.SIGKILL, KILL_AT=step)
    group.assert_blocked("no member starts")
    group.command("accept", *(f"--prefer={copy}" for copy in group.directory.glob("saved/*-resolved.map")))
    assert group.saved() == {"both": NEW, "first": OLD, "second": NEW}
