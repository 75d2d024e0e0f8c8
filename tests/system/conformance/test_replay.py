# SPDX-License-Identifier: MIT
"""C and Java must decide exactly as Go does in the histories of its simulator. See docs/internals/handover.md."""

import re
import subprocess

import pytest
from harness import TOP
from harness.go import go
from harness.java import java_program

STORED_RECORDING = TOP / "tests/sim/handover/recording.txt"


@pytest.fixture(params=["c", pytest.param("java", marks=pytest.mark.unsanitized)])
def program(request, build):
    """The command of a program that replays the recording on its standard input."""
    if request.param == "java":
        return java_program("regfast.internal.exclusive.rules.Replay", "-XX:TieredStopAtLevel=4")
    return [build.dir / "tests/replay_rules"]


def replay(program, **options):
    return subprocess.run(program, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, **options)


@pytest.mark.parametrize("seeds", [10, pytest.param(190, marks=[pytest.mark.full, pytest.mark.timeout(3 * 3600)])])
def test_all_decisions_are_those_of_go(program, seeds, tmp_path):
    """The recording is piped, because 190 seeds give over 10 000 histories and several gigabytes."""
    simulator = tmp_path / "simulator"
    go("test", "-c", "-vet=off", "-o", simulator, "./internal/exclusive")
    command = [simulator, "-test.run=^TestSimulation$", f"-seeds={seeds}", "-record=/dev/stderr"]
    with subprocess.Popen(command, stderr=subprocess.PIPE) as recorder:
        result = replay(program, stdin=recorder.stderr)
    print(result.stdout)
    assert result.returncode == 0
    assert recorder.returncode == 0
    assert int(re.fullmatch(r"(\d+) calls agree\n", result.stdout)[1]) > 100_000 * seeds


def test_a_difference_shows_the_history_the_call_and_both_results(program):
    lines = STORED_RECORDING.read_text().splitlines(keepends=True)
    index = next(i for i, line in enumerate(lines) if line.startswith("= send"))
    true_result = lines[index]
    lines[index] = "= wake 1 waits 0\n"
    result = replay(program, input="".join(lines))
    assert result.returncode == 1
    for line in lines[0], lines[index - 1], lines[index], true_result:
        assert line[2:] in result.stdout


def test_an_incomplete_recording_fails(program):
    lines = STORED_RECORDING.read_text().splitlines(keepends=True)
    result = replay(program, input="".join(lines[:-1]))
    assert result.returncode == 1
    assert "incomplete" in result.stdout
