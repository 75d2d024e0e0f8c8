# SPDX-License-Identifier: MIT
"""Rules for the source tree."""

import json
import re

import pytest
from harness import TOP, need, run

HERE = TOP / "tests/repo"


def git(*arguments):
    need("git")
    if not (TOP / ".git").exists():
        pytest.skip("this tree is no git checkout")
    return run("git", *arguments, cwd=TOP).stdout


def test_includes_follow_the_table():
    run(HERE / "includes", TOP)


def test_the_include_check_finds_exactly_the_wrong_lines():
    found = run(HERE / "includes", HERE / "fixture", code=1).stdout
    assert re.sub(": .*", "", found) == (HERE / "fixture/expected").read_text()


def test_modules_have_no_dependency_cycle(build):
    run(HERE / "cycles", TOP, build.dir)


CYCLES = {
    "include": {"a.h": "", "a.c": '#include "core/b.h"', "b.h": '#include "core/a.h"'},
    "private header": {
        "a.h": "",
        "a.c": '#include "core/private.h"',
        "private.h": '#include "core/b.h"',
        "b.h": '#include "core/a.h"',
    },
    "inline function": {
        "a.h": "void b(void);\nstatic inline void a(void)\n{\n    b();\n}",
        "b.c": '#include "core/a.h"\nvoid b(void) {}',
    },
    "call": {"a.c": "void b(void); void a(void) { b(); }", "b.c": "void a(void); void b(void) { a(); }"},
    "import": {"__init__.py": "", "a.py": "from . import b", "b.py": "if False:\n    from .a import A"},
}


@pytest.mark.parametrize("kind", CYCLES)
def test_the_cycle_check_finds(kind, build, tmp_path):
    (tmp_path / "core").mkdir()
    for name, text in {"other.c": "int other = 1;", **CYCLES[kind]}.items():
        (tmp_path / "core" / name).write_text(text + "\n")
    commands = []
    for source in tmp_path.glob("core/*.c"):
        run(build.cache["CMAKE_C_COMPILER"], "-I", tmp_path, "-o", source.with_suffix(".o"), "-c", source)
        commands.append({"directory": str(source.parent), "file": str(source), "command": f"cc -o {source.stem}.o"})
    (tmp_path / "compile_commands.json").write_text(json.dumps(commands))
    assert run(HERE / "cycles", tmp_path, tmp_path, code=1).stdout == "cycle: core/a core/b\n"


def test_format():
    need("clang-format-22")  # Each version formats differently.
    sources = [
        path for top in "core gossip net client bench tools tests".split() for path in (TOP / top).rglob("*.[ch]")
    ]
    run("clang-format-22", "--dry-run", "-Werror", *sources, timeout=600)


@pytest.mark.unsanitized  # once is enough
def test_shellcheck_accepts_all_scripts():
    need("shellcheck")
    # A file that is only sourced names its shell in a directive.
    found = git("grep", "-nE", r"^(#!.*[/ ](ba)?sh\b|# shellcheck shell=)")
    scripts = sorted(set(re.findall(r"(?m)^([^:]+):[1-3]:", found)))
    assert {".ci/run", "tools/test", "tools/common.sh", "tools/regfast/completion/regfast.bash"} <= set(scripts)
    run("shellcheck", "--external-sources", *scripts, cwd=TOP, timeout=600)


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


def test_the_tree_can_be_checked_out_on_macos_and_windows():
    names = git("ls-files", "-z").lower().split("\0")
    assert len(set(names)) == len(names), "two names differ only in case"
    reserved = re.compile(r'[<>:"|?*\\]|[. ](/|$)|(^|/)(aux|con|nul|prn|com\d|lpt\d)([./]|$)')
    assert list(filter(reserved.search, names)) == []


def test_the_library_has_no_allocation_that_aborts():
    """core/lease and core/reconcile are not part of libregfast."""
    for path in (path for top in ("core", "gossip", "client") for path in (TOP / top).rglob("*.[ch]")):
        if path.parent not in (TOP / "core/lease", TOP / "core/reconcile"):
            assert '"core/base/alloc.h"' not in path.read_text(encoding="utf-8"), path


def test_only_the_service_layer_interprets_the_cluster_state():
    """The sources report the state, and no API or protocol reads it."""
    for path in (TOP / "net").rglob("*.[ch]"):
        may_read = path.parent.name in ("service", "reconcile") or path.is_relative_to(TOP / "net/source")
        assert may_read or "RF_CLUSTER_" not in path.read_text(encoding="utf-8"), path


def test_no_file_imports_a_test_file():
    for path in (*TOP.glob("tests/**/*.py"), *TOP.glob("bench/**/*.py")):
        imports = re.findall(r"(?m)^ *(?:from|import) .*\b(?:test|measure)_\w+", path.read_text(encoding="utf-8"))
        assert not imports, f"{path}: move the shared code to tests/harness, or to a module beside the tests"
