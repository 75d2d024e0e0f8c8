# SPDX-License-Identifier: MIT
"""The static programs, emulated in roots without any library, and the wheel."""

import platform
import shutil
import sys

import pytest
from harness import Registry, need, run, until
from harness.keys import write_keyring

pytestmark = pytest.mark.packages

KEY = "MDEyMzQ1Njc4OWFiY2RlZg=="
CPUS = {"x86_64": "core2duo", "aarch64": "cortex-a53"}  # without AVX2 and AES-NI; without the atomics of ARMv8.1
ADDRESSES = {"in-hosts": "127.0.0.2", "in-dns": "127.0.0.3"}


def make_root(host, root):
    """Returns the command that runs a program in it."""
    need(f"qemu-{root.name}-static")
    shutil.copy(shutil.which(f"qemu-{root.name}-static"), root / "qemu")
    (root / "proc").mkdir()
    host.run("mount", "--rbind", "/proc", root / "proc")
    (root / "etc").mkdir()
    (root / "etc/hosts").write_text(f"{ADDRESSES['in-hosts']} in-hosts\n")
    (root / "etc/resolv.conf").write_text("nameserver 127.0.0.1\nsearch test\n")
    (root / "etc/nsswitch.conf").write_text("hosts: resolve\n")  # only a module, as with systemd-resolved
    return "chroot", root, "/qemu", "-cpu", CPUS[root.name]


def test_both_processors_form_one_cluster_by_name(cluster, unpack):
    def await_alive(count, group, *regfast):
        until(
            lambda: host.run(*regfast, "members", group, code=None).stdout.count("\talive\thealthy\tyes\t") == count,
            seconds=180,
        )

    need("dnsmasq", "curl")
    host = cluster.host(configured=False)
    cluster.start(
        "dnsmasq",
        "--no-daemon",
        "--conf-file=/dev/null",
        "--no-resolv",
        "--no-hosts",
        f"--host-record=in-dns.test,{ADDRESSES['in-dns']}",
        host=host,
    ).wait_for("started")
    roots = {processor: unpack(processor) for processor in CPUS}
    x86, arm = (make_root(host, root) for root in roots.values())
    for root in roots.values():
        write_keyring(root / "keyring.json", [KEY])
    nodes = (x86, "in-hosts", "in-dns"), (arm, "in-dns", "in-hosts")
    registries = [
        cluster.start(
            *emulated,
            "/bin/registry",
            "-id",
            name,
            "-addr",
            ADDRESSES[name],
            "-bind",
            ADDRESSES[name],
            "-registries",
            seed,
            "-keyring-file",
            "/keyring.json",
            name=name,
            host=host,
        )
        for emulated, name, seed in nodes
    ]
    for emulated, name, _ in nodes:
        await_alive(2, "registry-group", *emulated, "/bin/regfast", "-s", name)

    for root in roots.values():
        (root / "etc/nsswitch.conf").unlink()
    for seed in ADDRESSES:
        for emulated, name in ((x86, "x86"), (arm, "ärm")):
            cluster.start(
                *emulated,
                "/bin/regfast",
                "register",
                "-check",
                "none",
                "-group",
                "web",
                "-id",
                f"{name}-{seed}",
                "-addr",
                "127.0.0.1:80",
                "-registries",
                seed,
                "-keyring-file",
                "/keyring.json",
                name="service",
                host=host,
            )
    regfast, owners = roots[platform.machine()] / "bin/regfast", set()
    for ip in ADDRESSES.values():
        await_alive(4, "web", regfast, "-s", ip)
        owners.add(host.run(regfast, "-s", ip, "match", "web", *(f"schlüssel-{n}" for n in range(20000))).stdout)
        assert '"id"' in host.run("curl", "-fsS", "--noproxy", "*", f"{ip}:9800/v1/match/web/alice").stdout
    assert len(owners) == 1
    host.run(regfast, "-s", ADDRESSES["in-hosts"], "doctor", "-agreement")
    for registry in registries:
        registry.stop()


@pytest.mark.parametrize("server, client", [("x86_64", "aarch64"), ("aarch64", "x86_64")])
def test_one_processor_issues_and_serves_a_certificate_and_the_other_verifies_it(cluster, unpack, server, client):
    host = cluster.host(configured=False)
    roots = {processor: unpack(processor) for processor in CPUS}
    in_server, in_client = make_root(host, roots[server]), make_root(host, roots[client])
    host.run(*in_server, "/bin/regfast", "secure", "init", "/cluster")
    host.run(*in_server, "/bin/regfast", "secure", "token", "/cluster", "web", "read:*", "register:web")
    for name in "ca.pem", "web.token":
        shutil.copy(roots[server] / "cluster" / name, roots[client])
    registry = cluster.start(
        *in_server,
        "/bin/registry",
        "-id",
        "a",
        "-addr",
        "127.0.0.1",
        "-bind",
        "127.0.0.1",
        "-secure-dir",
        "/cluster/registry",
        name="registry",
        host=host,
    )
    regfast = *in_client, "/bin/regfast", "-ca", "/ca.pem", "-token-file", "/web.token"
    cluster.start(
        *regfast,
        "register",
        "-check",
        "none",
        "-group",
        "web",
        "-id",
        "web-1",
        "-addr",
        "127.0.0.1:80",
        name="service",
        host=host,
    )
    until(lambda: "web-1" in host.run(*regfast, "match", "web", "alice", code=None).stdout, seconds=180)
    assert "requires TLS" in host.run(*in_client, "/bin/regfast", "groups", code=5).stderr
    registry.stop()


@pytest.mark.parametrize("has_tls", [False, True])
def test_leases_in_etcd(cluster, unpack, has_tls):
    """The static libcurl has other options than the system's."""
    secure = cluster.secure()
    etcd = cluster.etcd(
        tls=(secure.ca, secure.registry_dir / "cert.pem", secure.registry_dir / "key.pem") if has_tls else None
    )
    command = cluster.registry_command("-allow-leases", "-etcd", etcd.urls, *("-etcd-ca-file", secure.ca) * has_tls)
    registry = cluster.start(unpack(platform.machine()) / "bin/registry", *command[1:], kind=Registry)
    registry.await_start(cluster, "a", None, ())
    for _ in range(3):
        until(lambda: registry.request("PUT", "/v1/groups/web/members/it", {"addr": "10.0.0.1:80"}).status == 200)
    until(lambda: "fencing_token" in registry.get("/v1/match/web/alice"))
    assert "source_failed" not in registry.log()
    registry.stop()


def test_the_wheel_installs_without_a_compiler_and_asks_a_registry(cluster, packages, tmp_path):
    wheels = packages(f"regfast-*{platform.machine()}.whl")[0].parent
    registry = cluster.registry()
    registry.service("web", "web-1", "127.0.0.1:80")
    clean = {"PATH": "", "PYTHONPATH": None, "REGFAST_LIBRARY": None}
    run(sys.executable, "-m", "venv", tmp_path / "venv")
    run(tmp_path / "venv/bin/pip", "install", "-q", "--no-index", "--find-links", wheels, "regfast", env=clean)
    program = f"import regfast; print(regfast.Client('{registry.addr}').match('web', 'alice').id)"
    assert run(tmp_path / "venv/bin/python", "-c", program, env=clean, cwd=tmp_path).stdout == "web-1\n"

    key = "A" * 22 + "=="
    registry = cluster.registry(*cluster.keyring(key))
    program = f"""if True:
        import ssl, regfast
        regfast.register(id="a", group="web", addr="a:80", bind="{cluster.ip}:0",
                         registries="{registry.gossip}", encrypt="{key}", drain=0).wait(60)
        print(open("/proc/self/maps").read())"""
    maps = run(tmp_path / "venv/bin/python", "-c", program, env=clean, cwd=tmp_path).stdout
    assert "site-packages/regfast/libregfast.so." in maps and "libck" not in maps and "libxxhash" not in maps

    secure = cluster.secure()
    registry = cluster.registry(*secure.options)
    program = (
        f"import regfast, ssl\nwith regfast.Client('{registry.addr}') as client:\n"  # ssl loads the system's OpenSSL too
        "    print(client.match('registry-group', 'alice').id)"
    )
    assert (
        run(tmp_path / "venv/bin/python", "-c", program, env=clean | secure.variables(), cwd=tmp_path).stdout
        == f"{registry.id}\n"
    )
