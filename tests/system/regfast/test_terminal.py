# SPDX-License-Identifier: MIT
"""regfast in interactive use: lists on a terminal, and completion in shells."""

import os
import re

import pytest
from harness import TOP, need, run
from harness.terminal import Terminal, plain

COMPLETION = TOP / "tools/regfast/completion"


@pytest.fixture
def shown(cluster, addr):
    """What a command prints on a terminal."""
    return lambda *arguments, columns=80, env=None: Terminal(
        cluster, cluster.build.regfast, "-s", addr, *arguments, columns=columns, env=env
    ).finish()


def test_lists_have_a_header_and_colours(shown):
    def members(**options):
        return re.sub(r"\d{5}d", "AGE", shown("members", "web", **options))

    lines = members().split("\n")
    assert plain(lines[0]) == "MEMBER  ADDR         WEIGHT  STATE    HEALTH   IN RING  REASON         AGE"
    assert lines[2] == "web-1   10.0.0.1:80     100  \x1b[32malive\x1b[0m    healthy  yes      registered  AGE"
    assert lines[1] == "\x1b[0mweb-4   10.0.0.4:80     100  \x1b[31mfailed\x1b[0m   -        no       registered  AGE"
    for env in ({"NO_COLOR": "1"}, {"TERM": "dumb"}):
        assert members(env=env) == plain("\n".join(lines)), env
    assert "\x1b[32m" in shown("members", "web", env={"NO_COLOR": ""})


def test_lists_fit_the_terminal(shown):
    key = "k" * 100 + "-the-end"
    lists = (
        ["match", "web", key],
        ["members", "web"],
        ["owners", "web", key, "3"],
        ["groups"],
        [],
        ["explain", "web", "alice"],
        ["what-if", "web", "-remove", "web-1"],
        ["ping"],
        ["info"],
    )
    for columns in (50, 80, 200):
        for arguments in lists if columns >= 80 else lists[:-1]:  # names of counters are not cut
            lines = plain(shown(*arguments, columns=columns)).split("\n")
            assert len(max(lines, key=len)) <= columns
    match = [plain(shown("match", "web", key, columns=columns)).split("\n")[1] for columns in (80, 200)]
    assert re.fullmatch(r"k{20,}…k*-the-end  web-[1-3]   10\.0\.0\.[1-3]:80", match[0])
    assert len(match[0]) == 80 and match[1].startswith(key + "  web-")


def test_lists_show_no_byte_that_a_terminal_obeys(shown):
    lines = shown("match", "web", "a\x1b[2Jb\x07").split("\n")
    assert lines[1].startswith("\x1b[0ma\\x1b[2Jb\\x07  web-")


def ageless(text):
    return re.sub(r"\d{5}d", "   AGE", plain(text)).split("\n")


def test_lists_of_groups_omit_those_whose_members_have_left(shown):
    lines = [
        "GROUP  IN RING  UNHEALTHY  FAILED  PLACEMENT  REASON         AGE",
        "web          3          0       1  v2         registered     AGE",
    ]
    assert ageless(shown("groups")) == [*lines, "", "-all shows 1 more whose members have all left.", ""]
    assert ageless(shown("groups", "-all")) == [
        *lines,
        "gone         0          0       0  v2         -                -",
        "",
    ]


def test_lists_of_all_groups_name_their_members(shown):
    assert ageless(shown()) == [
        "GROUP  MEMBER  ADDR         STATE    HEALTH   REASON         AGE",
        "web    web-4   10.0.0.4:80  failed   -        registered     AGE",
        "       web-1   10.0.0.1:80  alive    healthy  registered     AGE",
        "       web-2   10.0.0.2:80  alive    healthy  registered     AGE",
        "       web-3   10.0.0.3:80  leaving  healthy  registered     AGE",
        "",
        "In total: 1 failed, 3 alive, 1 left.",
        "Not shown: 1 left; -all shows them.",
        "",
    ]


def test_lists_of_changes_have_one_header(cluster, addr):
    terminal = Terminal(cluster, cluster.build.regfast, "-s", addr, "watch", "web", columns=80)
    terminal.wait_for("failed")
    terminal.type("\x03")
    lines = plain(terminal.finish()).split("\n")
    assert lines[0] == "TIME      CHANGE   MEMBER  ADDR         WEIGHT  STATE    HEALTH   IN RING"
    assert re.fullmatch(r"\d\d:\d\d:\d\d  present  web-4   10\.0\.0\.4:80     100  failed   -        no", lines[1])


# Typed, and what the line then is, or a choice that is shown.
CASES = (
    ("regfast memb", "regfast members "),
    ("regfast -s ADDR members we", "regfast -s ADDR members web"),
    ("regfast -s ADDR explain go", "regfast -s ADDR explain gone"),
    ("regfast register --prof", "regfast register --profile "),
    ("regfast register --profile wa", "regfast register --profile wan "),
    ("regfast -s ADDR what-if web --remove web-4", "regfast -s ADDR what-if web --remove web-4 "),
)


@pytest.fixture
def cases(addr):
    return [[text.replace("ADDR", addr) for text in case] for case in CASES]


@pytest.fixture
def shell_env(build, tmp_path):
    return {
        "PATH": f"{build.regfast.parent}:{os.environ['PATH']}",
        "HOME": tmp_path,
        "ZDOTDIR": tmp_path,
        "PS1": "ready$ ",
    }


@pytest.mark.parametrize(
    "shell, setup",
    [
        pytest.param(["bash", "--norc", "--noprofile", "-i"], f". {COMPLETION}/regfast.bash", id="bash"),
        pytest.param(
            ["zsh", "-f", "-i"],
            f"fpath=({COMPLETION} $fpath); autoload -Uz compinit; compinit -u -D",
            id="zsh",
            marks=pytest.mark.full,
        ),
    ],
)
def test_completion_in_a_shell(cluster, cases, shell_env, shell, setup):
    need(shell[0])
    terminal = Terminal(cluster, *shell, env=shell_env)
    terminal.wait_for("ready$ ")
    terminal.type(f"{setup}\recho set''up=$?\r")
    terminal.wait_for("setup=0\n")
    for typed, expected in cases:
        terminal.output = b""
        terminal.type(f"\x15{typed}\t")
        terminal.wait_for(expected)
    terminal.type("\x15exit\r")
    terminal.finish()


@pytest.mark.full
def test_completion_in_fish(cases, shell_env):
    need("fish")
    for typed, expected in cases:
        output = run(
            "fish", "--no-config", "-c", f"source {COMPLETION}/regfast.fish; complete -C '{typed}'", env=shell_env
        ).stdout
        assert expected.split()[-1] in [line.split("\t")[0] for line in output.splitlines()], typed


def test_completion_knows_what_help_says(build, addr):
    """Each command and option of --help is offered, and nothing else."""

    def output(*arguments):
        return run(build.regfast, *arguments).stdout

    def offered(*words):
        return sorted(line.split("\t")[0] for line in output("complete", "--", *words).splitlines())

    def options_in(text):
        rows = re.findall(r"^  -([a-z-]+)(?:, -([a-z]))?", text.partition("Options:")[2], re.M)
        return {"--" + name for row in rows for name in row if name}

    help_text = output("--help")
    commands = re.findall(r"^  ([a-z][a-z-]*)", help_text.split("Options:")[0], re.M)
    assert len(commands) > 10
    assert offered("") == sorted(commands)
    shared = options_in(help_text)
    assert shared <= set(offered("match", "--"))
    for command in commands:
        own = options_in(output(command, "--help"))
        assert [name for name in offered(command, "--") if name not in shared] == sorted(own), command
        assert offered(command, "-") == offered(command, "--"), command
        assert offered(command, "x", "-je") == [], command
    assert offered("help", "me") == ["members"]
    assert offered("-s", addr, "members", "") == ["gone", "web"]
    assert offered("-s=" + addr, "match", "w") == ["web"]
    assert offered("run", "-check", "t") == ["tcp"]
    assert output("complete", "--", "run", "--", "./s") == "\tfiles\n"
    assert offered("register", "-profile=w") == ["-profile=wan"]
    assert offered("match", "web", "-s") == ["-s", "-server-name", "-servers", "-spread"]
    assert offered("match", "-placement", "k") == ["ketama", "ketama_plain"]
    assert offered("-s", addr, "match", "web", "") == []
    assert offered("-s", "127.0.0.1:1", "members", "") == []  # nobody is there
    assert offered("nonsense", "") == []
    assert offered("bench", "l") == ["load", "local"]
    assert offered("keyring", "") == ["install", "list", "remove", "rotate", "use"]
    assert output("complete", "--", "register", "-keyring-file", "") == "\tfiles\n"
    assert offered("-s", addr, "what-if", "web", "-add", "web-1") == ["web-1"]
