# SPDX-License-Identifier: MIT
"""bench/scripts/libraries.py with the real Redis clients. No speed is checked."""

import re
import sys

import pytest
from harness import TOP, need, run
from harness.releases import PREVIOUS, release_tree

pytestmark = [pytest.mark.full, pytest.mark.unsanitized]
SCRIPT = TOP / "bench/scripts/libraries.py"


@pytest.mark.parametrize(
    "library, callers", [("c", "1 64 256 1 16"), ("go", "1 16 256 1 16"), ("python", "1 64 16"), ("java", "1 16 256")]
)
def test_each_row_gets_a_ratio(build, library, callers):
    need("redis-server")
    release_tree(PREVIOUS)  # skips the test in a tree without history
    output = run(SCRIPT, library, "--build-dir", build.dir, "--rounds", 1, "--against", PREVIOUS, timeout=3000).stdout
    assert re.findall(rf"(?m)^{library}\D+(\d+) .* \d+\.\d\d$", output) == callers.split()


def test_what_is_wrong_or_missing_is_named(build):
    command = sys.executable, "-B", SCRIPT, "--build-dir", build.dir
    assert "'rust'" in run(*command, "rust", code=2).stderr
    assert "no such release or commit" in run(*command, "--against", "no-such-branch", code=2).stderr
    assert "apt install redis-server" in run(*command, code=1, env={"PATH": "/nowhere"}).stderr
