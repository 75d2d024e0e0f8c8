# SPDX-License-Identifier: MIT
"""The detection of a crash, the failover of leases, the cost of renewals, and the traffic between registries.

    python3 -m pytest -qs bench/measurements/measure_leases.py

Run it on a quiet machine, with a release build and etcd in PATH. Three registries run in network namespaces.
"""

import collections
import json
import re
import socket
import statistics
import struct
import time
from pathlib import Path

from harness import need, until


class Client:
    """HTTP/1.1 from any host, with pipelining."""

    def __init__(self, host, ip, port=9800):
        self.socket = host.socket()
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.connect((ip, port))
        self.file = self.socket.makefile("rb")

    def send(self, method, path, body=None, headers=""):
        body = json.dumps(body) if body else ""
        self.socket.sendall(
            f"{method} {path} HTTP/1.1\r\nHost: localhost\r\n{headers}"
            f"Content-Length: {len(body)}\r\n\r\n{body}".encode()
        )

    def status(self):
        status, size = int(self.file.readline().split()[1]), 0
        while (line := self.file.readline()) != b"\r\n":
            size = int(line[15:]) if line.lower().startswith(b"content-length:") else size
        self.file.read(size)
        return status


def member(number, groups):
    return (
        f"/v1/groups/g{number % groups}/members/m{number}",
        {"addr": f"10.1.{number >> 16}.{number >> 8 & 255}:{1000 + (number & 255)}", "instance": 1, "ttl": 600},
    )


def write_all(host, registry, writes, connections=64):
    """Sends (method, path, body) with that many requests in flight. Returns how often each status came."""
    clients = [Client(host, registry.ip, registry.port) for _ in range(connections)]
    statuses = collections.Counter()
    for start in range(0, len(writes), connections):
        batch = list(zip(clients, writes[start : start + connections]))
        for client, write in batch:
            client.send(*write)
        statuses.update(client.status() for client, _ in batch)
    return statuses


def digests(registries):
    return {registry.get("/v1/groups").get("digest") for registry in registries}


def start(cluster):
    registries = cluster.registries(3, "-allow-leases", "-workers", "1", hosts=True)
    for registry in registries:
        until(lambda: registry.info()["registries_connected"] == 3, "all streams are open")
    return registries


def report(text):
    print(f"\nRESULT {text}")


def test_from_the_kill_of_a_holder_to_a_watcher_on_another_registry(cluster):
    first, second, _ = start(cluster)
    host = cluster.host()
    first.request("PUT", "/v1/groups/web/members/other", {"addr": "10.1.0.1:80", "ttl": 600})
    watch = Client(host, second.ip, second.port)
    watch.send("GET", "/v1/groups/web", headers="Accept: text/event-stream\r\n")
    times_ms = []
    for number in range(21):
        holder = cluster.leased_service([first], "web", f"m{number}", f"{host.ip}:8080", host=host)
        second.await_state("web", f"m{number}", "alive")
        time.sleep(0.2)  # until it has seen the reply
        began = time.monotonic()
        holder.popen.kill()
        next(line for line in watch.file if f'"m{number}"'.encode() in line and b'"crashed"' in line)
        times_ms.append(1000 * (time.monotonic() - began))
    report(f"kill -9 to watcher: median {statistics.median(times_ms):.1f} ms, worst {max(times_ms):.1f} ms")
    assert statistics.median(times_ms) <= 20


def test_100000_leases_fail_over(cluster):
    registries = start(cluster)
    host = cluster.host()
    writes = [("PUT", *member(number, 1000)) for number in range(100000)]
    began = time.monotonic()
    for index, registry in enumerate(registries):
        statuses = write_all(host, registry, writes[index::3])
        report(f"registration at {registry.id}: {dict(statuses)}, {time.monotonic() - began:.1f} s")
        assert set(statuses) <= {200, 202}
    until(lambda: len(digests(registries)) == 1, "all agree")

    def versions():
        return [
            {
                group["name"]: (group["version"], group["digest"])
                for group in registry.get("/v1/groups")["groups"]
                if group["name"] != "registry-group"
            }
            for registry in registries[1:]
        ]

    # Short leases, so that those of the dead registry lapse during the test.
    renewals = [(method, path, body | {"ttl": 30}) for method, path, body in writes[0::3]]
    write_all(host, registries[0], renewals)
    write_all(host, registries[0], renewals)
    before = versions()
    registries[0].kill()
    killed, statuses = time.monotonic(), collections.Counter()
    while time.monotonic() < killed + 40:
        began = time.monotonic()
        statuses += write_all(host, registries[1], renewals)
        report(f"renewals after the kill: {dict(statuses)}, a round in {time.monotonic() - began:.1f} s")
        time.sleep(5)
    changed = sum(old[name] != new.get(name) for old, new in zip(before, versions()) for name in old)
    report(f"groups that changed: {changed}; resident {[resident_kib(r) >> 10 for r in registries[1:]]} MiB")
    assert set(statuses) == {200} and changed == 0


def test_agreement_after_3000_writes_with_loss(cluster):
    registries = start(cluster)
    host = cluster.host()
    for registry in registries:
        others = ", ".join(other.ip for other in registries if other is not registry)
        registry.host.filter(f"ip saddr {{ {others} }} numgen random mod 100 == 0 drop")
    times_s = []
    for turn in range(5):
        writes = [("PUT", *member(3000 * turn + number, 100)) for number in range(3000)]
        statuses = sum(
            (write_all(host, registry, writes[index::3], 16) for index, registry in enumerate(registries)),
            collections.Counter(),
        )
        began = time.monotonic()
        until(lambda: len(digests(registries)) == 1, "all agree")
        times_s.append(time.monotonic() - began)
        assert sum(len(registries[0].members(f"g{group}")) for group in range(100)) == 3000 * (turn + 1)
    report(f"agreement after 3000 writes, 1 % loss: worst {max(times_s):.3f} s of 5; last round {dict(statuses)}")
    assert max(times_s) <= 1


def resident_kib(process):
    return int(re.search(r"VmRSS:\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text())[1])


def sent_bytes(hosts):
    """With Ethernet, IP and TCP headers."""
    return sum(
        int(re.search(r"eth0:(.*)", Path(f"/proc/{host.pid}/net/dev").read_text())[1].split()[8]) for host in hosts
    )


def test_idle_traffic_and_the_memory_of_a_gossiping_service(cluster):
    registries = start(cluster)
    hosts = [cluster.host() for _ in range(20)]
    services = [
        registries[0].service("web", f"s{index}", f"{host.ip}:80", host=host) for index, host in enumerate(hosts)
    ]
    time.sleep(35)
    before_kib = statistics.median(map(resident_kib, services))
    client = cluster.host()
    writes = [("PUT", *member(number, 100)) for number in range(10000)]
    for index, registry in enumerate(registries):
        write_all(client, registry, writes[index::3])
    time.sleep(5)
    everyone = hosts + [registry.host for registry in registries]
    began, before = time.monotonic(), sent_bytes(everyone)
    time.sleep(60)
    rate = (sent_bytes(everyone) - before) / (time.monotonic() - began) / 1000
    after_kib = statistics.median(map(resident_kib, services))
    report(f"idle traffic of the entire cluster: {rate:.1f} KB/s; a service has {before_kib} KiB, then {after_kib} KiB")
    assert rate <= 20 and after_kib <= 1.05 * before_kib


def http2_frame(kind, flags, stream, payload):
    return struct.pack(">I", len(payload))[1:] + struct.pack(">BBI", kind, flags, stream) + payload


def test_cpu_of_the_renewals_of_10_000_members(cluster):
    """At the default TTL they renew 1000 times a second. Each renewal wakes a registry on its own."""
    registries = start(cluster)
    host = cluster.host()
    writes = [("PUT", *member(number, 100)) for number in range(10_000)]
    clients = [Client(host, registry.ip, registry.port) for registry in registries]
    for index, registry in enumerate(registries):
        assert set(write_all(host, registry, writes[index::3])) == {200}
    until(lambda: len(digests(registries)) == 1, "the registries agree")

    def cpu_s():
        return (
            sum(
                int(path.read_text().split()[0])
                for registry in registries
                for path in Path(f"/proc/{registry.pid}/task").glob("*/schedstat")
            )
            / 1e9
        )

    before, began = cpu_s(), time.monotonic()
    for number, write in enumerate(writes):
        time.sleep(max(0, began + number / 1000 - time.monotonic()))
        clients[number % 3].send(*write)
        assert clients[number % 3].status() == 200
    report(f"CPU of all registries per renewal: {(cpu_s() - before) / len(writes) * 1e6:.0f} us")


def etcd_renewer(host, ip):
    """A function that renews a lease on a LeaseKeepAlive stream, etcd's fastest way, without a gRPC library's cost."""
    client = Client(host, ip, 2379)
    fields = {
        ":method": "POST",
        ":scheme": "http",
        ":path": "/etcdserverpb.Lease/LeaseKeepAlive",
        ":authority": "etcd",
        "content-type": "application/grpc",
        "te": "trailers",
    }
    block = b"".join(
        bytes([0, len(name)]) + name.encode() + bytes([len(value)]) + value.encode() for name, value in fields.items()
    )
    client.socket.sendall(
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
        + http2_frame(4, 0, 0, struct.pack(">HI", 4, 1 << 30))
        + http2_frame(8, 0, 0, struct.pack(">I", 1 << 30))
        + http2_frame(1, 4, 1, block)
    )
    request = http2_frame(0, 0, 1, b"\0\0\0\0\2\x08\7")  # lease 7

    def renew():
        client.socket.sendall(request)
        while True:
            head = client.file.read(9)
            payload = client.file.read(int.from_bytes(head[:3], "big"))
            if head[3] == 0:
                assert payload.endswith(b"\x10\7\x18\xd8\4"), payload  # lease 7 has 600 s
                return
            if head[3] in (4, 6) and not head[4]:  # SETTINGS and PING want an acknowledgement
                client.socket.sendall(http2_frame(head[3], 1, 0, payload if head[3] == 6 else b""))

    return renew


def test_renewals_of_one_client_beside_etcd(cluster):
    need("etcd", "etcdctl")
    registries = start(cluster)
    host = cluster.host()
    peers = ",".join(f"{registry.id}=http://{registry.ip}:2380" for registry in registries)
    for registry in registries:
        urls = (
            f"--{name}-urls=http://{registry.ip}:{port}"
            for name, port in (
                ("listen-peer", 2380),
                ("initial-advertise-peer", 2380),
                ("listen-client", 2379),
                ("advertise-client", 2379),
            )
        )
        cluster.start(
            "etcd",
            f"--name={registry.id}",
            f"--data-dir={cluster.dir / registry.id}",
            *urls,
            f"--initial-cluster={peers}",
            host=registry.host,
        )
    ips = [registry.ip for registry in registries]

    def leader():
        lines = host.run(
            "etcdctl", "--endpoints", ",".join(f"{ip}:2379" for ip in ips), "endpoint", "status", code=None
        )
        return next((line.split(":")[0] for line in lines.stdout.splitlines() if ", true," in line), None)

    ip = until(leader, "etcd has a leader")
    grant = Client(host, ip, 2379)
    grant.send("POST", "/v3/lease/grant", {"ID": 7, "TTL": 600})
    assert grant.status() == 200
    client = Client(host, registries[0].ip, registries[0].port)

    def renew():
        client.send("PUT", *member(1, 1))
        assert client.status() == 200

    def rate(function):
        began = time.monotonic()
        for _ in range(2000):
            function()
        return 2000 / (time.monotonic() - began)

    renew_at_etcd = etcd_renewer(host, ip)
    rounds = [(rate(renew), rate(renew_at_etcd)) for _ in range(15)]
    ratio = statistics.median(ours / theirs for ours, theirs in rounds)
    ours, theirs = map(statistics.median, zip(*rounds))
    report(f"renewals per second: {ours:.0f} by HTTP, etcd's leader {theirs:.0f} on a stream; ratio {ratio:.2f}")
    assert ratio >= 1
