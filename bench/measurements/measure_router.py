# SPDX-License-Identifier: MIT
"""The CPU time and the memory of regfast-proxy.

    pytest -s bench/measurements/measure_router.py -k cpu
    pytest -s bench/measurements/measure_router.py -k memory

The first needs wrk, nginx, and Caddy 2.7 or later. It sends small requests in turns to the router, to the nginx recipe
with its registry, to an nginx and a Caddy that hash the key themselves, and to a sidecar. Other nginx processes play the servers.

The second needs Node with the library ws, and websocket-client. It replaces each connection twice before it takes its
figure, because a fresh process has not touched all its buffers yet, and has little garbage.
"""

import http.client
import re
import resource
import shlex
import statistics
import tempfile
from pathlib import Path

import pytest
from harness import need, until
from harness.proxy import Chain, Proxies, build_proxy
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
PLAIN_CADDY = """{{
    admin off
    persist_config off
}}
http://{ip}:8002 {{
    bind {ip}
    reverse_proxy {ip}:8081 {ip}:8082 {ip}:8083 {{
        lb_policy query room
    }}
}}"""
CONNECTIONS = 2000


def nginx_command(cluster, name, configuration):
    directory = cluster.dir / name
    directory.mkdir()
    (directory / "nginx.conf").write_text(configuration)
    (directory / "main.conf").write_text(f"master_process off; {NGINX}")
    return "nginx", "-e", "stderr", "-p", directory, "-c", "main.conf"


def start_nginx(cluster, name, configuration):
    nginx = cluster.start(*nginx_command(cluster, name, configuration))
    until((cluster.dir / name / "nginx.pid").exists)
    return nginx


def start_caddy(cluster):
    (cluster.dir / "Caddyfile").write_text(PLAIN_CADDY.format(ip=cluster.ip))
    caddy = cluster.start("caddy", "run", cwd=cluster.dir, env={"XDG_DATA_HOME": cluster.dir})
    caddy.wait_for("serving initial configuration")
    return caddy


def start_proxies(cluster, tmp_path_factory):
    # Busy polling would count against the recipe.
    registry = cluster.registry(
        "-allow-leases", "-workers", 1, "-busy-poll", 0, "-data-dir", tempfile.mkdtemp(dir=cluster.dir), warm=True
    )
    return Proxies(cluster, build_proxy(tmp_path_factory.getbasetemp()), [registry])


def start_sidecar(proxies):
    """It is the only member of its group, and so holds all keys."""
    _, port = proxies.ports("a", None)
    nginx = nginx_command(proxies.cluster, "server", f"server {{ listen 127.0.0.1:{port}; return 200 hello; }}")
    # The shell drops the port, which comes as a further argument.
    return proxies.join("a", server=("sh", "-c", f"exec {shlex.join(map(str, nginx))}"))


@pytest.mark.parametrize("connections", [4, 32])
def test_cpu_for_a_small_request(cluster, tmp_path_factory, connections):
    def microseconds(addr, *processes):
        return microseconds_per_request(addr, processes, cluster.dir / "keys.lua", connections)

    need("nginx")
    need("caddy")
    (cluster.dir / "keys.lua").write_text(RANDOM_KEYS)
    proxies = start_proxies(cluster, tmp_path_factory)
    registry = proxies.registry
    for number in range(3):
        addr = f"{cluster.ip}:{8081 + number}"
        start_nginx(cluster, f"m{number}", f"server {{ listen {addr}; return 200 hello; }}")
        registry.hold("rooms", f"m{number}", addr=addr)
    recipe = re.sub(r"10\.0\.0\.\d:9800", registry.addr, (SHIPPED / "nginx.conf").read_text())
    nginx = start_nginx(cluster, "recipe", recipe.replace("listen 80;", f"listen {cluster.ip}:8000;"))
    router = proxies.router().await_ready()
    sidecar = start_sidecar(start_proxies(cluster, tmp_path_factory))
    targets = {
        "router": (f"127.0.0.1:{router.port}", router, registry),
        "sidecar": (f"127.0.0.1:{sidecar.port}", sidecar),
        "recipe": (f"{cluster.ip}:8000", nginx, registry),
        "plain nginx": (f"{cluster.ip}:8001", start_nginx(cluster, "plain", PLAIN_NGINX.format(ip=cluster.ip))),
        "plain Caddy": (f"{cluster.ip}:8002", start_caddy(cluster)),
    }

    while min(proxy.metric("go_gc_duration_seconds_count") for proxy in (router, sidecar)) < WARM_COLLECTIONS:
        for target in targets.values():
            microseconds(*target)
    rounds = [{name: microseconds(*target) for name, target in targets.items()} for _ in range(ROUNDS)]
    print(f"\n{connections} connections")
    for name in targets:
        ratios = [times["router"] / times[name] for times in rounds]
        print(
            f"{name}: {statistics.median(times[name] for times in rounds):.0f} us; "
            f"the router takes {statistics.median(ratios):.2f} of that ({min(ratios):.2f} to {max(ratios):.2f})"
        )


def open_websocket(chain, room, size):
    client = chain.websocket(room)
    client.send_binary(bytes(size))
    assert client.recv() == bytes(size)
    return client.sock


def get(connection, path, room):
    """Reads the beginning of the reply, and returns the connection."""
    connection.sendall(f"GET {path}?room={room} HTTP/1.1\r\nHost: rooms\r\n\r\n".encode())
    with http.client.HTTPResponse(connection) as reply:
        reply.begin()
        assert reply.status == 200 and reply.read1()
    return connection


OPENERS = {
    "a WebSocket after 200 bytes": lambda chain, room: open_websocket(chain, room, 200),
    "a WebSocket after 4000 bytes": lambda chain, room: open_websocket(chain, room, 4000),
    "a WebSocket after 60000 bytes": lambda chain, room: open_websocket(chain, room, 60_000),
    "an event stream": lambda chain, room: get(chain.connect(), "/events", room),
    "an idle connection": lambda chain, room: get(chain.connect(), "/", room),
}


def anonymous_kib(process):
    return int(re.search(r"RssAnon:\s+(\d+)", Path(f"/proc/{process.pid}/status").read_text())[1])


@pytest.mark.parametrize("transport", ["plain", "tls"])
@pytest.mark.parametrize("kind", OPENERS)
def test_memory_after_reconnections(cluster, tmp_path_factory, kind, transport):
    _, max_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max_files, max_files))
    chain = Chain(start_proxies(cluster, tmp_path_factory), transport == "tls")
    sidecar = chain.join("a")
    chain.start_router()
    proxies = {"router": chain.router, "sidecar": sidecar}
    warming = chain.connect()
    while min(proxy.metric("go_gc_duration_seconds_count") for proxy in proxies.values()) < WARM_COLLECTIONS:
        for room in range(1000):
            get(warming, "/", room)
    before = {name: anonymous_kib(proxy) for name, proxy in proxies.items()}

    connections = [OPENERS[kind](chain, room) for room in range(CONNECTIONS)]
    for room in 2 * list(range(CONNECTIONS)):
        connections[room].close()
        connections[room] = OPENERS[kind](chain, room)
    print()
    for name, proxy in proxies.items():
        growth = (anonymous_kib(proxy) - before[name]) / CONNECTIONS
        print(f"{name}, {transport}: {before[name] / 1024:.0f} MiB, and {growth:.0f} KiB for {kind}")
