# SPDX-License-Identifier: MIT
"""A sandbox for systemd, container runtimes and Kubernetes."""

import os
from pathlib import Path

from .process import run, until

SLOW_S = 600  # for installing packages and building images


class Sandbox:
    """Namespaces and control groups for programs that need the real root. All in it ends with the test.

    systemd and container runtimes rearrange the control groups that they see, so they see only new ones below the test's.
    It can be the `host` of Cluster.start. Its programs start in the test's directory.
    """

    def __init__(self, cluster, name="sandbox"):
        self.dir = cluster.dir
        groups = [
            self._new_group(cluster, name, *line.split(":", 2)[1:])
            for line in Path("/proc/self/cgroup").read_text().splitlines()
        ]
        join = ["sh", "-ec", "".join(f"echo 0 >'{group}/cgroup.procs'; " for group in groups) + 'exec "$@"', "sh"]
        # As process 1, bash reaps orphans.
        self._holder = cluster.start(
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
            name=name,
            cwd=cluster.dir,
        )
        self._holder.wait_for("ready")
        self.pid = self.child_of(self._holder.pid)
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
    def _new_group(cluster, name, controllers, path):
        top = Path("/sys/fs/cgroup", controllers.removeprefix("name="))
        if not (top / "cgroup.procs").exists():
            top = Path("/sys/fs/cgroup/unified")
        group = Path(f"{top}{path}/regfast-test-{os.getpid()}-{name}")
        group.mkdir()
        # A group can be removed once its processes are gone.
        cluster.defer(until, lambda: run("find", group, "-depth", "-type", "d", "-delete", code=None).returncode == 0)
        if controllers == "cpuset":
            for file in ("cpuset.cpus", "cpuset.mems"):
                (group / file).write_text((group.parent / file).read_text())
        return group

    @staticmethod
    def child_of(pid, name="bash"):
        return until(lambda: run("pgrep", "-P", pid, "-x", name, code=None).stdout.strip(), f"{name} starts")

    def run(self, *command, **options):
        """As harness.run, in the sandbox."""
        __tracebackhide__ = True
        return run(*self.prefix, *command, **{"timeout": SLOW_S} | options)

    def write(self, path, text):
        self.run("install", "-D", "-m", "644", "/dev/stdin", path, input=text)

    def kill(self):
        """Ends all its processes at once."""
        self._holder.kill()

    @property
    def podman_command(self):
        options = "--storage-driver=vfs", "--cgroup-manager=cgroupfs", "--events-backend=none", "--runtime=runc"
        return "podman", f"--root={self.dir}/podman", *options

    def podman(self, *arguments, **options):
        __tracebackhide__ = True
        return self.run(*self.podman_command, *arguments, **options).stdout
