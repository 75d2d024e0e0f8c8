# SPDX-License-Identifier: MIT
"""The documentation passes tests/repo/docs, and that check finds each kind of problem."""

import re

import pytest
from harness import TOP, run

CHECK = TOP / "tests/repo/docs"

VALID = {
    "README.md": "![](docs/images/a.svg) [core](core/README.md) [site](https://example.com/x)",
    "docs/README.md": "[page](guides/a-b.md#the--x-option-1)",
    "docs/guides/a-b.md": "# The `-x` option\n# The `-x` option\n[top](#the--x-option) `core/a.c` `a[0](b)`\n"
    "```\n# Code\n[x](missing)\n```",
    "docs/images/a.svg": "",
    "core/README.md": "",
    "core/a.c": "/* See docs/guides/a-b.md. */",
    "tests/vectors/a/README.md": "",
}

PROBLEMS = [
    ("README.md", "[x](docs/b)", "broken link to b"),
    ("docs/README.md", "[x](guides/a-b.md#code)", "docs/guides/a-b.md has no heading #code"),
    ("docs/README.md", "[x](#nowhere)", "docs/README.md has no heading #nowhere"),
    ("docs/README.md", "[x](../core/a.c)", "link to core/a.c leaves docs/; name it in backticks"),
    ("docs/README.md", "`core/b.c`", "core/b.c does not exist"),
    ("docs/orphan.md", "", "not reachable from docs/README.md"),
    ("docs/images/b.svg", "", "not reachable from docs/README.md"),
    ("core/ring/README.md", "", "pages belong in docs/"),
    ("core/a.c", "/* See docs/b.md. */", "docs/b.md does not exist"),
    ("tools/script", "# See WIRE.md.", "WIRE.md does not exist"),
]


def write_tree(top, files):
    for name, text in files.items():
        (top / name).parent.mkdir(parents=True, exist_ok=True)
        (top / name).write_text(text)


@pytest.mark.parametrize("name, line, problem", PROBLEMS)
def test_the_check_finds(tmp_path, name, line, problem):
    before = VALID[name] + "\n" if name in VALID else ""
    write_tree(tmp_path, VALID | {name: before + line})
    number = before.count("\n") + 1
    assert run(CHECK, tmp_path, code=1).stdout == f"{name}:{number}: {problem}\n"


def test_the_check_accepts_a_valid_tree(tmp_path):
    write_tree(tmp_path, VALID)
    assert run(CHECK, tmp_path).stdout == ""


def test_the_documentation():
    run(CHECK, TOP)


def test_the_proxy_reference_shows_the_shipped_files():
    page = (TOP / "docs/reference/proxies.md").read_text(encoding="utf-8")
    shown = dict(re.findall(r"(?ms)^`tools/packaging/proxies/([\w.-]+)`:\n\n```\w+\n(.*?)^```", page))
    assert shown == {
        path.name: path.read_text(encoding="utf-8") for path in (TOP / "tools/packaging/proxies").iterdir()
    }


def test_install_commands_select_one_architecture():
    """A release has packages for two architectures, and apt refuses to install both."""
    for file in (*TOP.glob("docs/**/*.md"), *TOP.glob("tools/regfast/**/*.c")):
        assert not re.findall(r"apt install .*\*\.deb", file.read_text(encoding="utf-8")), file


def test_each_copy_to_a_host_is_followed_by_sync():
    """scp overwrites a file in place, so a power failure can damage it until it is on the disk."""
    blocks = [
        block for page in TOP.glob("docs/**/*.md") for block in page.read_text(encoding="utf-8").split("```")[1::2]
    ]
    copies = [block for block in blocks if "scp " in block]
    assert copies
    assert [block for block in copies if not re.search(r"\bsync\b", block.rpartition("scp ")[2])] == []
