# SPDX-License-Identifier: MIT
"""The program that the README shows."""

import re

import pytest
from harness import TOP, run

pytestmark = pytest.mark.unsanitized


def test_the_program_in_c(build, cluster):
    registry = cluster.registry()
    registry.service("web", "web-1", "127.0.0.1:8081")
    source = re.search(r"(?ms)^```c\n(.*?)^```", (TOP / "README.md").read_text(encoding="utf-8"))[1]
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
        input=source.replace("127.0.0.1:9800", registry.addr),
    )
    assert run(program).stdout == "web-1 is at 127.0.0.1:8081\n"
