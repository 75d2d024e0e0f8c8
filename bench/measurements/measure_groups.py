# SPDX-License-Identifier: MIT
"""Lookups in many groups and in large ones, for docs/internals/benchmarks.md.

    python3 -m pytest -qs bench/measurements/measure_groups.py --soak rounds=5

Use a release build. RF_BASELINE names the source tree of another version, whose build/release is measured in the same
rounds. Registries have their default options.
"""

import functools
import json
import os
import statistics
import sys
import time
from pathlib import Path

import pytest
from harness import TOP, Build, Cluster, need, run, until

sys.path.insert(0, str(TOP / "bench/scripts"))
import compare  # noqa: E402


def names(count, group="web"):
    return [f"{group}-{number:05}" for number in range(count)]


@pytest.fixture
def registries(cluster):
    """A registry of each version, by name."""
    started = {"regfast": cluster.registry("-allow-leases")}
    if source := os.environ.get("RF_BASELINE"):
        (cluster.dir / "baseline").mkdir()
        other = cluster.enter(Cluster(Build(Path(source, "build/release")), cluster.engine, cluster.dir / "baseline"))
        started["baseline"] = other.registry("-allow-leases")
    return started


def fill(registries, groups, members):
    for registry in registries.values():
        compare.register_leases(registry.port, groups, members)
        until(
            lambda: (
                set(groups)
                <= {group["name"] for group in registry.get("/v1/groups")["groups"] if group["in_ring"] == members}
            )
        )


@pytest.fixture
def rounds(settings):
    return settings(rounds=5).rounds


def report(title, rounds, subjects, measure):
    """Calls measure(subject) in interleaved rounds. Prints each median, and that of the first subject over it."""
    values = zip(*([measure(subject) for subject in subjects.values()] for _ in range(rounds)))
    print(f"\nRESULT {title}")
    first = None
    for name, figures in zip(subjects, values):
        median = statistics.median(figures)
        first = first or median
        print(
            f"  {name:24} {median:12.3f}  ({min(figures):.3f} to {max(figures):.3f})  first/this {first / median:.3f}"
        )


def cpu_ns(build, server, *options):
    """The server's CPU time for one request. Answers are not verified, since the baseline may have another placement."""
    output = run(
        build.regfast,
        "bench",
        "load",
        "-s",
        server.addr,
        "-pid",
        server.pid,
        "-check=false",
        "-json",
        "-duration",
        "1s",
        *options,
    ).stdout
    return 1e9 / json.loads(output)["results"][0]["requests_per_cpu_second"]


@functools.cache
def client_of(registry):
    program, library = registry.cluster.dir / "follow", registry.cluster.build.dir / "client"
    run(
        "gcc",
        "-O2",
        "-I",
        library / "include",
        "-o",
        program,
        TOP / "tests/harness/programs/follow.c",
        library / "libregfast.so",
        f"-Wl,-rpath,{library}",
    )
    return program


def follow(registry, lookups, *groups):
    figures = run(client_of(registry), registry.addr, lookups, *groups).stdout.split()
    return dict(zip(("ms", "KiB", "ns"), map(float, figures)))


def test_http(build, registries, rounds):
    fill(registries, ["web", *names(300)], 100)
    subjects = {
        f"{name}, {count} groups": (registry, "-groups", count)
        for name, registry in registries.items()
        for count in (300, 1)
    }
    report(
        "CPU of an HTTP lookup in groups of 100 at 64 x 1, ns",
        rounds,
        subjects,
        lambda subject: cpu_ns(build, *subject, "-protocol", "registry-http", "-connections", 64, "-depth", 1),
    )


def test_million(build, cluster, rounds):
    program = f"{compare.REDIS}-server"
    need(program)
    registry, port = cluster.registry("-allow-leases"), cluster.reserve_port()
    fill({"regfast": registry}, names(10000), 100)
    redis = cluster.start(program, "--port", port, "--bind", "127.0.0.1", "--save", "")
    redis.addr = f"127.0.0.1:{port}"
    compare.options["keys"] = 1000000
    with until(lambda: compare.connect(port)) as connection:
        compare.fill_store(compare.Subject("redis", "epoll"), connection)
    peer = f"{compare.REDIS} {compare.version_of(program)}"
    subjects = {"regfast": (registry, "-groups", 10000), peer: (redis, "-protocol", "redis")}
    report(
        "requests per CPU second at 8 x 32, in 10 000 groups of 100",
        rounds,
        subjects,
        lambda subject: 1e9 / cpu_ns(build, *subject, "-keys", 1000000, "-depth", 32),
    )


def test_first_lookup(registries, rounds):
    fill(registries, names(rounds), 10000)
    unused = {registry: names(rounds) for registry in registries.values()}

    def wait_ms(registry):
        with registry.connect() as connection:
            for group in "registry-group", unused[registry].pop():  # the first request waits for the connection
                start = time.perf_counter()
                connection.sendall(f"GET /v1/match/{group}/alice HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
                assert connection.recv(4096).startswith(b"HTTP/1.1 200")
            return (time.perf_counter() - start) * 1000

    report("the first lookup in a group of 10 000, ms", rounds, registries, wait_ms)


def test_client(registries, rounds):
    fill(registries, names(100), 100)
    for unit in "KiB", "ms":
        report(
            f"a client's first answers in 100 groups of 100, {unit}",
            rounds,
            registries,
            lambda registry: follow(registry, 1, *names(100))[unit],
        )


@pytest.mark.parametrize("members", [10, 100, 1000])
def test_busy_server(build, registries, rounds, members):
    fill(registries, ["web"], members)
    report(
        f"requests per CPU second at 8 x 64, in one group of {members}",
        rounds,
        registries,
        lambda registry: 1e9 / cpu_ns(build, registry),
    )


@pytest.mark.parametrize("members", [10, 100, 1000])
def test_busy_local(registries, rounds, members):
    fill(registries, ["web"], members)
    report(
        f"local lookups per microsecond of CPU time, in one group of {members}",
        rounds,
        registries,
        lambda registry: 1000 / follow(registry, 10000000, "web")["ns"],
    )
