# SPDX-License-Identifier: MIT
"""The manual's steps for macOS and Windows. Buildah builds the Dockerfile, and Docker Compose drives Podman."""

import json
import shlex
import shutil

import pytest
from harness import TOP, need, run, until
from harness.debian import SLOW_S, Debian
from harness.shell import Shell, section

pytestmark = pytest.mark.packages

# A service that a user adds knows the registry by its name. The script fails if the registry refuses the request.
REGISTER = """import json, urllib.request as http
url, member = "http://registry:9800/v1/groups/web/members/web-1", {"addr": "web-1:8080", "ttl": 600}
http.build_opener(http.ProxyHandler({})).open(http.Request(url, json.dumps(member).encode(), method="PUT"))"""

# With netavark 1.4, a bridge takes the lowest MAC address of its ports. When that changes, running containers keep the old
# one in their ARP caches, and cannot reach their DNS server. Later versions fix the address, as this wrapper does.
NETAVARK = """#!/bin/sh
/usr/lib/podman/netavark "$@" || exit
for bridge in $(ip -brief link show type bridge | cut -d ' ' -f 1); do
    ip link set "$bridge" address 02:00:00:00:00:01
done
"""


@pytest.fixture
def services():
    need("docker-compose")
    config = run("docker-compose", "config", "--format=json", cwd=TOP / "tools/packaging")
    return json.loads(config.stdout)["services"]


@pytest.fixture
def image(cluster, services, tmp_path):
    """An archive of the image. A bare Debian is its base, so that the test needs no image registry."""

    def buildah(*arguments):
        options = f"--root={storage}/root", f"--runroot={storage}/run", "--storage-driver=vfs"
        return run("buildah", *options, *arguments, timeout=SLOW_S).stdout.strip()

    need("buildah", "micromamba")
    storage = tmp_path / "buildah"
    container = buildah("from", "scratch")
    cluster.defer(shutil.rmtree, storage)
    buildah("copy", container, Debian(cluster, "trixie").root, "/")
    buildah("config", "--env=PATH=/usr/local/bin:/usr/sbin:/usr/bin", container)
    buildah("commit", container, "base")
    container = buildah("from", "scratch")
    buildah("copy", container, shutil.which("micromamba"), "/bin/micromamba")
    buildah("commit", container, "micromamba")

    name, build = services["registry"]["image"], services["registry"]["build"]
    images = "--build-arg=BASE=localhost/base", "--build-arg=MICROMAMBA=localhost/micromamba"
    options = "--isolation=chroot", *images, f"--tag={name}"
    buildah("build", *options, f"--file={build['context']}/{build['dockerfile']}", build["context"])
    buildah("push", name, f"docker-archive:{tmp_path}/image.tar:{name}")
    return tmp_path / "image.tar"


@pytest.fixture
def shell(cluster, build, sandbox, image, tmp_path):
    """A shell in the clone, with the command `docker compose`."""
    need("podman", "runc", "curl")
    socket, config = tmp_path / "podman.sock", tmp_path / "containers.conf"
    config.write_text(
        '[containers]\nlog_driver = "k8s-file"\ndefault_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]\n'
        f'[network]\nnetwork_backend = "netavark"\nnetwork_config_dir = "{tmp_path}/networks"\n'
        f'[engine]\nhelper_binaries_dir = ["{tmp_path}/helpers", "/usr/lib/podman"]\n'
    )
    sandbox.run("install", "-D", "/dev/stdin", tmp_path / "helpers/netavark", input=NETAVARK)
    env = {"CONTAINERS_CONF": config}
    # Each container is a full copy of the image, and deleting five of them can take a disk over a minute.
    sandbox.run("mount", "--mkdir", "-t", "tmpfs", "none", tmp_path / "podman")
    sandbox.podman("load", "-i", image, env=env)
    cluster.start(*sandbox.podman_command, "system", "service", "--time=0", f"unix://{socket}", host=sandbox, env=env)
    until(socket.exists)
    shell = Shell(cluster, build, host=sandbox)
    shell.run(f'cd "{TOP}"; docker() {{ DOCKER_HOST=unix://{socket} "docker-$1" "${{@:2}}"; }}')
    yield shell
    shell.run("docker compose logs")


def test_the_ports_are_published_only_on_loopback(services):
    ports = [port for service in services.values() for port in service.get("ports", [])]
    assert {port["host_ip"] for port in ports} == {"127.0.0.1"}


def test_no_service_depends_on_another(services):
    """Compose 2.26 of Debian 13 recreates a service with its dependency, which the version of these tests may not do."""
    assert [name for name, service in services.items() if "depends_on" in service] == []


def test_the_counts_survive_stops_and_restarts(shell, sandbox):
    def count_all():
        replies = sandbox.run("curl", "-sSf", "--noproxy", "*", "-X", "POST", "http://127.0.0.1:8000/key-[1-60]")
        return [int(line.split()[1]) for line in replies.stdout.splitlines()]

    def await_members():
        until(lambda: shell.capture("docker compose exec -T registry regfast members counters")[1].count("alive") == 3)
        until(lambda: "ready" in shell.capture("curl -sf http://127.0.0.1:8000/ready")[1])

    blocks = section("docs/install.md", "macOS and Windows").split("```console")[1:]
    start, count, end = (f"```console{block}" for block in blocks)
    shell.follow(start)
    shell.follow(count, seconds=0)  # A repeated command would hide a lost count.

    assert count_all() == [1] * 60
    # A stop of all members just after a restart of the registry marks the counts as in doubt, so `down` comes first.
    commands = (
        "start counter-3",
        "down && docker compose up -d",
        "restart --timeout 60",  # Without this option, Podman kills the containers at once.
        "restart registry",
        "up -d --force-recreate registry",
        "up -d --force-recreate counter-1",
    )
    for expected, command in enumerate(commands, 2):
        assert shell.run(f"docker compose {command}") == 0
        await_members()
        assert count_all() == [expected] * 60, command

    assert shell.run(f"docker compose exec -T counter-1 python3 -c {shlex.quote(REGISTER)}") == 0
    until(lambda: "web-1:8080" in shell.capture("docker compose exec -T registry regfast match web alice")[1])
    shell.follow(end)
