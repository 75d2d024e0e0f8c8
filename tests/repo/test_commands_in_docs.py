# SPDX-License-Identifier: MIT
"""Runs the `console` blocks of the introductory pages. docs/internals/testing.md describes their format."""

import pytest
from harness import TOP, need
from harness.shell import Shell, commands_of


@pytest.fixture
def shell(cluster, build):
    shell = Shell(cluster, build)
    yield shell
    shell.run("kill $(jobs -p); wait")


@pytest.mark.parametrize(
    "block, error",
    [
        ("$ false", "failed"),
        ("$ echo a\nb", "The page shows"),
        ("$ echo a; echo b\na", "The page shows"),
        ("$ echo a; false\na", "exited with 1"),
        ("$ echo regfast: a\nregfast: a", "exited with 0"),
        ("echo a", "echo a"),
    ],
)
def test_a_wrong_page_fails(shell, block, error):
    with pytest.raises(AssertionError, match=error):
        shell.follow(f"```console\n{block}\n```\n", seconds=0)


def test_the_format_of_a_page(shell):
    shell.follow(
        "```\n$ false\n```\n```console\n$ x=1\n$ echo a $x \\\n  b\na ... b\n$ seq 5\n1\n...\n5\n"
        "$ test -t 1 && echo terminal\nterminal\n$ echo regfast: no >&2; false\nregfast: no\n```\n",
        seconds=0,
    )


@pytest.mark.parametrize("name", ["README.md", "docs/getting-started.md"])
def test_the_commands_work(shell, name):
    need("curl", "python3")
    page = (TOP / name).read_text(encoding="utf-8")
    assert any(shown for _, shown in commands_of(page)), "the page has no console block with output"
    shell.follow(page)
