# SPDX-License-Identifier: MIT
"""What every client library must do when certificates and CAs are replaced, or are issued for each host."""

import collections
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import need, run, until
from harness.certificates import Certificate, Volume
from harness.secure import SERVER_NAME

OPTIONS = "-workers", 1, "-allow-leases", "-plaintext", "allow"
KEY = b"alice"


@pytest.mark.extended  # no call may time out, and no lease may expire
def test_a_certificate_and_its_ca_are_rotated_under_load(start, cluster):
    """Only files change. Then the registries restart, so that the old processes must connect with the new CA."""
    need("curl")
    old_ca, new_ca = Certificate(cluster, "old"), Certificate(cluster, "new")
    served, trusted = Volume(cluster, **Certificate(cluster, "first", old_ca).files), Volume(cluster, ca=old_ca.pem)
    registries = cluster.registries(3, *OPTIONS, *served.options)
    env = {"REGFAST_CA": trusted / "ca", "REGFAST_REGISTRIES": ",".join(registry.addr for registry in registries)}
    port = cluster.reserve_port()
    addr = f"{cluster.ip}:{port}"
    member = "-lease", "-group", "web", "-addr", addr, "-ttl", "10s"
    services = [
        cluster.start(
            cluster.build.regfast,
            "run",
            *member,
            "-id",
            "run",
            "--",
            sys.executable,
            "-m",
            "http.server",
            "-b",
            cluster.ip,
            port,
            env=env,
        ),
        cluster.start(cluster.build.regfast, "register", "-check", "none", *member, "-id", "register", env=env),
    ]
    driver = start(*registries, env=env)
    driver.do("register", "library", addr, 10, 0, 0)
    for registry in registries:
        registry.await_alive("run", "register", "library", group="web")
    driver.do("watch")
    until(lambda: driver.ask("remote", 1, KEY).startswith("current"))

    def ask_new_client():
        client = start(*registries, env=env)
        answer = client.ask("remote", 1, KEY)
        client.kill()
        return answer

    def ask_curl():
        return run(
            "curl",
            "-fsS",
            "--noproxy",
            "*",
            "--cacert",
            trusted / "ca",
            "--connect-to",
            f"::{registries[0].addr}",
            f"https://{SERVER_NAME}/v1/match/web/alice",
        ).stdout

    def repeat(name, ask, pause):
        while not has_ended.wait(pause):
            assert addr in ask(), name
            counts[name] += 1

    def await_requests():
        before = counts.copy()
        until(lambda: all(counts[name] > before[name] + 1 for name, *_ in loads) or any(task.done() for task in tasks))

    def serve(certificate):
        served.swap(**certificate.files)
        until(lambda: all(map(certificate.is_served_by, registries)), "all registries serve the new certificate")
        await_requests()

    loads = (
        ("one client", lambda: driver.ask("remote", 1, KEY), 0.001),
        ("new clients", ask_new_client, 0.2),
        ("curl", ask_curl, 0.02),
    )
    counts, has_ended = collections.Counter(), threading.Event()
    with ThreadPoolExecutor(len(loads)) as pool:
        tasks = [pool.submit(repeat, *load) for load in loads]
        try:
            serve(Certificate(cluster, "second", old_ca))
            trusted.swap(ca=old_ca.pem + new_ca.pem)
            await_requests()
            serve(Certificate(cluster, "third", new_ca))
            trusted.swap(ca=new_ca.pem)
            await_requests()
        finally:
            has_ended.set()
    for task in tasks:
        task.result()
    print(f"requests, of which none failed: {dict(counts)}")
    assert not any("lease is lost" in service.log() for service in services)

    for registry in registries:
        registry.kill()
    registries[0].again().await_alive("run", "register", "library", group="web")
    driver.reaches("current", "status")
    services[0].terminate()
    services[0].wait()


def test_a_half_written_ca_file_changes_nothing(start, cluster):
    ca = Certificate(cluster, "ca")
    registry = cluster.registry(*OPTIONS, *Certificate(cluster, "leaf", ca).options)
    driver = start(registry, group="registry-group", env={"REGFAST_CA": ca.cert})
    until(lambda: registry.id in driver.ask("remote", 1, KEY))
    ca.cert.write_text(Certificate(cluster, "other").pem + ca.pem[:300])
    registry.stop()
    registry.again()
    until(lambda: registry.id in driver.ask("remote", 1, KEY))


def test_a_certificate_for_the_given_host_is_accepted_unless_a_name_is_set(start, cluster):
    def is_accepted(certificate, host="127.0.0.1", **env):
        registry = cluster.registry(*OPTIONS, *certificate.options)
        registry.addr = f"{host}:{registry.port}"
        answer = start(registry, group="registry-group", env={"REGFAST_CA": ca.cert} | env).ask("remote", 1, KEY)
        assert answer == "error tls" or registry.id in answer
        return answer != "error tls"

    ca = Certificate(cluster, "ca")
    middle = Certificate(cluster, "middle", ca, "127.0.0.1")
    for_address, for_name = (Certificate(cluster, "leaf", middle, host) for host in ("127.0.0.1", "localhost"))
    for leaf in for_address, for_name:
        leaf.cert.write_text(leaf.pem + middle.pem)
    assert is_accepted(for_address) and is_accepted(for_name, "localhost")
    assert not is_accepted(for_name)
    assert not is_accepted(for_address, REGFAST_SERVER_NAME=SERVER_NAME)
    assert not is_accepted(Certificate(cluster, "expired", ca, "127.0.0.1", days=1, age_hours=48))
    assert not is_accepted(Certificate(cluster, "forged", Certificate(cluster, "ca"), "127.0.0.1"))
    assert not is_accepted(Certificate(cluster, "self-signed", None, "127.0.0.1"))


@pytest.mark.extended
@pytest.mark.parametrize(
    "host, expected, is_accepted",
    [
        (None, None, False),
        ("*.regfast", None, False),
        ("*.regfast", SERVER_NAME, False),
        ("r*.example.test", "r1.example.test", False),
        ("*.example.test", "r1.example.test", True),
    ],
)
def test_only_an_alternative_name_or_a_wildcard_within_a_domain_counts(start, cluster, host, expected, is_accepted):
    ca = Certificate(cluster, "ca")
    registry = cluster.registry(*OPTIONS, *Certificate(cluster, SERVER_NAME, ca, host).options)
    driver = start(registry, group="registry-group", env={"REGFAST_CA": ca.cert, "REGFAST_SERVER_NAME": expected})
    answer = driver.ask("remote", 1, KEY)
    assert registry.id in answer if is_accepted else answer == "error tls"
