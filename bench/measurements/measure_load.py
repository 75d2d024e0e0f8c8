# SPDX-License-Identifier: MIT
"""Hot keys and zones with 50 members and 200 000 keys, for docs/guides/load.md.

    python3 -m pytest -qs bench/measurements/measure_load.py

Use a release build. test_libraries also draws docs/images/hot-keys.svg.
"""

import itertools
import random
import socket
import statistics
import sys
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import TOP, need, run, until
from harness.go import go

MEMBERS = [f"web-{number}" for number in range(1, 51)]
KEYS = [f"user:{number:06}" for number in range(200_000)]
ZIPF = list(itertools.accumulate(rank**-0.9 for rank in range(1, len(KEYS) + 1)))
CLIENTS = 20


def zipf(count, keys=KEYS):
    return random.choices(keys, cum_weights=ZIPF, k=count)


def busiest(members):
    loads = Counter(members)
    assert set(loads) <= set(MEMBERS)
    return max(loads.values()) * len(MEMBERS) / loads.total()


def result(text):
    print(f"\nRESULT {text}")


def in_parallel(commands, inputs):
    """Runs each command with its lines of input, and returns the words of each one's lines of output."""

    def one(command, lines):
        output = run(*command, input="\n".join(lines) + "\n", timeout=600).stdout
        return [line.split() for line in output.splitlines() if line]

    with ThreadPoolExecutor(CLIENTS) as pool:
        return list(pool.map(one, commands, inputs))


@pytest.fixture
def registry(cluster):
    random.seed(1)
    return cluster.registry("-allow-leases")


@pytest.fixture
def traffic(cluster, registry):
    go("build", "-o", cluster.dir / "traffic", "./internal/testprog/traffic")
    return cluster.dir / "traffic", "-registries", registry.addr


@pytest.fixture
def serve(cluster, registry, traffic):
    def start(*options):
        for name in MEMBERS:
            cluster.start(*traffic, "-serve", name, *options, name=name)
        until(lambda: len(registry.members("web")) == len(MEMBERS))

    return start


def plot(steps, phases):
    """`steps` has the requests of each member in each interval."""

    def y(load):
        return round(250 - 60 * load)

    parts = [f'<path d="M40 {y(n)}H710" stroke="#ddd"/><text x="22" y="{y(n) + 4}">{n}</text>' for n in range(4)]
    for i, title in enumerate(phases):
        x = 40 + 670 * i // len(phases)
        parts.append(f'<path d="M{x} 30V250" stroke="#ddd"/><text x="{x + 6}" y="268">{title}</text>')
    for name in MEMBERS:
        points = " ".join(
            f"{round(40 + 670 * (i + 0.5) / len(steps))},{y(step[name] * len(MEMBERS) / step.total())}"
            for i, step in enumerate(steps)
        )
        parts.append(f'<polyline points="{points}" fill="none" stroke="#3b7ddd" stroke-opacity=".55"/>')
    (TOP / "docs/images/hot-keys.svg").write_text(
        "\n".join(
            [
                '<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 720 280" font-family="sans-serif" font-size="13">',
                '<rect width="720" height="280" fill="#fff"/>',
                '<text x="22" y="20">Load of each member over the mean. In each phase, every client makes 50 000 lookups.</text>',
                *parts,
                "</svg>\n",
            ]
        )
    )


def test_libraries(build, cluster, registry, serve, regfast):
    """The clients are the drivers of the conformance suite for C, Go and Python."""

    def ask(*phases):
        drivers = (
            [build.dir / "tests/conformance_driver"],
            [cluster.dir / "driver"],
            [sys.executable, "-B", TOP / "tests/system/conformance/drivers/driver.py"],
        )
        return in_parallel(
            [[*drivers[i % 3], registry.addr, "web"] for i in range(CLIENTS)],
            [
                [
                    "watch",
                    *(f"choose local {cost}  {key.encode().hex()}" for cost, draw in phases for key in draw(50_000)),
                ]
                for _ in range(CLIENTS)
            ],
        )

    def members(start, count):
        return [words[1].partition("=")[0] for client in answers for words in client[start : start + count]]

    serve()
    go("build", "-o", cluster.dir / "driver", "./internal/testprog/conformance")
    answers = ask((0, zipf), (1, zipf), (1, lambda count: zipf(count, KEYS[::-1])))
    steps = [Counter(members(start, 2500)) for start in range(0, 150_000, 2500)]
    plot(steps, ["The ring alone", "Spreading starts", "All popular keys change"])
    result(
        f"Zipf 0.9, busiest over the mean: ring {busiest(members(0, 50_000)):.3f}, spread {busiest(members(50_000, 50_000)):.3f}"
    )
    peaks = [busiest(step.elements()) for step in steps[40:]]
    settled = max((i + 1 for i, peak in enumerate(peaks) if peak >= 1.3), default=0)
    result(
        f"other popular keys: peak {max(peaks):.3f}, under 1.3 after {2500 * settled} lookups of a client, "
        f"{busiest(members(125_000, 25_000)):.3f} in the second half"
    )
    answers = ask((1, lambda count: random.choices(KEYS, k=count)))
    result(f"uniform keys: {Counter(words[2] for client in answers for words in client)}")


def test_proxies(cluster, registry, traffic, serve):
    def measure(title, text, *command):
        port = cluster.reserve_port()
        (cluster.dir / "proxy.conf").write_text(text.replace("ADDR", f"127.0.0.1:{port}"))
        proxy = cluster.start(*command, cluster.dir / "proxy.conf")
        with socket.socket() as probe:
            until(lambda: probe.connect_ex(("127.0.0.1", port)) == 0)
        (answers,) = in_parallel([[*traffic, "-host", f"127.0.0.1:{port}"]], [keys])
        proxy.terminate()
        result(
            f"{title}: busiest over the mean {busiest(member for _, member in answers):.3f}, "
            f"copies of a key {len(set(map(tuple, answers))) / len(set(keys)):.4f}"
        )

    need("nginx", "haproxy")
    serve("-delay", "20ms")  # so the 64 requests in flight are at the members
    keys = zipf(200_000)
    paths = "".join(f"{kind}_temp_path {kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    measure(
        "nginx with spread=true",
        """daemon off; pid nginx.pid; error_log stderr; events { worker_connections 1024; }
        http { access_log off; proxy_http_version 1.1; %s
          upstream regfast { server %s; keepalive 64; }
          server { listen ADDR;
            location / { auth_request /route; auth_request_set $addr $upstream_http_regfast_addr; proxy_pass http://$addr; }
            location /route { proxy_pass http://regfast/v1/route/web?query=key&spread=true; proxy_set_header Host localhost;
                              proxy_set_header X-Forwarded-Uri $request_uri; proxy_set_header Connection ""; } } }
        """
        % (paths, registry.addr),
        "nginx",
        "-p",
        cluster.dir,
        "-c",
    )
    lines = [
        "listen web",
        "mode http",
        "bind ADDR",
        "maxconn 200",
        *(f"timeout {kind} 30s" for kind in ("client", "connect", "server")),
        "balance url_param key",
        "hash-type consistent",
        "hash-balance-factor 125",
        *(f"server {name} {member['addr']} weight 100" for name, member in registry.members("web").items()),
    ]
    measure("HAProxy with hash-balance-factor 125", "\n".join(lines) + "\n", "haproxy", "-db", "-f")


def test_capacity(traffic, serve):
    """Each member serves 40 requests a second. The clients start as if they had run for a minute."""

    def highest_rate(*options):
        low, high = 400, 2400
        for _ in range(6):
            rate = (low * high) ** 0.5 / CLIENTS
            warm = round(60 * rate)
            answers = in_parallel(
                [[*traffic, "-rate", rate, "-warm", warm, *options]] * CLIENTS,
                [zipf(warm + round(20 * rate)) for _ in range(CLIENTS)],
            )
            refused = statistics.mean(
                member == "refused" for client in answers for _, member in client[len(client) // 4 :]
            )
            low, high = (rate * CLIENTS, high) if refused < 0.01 else (low, rate * CLIENTS)
        return low

    serve("-capacity", 40)
    plain, spread = highest_rate(), highest_rate("-spread")
    result(
        f"requests a second with under 1 % refused: ring {plain:.0f}, spread {spread:.0f}, ratio {spread / plain:.2f}"
    )


def test_time(build, cluster, registry, regfast):
    """BenchmarkSpread in client/go/bench does the same for Go."""

    def report(library, rounds):
        plain, spread, ratio = map(statistics.median, zip(*((a, b, b / a) for a, b in rounds)))
        result(f"a local lookup in {library}: plain {plain:.1f} ns, spread {spread:.1f} ns, ratio {ratio:.2f}")

    def python_ns(spreads):
        start = time.process_time_ns()
        for key in keys[:50_000]:
            watch.match_with(key, spread=True) if spreads else watch.match(key)
        return (time.process_time_ns() - start) / 50_000

    for name in MEMBERS:
        registry.request("PUT", f"/v1/groups/web/members/{name}", {"addr": "10.0.0.1:80", "ttl": 600})
    keys, program, library = zipf(1_000_000), cluster.dir / "spread_cost", build.dir / "client"
    run(
        "gcc",
        "-O2",
        "-I",
        TOP / "client/c",
        "-o",
        program,
        TOP / "tests/harness/programs/spread_cost.c",
        library / "libregfast.so",
        f"-Wl,-rpath,{library}",
    )
    report("C", [map(float, words) for words in in_parallel([[program, registry.addr]], [keys])[0]])
    with regfast.Client(registry.addr) as client, client.watch("web") as watch:
        report("Python", [(python_ns(False), python_ns(True)) for _ in range(11)])


def test_zones(registry, regfast):
    def replicas(**options):
        return [{owner.id for owner in watch.owners(key, 3, **options)} for key in KEYS]

    def owners():
        return {zone: [watch.match_with(key, zone=zone).id for key in KEYS] for zone in (None, *"abc")}

    def kill(*names):
        for name in names:
            services.pop(name).kill()
        until(lambda: watch.status.in_ring_count == len(services))

    zones = dict(zip(MEMBERS, itertools.cycle("abc")))
    services = {
        name: registry.cluster.service(registry.addr, "web", name, "127.0.0.1:1", "-lease", "-meta", f"zone={zone}")
        for name, zone in zones.items()
    }
    with regfast.Client(registry.addr) as client, client.watch("web") as watch:
        kill()
        before = replicas(across_zones=True)
        shares = [
            statistics.mean(len(set(map(zones.get, each))) == 3 for each in sets) for sets in (replicas(), before)
        ]
        kill("web-1")
        moved = sum(bool(old - new - {"web-1"}) for old, new in zip(before, replicas(across_zones=True)))
        result(
            f"keys with a replica in each zone: ring {shares[0]:.1%}, across zones {shares[1]:.1%}; moved between others {moved}"
        )
        before = owners()
        kill(*(name for name in services if zones[name] == "a"))
        after = owners()
        result(
            f"zone a is lost: its clients get the plain owner: {after['a'] == after[None]}; "
            f"the other zones keep all owners: {all(after[zone] == before[zone] for zone in 'bc')}"
        )
