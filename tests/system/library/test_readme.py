# SPDX-License-Identifier: MIT
"""The programs that the README shows."""

import re
import sys

import pytest
from harness import TOP, run

pytestmark = pytest.mark.unsanitized


def first_program(language, page="README.md"):
    return re.search(rf"(?ms)^```{language}\n(.*?)^```", (TOP / page).read_text(encoding="utf-8"))[1]


def test_the_go_program_is_that_of_the_guide():
    """test_go.py runs it."""
    assert first_program("go") == first_program("go", "docs/guides/go.md")


def test_the_programs_in_python_and_c(build, cluster, regfast):
    registry = cluster.registry()
    registry.service("web", "web-1", "127.0.0.1:8081")
    python, c = (first_program(language).replace("127.0.0.1:9800", registry.addr) for language in ("python", "c"))
    library, program = build.dir / "client", cluster.dir / "lookup"
    run(
        "gcc",
        "-x",
        "c",
        "-",
        f"-I{TOP}/client/c",
        f"-L{library}",
        f"-Wl,-rpath,{library}",
        "-lregfast",
        "-o",
        program,
        input=c,
    )
    for command in [program], [sys.executable, "-B", "-c", python]:
        assert run(*command).stdout == "web-1 is at 127.0.0.1:8081\n"
