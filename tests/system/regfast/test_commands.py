# SPDX-License-Identifier: MIT
"""The commands of `regfast`, against a server with the standard catalog of tests/support/served.h."""

import json
import re
import signal
import socket
import subprocess
import time

import pytest
from harness import TOP, assert_in_time, run

COMMANDS = (
    "match owners members groups info ping explain what-if import watch doctor run register force-leave keyring".split()
)
NO_GROUP = "{addr} has no group 'nowhere'; its groups are 'gone' and 'web'"
EMPTY_RING = "group 'gone' has no member in its ring; regfast members gone shows their states"


@pytest.fixture
def say(build):
    """The output of a command that succeeds and reports no error."""

    def say(*arguments, **options):
        result = run(build.regfast, *arguments, **options)
        assert result.stderr == ""
        return result.stdout

    return say


@pytest.fixture
def ask(say, addr):
    return lambda *arguments, **options: say("-s", addr, *arguments, **options)


def rows(output):
    return [line.split("\t") for line in output.splitlines()]


def column(output, index=0):
    return [row[index] for row in rows(output)]


DETAILS = {"reason": "registered", "since": "1970-01-01T00:00:00.000Z", "source": "gossip", "meta": {}}
DETAILS_TEXT = "\tregistered\t1970-01-01T00:00:00.000Z\tgossip\t-\n"


def test_members(ask):
    assert ask("members", "web") == "".join(
        line + DETAILS_TEXT
        for line in (
            "web-4\t10.0.0.4:80\t100\tfailed\t-\tno",
            "web-1\t10.0.0.1:80\t100\talive\thealthy\tyes",
            "web-2\t10.0.0.2:80\t100\talive\thealthy\tyes",
            "web-3\t10.0.0.3:80\t300\tleaving\thealthy\tyes",
        )
    )
    group = json.loads(ask("members", "web", "--json"))
    assert group["group"] == "web" and len(group["digest"]) == 16 and group["version"] > 0
    assert group["members"][2] == {
        "id": "web-3",
        "addr": "10.0.0.3:80",
        "weight": 300,
        "state": "leaving",
        "health": "healthy",
        "in_ring": True,
        **DETAILS,
    }
    assert ask("members", "gone") == "gone-1\t10.0.1.1:80\t1000\tleft\t-\tno" + DETAILS_TEXT


def test_match_prints_a_line_for_each_key_in_order(ask):
    keys = ["alice", "bob", "", "a b"]
    matches = rows(ask("match", "web", *keys))
    assert [key for key, _, _ in matches] == keys
    assert {(name, at) for _, name, at in matches} <= {(f"web-{n}", f"10.0.0.{n}:80") for n in (1, 2, 3)}
    answer = json.loads(ask("--json", "match", "web", "alice"))
    assert answer["group"] == "web" and [match["key"] for match in answer["matches"]] == ["alice"]
    assert rows(ask("match", "--json=false", "web", "--", "alice")) == matches[:1]


def test_match_reads_keys_from_standard_input(ask):
    keys = [str(key) for key in range(1, 10001)]
    assert column(ask("match", "web", "-", input="\n".join(keys) + "\n")) == keys
    assert column(ask("match", "web", 1, "-", 3, input="2\n")) == ["1", "2", "3"]
    assert ask("match", "web", "-") == ""
    assert column(ask("match", "web", "-", input="-\n")) == ["-"]
    assert json.loads(ask("match", "web", "--json", "-", input="\udcff\n"))["matches"][0]["key"] == "\ufffd"


def test_match_refuses_a_long_line_without_waiting_for_its_end(build, cluster, addr):
    match = cluster.start(build.regfast, "-s", addr, "match", "web", "-", stdin=subprocess.PIPE)
    with match.popen.stdin as keys:
        keys.write(b"a\n" + b"k" * 65_300)
        keys.flush()
        status = match.wait()
    assert (status, match.output()) == (2, "")
    assert match.log() == "regfast: standard input, line 2: line of more than 65264 bytes\n"


def test_owners_begins_with_the_match(ask):
    owners = rows(ask("owners", "web", "alice", 9))
    assert owners[0] == rows(ask("match", "web", "alice"))[0][1:]
    assert len(set(map(tuple, owners))) == 3
    answer = json.loads(ask("owners", "web", "alice", 2, "-json"))
    assert len(answer["owners"]) == 2 and answer["key"] == "alice"


def test_groups_info_and_ping(ask, addr):
    assert [row[:3] for row in rows(ask("groups"))] == [["web", "4", "3"], ["gone", "1", "0"]]
    groups = json.loads(ask("groups", "--json"))
    assert [group["name"] for group in groups["groups"]] == ["gone", "web"] and len(groups["digest"]) == 16
    assert ["placement", "v2"] in rows(ask("info"))
    info = json.loads(ask("info", "--json"))
    assert info["placement"] == "v2" and info["engine"] in ("uring", "epoll") and info["members"] == 5
    assert info["digest"] == groups["digest"] and info["version"] >= 1 and info["program_version"].count(".") == 2
    assert re.fullmatch(rf"{addr}\t\d+ us\n", ask("ping"))
    ping = json.loads(ask("ping", "--json"))
    assert ping["server"] == addr and ping["time_ns"] > 0


def test_explain_agrees_with_the_registry(ask):
    key_hash = "4da10dd61a0116b0"
    [match] = column(ask("match", "web", "alice"), 1)
    owners = column(ask("owners", "web", "alice", 9))
    text = ask("explain", "web", "alice", "-all")
    assert re.match(rf"alice -> {match} \((alive|leaving)\), next {owners[1]}\n", text)
    assert sum(map(float, re.findall(r"(?m)^ *web-.* (\d+\.\d) %$", text))) == pytest.approx(100, abs=0.2)
    assert key_hash not in text
    text = ask("explain", "web", "alice", "-verbose")
    assert f"\nhash     {key_hash}\n" in text and f"\nowner    {match}  10." in text
    answer = json.loads(ask("explain", "web", "alice", "--json"))
    assert [owner["id"] for owner in answer["owners"]] == owners
    assert answer["takes_over"] == answer["owners"][1]
    assert answer["registry"] == {"agrees": True, "owner": answer["owners"][0]}
    assert sum(int(share["positions"], 16) for share in answer["shares"]) == 1 << 64
    assert answer["hash"] == key_hash <= answer["point"]["hash"]  # the next point, without wrapping around
    assert (int(answer["point"]["hash"], 16) >> 54) - (int(key_hash, 16) >> 54) in (
        0,
        1,
    )  # a full layer has a point in each sector


@pytest.mark.parametrize(
    "changes",
    [
        "-remove web-3",
        "-add web-9:250",
        "-weight web-1=700",
        "-add web-4",
        "--remove web-1 --remove web-2 --weight=web-3=1 --add a:b:7 --add web-9",
        "-remove web-1 -remove web-2 -remove web-3",
    ],
)
def test_what_if_balances_gains_and_losses(ask, changes):
    def positions(*parts):
        return sum(int(part["positions"], 16) for part in parts if part)

    plan = json.loads(ask("what-if", "web", *changes.split(), "--json"))
    members, moves = plan["members"], plan["moves"]
    assert members == sorted(members, key=lambda member: member["id"])
    for member in members:
        gains = positions(*(move for move in moves if move["to"] == member["id"]))
        losses = positions(*(move for move in moves if move["from"] == member["id"]))
        assert positions(member["before"]) + gains - losses == positions(member["after"])
    assert positions(*(member["before"] for member in members)) == 1 << 64
    assert positions(*moves) == int(plan["moves_positions"], 16) > 0


def test_what_if_at_the_extremes(ask):
    plan = json.loads(ask(*"what-if web -remove web-1 -remove web-2 -remove web-3 --json".split()))
    assert [member["after"] for member in plan["members"]] == [None] * 3 and plan["moves_share"] == 1.0
    assert all(move["to"] is None for move in plan["moves"])
    plan = json.loads(ask("what-if", "web", "-add", "web-4", "--json"))
    assert [member["after"]["weight"] for member in plan["members"] if member["id"] == "web-4"] == [100]
    text = ask("what-if", "gone", "--add", "gone-1")
    assert text.startswith("100.0 % of the keys of 'gone' move.\n")
    assert re.search(r"(?m)^\(none\) +gone-1 +100\.0 %$", text)
    assert ask("what-if", "web", "--weight", "web-1=100").startswith("0.0 % of the keys of 'web' move.\n")


@pytest.mark.parametrize(
    "command, code, error",
    [
        ("mebmers web", 2, "unknown command 'mebmers'; did you mean 'members'?"),
        (
            "status",
            2,
            "unknown command 'status'; regfast doctor checks the cluster, and regfast groups lists its groups",
        ),
        ("version", 2, "unknown command 'version'; regfast -version prints the release"),
        ("frobnicate", 2, "unknown command 'frobnicate'; regfast help lists them"),
        ("help mach", 2, "unknown command 'mach'; did you mean 'match'?"),
        ("-group web", 2, "option -group needs a command; see regfast help"),
        ("match web", 2, "match: 1 argument, expected GROUP KEY...; see regfast match --help"),
        ("ping now", 2, "ping: 1 argument, expected none; see regfast ping --help"),
        ("-s 127.0.0.1:99999 ping", 2, "port '99999' in -registries: allowed 1..65535"),
        ("ping --nope", 2, "unknown option '--nope'"),
        ("ping -s", 2, "option -registries needs a value: HOST:PORT,..."),
        ("ping -group web", 2, "option -group does not apply to 'ping'; see regfast ping --help"),
        ("register -group web -id a", 2, "register: -addr is missing; see regfast register --help"),
        (
            "register -group web -id a -addr h:1",
            2,
            "register: -check is missing; write -check tcp, or -check with a URL or a command, "
            "or -check none if a stopped service may keep its keys",
        ),
        ("register -group a -group b", 2, "option -group is given twice; remove one of the two"),
        ("register -group web -weight 1 -weight 2", 2, "option -weight is given twice; remove one of the two"),
        (
            "run -group a -port 1 -idle 2s -- true",
            2,
            "run: -idle 2s must be below -drain 2s, which limits the whole drain; raise -drain",
        ),
        (
            "register -group a -id a -addr :1 -check tcp -idle 1m -drain 5s",
            2,
            "-idle 1m must be below -drain 5s, which limits the whole drain; raise -drain",
        ),
        ("register -drain 30", 2, "-drain '30': a duration needs a unit, as in 30ms or 30s"),
        ("register -check-interval 5ms", 2, "-check-interval '5ms': allowed 10ms..1h"),
        ("register -group web -id a -addr h:1 -registries x:1 -weight 70000", 2, "-weight '70000': allowed 1..65535"),
        (
            "register -group web -id a\udcffb -addr h:1 -check none -registries 127.0.0.1:1",
            2,
            r"id: node name 'a\xffb': only printable characters are allowed",
        ),
        ("-s {addr} match  k", 2, "group name of 0 bytes: allowed 1..255 bytes"),
        ("-s {addr} watch ", 2, "watch: group name of 0 bytes: allowed 1..255 bytes"),
        ("-s {addr} members {long}", 2, "group name is too long: allowed 1..255 bytes"),
        (
            "-s {addr} members web -remove web-1",
            2,
            "option -remove does not apply to 'members'; see regfast members --help",
        ),
        ("-s {addr} owners web alice 0", 2, "owners: N '0': allowed 1..1024"),
        ("-s {addr} match nowhere k", 3, NO_GROUP),
        ("-s {addr} members nowhere", 3, NO_GROUP),
        ("-s {addr} match wbe k", 3, "{addr} has no group 'wbe'; did you mean 'web'?"),
        ("-s {addr} match gone k", 3, EMPTY_RING),
        (
            "-s 127.0.0.1:1 ping",
            4,
            "127.0.0.1:1: cannot connect: Connection refused; is a registry running there? "
            "'registry' starts one, -registries selects another",
        ),
        ("-s {addr} explain gone k", 3, EMPTY_RING),
        ("-s {addr} explain nowhere k", 3, NO_GROUP),
        ("-s {addr} explain web", 2, "explain: 1 argument, expected GROUP KEY; see regfast explain --help"),
        (
            "-s {addr} what-if web",
            2,
            "what-if: no change given, and no member of 'web' has a next weight; use -remove ID, -add ID[:WEIGHT], -weight ID=N or -pin KEY=ID",
        ),
        ("-s {addr} what-if web -add web-9:0", 2, "what-if: weight of -add '0': allowed 1..65535"),
        ("-s {addr} what-if web -add :5", 2, "what-if: -add ':5': expected an ID of 1 to 255 bytes"),
        ("-s {addr} what-if web -weight web-1", 2, "what-if: -weight 'web-1': expected ID=N"),
        (
            "-s {addr} what-if web -weight web-1=many",
            2,
            "what-if: weight of -weight 'many': not a number, allowed 1..65535",
        ),
        (
            "-s {addr} what-if web -remove web-1 -weight web-1=3",
            2,
            "what-if: -weight 'web-1=3': this member is named twice",
        ),
        ("-s {addr} what-if web -remove web-4", 3, "group 'web': member 'web-4' is failed and not in the ring"),
        ("-s {addr} what-if web -weight web-9=3", 3, "group 'web': no member 'web-9'"),
        (
            "-s {addr} what-if web -add web-1",
            1,
            "group 'web': member 'web-1' is already in the ring; -weight web-1=N changes its weight",
        ),
        ("-s {addr} what-if nowhere -add a", 3, NO_GROUP),
        (
            "force-leave web-1",
            2,
            "this command needs a registry's admin socket: give -admin PATH, or set REGFAST_ADMIN; "
            "the socket is admin.sock in the registry's -data-dir",
        ),
        (
            "-admin /none force-leave a",
            4,
            "admin socket '/none': no registry serves it (No such file or directory); "
            "it is admin.sock in the registry's -data-dir, or its -admin PATH",
        ),
        ("-admin /none force-leave", 2, "force-leave: 0 arguments, expected NAME; see regfast force-leave --help"),
        (
            "-admin /none force-leave a b c",
            2,
            "force-leave: 3 arguments, expected NAME; see regfast force-leave --help",
        ),
        (
            "-admin /none keyring -prune list",
            2,
            "option -prune does not apply to 'keyring'; see regfast keyring --help",
        ),
        ("-s {addr} match -admin /none web a", 2, "option -admin does not apply to 'match'; see regfast match --help"),
    ],
    ids=lambda value: str(value)[:60],
)
def test_an_error_is_one_line(build, addr, command, code, error):
    result = run(build.regfast, *command.format(addr=addr, long="x" * 256).split(" "), code=code)
    assert (result.stdout, result.stderr) == ("", f"regfast: {error.format(addr=addr)}\n")


def test_refuses_an_admin_path_that_is_too_long(build):
    run(build.regfast, "-admin", "/" + "x" * 120, "force-leave", "a", code=1)


def test_tries_the_next_registry(say, addr):
    say("-s", f"127.0.0.1:1,{addr}", "match", "web", "k")
    say("-registries", addr, "-s", "127.0.0.1:1", "match", "web", "k")


def test_the_variable_names_the_registries_unless_the_option_does(build, say, addr):
    assert say("ping", env={"REGFAST_REGISTRIES": f"127.0.0.1:1,{addr}"}).startswith(addr)
    assert say("complete", "--", "members", "w", env={"REGFAST_REGISTRIES": addr}) == "web\n"
    say("-s", addr, "ping", env={"REGFAST_REGISTRIES": "9800"})
    result = run(build.regfast, "ping", env={"REGFAST_REGISTRIES": "9800"}, code=2)
    assert result.stderr.startswith("regfast: REGFAST_REGISTRIES: -registries '9800': a port needs a colon")


def test_a_bare_host_means_the_client_port_also_for_register(build, cluster):
    registry = cluster.registry("-addr", f"{cluster.ip}:9800")  # gossip is on a random port
    env = {"REGFAST_REGISTRIES": cluster.ip}
    cluster.start(
        build.regfast,
        "register",
        "-check",
        "none",
        "-group",
        "web",
        "-id",
        "a",
        "-addr",
        "10.0.0.1:80",
        "-bind",
        f"{cluster.ip}:0",
        env=env,
    )
    registry.await_alive("a", group="web")
    assert cluster.regfast("members", "web", env=env).stdout.startswith("a\t")


def test_help_and_version(say):
    assert re.fullmatch(r"regfast \d+\.\d+\.\d+\n", say("--version"))
    text = say("--help")
    assert set(re.findall("(?m)^  ([a-z-]+) +[a-z]", text)) >= set(COMMANDS)
    assert not re.search(".{81}", text)
    assert say("help") == say("-h") == say("-help") == text
    assert "-weight" not in say("match", "-help")  # an option of register


@pytest.mark.parametrize("command", COMMANDS)
def test_help_of_a_command(say, command):
    text = say(command, "-h")
    assert re.search(f"(?m)^usage: regfast {command}", text)
    assert re.search(rf"(?m)^\$ regfast .*{command}", text), "no example"
    assert not re.search(".{81}", text)
    assert not re.search("(?m)^  -(registries|token-file|timeout|json|help)", text)
    assert text.endswith("\n\nregfast -h lists the options that the commands share.\n") or command == "bench"
    assert "Options:\n\n" not in text
    assert not re.search(r"\bmarks?\b", text), "the glossary lacks this word"
    assert say("help", command) == say(command, "--help") == say("-help", command) == text


def test_the_manual_has_every_command_and_option(say):
    manual = (TOP / "tools/man/regfast.1.scd").read_text()
    commands, shared = say("--help").split("\nOptions:")
    count = 0
    for command in re.findall("(?m)^  ([a-z-]+)", commands):
        assert re.search(rf"(?m)^(\*[a-z-]+\*\|)*\*{command}\*", manual), f"the manual lacks {command}"
        section = say(command, "--help").partition("\nOptions:")[2].split("\n\n")[0]
        for option in re.findall("(?m)^  (-[a-z-]+)", section + shared):
            assert f"*{option}*" in manual, f"the manual lacks {option} of {command}"
            count += 1
    assert count > 60


def test_without_a_command_it_lists_all_members(ask, addr):
    assert ask() == "".join(
        line + "\tregistered\t1970-01-01T00:00:00.000Z\n"
        for line in (
            "web\tweb-4\t10.0.0.4:80\tfailed\t-",
            "web\tweb-1\t10.0.0.1:80\talive\thealthy",
            "web\tweb-2\t10.0.0.2:80\talive\thealthy",
            "web\tweb-3\t10.0.0.3:80\tleaving\thealthy",
            "gone\tgone-1\t10.0.1.1:80\tleft\t-",
        )
    )
    answer = json.loads(ask("-json"))
    assert answer["server"] == addr and [group["name"] for group in answer["groups"]] == ["gone", "web"]
    assert answer["groups"][1]["members"][3] == {
        "id": "web-4",
        "addr": "10.0.0.4:80",
        "weight": 100,
        "state": "failed",
        "health": "healthy",
        "in_ring": False,
        **DETAILS,
    }


def test_without_a_command_and_a_registry_it_shows_the_help(build, say):
    result = run(build.regfast, "-s", "127.0.0.1:1", code=4)
    assert result.stdout.rstrip("\n") == say("--help").rstrip("\n")
    assert "'registry' starts one" in result.stderr and result.stderr.count("\n") == 1
    result = run(build.regfast, "-s", "127.0.0.1:1", "-json", code=4)
    assert result.stdout == "" and result.stderr.count("\n") == 1


@pytest.mark.realtime
def test_without_a_command_it_waits_one_second_for_a_silent_server(build):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        began = time.monotonic()
        result = run(build.regfast, "-s", f"127.0.0.1:{silent.getsockname()[1]}", code=4)
        assert time.monotonic() - began > 0.5
    assert result.stdout.startswith("usage: regfast")
    assert_in_time(time.monotonic() - began, 3)


def register(cluster, name, port, seed_port, *options):
    return cluster.service(
        f"{cluster.ip}:{seed_port}", "web", name, "10.0.0.1:80", "-bind", f"{cluster.ip}:{port}", *options
    )


def test_register_joins_says_so_and_leaves_on_a_signal(cluster):
    a = register(cluster, "a", 7370, 7371)  # each is the other's seed
    time.sleep(0.3)
    assert a.output() == ""
    b = register(cluster, "b", 7371, 7370, "--json", "-weight", 7)
    a.wait_for("joined group")
    b.wait_for('"joined".*\n')
    assert json.loads(b.output()) == {"joined": True, "group": "web", "id": "b", "addr": "10.0.0.1:80"}
    c = register(cluster, "c", 7370, 7371)
    assert c.wait() == 1 and c.output() == "" and f"{cluster.ip}:7370" in c.log() and c.log().count("\n") == 1
    a.stop()
    b.stop(signal.SIGINT)
    assert a.output() == "joined group 'web' as 'a' for 10.0.0.1:80\n"


def test_register_says_once_why_it_has_not_joined(cluster):
    a = register(cluster, "a", 0, 1)
    a.wait_for("still trying")
    a.stop()
    assert (
        a.output() + a.log()
        == f"regfast: register 'a': not joined yet: {cluster.ip}:1: Connection refused; still trying\n"
    )


def test_register_reports_an_unacknowledged_leave(cluster):
    a, b = register(cluster, "a", 7370, 7371), register(cluster, "b", 7371, 7370)
    a.wait_for("joined group")
    b.wait_for("joined group")
    with b.paused():
        time.sleep(3.5)  # until the last contact no longer counts as recent
        a.send_signal(signal.SIGTERM)
        assert a.wait() == 1
    assert (
        "regfast: left, but the leave may not have reached all members: no other member answers" in a.log().splitlines()
    )


def test_watch_ends_with_its_reader(build, cluster, addr):
    watch = cluster.start(build.regfast, "-s", addr, "watch", "web", stdout=subprocess.PIPE)
    with watch.popen.stdout as output:
        assert output.readline()
    assert (watch.wait(), watch.log()) == (0, "")


@pytest.mark.parametrize(
    "script, error",
    [
        ('"$@" members web >/dev/full', "cannot write to standard output: No space left on device"),
        ('yes 2>&- | "$@" match web - >/dev/full', "cannot write to standard output: No space left on device"),
        ('"$@" watch web >&-', "cannot write to standard output: Bad file descriptor"),
        ('"$@" match web - <&-', "cannot read standard input: Bad file descriptor"),
    ],
)
def test_fails_if_a_standard_stream_does(build, cluster, addr, script, error):
    shell = cluster.start("sh", "-c", script, "sh", build.regfast, "-s", addr)
    assert (shell.wait(), shell.output(), shell.log()) == (1, "", f"regfast: {error}\n")
