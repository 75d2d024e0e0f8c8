# SPDX-License-Identifier: MIT
"""tools/demo, which checks its own steps."""
import pytest
from harness import TOP


@pytest.mark.realtime
def test_demo(build, cluster):
    assert cluster.start(TOP / "tools/demo", "--build-dir", build.dir).wait(180) == 0
