# SPDX-License-Identifier: MIT
"""The files that tools/release has built, and a sandbox in which to run them as root."""

import os
import platform
import shutil

import pytest
from harness import TOP, need, run
from harness.sandbox import Sandbox


@pytest.fixture(scope="session")
def packages():
    """packages(PATTERN): the matching files of build/packages."""

    def find(pattern):
        found = sorted((TOP / "build/packages").glob(pattern))
        if not found:
            pytest.skip(f"build/packages has no {pattern}; run tools/release")
        return found

    return find


@pytest.fixture
def unpack(packages, tmp_path):
    """unpack(PROCESSOR): a directory with the contents of that static archive."""

    def unpack(processor):
        [archive] = packages(f"regfast-*-linux-{processor}.tar.gz")
        (tmp_path / processor).mkdir()
        run("tar", "-xf", archive, "--strip-components=1", "-C", tmp_path / processor)
        return tmp_path / processor

    return unpack


@pytest.fixture
def sandbox(cluster):
    if os.geteuid() != 0:
        pytest.skip("needs root")
    need("unshare", "nsenter", "ip", "pgrep")
    return Sandbox(cluster)


@pytest.fixture
def archive(packages, unpack, sandbox, tmp_path):
    """The unpacked archive of this processor. Loads the image `regfast`, and builds `web`, whose /service listens on port 8081."""
    need("podman", "runc", "busybox")
    archive = unpack(platform.machine())
    loaded = sandbox.podman("load", "-i", *packages(f"regfast-*-image-{platform.machine()}.tar"))
    sandbox.podman("tag", loaded.split()[-1], "regfast")
    web = tmp_path / "web"
    web.mkdir()
    shutil.copy(shutil.which("busybox"), web)
    (web / "service").write_text("#!/busybox sh\nexec /busybox httpd -f -p 8081\n")
    (web / "service").chmod(0o755)
    documented = [
        line
        for line in (archive / "docs/install.md").read_text().splitlines()
        if line.startswith(("COPY ", "ENTRYPOINT "))
    ]
    (web / "Containerfile").write_text("\n".join(["FROM scratch", "COPY busybox service /", *documented]))
    sandbox.podman("build", "-t", "web", web)
    return archive
