# SPDX-License-Identifier: MIT
"""The commands for contributors, in bare roots of Debian's releases. Each takes minutes, and prints its times."""

import platform
import re
import time

import pytest
from harness.debian import CLONE, Debian

pytestmark = pytest.mark.systems

PIP = "python3 -m venv venv; venv/bin/pip install ./client/python"


@pytest.mark.parametrize(
    "release, user, has_toolchain, commands",
    [
        ("bookworm", "root", True, ["tools/demo", "tools/test"]),
        ("trixie", "tester", False, ["tools/demo", "tools/test", f"tools/release {platform.machine()}"]),
        ("testing", "root", True, ["tools/test", PIP]),
    ],
    ids=["12", "13", "testing"],
)
def test_a_bare_system_builds_and_passes(cluster, capsys, release, user, has_toolchain, commands):
    debian = Debian(cluster, release)
    debian.add_clone(user)
    refusal = debian.run("tools/demo || echo exit code $?", user)
    assert re.fullmatch(r"(?s)demo: [^\n]*GCC 16, CMake 4.4, Python 3.15.*micromamba.*exit code 2\n", refusal)
    if has_toolchain:
        debian.add_toolchain()
    else:
        debian.add_micromamba()
    for command in commands:
        start = time.monotonic()
        output = debian.run(command, user)
        assert not re.findall(r"(?m)^CMake .*Warning.*|^\S+:\d+:\d+: warning:.*|^skipped: .*", output), output
        totals = re.findall(r"(?m)^\d+ passed, .*", output)
        with capsys.disabled():
            print(f"\n{release}: {command}: {time.monotonic() - start:.0f} s", *totals)
    assert (debian.root / CLONE.lstrip("/") / "build/toolchain").exists() != has_toolchain
    for program in "registry", "regfast":
        assert "toolchain" not in debian.run(f"readelf -d build/release/bin/{program}; ldd build/release/bin/{program}")
