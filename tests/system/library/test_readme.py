# SPDX-License-Identifier: MIT
"""The programs in C with which the README and the guide begin."""

import re

import pytest
from harness import TOP, run

pytestmark = pytest.mark.unsanitized


@pytest.mark.parametrize(
    "page, output",
    [
        ("README.md", "web-1 is at 127.0.0.1:8081"),
        ("docs/guides/c.md", "alice: web-1 at 127.0.0.1:8081\nmember web-1\nmember web-2"),
    ],
    ids=["readme", "guide"],
)
def test_the_program_in_c(build, cluster, page, output):
    text = (TOP / page).read_text(encoding="utf-8")
    assert output in text
    registry = cluster.registry()
    registry.service("web", "web-1", "127.0.0.1:8081")
    registry.service("web", "web-2", "127.0.0.1:8082")
    source = re.search(r"(?ms)^```c\n(.*?)^```", text)[1]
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
    assert run(program).stdout == output + "\n"
