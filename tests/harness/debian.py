# SPDX-License-Identifier: MIT
"""Debian's packages, and a bare root of Debian with a copy of the sources, in which tests act as a new user."""

import os
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest

from .cluster import TOP
from .process import need, run

SLOW_S = 3600
CLONE = "/srv/regfast"
# The arguments are the root, the test's directory, and the command.
ENTER = """root=$1
mount --rbind "$root" "$root"
for directory in /dev /proc /sys "$2"; do
    mkdir -p "$root$directory"
    mount --rbind "$directory" "$root$directory"
done
shift 2
exec chroot "$root" "$@"
"""


class Archive:
    """The packages of a release of Debian, from the host's mirror. All files go to `directory`, and nothing is installed."""

    def __init__(self, release, directory):
        need("apt-get")
        self._dir = directory / release
        (self._dir / "partial").mkdir(parents=True)
        mirrors = run("apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian").stdout.split()
        assert mirrors, "apt knows no mirror of Debian; run apt-get update"
        keyring = "/usr/share/keyrings/debian-archive-keyring.gpg"
        (self._dir / "debian.list").write_text(f"deb [signed-by={keyring}] {mirrors[0]} {release} main\n")
        settings = {
            "Etc::SourceList": os.devnull,
            "Etc::SourceParts": self._dir,
            "State::Lists": self._dir,
            "State::status": os.devnull,
            "Cache": self._dir,
        }
        self._options = [f"-oDir::{name}={value}" for name, value in settings.items()]
        run("apt-get", *self._options, "update", "--no-list-cleanup", "--error-on=any", timeout=SLOW_S)

    def dependencies(self, package):
        """The names of a package and of all that it needs."""
        listing = run(
            "apt-cache", *self._options, "depends", "--important", "--recurse", package, timeout=SLOW_S
        ).stdout
        return [line for line in listing.splitlines() if not line.startswith(" ")]

    def unpack(self, *packages):
        """Returns a directory with the files of these packages."""
        run("apt-get", *self._options, "download", *packages, cwd=self._dir, timeout=SLOW_S)
        for path in self._dir.glob("*.deb"):
            run("dpkg-deb", "-x", path, self._dir / "files", timeout=SLOW_S)
        return self._dir / "files"


class Debian:
    """It has only the essential packages, sudo, and the user `tester`. It is deleted after the test."""

    def __init__(self, cluster, release):
        need("mmdebstrap", "git")
        if os.geteuid() != 0:
            pytest.skip("needs root")
        self._shared = cluster.dir
        self.root = Path(tempfile.mkdtemp(dir="/var/tmp"))
        cluster.defer(shutil.rmtree, self.root)
        # A mirror may be a snapshot. Signatures are still checked.
        options = "--variant=minbase", "--include=sudo", '--aptopt=Acquire::Check-Valid-Until "false"'
        run("mmdebstrap", *options, "--dpkgopt=force-unsafe-io", release, self.root, timeout=SLOW_S)
        self.root.chmod(0o755)
        shutil.copy("/etc/hosts", self.root / "etc")
        # The host may reach its mirrors through a proxy with a private CA.
        if os.path.isdir("/usr/local/share/ca-certificates"):
            run("cp", "-r", "--parents", "/usr/local/share/ca-certificates", self.root)
        run("chroot", self.root, "useradd", "--create-home", "tester")
        (self.root / "etc/sudoers.d/tester").write_text("tester ALL=NOPASSWD: ALL\n")

    def add_clone(self, user="tester"):
        """Copies the files that git tracks to CLONE."""
        target = Path(f"{self.root}{CLONE}")
        target.mkdir()
        sources = run("git", "ls-files", "-z", cwd=TOP).stdout
        run("xargs", "-0", "cp", "--parents", "-t", target, input=sources, cwd=TOP)
        run("chroot", self.root, "chown", "-R", user, CLONE)

    def add_micromamba(self):
        need("micromamba")
        shutil.copy(shutil.which("micromamba"), self.root / "usr/local/bin")

    def add_toolchain(self):
        """Puts GCC, CMake and Python into the PATH, and leaves no means to download them again. It needs the clone."""
        self.add_micromamba()
        self.run("tools/install-toolchain /opt/toolchain; ln -s /opt/toolchain/bin/* /usr/local/bin", "root")
        (self.root / "usr/local/bin/micromamba").unlink()

    @property
    def prefix(self):
        """Starts a command in the clone, as root. It also sees the test's directory."""
        enter = "unshare", "--mount", "sh", "-ec", ENTER, "sh", self.root, self._shared
        return [*enter, "env", "-i", "-C", CLONE, "PATH=/usr/local/bin:/usr/sbin:/usr/bin", "NO_COLOR=1"]

    def run(self, script, user="tester"):
        """Runs a script in the clone, and returns its output."""
        __tracebackhide__ = True
        command = *self.prefix, "runuser", "-u", user, "--", "bash", "-ec", script
        return run(*command, stderr=subprocess.STDOUT, timeout=SLOW_S).stdout

    def package_sizes(self):
        """The size of each installed package, in bytes."""
        return [1024 * int(size) for size in self.run("dpkg-query -W -f '${Installed-Size} '").split()]
