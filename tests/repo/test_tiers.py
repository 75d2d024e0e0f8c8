# SPDX-License-Identifier: MIT
"""Which tests the tiers of tools/test select, and how a part of --full goes on after an interruption."""

import collections
import json
import re
import sys

import pytest
from harness import TOP, run
from harness.shell import section

pytestmark = pytest.mark.unsanitized  # These tests use no build.

# Replaces all that installs, builds or runs something. Each run of pytest prints its preset, engine and markers.
LIST_STEPS = """
    for name in count_step start_jobs await run_ctest; do eval "$name() { :; }"; done
    run_parts() { for part; do "part_$part"; done; }
    resumable() { "$@"; }
    system() { echo "$1 ${engine_of[$1]:-auto} $2"; }
    file_by_file() { system "$@"; }
    "tier_$tier"
"""
LIST_CASES = """
import json, pathlib, sys, pytest
class Plugin:
    def pytest_collection_finish(self, session):
        cases = {item.nodeid: [marker.name for marker in item.iter_markers()] for item in session.items}
        pathlib.Path(sys.argv[1], "cases.json").write_text(json.dumps(cases))
sys.exit(pytest.main(["tests", "--collect-only", "-qq", f"--build-dir={sys.argv[1]}"], [Plugin()]))
"""


def in_tier(options, script):
    return run("bash", "-c", f"source tools/test {options}; {script}", cwd=TOP).stdout


@pytest.fixture(scope="module")
def cases(tmp_path_factory):
    """The markers of each case, for the presets release and asan."""
    found = {}
    for preset, sanitizers in ("release", ""), ("asan", "address,undefined"):
        build = tmp_path_factory.mktemp(preset)
        (build / "CMakeCache.txt").write_text(f"RF_SANITIZE:STRING={sanitizers}\n")
        run(sys.executable, "-B", "-c", LIST_CASES, build, cwd=TOP, env={"RF_ALL_TESTS": 1}, timeout=600)
        found[preset] = json.loads((build / "cases.json").read_text())
    return found


def executions(options, cases):
    """Yields the preset, the engine and the name of each case that a tier runs."""
    for step in in_tier(options, LIST_STEPS).splitlines():
        preset, engine, expression = step.split(maxsplit=2)
        for name, markers in cases.get(preset, {}).items():
            if eval(expression, {}, collections.Counter(markers)):
                yield preset, engine, name


@pytest.fixture(scope="module")
def parts():
    return in_tier("--full", 'echo "${parts[@]}"').split()


def test_the_help_the_manual_and_the_workflow_have_all_parts(parts):
    assert re.findall(r"(?m)^ {17}(\w+)  ", run(TOP / "tools/test", "--help").stdout) == parts
    assert (
        re.findall(r"(?m)^\| `(\w+)` \|", section("docs/internals/testing.md", "The parts of the full tier")) == parts
    )
    assert f"part: [{', '.join(parts)}]" in (TOP / ".github/workflows/full.yml").read_text()


@pytest.mark.extended
def test_each_case_belongs_to_one_part(cases, parts):
    in_parts = [row for part in parts for row in executions(f"--full {part}", cases)]
    assert in_parts == list(executions("--full", cases))
    release_only = {"packages", "systems", "serial"}
    sanitized = [name for name, markers in cases["asan"].items() if not release_only & set(markers)]
    assert sorted(name for preset, _, name in in_parts if preset == "release") == sorted(cases["release"])
    assert sorted(name for preset, _, name in in_parts if preset == "asan") == sorted(sanitized)


@pytest.mark.extended
def test_some_tier_runs_each_case_with_the_default_engine(cases):
    rows = [row for tier in ("--ci", "--extended", "--full") for row in executions(tier, cases)]
    assert {name for _, engine, name in rows if engine == "auto"} == {*cases["release"], *cases["asan"]}


@pytest.mark.parametrize("options, value", [("", "OFF"), ("--ci", "ON"), ("--extended", "ON"), ("--full soak", "ON")])
def test_warnings_are_errors_only_for_developers(tmp_path, options, value):
    in_tier(options, f'cmake() {{ echo "$@"; }}; build_preset release {tmp_path}/build')
    assert f"-DCMAKE_COMPILE_WARNING_AS_ERROR={value}" in (tmp_path / "build.configure.log").read_text()


class Project:
    """A git repository whose part `one` has the steps a and b, and whose part `two` has the steps c and d."""

    SCRIPT = f"""
        source {TOP}/tools/common.sh
        source {TOP}/tools/test-count.sh
        step() {{ printf "$1" >&2; count_command "$1" eval "${{!1:-true}}"; }}
        run_ctest() {{ count_command again "$second_run"; }}
        part_one() {{ resumable step a; resumable step b; }}
        part_two() {{ resumable step c; resumable step d; }}
        run_parts $parts
        report"""

    def __init__(self, directory):
        self.dir = directory
        (directory / ".gitignore").write_text("build\n")
        run("git", "init", cwd=directory)
        self.commit()

    def commit(self):
        author = "-c", "user.name=Tester", "-c", "user.email=tester@example.com"
        run("git", "add", ".", cwd=self.dir)
        run("git", *author, "commit", "--allow-empty", "-m", "change", cwd=self.dir)

    def run(self, parts="one two", code=0, **commands):
        """Returns the steps that ran. A step passes unless `commands` gives it a command of its own."""
        # A shell cannot trap a signal that was ignored at its start, as SIGINT is in a background job.
        shell = "env", "--default-signal=INT", "bash", "-c", self.SCRIPT
        result = run(*shell, cwd=self.dir, env={"parts": parts, **commands}, code=code)
        self.output = result.stdout
        return result.stderr


@pytest.fixture
def project(tmp_path):
    return Project(tmp_path)


@pytest.mark.parametrize("signal, code", [("INT", 130), ("KILL", -9)])
def test_an_interrupted_run_goes_on_and_a_complete_one_starts_again(project, signal, code):
    assert project.run(c=f"kill -{signal} $$", code=code) == "abc"
    assert project.run() == "cd"
    assert project.output.endswith("passed in an earlier run: step b\n4 passed, 0 failed\n")
    assert project.run() == "abcd"


def test_a_failed_step_is_repeated_even_after_another_part_has_passed(project):
    assert project.run("one", a="false", code=1) == "ab"
    assert project.run("two") == "cd"
    assert project.run("one") == "a"


@pytest.mark.parametrize("second_run, repeated", [("true", "d"), ("false", "ad")])
def test_the_second_run_of_a_late_test_decides_on_its_step(project, second_run, repeated):
    project.run(a="late+=('p: test')", second_run=second_run, d="false", code=1)
    assert project.run() == repeated


def test_another_commit_repeats_all_steps(project):
    project.run(d="false", code=1)
    project.commit()
    assert project.run() == "abcd"


def test_changed_files_neither_use_nor_record_progress(project):
    project.run(b="touch source", d="false", code=1)
    assert project.run(d="false", code=1) == "abcd"
    assert "cannot be resumed" in project.output
    (project.dir / "source").unlink()
    assert project.run() == "bcd"
