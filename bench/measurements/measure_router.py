# SPDX-License-Identifier: MIT
"""The CPU time of regfast-proxy's router for a small request, beside the nginx recipe with its registry, and beside
an nginx that hashes the key itself.

    pytest -s bench/measurements/measure_router.py

It needs nginx and wrk. They take turns before the same members, which another nginx plays.
"""

import re
import statistics

import pytest
from harness import need, until
from harness.proxy import Proxies, build_proxy
from harness.rooms import NGINX, SHIPPED
from request_cost import microseconds_per_request

ROUNDS = 7
WARM_COLLECTIONS = 3  # until then, the router touches new pages
RANDOM_KEYS = 'request = function() return wrk.format("GET", "/?room=" .. math.random(10000)) end'
PLAIN_NGINX = """
upstream members {{
    hash $arg_room consistent; keepalive 64;
    server {ip}:8081; server {ip}:8082; server {ip}:8083;
}}
server {{
    listen {ip}:8001;
    location / {{ proxy_pass http://members; proxy_http_version 1.1; proxy_set_header Connection ""; }}
}}"""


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
        return microseconds_per_request(addr, processes, cluster.dir / "keys.lua", connections)

    need("nginx")
    (cluster.dir / "keys.lua").write_text(RANDOM_KEYS)
    # Busy polling would count against the recipe.
    registry = cluster.registry("-allow-leases", "-workers", 1, "-busy-poll", 0, "-data-dir", cluster.dir / "data")
    for number in range(3):
        addr = f"{cluster.ip}:{8081 + number}"
        start_nginx(cluster, f"m{number}", f"server {{ listen {addr}; return 200 hello; }}")
        registry.hold("rooms", f"m{number}", addr=addr)
    recipe = re.sub(r"10\.0\.0\.\d:9800", registry.addr, (SHIPPED / "nginx.conf").read_text())
    nginx = start_nginx(cluster, "recipe", recipe.replace("listen 80;", f"listen {cluster.ip}:8000;"))
    plain = start_nginx(cluster, "plain", PLAIN_NGINX.format(ip=cluster.ip))
    router = Proxies(cluster, build_proxy(tmp_path_factory.getbasetemp()), [registry]).router().await_ready()

    while router.metric("go_gc_duration_seconds_count") < WARM_COLLECTIONS:
        microseconds(f"127.0.0.1:{router.port}", router)
    microseconds(f"{cluster.ip}:8000", nginx)
    rounds = [
        (
            microseconds(f"127.0.0.1:{router.port}", router, registry),
            microseconds(f"{cluster.ip}:8000", nginx, registry),
            microseconds(f"{cluster.ip}:8001", plain),
        )
        for _ in range(ROUNDS)
    ]
    ours, *peers = zip(*rounds)
    print(f"\n{connections} connections: router {statistics.median(ours):.0f} us")
    for name, theirs in zip(("recipe", "plain nginx"), peers):
        ratios = [first / second for first, second in zip(ours, theirs)]
        print(
            f"{name} {statistics.median(theirs):.0f} us, "
            f"ratio {statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"
        )
