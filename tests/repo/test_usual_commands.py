# SPDX-License-Identifier: MIT
"""A bare test runner selects the quick tests, or names the command that must run first."""

import re
import sys

import pytest
from harness import TOP, run
from harness.go import go

pytestmark = pytest.mark.unsanitized  # once is enough

BARE = {"RF_ALL_TESTS": None}
EVERYTHING = {"RF_ALL_TESTS": 1}


def collect(build_dir, *arguments, **options):
    command = sys.executable, "-B", "-m", "pytest", "-q", "--collect-only", f"--build-dir={build_dir}"
    return run(*command, *arguments, cwd=TOP, env=BARE, timeout=600, **options)


def test_ctest_selects_the_quick_tests(build):
    def names(*options, env):
        return set(re.findall(r"Test +#\d+: (\S+)", run("ctest", "-N", *options, cwd=build.dir, env=env).stdout))

    assert names(env=BARE) == names("-L", "^(unit|sim|corpus)$", "-LE", "^full$", env=EVERYTHING)
    assert {"sim.leases_1000_seeds", "driver.sockets"} < names(env=EVERYTHING) - names(env=BARE)


def test_pytest_selects_the_quick_tests_unless_it_gets_a_path(build):
    selected = collect(build.dir).stdout
    assert "tests/system/test_cluster.py::" in selected
    assert "tests/packaging/" not in selected and "tests/repo/" not in selected
    assert "test_usual_commands.py::" in collect(build.dir, __file__).stdout


def test_no_test_file_is_skipped_as_a_whole():
    """Such a skip is reported in each run without that module, including those of the quick tests."""
    for path in TOP.glob("tests/**/*.py"):
        assert not re.search(r"(?m)^(\w+ = )?pytest\.(importor)?skip\(", path.read_text(encoding="utf-8")), path


def test_pytest_asks_for_a_build(tmp_path):
    assert "run tools/test first" in collect(tmp_path, code=4).stderr


def test_go_asks_for_a_build(tmp_path):
    output = go("test", "-vet=off", "./regfasttest", env={"RF_BUILD_DIR": tmp_path}, code=1).stdout
    assert "tools/test first" in output and "panic" not in output
