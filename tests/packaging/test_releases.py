# SPDX-License-Identifier: MIT
"""The README's commands in bare roots of Debian's releases. Each takes minutes, and prints its times."""

import os
import platform
import re
import subprocess

import pytest
from harness import TOP, need, run

pytestmark = pytest.mark.packages

SCRIPT = """set -e
cd /srv/regfast
for command; do
    start=$SECONDS
    $command
    echo "time: $command: $((SECONDS - start)) s"
done
"""


@pytest.mark.parametrize(
    "release, user, commands",
    [
        ("bookworm", "root", ["tools/demo", "tools/test"]),
        ("trixie", "tester", ["tools/demo", "tools/test", f"tools/release {platform.machine()}"]),
        ("testing", "root", ["tools/test", "cmake --build build/release --target wheel"]),
    ],
    ids=["12", "13", "testing"],
)
def test_a_bare_system_builds_and_passes(tmp_path, capsys, release, user, commands):
    need("mmdebstrap", "git")
    if os.geteuid() != 0:
        pytest.skip("needs root")
    sources = run("git", "ls-files", "-z", cwd=TOP).stdout
    run("tar", "--null", "-T", "-", "-cf", tmp_path / "sources.tar", input=sources, cwd=TOP)
    (tmp_path / "script").write_text(SCRIPT)
    arguments = " ".join(f"'{command}'" for command in commands)
    hooks = [
        'chroot "$1" useradd --create-home tester',
        'echo "tester ALL=NOPASSWD: ALL" >"$1/etc/sudoers.d/tester"',
        'cp /etc/hosts "$1/etc/hosts"; mkdir "$1/srv/regfast"',
        # The host may reach its mirrors through a proxy with a private CA.
        '[ ! -d /usr/local/share/ca-certificates ] || cp -r --parents /usr/local/share/ca-certificates "$1"',
        f"tar-in {tmp_path}/sources.tar /srv/regfast",
        f"upload {tmp_path}/script /srv/script",
        f'chroot "$1" chown -R {user} /srv',
        f'chroot "$1" env -i PATH=/usr/sbin:/usr/bin runuser -u {user} -- bash /srv/script {arguments} 2>&1',
    ]
    # A mirror may be a snapshot. Signatures are still checked, and the root is thrown away.
    output = run(
        "mmdebstrap",
        "--variant=minbase",
        "--include=sudo",
        "--format=null",
        '--aptopt=Acquire::Check-Valid-Until "false"',
        *(f"--customize-hook={hook}" for hook in hooks),
        release,
        os.devnull,
        stderr=subprocess.STDOUT,
        timeout=3600,
        env={"TMPDIR": "/var/tmp"},
    ).stdout
    assert not re.search(r"(?m)^CMake .*Warning|^\S+:\d+:\d+: warning:", output), output
    with capsys.disabled():
        print("", *re.findall(r"(?m)^(?:time: .*|\d+ passed, .*|skipped: .*)", output), sep=f"\n{release}: ")
