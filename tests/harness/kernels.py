# SPDX-License-Identifier: MIT
"""Debian's kernels, in an emulated virtual machine that needs no KVM and has no network device."""

import lzma
import os
import platform
import re
import shlex
import shutil
import subprocess

import pytest

from .cluster import TOP
from .debian import SLOW_S, Archive
from .process import need, run

MODULES = "virtio_pci", "9pnet_virtio", "9p"  # for the host's files
# The first process. It takes the host's root, and covers the directories that belong to a running system.
INIT = """#!/busybox sh
set -e
for module in {modules}; do /busybox insmod /$module.ko; done
/busybox mkdir /host
/busybox mount -t 9p -o ro,trans=virtio,cache=loose,msize=524288 host /host
/busybox mount -t proc none /host/proc
/busybox mount -t sysfs none /host/sys
/busybox mount -t devtmpfs none /host/dev
/busybox mount -t tmpfs none /host/run
/busybox ip link set lo up
ulimit -n 65536
set +e
/busybox chroot /host {command} </host/dev/null
echo "exit status of the virtual machine: $?"
/busybox reboot -f
"""


class Kernel:
    """The current kernel of a release of Debian, such as "trixie". It is downloaded into `directory`, and not installed."""

    def __init__(self, release, directory):
        need("qemu-system-x86_64")
        if platform.machine() != "x86_64":
            pytest.skip("the virtual machine runs the host's programs, and emulates x86-64")
        self._dir = directory
        archive = Archive(release, directory)
        packages = [
            name for name in archive.dependencies("linux-image-amd64") if re.fullmatch(r"linux-\w+-\d\S+-amd64", name)
        ]
        self._files = archive.unpack("busybox-static", *packages)

    def run(self, *command):
        """Boots, runs a command as root in the top of the sources, and returns its output. The command must succeed.

        It can read all files of the host, and write only to /run, which is its TMPDIR. It is about 25 times slower.
        """
        __tracebackhide__ = True
        environment = "/usr/bin/env", "-i", "-C", TOP, "PATH=/usr/sbin:/usr/bin", "TMPDIR=/run", "NO_COLOR=1"
        initramfs = self._build_initramfs(shlex.join(map(str, (*environment, *command))))
        options = {
            "-accel": "tcg,thread=single",  # QEMU 7.2 is not reliable with a thread for each CPU.
            "-cpu": "Westmere",
            "-smp": 2,
            "-m": "2G",
            "-display": "none",
            "-serial": "stdio",
            "-nic": "none",
            "-virtfs": "local,path=/,mount_tag=host,security_model=none,readonly=on,multidevs=remap",
            "-kernel": next(self._files.rglob("vmlinuz*")),
            "-initrd": initramfs,
            # A busy host would fail the kernel's checks of its timers. The self-tests of ciphers only take time.
            "-append": "console=ttyS0 quiet panic=-1 no_timer_check tsc=reliable nowatchdog cryptomgr.notests",
        }
        qemu = "qemu-system-x86_64", "-nodefaults", "-no-reboot", *(word for pair in options.items() for word in pair)
        output = run(*qemu, stderr=subprocess.STDOUT, timeout=SLOW_S).stdout
        assert "exit status of the virtual machine: 0\n" in output, output
        return output

    def _build_initramfs(self, command):
        root = self._dir / "initramfs"
        root.mkdir(exist_ok=True)
        busybox = shutil.copy(next(self._files.rglob("bin/busybox")), root)
        modules = self._read_modules(MODULES)
        for name, content in modules.items():
            (root / f"{name}.ko").write_bytes(content)
        (root / "init").write_text(INIT.format(modules=" ".join(modules), command=command))
        (root / "init").chmod(0o755)
        image = self._dir / "initramfs.cpio"
        run(busybox, "cpio", "-o", "-H", "newc", "-F", image, input="\n".join(os.listdir(root)), cwd=root)
        return image

    def _read_modules(self, names):
        """Returns {name: content} of these modules, each after those that it needs. Built-in modules are left out."""
        modules = {}
        for name in names:
            for path in self._files.rglob(f"{name}.ko*"):
                content = lzma.decompress(path.read_bytes()) if path.suffix == ".xz" else path.read_bytes()
                needed = re.findall(r"[\w-]+", re.search(rb"\0depends=([^\0]*)", content)[1].decode())
                modules |= self._read_modules(needed) | {name: content}
        return modules
