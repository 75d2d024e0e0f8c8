# SPDX-License-Identifier: MIT
"""The tests whose results depend on the kernel, on the kernels of the systems that have our packages."""

import shlex
import sys

import pytest
from harness.debian import SLOW_S
from harness.kernels import Kernel

pytestmark = [pytest.mark.systems, pytest.mark.unsanitized, pytest.mark.timeout(SLOW_S)]


@pytest.mark.parametrize("release, version", [("bookworm", "6.1."), ("trixie", "6.12.")])
def test_the_server_on_the_kernel_of_debian(build, tmp_path, release, version):
    host_tests = "tests/system/programs/test_host.py", "-k", "iowait or huge_pages", f"--build-dir={build.dir}"
    commands = [
        ("uname", "-sr"),
        ("cat", "/sys/kernel/mm/transparent_hugepage/enabled"),
        (build.dir / "tests/test_engine", "uring"),
        (build.dir / "tests/test_server", "uring"),
        ("env", "PYTEST_DISABLE_PLUGIN_AUTOLOAD=1", sys.executable, "-B", "-m", "pytest", *host_tests),
    ]
    script = "\n".join(shlex.join(map(str, command)) for command in commands)
    output = Kernel(release, tmp_path).run("sh", "-exc", script)
    print(output)
    assert f"Linux {version}" in output and "[always]" in output
    assert "2 passed" in output, "neither test may be skipped"
