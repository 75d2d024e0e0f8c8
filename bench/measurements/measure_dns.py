# SPDX-License-Identifier: MIT
"""DNS queries per second of CPU time, beside Knot.

    python3 -m pytest -qs bench/measurements/measure_dns.py

Run it with a release build, and with dig, dnsperf and knotd in PATH. Knot serves the same answers from a static zone.
"""

import re
import statistics
from pathlib import Path

import pytest
from harness import need, run, until
from harness.gossip import NO_PROBES, announce

KEYS = [f"user-{number}" for number in range(10000)]
SIZES = {"web": 10, "large": 3000}
QUERIES = {
    "key": [f"{key}.web.regfast A" for key in KEYS],
    "group of 10": ["web.regfast A"],
    "empty answer, group of 3000": ["large.regfast AAAA"],
    "unknown group": [f"{key}.regfast A" for key in KEYS],
}


def ip(number):
    return f"10.0.{number >> 8}.{number & 255}"


def start_knot(cluster):
    port = cluster.reserve_port()
    records = [f"{key}.web A {ip(number % 10)}" for number, key in enumerate(KEYS)]
    records += [f"{group} A {ip(number)}" for group, size in SIZES.items() for number in range(size)]
    (cluster.dir / "regfast.zone").write_text(
        "$ORIGIN regfast.\n$TTL 1\n@ SOA @ @ 1 3600 600 86400 1\n" + "\n".join(records) + "\n"
    )
    (cluster.dir / "knot.conf").write_text(
        f"server:\n  listen: {cluster.ip}@{port}\n  udp-workers: 1\n  rundir: {cluster.dir}\n"
        f"database:\n  storage: {cluster.dir}\n"
        f"zone:\n  - domain: regfast\n    storage: {cluster.dir}\n"
    )
    knot = cluster.start("knotd", "-c", cluster.dir / "knot.conf")
    until(
        lambda: ip(0) in run("dig", "-r", f"@{cluster.ip}", "-p", port, "web.regfast", code=None).stdout, "Knot answers"
    )
    return knot, port


def cpu_s(process):
    return sum(int(path.read_text().split()[0]) for path in Path(f"/proc/{process.pid}/task").glob("*/schedstat")) / 1e9


def rate(cluster, process, port):
    before_s = cpu_s(process)
    output = run("dnsperf", "-s", cluster.ip, "-p", port, "-d", cluster.dir / "queries", "-l", 1, "-q", 64).stdout
    return int(re.search(r"Queries completed:\s*(\d+)", output)[1]) / (cpu_s(process) - before_s)


@pytest.mark.parametrize("kind", QUERIES)
def test_queries_per_cpu_second_beside_knot(cluster, kind):
    need("dig", "dnsperf", "knotd")
    registry = cluster.registry("-workers", "1", "-dns", f"{cluster.ip}:0", *NO_PROBES)
    port = registry.wait_for(r"dns addr=\S+:(\d+) ")[1]
    announce(
        registry,
        [(group, f"{group}-{number}", f"{ip(number)}:80") for group, size in SIZES.items() for number in range(size)]
        + [(f"group-{number}", f"single-{number}", "10.1.0.1:80") for number in range(10000)],
    )
    knot = start_knot(cluster)
    (cluster.dir / "queries").write_text("\n".join(QUERIES[kind]) + "\n")
    rounds = [(rate(cluster, registry, port), rate(cluster, *knot)) for _ in range(7)]
    ratio = statistics.median(ours / theirs for ours, theirs in rounds)
    ours, theirs = map(statistics.median, zip(*rounds))
    print(f"\nRESULT {kind}: {ours:.0f} queries per CPU second, Knot {theirs:.0f}; ratio {ratio:.2f}")
    assert ratio >= 0.95
