# SPDX-License-Identifier: MIT
"""The commands for contributors, in bare roots of Debian's releases. Each takes minutes, and prints its times."""

import platform
import re
import shutil
import time

import pytest
from harness import need
from harness.debian import Debian

pytestmark = pytest.mark.systems

PIP = "apt-get install -y python3-venv; python3 -m venv venv; venv/bin/pip install ./client/python"


@pytest.mark.parametrize(
    "release, user, commands",
    [
        ("bookworm", "root", ["tools/demo", "tools/test"]),
        ("trixie", "tester", ["tools/demo", "tools/test", f"tools/release {platform.machine()}"]),
        ("testing", "root", ["tools/test", PIP]),
    ],
    ids=["12", "13", "testing"],
)
def test_a_bare_system_builds_and_passes(cluster, capsys, release, user, commands):
    debian = Debian(cluster, release)
    debian.add_clone(user)
    if any(command.startswith("tools/release") for command in commands):
        need("micromamba")  # which installs the JDK and Maven
        shutil.copy(shutil.which("micromamba"), debian.root / "usr/local/bin")
    for command in commands:
        start = time.monotonic()
        output = debian.run(command, user)
        assert not re.findall(r"(?m)^CMake .*Warning.*|^\S+:\d+:\d+: warning:.*|^skipped: .*", output), output
        totals = re.findall(r"(?m)^\d+ passed, .*", output)
        with capsys.disabled():
            print(f"\n{release}: {command}: {time.monotonic() - start:.0f} s", *totals)
