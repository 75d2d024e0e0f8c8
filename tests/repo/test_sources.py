# SPDX-License-Identifier: MIT
"""Rules for the source tree."""
import re

import pytest
from harness import TOP, need, run

HERE = TOP / "tests/repo"


def test_includes_follow_the_table():
    run(HERE / "includes", TOP)


def test_the_include_check_finds_exactly_the_wrong_lines():
    found = run(HERE / "includes", HERE / "fixture", code=1).stdout
    assert re.sub(": .*", "", found) == (HERE / "fixture/expected").read_text()


def test_source_files_call_each_other_in_no_cycle(build):
    run(HERE / "circles", build.dir)


def test_format():
    need("clang-format")
    if " version 14." not in run("clang-format", "--version").stdout:
        pytest.skip("the format is that of clang-format 14")
    sources = [path for top in "core gossip net client bench tools tests".split() for path in (TOP / top).rglob("*.[ch]")]
    run("clang-format", "--dry-run", "-Werror", *sources, timeout=600)


@pytest.mark.unsanitized  # once is enough
@pytest.mark.full
def test_a_plain_cmake_build_installs_working_programs(tmp_path):
    """As a packager builds: no preset, no Ninja, no cmocka, no -Werror."""
    need("make")
    run("cmake", "-S", TOP, "-B", tmp_path / "build", env={"CMAKE_GENERATOR": None})
    assert "CMOCKA" not in (tmp_path / "build/CMakeCache.txt").read_text()
    assert "-Werror" not in (tmp_path / "build/compile_commands.json").read_text()
    run("cmake", "--build", tmp_path / "build", timeout=3000)
    run("cmake", "--install", tmp_path / "build", "--prefix", tmp_path / "usr")
    for program in "registry", "regfast":
        run(tmp_path / "usr/bin" / program, "-version")
