# SPDX-License-Identifier: MIT
"""The files that tools/release has built, and a sandbox in which to run them as root."""

import os
import platform
import shutil
from pathlib import Path

import pytest
from harness import TOP, need, run, until

SLOW_S = 600  # for installing packages and building images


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


class Sandbox:
    """Namespaces and control groups for programs that need the real root. All in it ends with the test.

    systemd and container runtimes rearrange the control groups that they see, so they see only new ones below the test's.
    It can be the `host` of Cluster.start. Its programs start in the test's directory.
    """

    def __init__(self, cluster):
        self.dir = cluster.dir
        groups = [
            self._new_group(cluster, *line.split(":", 2)[1:])
            for line in Path("/proc/self/cgroup").read_text().splitlines()
        ]
        join = ["sh", "-ec", "".join(f"echo 0 >'{group}/cgroup.procs'; " for group in groups) + 'exec "$@"', "sh"]
        # As process 1, bash reaps orphans.
        holder = cluster.start(
            *join,
            "unshare",
            "--cgroup",
            "--mount",
            "--net",
            "--pid",
            "--mount-proc",
            "--kill-child",
            "bash",
            "-c",
            "echo ready; while sleep 1000; do :; done",
            name="sandbox",
            cwd=cluster.dir,
        )
        holder.wait_for("ready")
        self.pid = self.child_of(holder.pid)
        self.prefix = [*join, "nsenter", f"--target={self.pid}", "--cgroup", "--mount", "--net", "--pid", "--wd"]
        for mount in self.run(
            "findmnt", "-rn", "-t", "cgroup,cgroup2", "-o", "TARGET,FSTYPE,FS-OPTIONS"
        ).stdout.splitlines():
            target, kind, options = mount.split()
            self.run("umount", "-l", target)
            self.run("mount", "-t", kind, "-o", options, kind, target)
        for directory in ("/run", "/var/lib"):
            self.run("mount", "-t", "tmpfs", "none", directory)
        self.run("ip", "link", "set", "lo", "up")

    @staticmethod
    def _new_group(cluster, controllers, path):
        top = Path("/sys/fs/cgroup", controllers.removeprefix("name="))
        if not (top / "cgroup.procs").exists():
            top = Path("/sys/fs/cgroup/unified")
        group = Path(f"{top}{path}/regfast-test-{os.getpid()}")
        group.mkdir()
        # A group can be removed once its processes are gone.
        cluster.defer(until, lambda: run("find", group, "-depth", "-type", "d", "-delete", code=None).returncode == 0)
        if controllers == "cpuset":
            for name in ("cpuset.cpus", "cpuset.mems"):
                (group / name).write_text((group.parent / name).read_text())
        return group

    @staticmethod
    def child_of(pid, name="bash"):
        return until(lambda: run("pgrep", "-P", pid, "-x", name, code=None).stdout.strip(), f"{name} starts")

    def run(self, *command, **options):
        """As harness.run, in the sandbox."""
        __tracebackhide__ = True
        return run(*self.prefix, *command, **{"timeout": SLOW_S} | options)

    @property
    def podman_command(self):
        options = "--storage-driver=vfs", "--cgroup-manager=cgroupfs", "--events-backend=none", "--runtime=runc"
        return "podman", f"--root={self.dir}/podman", *options

    def podman(self, *arguments, **options):
        __tracebackhide__ = True
        return self.run(*self.podman_command, *arguments, **options).stdout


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
