# SPDX-License-Identifier: MIT
"""How soon a health check with default settings moves keys, and whether pauses or packet loss move any.

    python3 -m pytest -qs bench/measurements/measure_checks.py

Run it on a quiet machine, with a release build. The run with packet loss takes ten minutes, or LOSS_SECONDS.
"""

import collections
import os
import random
import signal
import sys
import time

import pytest
from harness import run, until

# HTTP on the given port, and with a certificate HTTPS and gRPC on the next two. GET /slow takes a second.
SERVER = """
import asyncio, ssl, sys
port, pem = int(sys.argv[1]), sys.argv[2:]
async def serve(reader, writer):
    await asyncio.sleep(1 if b"/slow" in await reader.read(999) else 0)
    writer.write(b"HTTP/1.1 200 OK\\r\\n\\r\\n")
    writer.close()
async def main():
    if pem:
        import grpc
        health = grpc.aio.server(handlers=[grpc.method_handlers_generic_handler(
            "grpc.health.v1.Health", {"Check": grpc.unary_unary_rpc_method_handler(lambda *_: b"\\x08\\x01")})])
        health.add_insecure_port(f"0.0.0.0:{port + 2}")
        await health.start()
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(pem[0])
        await asyncio.start_server(serve, "0.0.0.0", port + 1, ssl=context)
    server = await asyncio.start_server(serve, "0.0.0.0", port)
    print("ready", file=sys.stderr, flush=True)
    await server.serve_forever()
asyncio.run(main())
"""
WAYS = ("gossip", "lease", "registry")  # regfast register, the same with -lease, and a PUT with `check`


def start_server(cluster, host, *arguments):
    server = cluster.start(sys.executable, "-c", SERVER, *arguments, name="server", host=host)
    server.wait_for("ready")
    return server


def register(registries, host, way, name, addr, check):
    """Returns the processes that it has started."""
    if way == "registry":
        body = {"addr": addr, "check": check, "ttl": 3600}
        assert registries[0].request("PUT", f"/v1/groups/web/members/{name}", body).status in (200, 202)
        return []
    seeds = ",".join(registry.addr for registry in registries)
    return [
        registries[0].cluster.service(
            seeds, "web", name, addr, "-check", check, *["-lease"] * (way == "lease"), host=host
        )
    ]


def versions(registries):
    """Changes whenever a member's state or health does."""
    return {
        (registry.id, name): (member["state"], member["health"], member["since"])
        for registry in registries
        for name, member in registry.members("web").items()
    }


def await_all(registries, names, state="alive"):
    for registry in registries:
        until(lambda: all(registry.states("web").get(name) == state for name in names), f"{names} are {state}")


def seconds_until_out(registries):
    """For each way, until the last registry has taken the member out of the ring."""
    start, seconds = time.monotonic(), {}
    while len(seconds) < len(WAYS):
        assert time.monotonic() < start + 30
        views = [registry.states("web") for registry in registries]
        for way in WAYS:
            if all(view[way] == "unhealthy" for view in views):
                seconds.setdefault(way, time.monotonic() - start)
        time.sleep(0.02)
    return seconds


@pytest.mark.parametrize("count", [1, 3])
def test_pauses_slow_answers_refusals_and_hangs(cluster, count):
    registries, host = cluster.registries(count, "-allow-leases", hosts=True), cluster.host()
    start_server(cluster, host, 81)
    server, members = start_server(cluster, host, 80), []
    for way in WAYS:
        register(registries, host, way, f"slow-{way}", f"{host.ip}:81", "http://:81/slow")
        members += register(registries, host, way, way, f"{host.ip}:80", "http://:80/")
    await_all(registries, [*WAYS, *(f"slow-{way}" for way in WAYS)])
    before = versions(registries)
    for paused in [[server], [server, *members]] * 5:
        for number, seconds in (signal.SIGSTOP, 3), (signal.SIGCONT, 3 + random.random()):
            for process in paused:
                process.send_signal(number)
            time.sleep(seconds)
    assert versions(registries) == before
    worst = collections.Counter()
    for fault, number in [("refusal", signal.SIGKILL), ("hang", signal.SIGSTOP)] * 6:
        time.sleep(2 + random.random())
        server.send_signal(number)
        for way, seconds in seconds_until_out(registries).items():
            worst[fault, way] = max(worst[fault, way], round(seconds, 1))
        server.kill()
        server = start_server(cluster, host, 80)
        await_all(registries, WAYS)
    print(f"\n{count} registries: 10 pauses of 3 s moved no key; worst of 6, in seconds: {dict(worst)}")
    assert all(value == before[key] for key, value in versions(registries).items() if key[1].startswith("slow"))
    assert all(seconds <= {"refusal": 3, "hang": 10}[fault] for (fault, _), seconds in worst.items())


@pytest.mark.parametrize("count", [1, 3])
def test_packet_loss(cluster, count):
    """Each host drops 20 % of what it receives, even from itself. That is 36 % of the round trips."""
    registries, host = cluster.registries(count, "-allow-leases", hosts=True), cluster.host()
    pem = cluster.dir / "server.pem"
    run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=web", "-keyout", pem, "-out", pem)
    start_server(cluster, host, 80, pem)
    checks = {"tcp": "tcp", "http": "http://:80/", "https": "https://:81/", "grpc": "grpc://:82"}
    names = []
    for way, copies in ("gossip", 1), ("lease", 1), ("registry", 3):
        for kind, number in ((kind, number) for kind in checks for number in range(copies)):
            names.append(f"{way}-{kind}-{number}")
            register(registries, host, way, names[-1], f"{host.ip}:80", checks[kind])
    await_all(registries, names)
    before, hosts = versions(registries), [host, *(registry.host for registry in registries)]
    for each in hosts:
        each.filter("numgen random mod 100 < 20 drop")
    time.sleep(int(os.environ.get("LOSS_SECONDS", 600)))
    for each in hosts:
        each.filter()
    changed = sorted({key[1] for key, value in versions(registries).items() if value != before[key]})
    print(f"\n{count} registries: of {len(names)} members, these lost their keys: {changed}")
    assert not changed
