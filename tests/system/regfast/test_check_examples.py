# SPDX-License-Identifier: MIT
"""The manual's examples of health checks, against real servers that cannot serve their clients."""

import itertools
import re
import signal
import tempfile
from pathlib import Path

import pytest
from harness import TOP, need, run, until
from harness.nginx import start_nginx

IP = "10.0.0.7"  # of the manual's members


def example(page, pattern):
    return re.search(pattern, (TOP / page).read_text(), re.MULTILINE)[1]


@pytest.fixture
def host(cluster):
    host = cluster.host()
    host.run("ip", "addr", "add", f"{IP}/32", "dev", "lo")
    return host


@pytest.fixture
def verdict(cluster, host):
    """verdict(CHECK) registers a member, and returns "passed" or the reason for which its first check has failed."""
    registry = cluster.registry("-allow-leases", host=host)
    numbers = itertools.count()

    def register(check, **env):
        name = f"web-{next(numbers)}"
        options = "-lease", "-registries", registry.addr, "-group", "web", "-id", name, "-addr", f"{IP}:1"
        timing = "-check-timeout", "1m", "-check-fall", 1
        member = cluster.start(
            cluster.build.regfast, "register", *options, "-check", check, *timing, host=host, env=env
        )

        def result():
            listed = registry.members("web").get(name, {})
            return "passed" if listed.get("health") == "healthy" else listed.get("output", "")

        found = until(result, "the first check has ended")
        member.kill()
        return found

    return register


@pytest.fixture
def redis_check():
    need("redis-server", "redis-cli")
    return example("docs/guides/health-checks.md", "`'(redis-cli .*?)'`")


def start_redis(cluster, host, *options):
    return cluster.start("redis-server", "--dir", cluster.dir, "--rdbcompression", "no", *options, host=host)


def await_reply(host, text):
    until(lambda: text in host.run("redis-cli", "ping", code=None).stdout, f"Redis replies {text}")


def test_redis_fails_while_it_loads_its_data(cluster, host, verdict, redis_check):
    redis = start_redis(cluster, host)
    await_reply(host, "PONG")
    host.run("redis-cli", "eval", "for key = 1, 3000 do redis.call('setrange', key, 2000, 'x') end", 0)
    host.run("redis-cli", "shutdown", "save")
    redis.wait()
    start_redis(cluster, host, "--key-load-delay", 100_000, "--loading-process-events-interval-bytes", 1024)
    await_reply(host, "LOADING")
    assert verdict(redis_check) == "exit code 1"
    host.run("redis-cli", "config", "set", "key-load-delay", 0)
    await_reply(host, "PONG")
    assert verdict(redis_check) == "passed"


def test_redis_fails_without_its_password(cluster, host, verdict, redis_check):
    start_redis(cluster, host, "--requirepass", "secret")
    await_reply(host, "NOAUTH")
    assert verdict(redis_check) == "exit code 1"
    assert verdict(redis_check, REDISCLI_AUTH="secret") == "passed"


@pytest.mark.extended
def test_postgresql_fails_while_it_is_local_or_recovers(cluster, host, verdict):
    need("pg_isready")
    check = example("docs/guides/registration.md", "-check '?(pg_isready.*?)'?$")
    programs = max(Path("/usr/lib/postgresql").glob("*/bin/initdb")).parent
    directory = cluster.enter(tempfile.TemporaryDirectory())  # short enough for a socket
    as_nobody = "unshare", "--map-user=nobody"  # PostgreSQL refuses to run as root
    run(*as_nobody, programs / "initdb", "-D", directory, "--no-sync", timeout=300)

    def verdict_with(awaited_log, *options):
        server = cluster.start(*as_nobody, programs / "postgres", "-D", directory, "-k", directory, *options, host=host)
        server.wait_for(awaited_log)
        found = verdict(check, PGHOST=directory)
        server.stop(signal.SIGINT)
        return found

    assert verdict_with("ready to accept connections", "-h", "127.0.0.1") == "exit code 2"
    assert verdict_with("ready to accept connections", "-h", IP) == "passed"
    Path(directory, "standby.signal").touch()
    assert verdict_with("entering standby mode", "-h", IP, "--hot_standby=off") == "exit code 1"


@pytest.mark.full
def test_curl_reaches_a_server_that_accepts_only_its_name(cluster, host, verdict):
    check = example("docs/guides/health-checks.md", "^(curl .*)")
    pem, outage = cluster.dir / "server.pem", cluster.dir / "outage"
    run("openssl", "req", "-x509", "-nodes", "-subj", "/CN=shop.example", "-keyout", pem, "-out", pem)
    servers = f"""
        ssl_certificate {pem}; ssl_certificate_key {pem};
        server {{ listen 8443 ssl default_server; ssl_reject_handshake on; }}
        server {{ listen 8443 ssl; server_name shop.example; if (-f {outage}) {{ return 503; }} return 200; }}"""
    start_nginx(cluster, servers, host=host)
    assert "name" in verdict("https://:8443/health")
    assert verdict(check, no_proxy="*") == "passed"
    outage.touch()
    assert verdict(check, no_proxy="*") == "exit code 22"
