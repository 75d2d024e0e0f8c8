# SPDX-License-Identifier: MIT
"""The linters of CI read each new file."""

import pytest
from harness import TOP, need, run

pytestmark = pytest.mark.unsanitized  # once is enough


def test_eslint_finds_a_fault_in_a_new_file():
    need("node", "npm")

    def lint(name, text, code):
        options = "--no-warn-ignored", "--stdin", "--stdin-filename", name
        return run(TOP / "tools/eslint/run", *options, input=text, code=code, timeout=600).stdout

    assert "'document' is not defined" in lint("tests/system/new.mjs", "document.close();", 1)
    assert "'process' is not defined" in lint("net/api/ui/new.js", "process.exit();", 1)
    lint("net/api/ui/new.js", "document.close();", 0)
    lint("net/api/ui/ui.js", "process.exit();", 0)  # exempt
