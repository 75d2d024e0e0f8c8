# SPDX-License-Identifier: MIT
"""A new user follows the README and the Python guide, in a bare Debian 13 with the toolchain. The times are printed."""

import re
import resource
import time

import pytest
from harness.debian import CLONE, Debian
from harness.shell import Shell, section

pytestmark = pytest.mark.systems

PACKAGES_SIZE_MAX = 480e6  # bytes


def block(text, language):
    return re.search(rf"(?s)```{language}\n(.*?)```", text)[1]


def cpu_seconds():
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


@pytest.fixture
def debian(cluster):
    debian = Debian(cluster, "trixie")
    debian.add_clone()
    debian.add_toolchain()
    return debian


@pytest.fixture
def shell(cluster, build, debian):
    shell = Shell(cluster, build, wrapper=debian.prefix)
    yield shell
    shell.run("for job in $(jobs -p | tac); do kill $job; wait $job; done")  # The registry stops last.


def test_the_readme_leads_from_a_clone_to_a_lookup_in_c_and_to_state_that_moves(debian, shell, capsys):
    installation = section("README.md", "1. Install, and run a registry")
    lookups = section("README.md", "2. Look up a key")
    (shell.directory / "lookup.c").write_text(block(lookups, "c"))
    before = debian.package_sizes()
    start, start_cpu = time.monotonic(), cpu_seconds()

    debian.run(block(installation, "sh"))
    shell.follow(installation)
    assert shell.run(re.search(r"`(cc .*?)`", lookups)[1]) == 0
    assert shell.capture("./a.out") == (0, "web-1 is at 127.0.0.1:8081\n")

    after = debian.package_sizes()
    with capsys.disabled():
        print(f"\n{time.monotonic() - start:.0f} s with downloads, and {cpu_seconds() - start_cpu:.0f} CPU seconds")
        print(f"{len(after) - len(before)} packages of {(sum(after) - sum(before)) / 1e6:.0f} MB")
    assert sum(after) - sum(before) <= PACKAGES_SIZE_MAX

    state = section("README.md", "4. Keep state")
    debian.run(block(state, "sh"))
    debian.run("chmod 755 ~")  # Debian 13 makes it private, and the shell runs as another user.
    assert shell.run(f". /home/tester/venv/bin/activate && ln -s {CLONE}/client") == 0
    shell.follow_tutorial(state)


def test_pip_installs_what_the_counter_of_the_guide_needs(debian, shell):
    guide = section("docs/guides/python.md", "Move state with its keys")
    for name, text in re.findall(r"(?s)```python\n# (\S+)\n(.*?)```", guide):
        (shell.directory / name).write_text(text)
    # The shell has no network, so the guide's packages are installed here too.
    frameworks = re.search(r"\$ (pip install .*)", guide)[1]
    debian.run(block(section("docs/install.md", "Python"), "sh") + frameworks + "; python3 -c 'import regfast'", "root")

    debian.run(block(section("README.md", "1. Install, and run a registry"), "sh"))
    debian.run("tools/install-proxy; sudo apt install -y curl")
    shell.follow(section("docs/getting-started.md", "Start a registry"))
    assert shell.run(". /root/venv/bin/activate") == 0
    shell.follow_tutorial(guide)
