# SPDX-License-Identifier: MIT
"""tools/demo, which checks its own steps."""

import re

import pytest
from harness import TOP


@pytest.mark.realtime
def test_demo(build, cluster):
    demo = cluster.start(TOP / "tools/demo", "--build-dir", build.dir)
    assert demo.wait(180) == 0
    for header in "MEMBER +ADDR +WEIGHT", "KEY +MEMBER +ADDR", "KEYS MEMBER", "requests/s":
        assert re.search(header, demo.output()), header
