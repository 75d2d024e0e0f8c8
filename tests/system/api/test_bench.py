# SPDX-License-Identifier: MIT
"""regfast bench compare with the real Valkey, Redis, memcached, grpc-go and nginx. No speed is checked."""

import json
import os
import re
import shutil
import subprocess

import pytest
from harness import need

pytestmark = pytest.mark.full


def compare(cluster, *options, **environment):
    need("go", "nginx")
    return cluster.regfast(
        "bench",
        "compare",
        "-rounds",
        "1",
        "-warmup",
        "0",
        "-duration",
        "0.5s",
        "-grid",
        "2x8",
        "-members",
        "5",
        "-cpu",
        "none",
        "-server-cpu",
        "none",
        "-json",
        *options,
        code=None,
        timeout=600,
        env=environment,
    )


def report_of(run):
    assert run.returncode == 0, run.stderr
    report = json.loads(run.stdout)
    for result in report["results"]:
        assert result["checked"] > 0, result
    return report


def test_each_protocol_is_measured_beside_its_peer(cluster):
    directory = cluster.dir
    # This name needs escapes in a path, and two bytes for its length in a message.
    report = report_of(
        compare(cluster, "-protocols", "grpc,http", "-idle", "100", "-group", "a/%?" + "b" * 130, TMPDIR=directory)
    )
    assert os.listdir(directory) == []
    assert {(ratio["name"], ratio["over"]) for ratio in report["ratios"]} == {
        ("registry-grpc", "grpc-go"),
        ("registry-http", "nginx"),
    }
    for result in report["results"]:
        assert result["server_busy_poll"] == ("0" if result["engine"] else None)
        assert result["engine"] or re.match(r"\d+\.\d+", result["peer_version"])
        assert result["idle_connections"] == 100
        assert result["idle_kib"] > 0
        if result["name"] == "grpc-go":  # its goroutines alone need more
            assert result["idle_bytes_each"] > 4096
    assert any(ratio["requests_per_cpu_second"] for ratio in report["ratios"])


@pytest.mark.parametrize("peer", ["valkey", "redis"])
def test_valkey_takes_the_place_of_redis_if_it_is_installed(cluster, peer):
    for program in {f"{peer}-server", "redis-server", "memcached", "python3"}:
        need(program)
        (cluster.dir / program).symlink_to(shutil.which(program))
    run = compare(cluster, PATH=cluster.dir)
    report = report_of(run)
    assert {ratio["over"] for ratio in report["ratios"]} == {"ceiling", peer, "memcached"}
    versions = {result["name"]: result["peer_version"] for result in report["results"]}
    for name, program in (peer, f"{peer}-server"), ("memcached", "memcached"):
        assert versions[name] in re.split(r"[\s=]", subprocess.check_output([program, "--version"], text=True))
        assert f"{name}: version {versions[name]}\n" in run.stderr


def test_tls_is_measured_beside_plaintext_and_nginx(cluster):
    report = report_of(compare(cluster, "-tls", "-protocols", "http", "-idle", "20", TMPDIR=cluster.dir))
    assert os.listdir(cluster.dir) == []
    assert {(ratio["name"], ratio["over"]) for ratio in report["ratios"]} == {
        ("registry-http", "nginx"),
        ("registry-http-tls", "nginx-tls"),
        ("registry-http-tls", "registry-http"),
    }
    for result in report["results"]:
        assert (result["tls"] or "").lower() == (
            "x25519 tls_aes_128_gcm_sha256" if result["name"].endswith("-tls") else ""
        )


def test_a_missing_peer_is_said_and_the_rest_is_measured(cluster):
    (cluster.dir / "python3").symlink_to(shutil.which("python3"))
    run = compare(cluster, "-protocols", "grpc", "-registry-args", "--busy-poll=adaptive", PATH=cluster.dir)
    assert {(result["name"], result["server_busy_poll"]) for result in report_of(run)["results"]} == {
        ("registry-grpc", "adaptive")
    }
    assert "without grpc-go: not installed (apt install golang-go golang-google-grpc-dev)\n" in run.stderr


def test_a_peer_that_does_not_compile_is_an_error(cluster):
    run = compare(cluster, "-protocols", "grpc", GOFLAGS="-bogus")
    assert run.returncode == 1
    assert re.search("grpc-go: go build: .*-bogus", run.stderr)


def test_connections_that_the_server_closes_give_no_figure(cluster):
    run = compare(cluster, "-protocols", "http", "-idle", "40", "-registry-args", "-max-connections 20")
    assert run.returncode == 1
    assert re.search("registry-http: .*idle connection", run.stderr)


def test_the_baseline_is_the_program_that_is_named(cluster):
    other = cluster.dir / "other"
    other.write_text(f'#!/bin/sh\ntouch "$0.ran"\nexec "{cluster.build.registry}" "$@"\n')
    other.chmod(0o700)
    report = report_of(compare(cluster, "-baseline", other, "-peers=false", "-tls", "-protocols", "binary,grpc,http"))
    assert other.with_suffix(".ran").exists()
    assert {
        (ratio["name"], ratio["over"])
        for ratio in report["ratios"]
        if "baseline" in ratio["over"] and ratio["engine"] == ratio["over_engine"] == "epoll"
    } == {
        (f"registry{protocol}{tls}", f"baseline{protocol}{tls}")
        for protocol in ("", "-grpc", "-http")
        for tls in ("", "-tls")
    }
