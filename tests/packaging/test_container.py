# SPDX-License-Identifier: MIT
"""The image and the seccomp profile, in Podman."""

import json
import re
from pathlib import Path

import pytest
from harness import run, until
from harness.keys import write_keyring

pytestmark = pytest.mark.packages

KEY = "MDEyMzQ1Njc4OWFiY2RlZg=="


def old_kernel_profile(path):
    """Linux 4.18 has no system call with a number from 424 on. This profile answers ENOSYS to them."""
    calls = re.findall(r"(?m)^#define __NR_(\w+)\s+(\d+)$", Path("/usr/include/asm-generic/unistd.h").read_text())
    rule = {"names": [name for name, number in calls if int(number) >= 424], "action": "SCMP_ACT_ERRNO", "errnoRet": 38}
    path.write_text(json.dumps({"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [rule]}))
    return path


@pytest.mark.parametrize("profile, expected_engine", [("default", "epoll"), ("ours", "uring"), ("linux-4.18", "epoll")])
def test_a_registry_and_a_service_from_start_to_stop(sandbox, archive, tmp_path, profile, expected_engine):
    def start(name, *image_and_arguments):
        sandbox.podman(
            "run",
            "-d",
            "--name",
            name,
            "--security-opt",
            f"seccomp={paths[profile]}",
            "--network",
            "host",
            "--cap-drop",
            "all",
            "--read-only",
            "--ulimit",
            "nofile=4096",
            "--ulimit",
            "nproc=4096",
            "--log-driver",
            "k8s-file",
            "-v",
            f"{write_keyring(tmp_path / f'{name}.json', [KEY])}:/keyring.json:U",
            *image_and_arguments,
        )

    def ask(*arguments):
        return sandbox.run(archive / "bin/regfast", *arguments, code=None).stdout

    paths = {
        "default": "/usr/share/containers/seccomp.json",
        "ours": archive / "seccomp.json",
        "linux-4.18": old_kernel_profile(tmp_path / "old.json"),
    }
    keyring = "-keyring-file", "/keyring.json"
    start("registry", "regfast", "-advertise", "127.0.0.1", "-bind-advertise", "127.0.0.1", *keyring)
    start("web", "web", "-group", "web", "-port", 8081, "-registries", "localhost", *keyring, "--", "/service")
    until(lambda: ":8081" in ask("match", "web", "alice"))
    assert json.loads(sandbox.podman("exec", "registry", "regfast", "info", "-json"))["engine"] == expected_engine
    sandbox.podman("exec", "registry", "regfast", "-admin", "/var/lib/regfast/admin.sock", "keyring", "list")
    sandbox.podman("stop", "-t", 30, "web")
    until(lambda: "left" in ask("members", "web"))
    sandbox.podman("stop", "-t", 30, "registry")
    assert sandbox.podman("wait", "registry") == "0\n"
    sandbox.podman("rm", "-v", "registry", "web")


def test_a_registry_and_a_service_with_tls_and_a_token(sandbox, archive, tmp_path):
    def start(name, *arguments):
        sandbox.podman(
            "run",
            "-d",
            "--name",
            name,
            "--network",
            "host",
            "--cap-drop",
            "all",
            "--read-only",
            "--ulimit",
            "nofile=4096",
            "--ulimit",
            "nproc=4096",
            "--log-driver",
            "k8s-file",
            *arguments,
        )

    def ask():
        return sandbox.run(
            regfast, "-ca", files / "ca.pem", "-token-file", tmp_path / "web.token", "match", "web", "alice", code=None
        )

    regfast, files = archive / "bin/regfast", tmp_path / "cluster"
    run(regfast, "secure", "init", files)
    run(regfast, "secure", "token", files, "web", "read:*", "register:web")
    run("cp", files / "web.token", tmp_path)
    run("chown", "-R", "65532", files / "registry")
    start(
        "registry",
        "-v",
        f"{files}/registry:/secure:ro",
        "regfast",
        "-secure-dir",
        "/secure",
        "-advertise",
        "127.0.0.1",
        "-bind-advertise",
        "127.0.0.1",
    )
    start(
        "web",
        "-v",
        f"{files}/ca.pem:/ca.pem:ro",
        "-v",
        f"{tmp_path}/web.token:/web.token:ro",
        "-e",
        "REGFAST_CA=/ca.pem",
        "-e",
        "REGFAST_TOKEN_FILE=/web.token",
        "web",
        "-group",
        "web",
        "-port",
        8081,
        "-registries",
        "localhost",
        "--",
        "/service",
    )
    until(lambda: ":8081" in ask().stdout)
    run(regfast, "secure", "revoke", files, "web")
    sandbox.podman("kill", "-s", "HUP", "registry")
    until(lambda: "unknown or revoked" in ask().stderr)
    sandbox.podman("stop", "-t", 30, "web", "registry")
    assert sandbox.podman("wait", "registry") == "0\n"
    sandbox.podman("rm", "-v", "registry", "web")
