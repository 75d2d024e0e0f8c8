# SPDX-License-Identifier: MIT
"""Runs the `console` blocks of the introductory pages. docs/internals/testing.md describes their format."""

import re

import pytest
from harness import TOP, need
from harness.proxy import build_proxy
from harness.shell import Shell, commands_of, section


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


def test_a_tutorial_does_not_repeat_a_post(shell):
    with pytest.raises(AssertionError, match="The page shows"):
        shell.follow_tutorial("```console\n$ echo $((++count)) # -X POST\n2\n```\n")


@pytest.mark.parametrize(
    "name, end",
    [
        ("README.md", "## 3. Measure it"),
        ("docs/getting-started.md", "## Keep state through a restart"),
        ("docs/guides/migration.md", "## From the Go registry"),
    ],
)
def test_the_first_steps_work(shell, name, end):
    need("curl", "python3")
    steps, _ = (TOP / name).read_text(encoding="utf-8").split(end)
    assert any(shown for _, shown in commands_of(steps)), "the page has no console block with output"
    shell.follow_tutorial(steps)


@pytest.fixture
def installed(regfast, shell, tmp_path_factory):
    """A shell with regfast-proxy, the Python package and the examples."""
    need("curl")
    proxy = build_proxy(tmp_path_factory.getbasetemp())
    (shell.directory / "client").symlink_to(TOP / "client")
    assert shell.run(f'export PATH="{proxy.parent}:$PATH" PYTHONDONTWRITEBYTECODE=1') == 0
    return shell


def without_figures(page):
    """Lets the table of `regfast bench load` match with any figures, which also set the widths of its columns."""
    page = re.sub(r"(?m)^server +engine .*", lambda header: re.sub("  +", " ... ", header[0]), page)
    return re.sub(r"(?m)^registry .*( \d+ x \d+ ).*", r"registry ...\1...", page)


@pytest.mark.realtime  # A handover has a time limit.
@pytest.mark.unsanitized
@pytest.mark.parametrize("name", ["README.md", "docs/getting-started.md"])
def test_all_steps_work(installed, name):
    installed.follow_tutorial(without_figures((TOP / name).read_text(encoding="utf-8")))


@pytest.mark.realtime
@pytest.mark.unsanitized
def test_the_counter_of_the_python_guide_works_behind_the_router(installed):
    guide = section("docs/guides/python.md", "Move state with its keys")
    (installed.directory / "counter.py").write_text(re.search(r"(?s)```python\n(.*?)```", guide)[1])
    installed.follow(section("docs/getting-started.md", "Start a registry"))
    installed.follow_tutorial(re.sub(r"\$ pip install .*\n", "", guide))
