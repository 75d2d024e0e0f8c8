# SPDX-License-Identifier: MIT
"""libregfast has the ABI of the committed baseline, by libabigail's abidiff."""

import re

import pytest
from harness import TOP, need, run

BASELINE = TOP / "client/c/regfast.abi"
ABI_CHANGE = 4  # a bit of abidiff's exit code

pytestmark = pytest.mark.unsanitized


def abidiff(build, baseline):
    need("abidiff")
    # No --headers-dir: the baseline has no locations, so every struct would count as private and be ignored.
    return run(
        "abidiff",
        "--no-architecture",
        "--exported-interfaces-only",
        "--no-added-syms",
        baseline,
        build.dir / "client/libregfast.so",
        code=None,
    )


def test_the_library_has_the_baseline_abi(build):
    done = abidiff(build, BASELINE)
    assert done.returncode == 0, (
        f"{done.stdout}{done.stderr}If a struct has only grown as regfast.h allows: cmake --build {build.dir} --target abi_baseline"
    )


@pytest.mark.parametrize(
    "pattern, replacement, named",
    [
        (r"(name='regfast_owner' size-in-bits=)'\d+'", r"\1'4096'", "regfast_owner"),
        (r"(name='regfast_options' size-in-bits=)'\d+'", r"\1'32768'", "regfast_options"),
        (
            r"layout-offset-in-bits='\d+'(>\s*<var-decl name='call_timeout_ms')",
            r"layout-offset-in-bits='8'\1",
            "call_timeout_ms",
        ),
        (r"(name='REGFAST_MEMBER_FAILED' value=)'\d+'", r"\1'77'", "REGFAST_MEMBER_FAILED"),
        (r"regfast_ping\b", "regfast_gone", "regfast_gone"),
        (r"soname='[^']*'", "soname='libregfast.so.77'", "SONAME"),
    ],
)
def test_a_difference_is_found(build, tmp_path, pattern, replacement, named):
    (tmp_path / "other.abi").write_text(re.sub(pattern, replacement, BASELINE.read_text()))
    done = abidiff(build, tmp_path / "other.abi")
    assert done.returncode & ABI_CHANGE and named in done.stdout


def test_a_new_function_is_accepted(build, tmp_path):
    older, count = re.subn(
        r"(?s)<elf-symbol name='regfast_ping'.*?/>|<function-decl name='regfast_ping'.*?</function-decl>",
        "",
        BASELINE.read_text(),
    )
    (tmp_path / "older.abi").write_text(older)
    assert count >= 2 and abidiff(build, tmp_path / "older.abi").returncode == 0
