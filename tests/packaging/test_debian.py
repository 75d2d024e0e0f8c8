# SPDX-License-Identifier: MIT
"""The Debian packages in fresh roots of this release and of Debian 13, booted with systemd: install, upgrade, secure, purge."""

import json
import platform
import re
import shlex
import shutil
import time
from pathlib import Path

import pytest
from harness import TOP, need, run, until
from harness.pages import NEEDS_SYSTEM, blocks, runbook_commands
from harness.shell import section

pytestmark = pytest.mark.packages

COMPILER = "tcc libc6-dev pkgconf"
APT = "apt-get -y --no-install-recommends"
LOOKUPS = "REGFAST_LIBRARY=libregfast.so.0.8 python/bin/python3 lookups.py"  # with the packaged library
# All paths and accounts. apt, dpkg and the journal may keep their own records.
STATE = """find / -xdev -regextype egrep -regex '/srv|/var/(log|cache|lib/apt)|/var/lib/dpkg/[a-z]*-old' -prune -o -print
cat /etc/passwd /etc/group"""
# It has the order of ifupdown's units, and removes its address as soon as it may.
NETWORK_UNIT = """[Unit]
Before=network.target
Wants=network.target
[Service]
RemainAfterExit=yes
Type=oneshot
ExecStart=ip addr add 10.0.0.1/32 dev lo
ExecStop=ip addr del 10.0.0.1/32 dev lo
"""


@pytest.fixture(params=sorted({platform.freedesktop_os_release().get("VERSION_CODENAME", "trixie"), "trixie"}))
def root(request, cluster, sandbox, packages):
    """In its /srv are the packages in first/, the same with a higher version in next/, and the static archives."""
    need("mmdebstrap", "systemd-nspawn")
    debs = packages(f"*_{run('dpkg', '--print-architecture').stdout.strip()}.deb")
    archives, root = packages("*-linux-*.tar.gz"), cluster.dir / "root"
    cluster.defer(run, "rm", "-rf", "--one-file-system", root, timeout=600)
    run(
        "mmdebstrap",
        "--variant=minbase",
        "--include=systemd,systemd-sysv,dbus,python3,curl,iproute2,procps,systemd-timesyncd",
        '--aptopt=Acquire::Check-Valid-Until "false"',
        request.param,
        root,
        timeout=1200,
    )
    for name in ("first", "next"):
        (root / "srv" / name).mkdir()
    for file in (*archives, Path(__file__).with_name("lookups.py"), TOP / "tests/system/sharding/servers/notes.py"):
        shutil.copy(file, root / "srv")
    for deb in debs:
        shutil.copy(deb, root / "srv/first")
        version, unpacked = run("dpkg-deb", "--field", deb, "Version").stdout.strip(), cluster.dir / deb.stem
        run("dpkg-deb", "--raw-extract", deb, unpacked)
        control = unpacked / "DEBIAN/control"
        control.write_text(control.read_text().replace(version, version + "+next"))
        run("dpkg-deb", "-Znone", "--build", unpacked, root / "srv/next")
    for name in ("hosts", "resolv.conf"):
        shutil.copy(f"/etc/{name}", root / "etc")
    run(
        "chroot",
        root,
        "sh",
        "-c",
        f"apt-get update && {APT} install --download-only /srv/first/*.deb {COMPILER}",
        timeout=1200,
    )
    return root


@pytest.fixture
def sh(cluster, sandbox, root):
    """Boots the root without a network. sh(SCRIPT) runs in its /srv, and returns the output; it must succeed unless code=None."""

    def sh(script, **options):
        __tracebackhide__ = True
        return run(
            "nsenter",
            "--all",
            f"--target={init}",
            "env",
            "-i",
            "-C",
            "/srv",
            "PATH=/usr/sbin:/usr/bin",
            "DEBIAN_FRONTEND=noninteractive",
            "bash",
            "-eo",
            "pipefail",
            "-c",
            script,
            timeout=600,
            **options,
        ).stdout

    boot = cluster.start(
        "systemd-nspawn",
        "--directory",
        root,
        "--boot",
        "--private-network",
        "--register=no",
        "--keep-unit",
        "--console=read-only",
        host=sandbox,
    )
    init = sandbox.child_of(sandbox.child_of(boot.pid, "systemd-nspawn"), "systemd")
    until(lambda: sh("systemctl is-active multi-user.target", code=None) == "active\n", seconds=180)
    yield sh
    run("kill", "-s", "RTMIN+4", init)  # power off
    assert boot.wait(180) == 0


@pytest.fixture
def wheel(root, packages):
    """Debian's Python is too old for the library, so /srv/python has another one, with the wheel."""
    need("micromamba")
    run("micromamba", "create", "-y", "-p", root / "srv/python", "-c", "conda-forge", "python=3.15", timeout=1200)
    pip = root / "srv/python/bin/python3", "-m", "pip"
    run(*pip, "install", "--no-index", *packages(f"*_{platform.machine()}.whl"), env={"PYTHONPATH": None}, timeout=600)


def background(sh, command):
    return int(sh(f"{command} &>>background.log & echo $!"))


def unit_property(sh, unit, name):
    return sh(f"systemctl show --value -p {name} {unit}").strip()


def main_pid(sh):
    return int(unit_property(sh, "regfast", "MainPID"))


def end(sh, pid):
    sh(f"kill {pid}; tail --pid={pid} -s 0.1 -f /dev/null")


def await_owner(sh, text):
    until(lambda: text in sh("regfast match web alice", code=None))


def first_commands(sh):
    began = time.monotonic()
    commands = re.search(r"(?ms)^arch=.*?apt install.*?$", (TOP / "docs/install.md").read_text())[0]
    sh(f"cd first; {commands.replace('sudo apt', APT)}; systemctl is-active regfast")
    service = background(sh, "regfast run -group web -port 8081 -- python3 -m http.server -b 127.0.0.1 8081")
    await_owner(sh, "127.0.0.1:8081")
    end(sh, service)
    until(lambda: sh("regfast match web alice", code=None) == "")
    sh("regfast info")
    print(f"installed, and a service registered, looked up and gone: {time.monotonic() - began:.1f} s")


def safe_defaults(sh):
    local = re.findall(r"(?m)^ *\d+: (\w+):", sh("cat /proc/net/{tcp,udp}{,6}"))
    assert set(local) == {"0100007F"}  # 127.0.0.1; the registry's sockets are the only ones
    assert json.loads(sh("regfast info -json"))["engine"] == "uring"
    sh("systemctl is-enabled regfast")
    sh("systemd-analyze verify --man=no regfast.service")
    sh("systemd-analyze security --threshold=15 regfast")


def libraries(sh):
    program = re.search(r"(?s)```c\n(.*?)```", sh("cat /usr/share/doc/regfast/README.md"))[1]
    assert "web-1" in sh("cat >ask.c; tcc ask.c -o ask $(pkgconf --cflags --libs regfast); ./ask", input=program)
    program = 'import regfast; print(regfast.Client("127.0.0.1").match("web", "alice").id)'
    assert sh("python/bin/python3", input=program) == "web-1\n"


def upgrade_under_load(sh):
    old_pid = main_pid(sh)
    sh("echo 'max-connections = 1234' >>/etc/regfast/registry.conf")
    until(lambda: sh("grep -l web-1 /var/lib/regfast/members.snapshot", code=None))
    print(sh(f"{LOOKUPS} sh -c 'apt -y install ./next/*.deb >&2'"))
    assert "+next" in sh("dpkg-query -W regfast-registry")
    assert main_pid(sh) != old_pid
    assert re.search("connections.*1234", sh("registry -print-config"))


def remove_and_install(sh):
    sh(f"{APT} remove regfast-registry")
    sh("regfast info", code=4)
    sh("ls /etc/regfast/registry.conf /var/lib/regfast/members.snapshot")
    sh(f"{APT} install ./next/regfast-registry_*.deb")
    await_owner(sh, "web-1")


def secure(sh):
    """The manual's cluster, with one registry. Its files come from an operator's account, and `cp -p` keeps that owner."""

    def client(script, token="web", **options):
        __tracebackhide__ = True
        return sh(f"export REGFAST_CA=cluster/ca.pem REGFAST_TOKEN_FILE={token}.token; {script}", **options)

    def distribute(name):
        sh(f"cp cluster/registry/{name} /var/lib/regfast/secure/new; mv /var/lib/regfast/secure/{{new,{name}}}")

    commands, options = blocks("cluster", "sh")[0], blocks("cluster", "ini")[0]
    sh(commands + "cp cluster/web.token .; chown -R 1000:1000 cluster; cp -rp cluster/registry /var/lib/regfast/secure")
    sh("ip addr add 10.0.0.1/32 dev lo; grep -v ^registries >/etc/regfast/registry.conf", input=options)
    sh("registry -check-config; systemctl restart regfast; regfast cluster-size -admin /var/lib/regfast/admin.sock 1")
    service = int(
        client("regfast register -check none -group web -id web-1 -addr 10.0.0.11:80 &>>background.log & echo $!")
    )
    until(lambda: "10.0.0.11:80" in client("regfast match web alice", code=None))
    sh("regfast match web alice", code=5)
    until(lambda: sh("grep -l 10.0.0.11 /var/lib/regfast/registry.snapshot", code=None))
    print(client(f"{LOOKUPS} systemctl restart regfast"))

    sh("regfast secure token cluster monitor monitor; regfast secure renew cluster -hosts 10.0.0.1,new.example")
    client("regfast info", "cluster/monitor", code=5)
    distribute("tokens")
    distribute("cert.pem")
    print(client(f"{LOOKUPS} systemctl reload regfast"))
    until(lambda: "tokens_digest" in client("regfast info", "cluster/monitor", code=None))
    sh("curl -sS --cacert cluster/ca.pem --resolve new.example:9800:10.0.0.1 https://new.example:9800/livez")

    sh(
        "regfast secure renew cluster -hosts newer.example; cp cluster/registry/cert.pem /var/lib/regfast/secure/"
    )  # no reload
    until(
        lambda: sh(
            "curl -s --cacert cluster/ca.pem --connect-to ::10.0.0.1: https://newer.example:9800/livez", code=None
        )
    )

    rotate = "regfast keyring -admin /var/lib/regfast/admin.sock rotate /var/lib/regfast/secure/keyring.json"
    for outcome in "step 1", "step 2", "step 3", "done":
        until(lambda: outcome in sh(f"{rotate} && systemctl reload regfast", code=None))

    sh("cp -rp cluster/registry /var/lib/regfast/secure")  # lands below the first copy
    sh("systemctl reload regfast", code=1)
    sh("rm -r /var/lib/regfast/secure/registry; regfast secure revoke cluster web")
    distribute("tokens")
    sh("systemctl reload regfast")
    until(lambda: "unknown or revoked" in client("regfast match web alice 2>&1", code=None))
    end(sh, service)


def runbook(sh):
    """The commands that tests/system/monitoring/test_pages.py cannot run, or runs with a substitute for journalctl."""
    for _, command in sum(runbook_commands().values(), []):
        if NEEDS_SYSTEM.match(command) or command.startswith("journalctl"):
            sh("cd next; " + command.partition(" | grep")[0])
    sh("systemctl stop systemd-timedated")  # timedatectl has started it, and it has temporary files


def purge(sh):
    sh(
        f"{APT} purge --autoremove -oAPT::AutoRemove::{{Suggests,Recommends}}Important=false "
        f"regfast regfast-registry regfast-proxy libregfast0.8 libregfast-dev {COMPILER}"
    )
    assert "registry" not in sh("cat /proc/[0-9]*/comm", code=None).splitlines()
    assert sh("systemctl list-units --all --no-legend 'regfast*'") == ""


def static_archive(sh):
    commands = re.search(r"(?ms)^tar -xf \S+-linux.*?enable --now.*?$", (TOP / "docs/install.md").read_text())[0]
    sh(commands.replace("sudo ", ""))
    assert sh(f"readlink /proc/{main_pid(sh)}/exe") == "/usr/local/bin/registry\n"
    assert json.loads(sh("/usr/local/bin/regfast info -json"))["engine"] == "uring"
    sh("systemctl reload regfast")
    sh("cmp regfast-*/member.service -", input=(TOP / "tools/packaging/systemd/member.service").read_text())


@pytest.mark.realtime  # a restart must end within the timeout of a lookup
def test_from_install_to_purge(sh, wheel):
    before = set(sh(STATE).splitlines())
    first_commands(sh)
    safe_defaults(sh)
    sh(f"{APT} install ./first/*.deb {COMPILER}")
    service = background(
        sh, "regfast register -check none -group web -id web-1 -addr 127.0.0.1:80 -registries 127.0.0.1"
    )
    await_owner(sh, "web-1")
    libraries(sh)
    upgrade_under_load(sh)
    remove_and_install(sh)
    end(sh, service)
    secure(sh)
    runbook(sh)
    purge(sh)
    assert set(sh(STATE).splitlines()) == before
    static_archive(sh)


def invalid_configuration(sh):
    sh("echo 'workers = many' >/etc/regfast/registry.conf")
    sh("systemctl restart regfast", code=1)
    assert unit_property(sh, "regfast", "ActiveState") == "failed"


def late_address(sh):
    sh("printf '%s\\n' 'addr = 10.0.0.9:9800' 'allow-leases = true' >/etc/regfast/registry.conf")
    sh("systemctl stop regfast; systemctl reset-failed regfast")
    sh("systemctl start regfast", code=1)
    until(lambda: int(unit_property(sh, "regfast", "NRestarts")) > 5, "it has passed systemd's default start limit")
    sh("ip addr add 10.0.0.9/32 dev lo")
    until(lambda: sh("curl -fs 10.0.0.9:9800/livez", code=None))


def install_member(sh):
    commands = section("docs/reference/systemd.md", "A unit for a member").split("```")[1]
    for command in re.findall("(?m)^.*sudo (?:cp|install) .*", commands):
        sh(command.replace("sudo ", ""))
    assert sh("systemd-analyze verify --man=no rooms.service 2>&1") == ""
    assert {"network-online.target", "regfast.service"} <= set(unit_property(sh, "rooms", "After").split())
    assert unit_property(sh, "rooms", "KillMode") == "mixed"


def shutdown_keeps_state(sh):
    """Stops the network, the registry and the member in one transaction, as a reboot does. Another member remains."""

    def sidecar(name, addr, port, secret_file):
        options = f"-registries 10.0.0.9 -group rooms -key query=room -mode carry -id {name} -addr {addr} -port {port}"
        options += f" -secret-file {secret_file}"
        return f"regfast-proxy sidecar {options} -status-addr 127.0.0.1:{port + 1000} -- python3 /srv/notes.py {port}"

    def rooms(port):
        return set(json.loads(sh(f"curl -fs 127.0.0.1:{port}/.regfast/keys")))

    def await_ready(port):
        until(lambda: sh(f"curl -fs 127.0.0.1:{port + 1000}/readyz && echo ready", code=None), seconds=180)

    sh("cat >/etc/systemd/system/lan.service", input=NETWORK_UNIT)
    override = f"[Service]\nExecStart=\nExecStart={sidecar('leaving', '10.0.0.1:8201', 8101, '%d/rooms.secret')}\n"
    sh("install -D -m 644 /dev/stdin /etc/systemd/system/rooms.service.d/override.conf", input=override)
    sh("systemctl daemon-reload; systemctl start lan rooms")
    await_ready(8101)
    sh("curl -fs -d text '10.0.0.1:8201/notes?room=[1-200]'")
    background(sh, sidecar("staying", "127.0.0.1:8202", 8102, "/etc/credstore/rooms.secret"))
    await_ready(8102)
    assert rooms(8101)

    # `systemctl stop` would use a transaction for each unit, and so could stop the first before it knows the others.
    units = "lan.service network.target network-online.target regfast.service rooms.service"
    sh(f"systemd-run --wait -p Conflicts='{units}' -p After='{units}' true")
    assert len(rooms(8102)) == 200
    assert unit_property(sh, "rooms", "Result") == "success"


def test_the_units_of_a_registry_and_a_member(sh):
    sh(f"{APT} install ./first/*.deb")
    invalid_configuration(sh)
    late_address(sh)
    install_member(sh)
    shutdown_keeps_state(sh)


def test_the_arm64_packages_find_their_libraries_in_debian_13(cluster, packages):
    """The packages are only unpacked, because their scripts would need an emulator for the whole system."""
    need("mmdebstrap", "qemu-aarch64-static")
    root = cluster.dir / "root"
    cluster.defer(run, "rm", "-rf", "--one-file-system", root, timeout=600)
    debs = packages("regfast*_arm64.deb") + packages("libregfast0.8_*_arm64.deb")
    run(
        "mmdebstrap",
        "--variant=extract",
        "--architectures=arm64",
        "--include=base-files",
        *(f"--include={deb}" for deb in debs),
        '--aptopt=Acquire::Check-Valid-Until "false"',
        f'--setup-hook=cp --parents {shlex.join(map(str, debs))} "$1"',
        "trixie",
        root,
        timeout=1200,
    )
    host, emulated = cluster.host(configured=False), ("qemu-aarch64-static", "-L", root)
    registry = cluster.start(
        *emulated,
        root / "usr/bin/registry",
        "-id",
        "arm",
        "-addr",
        "127.0.0.1",
        "-bind",
        "127.0.0.1",
        "-allow-leases",
        name="registry",
        host=host,
    )  # leases load libcurl
    until(
        lambda: (
            "arm" in host.run(*emulated, root / "usr/bin/regfast", "match", "registry-group", "alice", code=None).stdout
        ),
        seconds=180,
    )
    registry.stop()
