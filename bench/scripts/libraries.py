#!/usr/bin/env -S python3 -B
# SPDX-License-Identifier: MIT
"""Measures the remote lookups of each library beside a Redis client of its language, in interleaved rounds.

It runs in the source tree, after a release build, with the packages of tests/requirements/full.txt.
It fetches the Redis clients of Go and Java.
"""

import argparse
import contextlib
import io
import json
import queue
import shutil
import socket
import statistics
import sys
import tempfile
import threading
import time
from pathlib import Path

from report import table

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parents[1] / "tests"))
try:
    from harness import TOP, Build, Cluster, run
    from harness.go import MODULE, MODULE_PATH, go
    from harness.java import bench_jvm
    from harness.releases import COMMITS, release_tree
except ModuleNotFoundError as missing:
    sys.exit(f"libraries.py: {missing}: pip install -r tests/requirements/full.txt")

GROUP, MEMBERS, KEYS = "web", 100, 1024
ROUND_TRIP_MS, DISTANT_CALLERS = 20, 16
# Each row has the callers, our side, the peer's side, and the peer's name.
ROWS = {
    "c": [
        (1, "regfast", "redis", "hiredis"),
        (64, "regfast", "redis", "hiredis, a connection each"),
        (256, "submitted", "pipeline", "hiredis, a pipeline"),
    ],
    "go": [(callers, "regfast", "redis", "rueidis") for callers in (1, 16, 256)],
    "python": [(callers, "regfast", "redis", "redis.asyncio") for callers in (1, 64)],
    "java": [(callers, "regfast", "redis", "Lettuce") for callers in (1, 16, 256)],
}


def require(remedy, *probe):
    if not shutil.which(probe[0]) or run(*probe, code=None).returncode != 0:
        sys.exit(f"libraries.py: `{' '.join(probe)}` fails: {remedy}")


# ---- the programs ----
#
# Each function builds one in `work` for the library in `tree`, and returns its command. A program takes the arguments
# SIDE HOST:PORT GROUP CALLERS SECONDS, and prints {"per_second": N}. With the side "latency", its callers pause for a
# random time before each call, and print {"latency_ms": N} after it.


def build_c(work, _, build_dir):
    require("apt install libhiredis-dev", "pkg-config", "hiredis")
    run(
        "cc",
        "-O2",
        "-pthread",
        "-I",
        TOP,
        "-o",
        work / "c",
        HERE / "remote_lookups.c",
        build_dir / "client/libregfast.so",
        "-lhiredis",
    )
    return "env", f"LD_LIBRARY_PATH={build_dir / 'client'}", work / "c"


def build_go(work, tree, _):
    require("install Go 1.27 or later", "go", "version")
    for name in "go.mod", "go.sum":
        shutil.copy(MODULE / "bench" / name, work)
    go("mod", "edit", f"-replace={MODULE_PATH}={tree / 'client/go'}", cwd=work)
    go("build", "-mod=mod", f"-modfile={work / 'go.mod'}", "-o", work / "go", "./remote", cwd=MODULE / "bench")
    return (work / "go",)


def build_python(_, tree, build_dir):
    require("pip install -r tests/requirements/full.txt", sys.executable, "-c", "import hiredis, redis")
    return (
        "env",
        f"PYTHONPATH={tree / 'client/python'}",
        f"REGFAST_LIBRARY={build_dir / 'client/libregfast.so'}",
        sys.executable,
        "-B",
        HERE / "asyncio_lookups.py",
    )


def build_java(work, *_):
    require("install JDK 25 and Maven 3.10", "mvn", "--version")
    return *bench_jvm(work), "regfast.bench.RemoteLookups"


BUILDERS = {"c": build_c, "go": build_go, "python": build_python, "java": build_java}


# ---- the servers ----


def start_registry(cluster):
    registry = cluster.registry("-workers", "1", "-allow-leases")
    for number in range(MEMBERS):
        reply = registry.write(
            "PUT", f"/v1/groups/{GROUP}/members/web-{number}", {"addr": f"10.0.0.{number}:80", "ttl": 3600}
        )
        assert reply.status == 200, reply.body
    return registry


def start_redis(cluster):
    """Returns its address. The values have the size of the registry's answers."""
    port = cluster.reserve_port()
    cluster.start("redis-server", "--bind", "127.0.0.1", "--port", port, "--save", "", "--dir", cluster.dir).wait_for(
        "Ready to accept"
    )
    run("redis-cli", "-p", port, input="".join(f"SET key-{number} web-10/10.0.0.10:80\n" for number in range(KEYS)))
    return f"127.0.0.1:{port}"


def in_background(function, *arguments):
    def run_until_closed():
        with contextlib.suppress(OSError):
            function(*arguments)

    threading.Thread(target=run_until_closed, daemon=True).start()


def forward_with_delay(source, target):
    """Delays all bytes by half the round trip, however many are under way."""

    def send():
        for due, data in iter(chunks.get, None):
            time.sleep(max(0, due - time.monotonic()))
            target.sendall(data)
        target.shutdown(socket.SHUT_WR)

    chunks = queue.SimpleQueue()
    target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    in_background(send)
    try:
        while data := source.recv(65536):
            chunks.put((time.monotonic() + ROUND_TRIP_MS / 2000, data))
    finally:
        chunks.put(None)


def start_distant_proxy(cluster, registry):
    def accept():
        while True:
            client, server = listener.accept()[0], registry.connect()
            in_background(forward_with_delay, client, server)
            in_background(forward_with_delay, server, client)

    listener = cluster.enter(socket.create_server(("127.0.0.1", 0)))
    in_background(accept)
    return f"127.0.0.1:{listener.getsockname()[1]}"


# ---- the measurements ----


def medians(options, field, callers, *commands):
    """Runs the commands in turn, in an order that alternates. Returns the median of the rounds of each."""
    rounds = {command: [] for command in commands}
    for number in range(options.rounds):
        for command in reversed(commands) if number % 2 else commands:
            output = run(*command, GROUP, callers, options.seconds, timeout=options.seconds + 120).stdout
            values = [line[field] for line in map(json.loads, output.splitlines()) if field in line]
            assert any(values), f"no call of the side '{command[-2]}' was answered: raise --seconds"
            rounds[command].append(statistics.median(values))
    return [statistics.median(values) for values in rounds.values()]


def measure(options, cluster):
    """Returns the rows of the rates, and those of the latencies."""

    def build(library, tree, build_dir):
        return BUILDERS[library](Path(tempfile.mkdtemp(dir=cluster.dir)), tree, build_dir)

    def compare(library, callers, peer, *commands):
        ours, theirs = medians(options, "per_second", callers, *commands)
        return {
            "library": library,
            "callers": callers,
            "ours": ours,
            "peer": peer,
            "theirs": theirs,
            "ratio": ours / theirs,
        }

    registry, redis = start_registry(cluster), start_redis(cluster)
    distant = start_distant_proxy(cluster, registry)
    rates, latencies = [], []
    for library in options.libraries or ROWS:
        print(f"building and measuring {library}", file=sys.stderr)
        program = build(library, TOP, cluster.build.dir)
        for callers, side, peer_side, peer in ROWS[library]:
            name = library if side == "regfast" else f"{library}, {side}"
            rates.append(compare(name, callers, peer, (*program, side, registry.addr), (*program, peer_side, redis)))
        if options.against and library in ("c", "go"):
            tree = release_tree(options.against, *(["regfast"] if library == "c" else []))
            programs = program, build(library, tree, tree / "build/release")
            rates.append(
                compare(
                    library, 1, f"regfast {options.against}", *((*each, "regfast", registry.addr) for each in programs)
                )
            )
        if library != "java":
            [median] = medians(options, "latency_ms", DISTANT_CALLERS, (*program, "latency", distant))
            assert median >= ROUND_TRIP_MS, f"the {library} library has bypassed the proxy: its median is {median} ms"
            latencies.append(
                {"library": library, "callers": DISTANT_CALLERS, "median": median, "ratio": median / ROUND_TRIP_MS}
            )
    return rates, latencies


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("libraries", nargs="*", metavar="LIBRARY", help="c, go, python or java (all)")
    parser.add_argument(
        "--against", metavar="REVISION", help="also compare one caller in C and Go with this release or commit"
    )
    parser.add_argument(
        "--build-dir", type=Path, default=TOP / "build/release", help="the build to measure (build/release)"
    )
    parser.add_argument("--rounds", type=int, default=5, help="the rounds of each side (5)")
    parser.add_argument("--seconds", type=float, default=1, help="the length of a round, without its warmup (1)")
    options = parser.parse_args()
    for library in set(options.libraries) - set(ROWS):
        parser.error(f"library '{library}': expected c, go, python or java")
    if options.rounds < 1 or options.seconds <= 0:
        parser.error("--rounds and --seconds must be above 0")
    if not (options.build_dir / "bin/registry").exists():
        parser.error(
            f"--build-dir {options.build_dir}: there is no build; run `cmake --preset release && cmake --build build/release`"
        )
    if options.against:
        revision = COMMITS.get(options.against, options.against)
        found = run("git", "-C", TOP, "rev-parse", "--short=8", "--verify", f"{revision}^{{commit}}", code=None)
        if found.returncode != 0:
            parser.error(f"--against {options.against}: the history has no such release or commit")
        if options.against not in COMMITS:
            options.against = found.stdout.strip()  # it names a directory that stays, and a branch may move
    return options


def main():
    options = parse_options()
    require("apt install redis-server", "redis-server", "--version")
    try:
        with (
            tempfile.TemporaryDirectory() as work,
            contextlib.redirect_stdout(io.StringIO()),  # the servers' logs
            Cluster(Build(options.build_dir), "auto", Path(work)) as cluster,
        ):
            rates, latencies = measure(options, cluster)
    except AssertionError as failure:
        sys.exit(f"libraries.py: {failure}")
    first = ("library", "library", ""), ("callers", "callers", "d")
    table(
        rates,
        *first,
        ("lookups/s", "ours", "_.0f"),
        ("peer", "peer", ""),
        ("peer's lookups/s", "theirs", "_.0f"),
        ("ratio", "ratio", ".2f"),
    )
    table(
        latencies,
        *first,
        ("median ms", "median", ".2f"),
        (f"over the round trip of {ROUND_TRIP_MS} ms", "ratio", ".2f"),
    )


if __name__ == "__main__":
    main()
