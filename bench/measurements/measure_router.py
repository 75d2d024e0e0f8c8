# SPDX-License-Identifier: MIT
"""The CPU time of regfast-proxy's router for a small request, beside the nginx recipe with its registry.

    pytest -s bench/measurements/measure_router.py

It needs nginx and wrk. The two take turns before the same members, which another nginx plays.
"""

import re
import statistics
from pathlib import Path

import pytest
from harness import need, run, until
from harness.proxy import Proxies, build_proxy
from harness.rooms import NGINX, SHIPPED

ROUNDS = 7
WARM_COLLECTIONS = 3  # until then, the router touches new pages
RANDOM_KEYS = 'request = function() return wrk.format("GET", "/?room=" .. math.random(10000)) end'


def cpu_seconds(processes):
    threads = (path for process in processes for path in Path(f"/proc/{process.pid}/task").iterdir())
    return sum(int((path / "schedstat").read_text().split()[0]) for path in threads) / 1e9


def start_nginx(cluster, name, configuration):
    directory = cluster.dir / name
    directory.mkdir()
    (directory / "nginx.conf").write_text(configuration)
    (directory / "main.conf").write_text(f"master_process off; {NGINX}")
    nginx = cluster.start("nginx", "-e", "stderr", "-p", directory, "-c", "main.conf")
    until((directory / "nginx.pid").exists)
    return nginx


@pytest.mark.parametrize("connections", [4, 32])
def test_cpu_for_a_small_request(cluster, tmp_path_factory, connections):
    def microseconds(addr, *processes):
        before = cpu_seconds(processes)
        report = run("wrk", "-t1", f"-c{connections}", "-d1s", "-s", cluster.dir / "keys.lua", f"http://{addr}/").stdout
        assert "Non-2xx" not in report and "Socket errors" not in report, report
        return 1e6 * (cpu_seconds(processes) - before) / int(re.search(r"(\d+) requests in", report)[1])

    need("nginx", "wrk")
    (cluster.dir / "keys.lua").write_text(RANDOM_KEYS)
    # Busy polling would count against the recipe.
    registry = cluster.registry("-allow-leases", "-workers", 1, "-busy-poll", 0, "-data-dir", cluster.dir / "data")
    for number in range(3):
        addr = f"{cluster.ip}:{8081 + number}"
        start_nginx(cluster, f"m{number}", f"server {{ listen {addr}; return 200 hello; }}")
        registry.hold("rooms", f"m{number}", addr=addr)
    recipe = re.sub(r"10\.0\.0\.\d:9800", registry.addr, (SHIPPED / "nginx.conf").read_text())
    nginx = start_nginx(cluster, "recipe", recipe.replace("listen 80;", f"listen {cluster.ip}:8000;"))
    router = Proxies(cluster, build_proxy(tmp_path_factory.getbasetemp()), [registry]).router().await_ready()

    while router.metric("go_gc_duration_seconds_count") < WARM_COLLECTIONS:
        microseconds(f"127.0.0.1:{router.port}", router)
    microseconds(f"{cluster.ip}:8000", nginx)
    rounds = [
        (
            microseconds(f"127.0.0.1:{router.port}", router, registry),
            microseconds(f"{cluster.ip}:8000", nginx, registry),
        )
        for _ in range(ROUNDS)
    ]
    ours, theirs = map(statistics.median, zip(*rounds))
    ratios = [first / second for first, second in rounds]
    print(
        f"\n{connections} connections: router {ours:.0f} us, recipe {theirs:.0f} us, "
        f"ratio {statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"
    )
