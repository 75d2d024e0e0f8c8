# SPDX-License-Identifier: MIT
import subprocess

import pytest


@pytest.fixture(scope="module")
def addr(build, module_cluster):
    """Of a server with the standard catalog of tests/support/served.h."""
    server = module_cluster.start(build.dir / "tests/serve", "auto", stdin=subprocess.PIPE)
    yield server.wait_for(r"(\S+:\d+)\n")[1]
    server.popen.stdin.close()
    assert server.wait() == 0
