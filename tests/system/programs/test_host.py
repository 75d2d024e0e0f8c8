# SPDX-License-Identifier: MIT
"""The registry fits its host: the CPU quota, the kernel, and the installed OpenSSL."""

import os
import re
import time
from pathlib import Path

import pytest
from harness import need, run, until
from harness.debian import Archive
from harness.hostile import memory_mib

CPUS = len(os.sched_getaffinity(0))
LOOKUPS = 'requests_total{protocol="binary",method="match",code="ok"}'
V1 = {"cpu/cpu.cfs_period_us": 100000}
# The line of /proc/self/cgroup, the files below /sys/fs/cgroup, and the quota that follows from them.
QUOTAS = {
    "none": ("0::/a", {"a/cpu.max": "max 100000"}, None),
    "rounded": ("0::/", {"cpu.max": "110000 100000"}, 2),
    "parent": ("0::/a/b", {"a/cpu.max": "50000 100000", "a/b/cpu.max": "400000 100000"}, 1),
    "v1": ("3:cpu,cpuacct:/docker/a", V1 | {"cpu/cpu.cfs_quota_us": 100000}, 1),
    "v1-none": ("3:cpu:/", V1 | {"cpu/cpu.cfs_quota_us": -1}, None),
}


@pytest.mark.parametrize("line, files, quota", QUOTAS.values(), ids=QUOTAS)
def test_the_defaults_follow_the_cpu_quota(cluster, line, files, quota):
    """The files are mounted, because a host has only one version of the controller, and changing it needs root."""
    root = cluster.dir / "cgroup"
    for name, text in (files | {"self": line}).items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(f"{text}\n")
    host = cluster.host()
    host.run("mount", "--bind", root, "/sys/fs/cgroup")
    wrapper = "sh", "-c", f'mount --bind {root}/self /proc/$$/cgroup && exec "$@"', "sh"
    assert cluster.registry(host=host, wrapper=wrapper).started["workers"] == str(min(CPUS, quota or CPUS))
    config = host.run(*wrapper, cluster.build.registry, "-print-config").stdout
    assert f"busy-poll = {0 if quota else 'adaptive'} " in config
    if quota:
        explicit = cluster.registry("-workers", 3, "-busy-poll", "adaptive", host=host, wrapper=wrapper)
        assert explicit.started["workers"] == "3" and "busy_poll=adaptive" in explicit.log()


def count_blocked():
    """The number of the host's threads that stay in iowait for a second."""
    counts = []
    for _ in range(20):
        time.sleep(0.05)
        counts.append(int(re.search(r"procs_blocked (\d+)", Path("/proc/stat").read_text())[1]))
    return min(counts)


@pytest.mark.extended
@pytest.mark.unsanitized
def test_sleeping_workers_and_load_generators_do_not_count_as_iowait(cluster):
    before = count_blocked()
    registry = cluster.registry("-io", "uring", "-workers", 64, "-busy-poll", 0)
    assert count_blocked() - before < 32

    options = "-io uring -group registry-group -keys 100 -threads 64 -connections 64 -rate 64 -duration 10m -cpu none"
    load = cluster.start(cluster.build.regfast, "bench", "load", "-s", registry.addr, *options.split())
    until(lambda: registry.metric(LOOKUPS, 0) > 300 or not load.running(), "the load has begun")
    assert count_blocked() - before < 32
    assert load.running(), load.log()


@pytest.mark.extended
@pytest.mark.unsanitized
@pytest.mark.skipif(not Path("/sys/kernel/mm/transparent_hugepage").exists(), reason="the kernel has no huge pages")
def test_the_stacks_and_buffers_of_workers_get_no_huge_pages(cluster):
    def measure(workers):
        """Returns the MiB that are excluded from huge pages, and the MiB of anonymous memory."""
        wrapper = "prlimit", f"--stack={8 << 20}"
        registry = cluster.registry("-io", "uring", "-workers", workers, wrapper=wrapper, env={"MIMALLOC_ALLOW_THP": 0})
        mappings = re.findall(r"(?ms)^Size: +(\d+) .*?^VmFlags:(.*?)$", Path(f"/proc/{registry.pid}/smaps").read_text())
        excluded_kib = sum(int(size) for size, flags in mappings if "nh" in flags.split())
        return excluded_kib / 1024, memory_mib(registry, "RssAnon")

    excluded, resident = ((many - one) / 32 for many, one in zip(measure(33), measure(1)))
    assert excluded > 9, "each worker has a stack of 8 MiB, and 2 MiB of receive buffers"
    assert resident < 1.5


@pytest.mark.unsanitized
def test_nothing_calls_a_function_that_needs_a_kernel_after_4_18(build):
    """glibc names the function for a system call after that call. Those from number 424 on are newer."""
    calls = re.findall(r"(?m)^#define __NR_(\w+)\s+(\d+)$", Path("/usr/include/asm-generic/unistd.h").read_text())
    newer = {name for name, number in calls if int(number) >= 424 and not name.startswith("io_uring")}
    files = build.registry, build.regfast, build.dir / "libexec/regfast/bench", build.dir / "client/libregfast.so"
    called = set(re.findall(r" U (\w+)", run("nm", "--dynamic", "--undefined-only", *files).stdout))
    assert "epoll_pwait2" in newer and "epoll_wait" in called
    assert called & newer == set()


@pytest.mark.full
@pytest.mark.unsanitized
class TestOpenssl35:
    @pytest.fixture
    def prefix(self, tmp_path):
        need("micromamba")
        run("micromamba", "create", "-qy", "-p", tmp_path / "new", "-c", "conda-forge", "openssl=3.5", timeout=900)
        return tmp_path / "new"

    def test_the_hybrid_key_exchange_is_preferred(self, cluster, prefix):
        env = {"LD_LIBRARY_PATH": prefix / "lib"}
        registry = cluster.registry(*cluster.secure().options, env=env)
        for offered, agreed in ("DEFAULT", "X25519MLKEM768"), ("X25519", "X25519,"), ("P-256", "prime256v1"):
            client = prefix / "bin/openssl", "s_client", "-brief", "-connect", registry.addr, "-groups", offered
            assert agreed in run(*client, code=None).stderr
        registry.regfast("members", "registry-group", env=env)

    def test_the_fips_provider_is_enough(self, cluster, prefix, tmp_path):
        module = next(Archive("trixie", tmp_path).unpack("openssl-provider-fips").rglob("fips.so"))
        config = tmp_path / "fips.cnf"
        run(prefix / "bin/openssl", "fipsinstall", "-module", module, "-section_name", "fips", "-out", config)
        config.write_text(
            "openssl_conf = main\n[main]\nproviders = list\n[list]\nbase = base\nfips = fips\n[base]\nactivate = 1\n"
            + config.read_text()
        )
        env = {"LD_LIBRARY_PATH": prefix / "lib", "OPENSSL_CONF": config, "OPENSSL_MODULES": module.parent}
        assert "x25519" not in run(prefix / "bin/openssl", "list", "-tls-groups", env=env).stdout.split(":")
        registry = cluster.registry(*cluster.secure().options, env=env)
        registry.regfast("members", "registry-group", env=env)
        registry.regfast("history", "registry-group", env=env)
