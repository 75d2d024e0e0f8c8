# SPDX-License-Identifier: MIT
"""Churn with every source and feature: the memory, descriptors and CPU time of registries and clients must level off.

There are two secured clusters, because leases are either embedded or in etcd. Both read a real Kubernetes API server.
Members and groups get new names all the time, as they do in deployments. One registry of each cluster has the allocator
of Debian 13. The samples are written to samples.tsv in the test's directory. Before a release, run it with
`-s --soak seconds=7200`.
"""

import collections
import contextlib
import http.client
import itertools
import json
import os
import random
import re
import shutil
import signal
import socket
import statistics
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from control_plane import PODS, ControlPlane
from harness import need, until
from harness.drivers import Driver, driver_command
from harness.memory import debian_13_allocator

pytestmark = [pytest.mark.soak, pytest.mark.unsanitized, pytest.mark.both_engines]

PLACEMENTS = "v2", "crc32", "nginx", "ketama", "ring_hash", "haproxy"
RETENTION = "tombstone-timeout=2m,reconnect-timeout=2m"  # by default, departed members accumulate for a day
LOOKUPS = (
    "/v1/match/{group}/{key}",
    "/v1/match/{group}/hot?spread=true&zone=a",
    "/v1/match/{group}/{key}?next_owner=true",
    "/v1/match/{group}/{key}?without=c",
    "/v1/owners/{group}/{key}?across=zones",
    "/v1/explain/{group}/{key}",
    "/v1/route/{group}?cookie=room&missing=any",
    "/v1/groups/{group}",
    "/v1/groups/{group}/history",
    "/v1/groups/{group}/hot",
    "/v1/sd/traefik?group={group}",
    "/match?group={group}&key={key}",
)

Sample = collections.namedtuple("Sample", "time rounds memory_kib descriptors cpu_s")


class Site:
    """Three registries on one host, and their clients. The first registry restarts; the processes in `measured` do not."""

    def __init__(self, cluster, name, options, drivers, seed, etcd=None):
        self.cluster, self.name, self.etcd, self.random = cluster, name, etcd, random.Random(seed)
        self.host, self.secure = cluster.host(), cluster.secure(name=name)
        self.secure.add("dns", "read:*")
        self.registries = []
        for number in range(3):
            self.registries.append(
                cluster.registry(
                    *options,
                    *self.secure.options,
                    "-data-dir",
                    cluster.dir / f"{name}-{number}",
                    "-dns",
                    f"127.0.0.{number + 1}:53",
                    "-hot-key-text",
                    "-gossip-option",
                    RETENTION,
                    name=f"{name}-{number}",
                    host=self.host,
                    join=self.registries[0] if self.registries else None,
                    env=debian_13_allocator() if number == 2 else None,
                )
            )
        self.seeds = ",".join(registry.addr for registry in self.registries)
        self.addr = self.registries[1].addr  # for members without a server, so that their checks pass
        self.ports = itertools.count(10000)
        self.rounds, self.counts, self.services, self.stopping = 0, collections.Counter(), [], []
        self.registries[0].write("PUT", "/v1/groups/web/members/first", {"addr": self.addr})
        self.drivers = {
            library: self.start(*command, self.seeds, "web", name=library, kind=Driver)
            for library, command in drivers.items()
        }
        for library, driver in self.drivers.items():
            driver.do("watch")
            driver.do("register", library, self.addr, 10, 2, 0)
            driver.reaches("joined", "state")
            driver.do("track", library)
        self.measured = {
            "registry 1": self.registries[1],
            "registry 2 with mimalloc 3": self.registries[2],
            **self.drivers,
            "run by gossip": self.run_service("steady", "gossip"),
            "run by lease": self.run_service("steady", "lease"),
            "watch": self.start(cluster.build.regfast, "-s", self.seeds, "watch", "pods.default"),
        }
        self.samples = collections.defaultdict(list)

    def start(self, *command, **options):
        return self.cluster.start(*command, host=self.host, env=self.secure.variables(), **options)

    def run_service(self, name, way):
        port = next(self.ports)
        options = (
            ("-lease",) if way == "lease" else ("-keyring-file", self.secure.keyring, "-bind", f"{self.host.ip}:0")
        )
        return self.start(
            self.cluster.build.regfast,
            "-s",
            self.seeds,
            "run",
            "-group",
            way,
            "-id",
            f"{way}-{name}",
            "-port",
            port,
            "-slow-start",
            "10s",
            *options,
            "--",
            "busybox",
            "httpd",
            "-f",
            "-p",
            port,
        )

    def request(self, method, path, body=None):
        self.connection.request(method, path, body and json.dumps(body), self.secure.header())
        response = self.connection.getresponse()
        text = response.read()
        assert response.status in (200, 202, 404, 409, 503), (path, text)
        self.counts[method, response.status == 200] += 1

    # ---- The steps of a round ----

    def fill_history(self):
        """The history grows until it has 10 MiB, which the other steps need hours to reach. Long names fill it early."""
        for number in range(30 if self.rounds <= 300 else 0):
            name = f"{self.rounds}-{number}".ljust(250, "x")
            self.request(
                "PUT",
                f"/v1/groups/{self.rounds // 5:x<250}/members/{name}",
                {"addr": self.addr, "ttl": 5, "meta": {"zone": name}},
            )

    def replace_leases(self):
        """Of every three members, one is deleted, one expires, and one loses its connection. Every fourth fails its check."""
        batch = self.rounds // 30
        for group, placement in ("web", "v2"), (f"job-{batch}", PLACEMENTS[batch % len(PLACEMENTS)]):
            path = f"/v1/groups/{group}/members/{group}-"
            self.request(
                "PUT",
                f"{path}{self.rounds}",
                {
                    "addr": self.addr if self.rounds % 4 else f"{self.host.ip}:1",
                    "ttl": 10,
                    "instance": 1,
                    "check": "tcp",
                    "hold": self.rounds % 3 == 1,
                    "placement": placement,
                    "hash_key": f"host-{self.rounds}:80",
                    "sequence": 1,
                    "meta": {"zone": self.random.choice("ab")},
                },
            )
            if self.rounds % 3 == 0:
                self.request("DELETE", f"{path}{self.rounds - 3}?instance=1")

    def replace_etcd_keys(self):
        if self.etcd:
            for prefix in "regfast/members/direct", "services/imported":
                self.etcd.put_all(
                    {f"{prefix}/key-{self.rounds}": {"Addr": self.addr}, f"{prefix}/key-{self.rounds - 5}": None}
                )

    def look_up(self):
        groups = ["web", "gossip", "lease", "pods.default", f"job-{self.rounds // 30}"] + ["direct", "imported"] * bool(
            self.etcd
        )
        for path in LOOKUPS:
            self.request("GET", path.format(group=self.random.choice(groups), key=self.rounds))
        with self.host.socket(kind=socket.SOCK_DGRAM) as dns:
            dns.settimeout(60)
            dns.sendto(
                b"id\0\0\0\1" + bytes(6) + b"\3web\7regfast\0\0\1\0\1", (f"127.0.0.{self.random.randint(1, 3)}", 53)
            )
            self.counts["DNS", dns.recv(512)[3] == 0] += 1

    def use_libraries(self):
        key = self.random.randbytes(8)
        for library, driver in self.drivers.items():
            for command in (
                ("remote", 2, key),
                ("local", 2, key),
                ("across", "local", 2, key),
                ("owns", library, key),
                ("moves",),
                ("choose", "local", 1, "a", b"hot"),
                ("choose", "remote", 1, "", b"hot"),
            ):
                self.counts[library, not driver.ask(*command).startswith("error")] += 1

    def abandon_stream(self):
        self.connection.request("GET", "/v1/groups/web", headers=self.secure.header() | {"Accept": "text/event-stream"})
        self.connection.getresponse().close()

    def replace_services(self):
        self.stopping = [
            service for service in self.stopping if service.running()
        ] + self.services  # this reaps the others
        for service in self.services:
            self.counts["service", service.running()] += 1
            service.send_signal(self.random.choice((signal.SIGTERM, signal.SIGKILL)))
        self.services = [self.run_service(self.rounds, way) for way in ("gossip", "lease")]

    def hand_over(self):
        library, driver = list(self.drivers.items())[self.rounds // 20 % len(self.drivers)]
        self.counts["handover", driver.ask("leave") == ""] += 1
        driver.do("register", library, self.addr, 10, 2, 0)

    def operate(self):
        method, body = ("PUT", {"force": True}) if self.rounds % 40 else ("DELETE", None)
        self.request(method, "/v1/groups/web/members/c/drain", body)
        self.request("GET", "/metrics?shares=true")
        self.registries[1].regfast("doctor", "-wait", "0", code=None)
        reply = self.host.run(
            "curl",
            "-si",
            "--http2",
            "--cacert",
            self.secure.ca,
            "--connect-to",
            f"::{self.addr}",
            "--oauth2-bearer",
            self.secure.token(),
            "-H",
            "content-type: application/grpc",
            "--data-binary",
            "@-",
            "https://registry-group.regfast/regfast.v1.Registry/Members",
            input="\0\0\0\0\5\n\3web",
        )
        self.counts["gRPC", "grpc-status: 0" in reply.stdout] += 1

    def disturb_registries(self):
        self.secure.run("renew")
        for registry in self.registries:
            registry.send_signal(signal.SIGHUP)
        with self.random.choice(self.registries).paused():
            time.sleep(3)
        self.random.choice((self.registries[0].stop, self.registries[0].kill))()
        self.registries[0] = self.registries[0].again()

    def sample(self):
        for name, process in self.measured.items():
            assert process.running(), process.log()
            proc = Path(f"/proc/{process.pid}")
            memory = sum(map(int, re.findall(r"(?:RssAnon|VmSwap):\s*(\d+)", (proc / "status").read_text())))
            ticks = sum(map(int, (proc / "stat").read_text().rpartition(")")[2].split()[11:13]))
            sample = Sample(
                round(time.monotonic() - self.began),
                self.rounds,
                memory,
                len(os.listdir(proc / "fd")),
                ticks / os.sysconf("SC_CLK_TCK"),
            )
            self.samples[f"{self.name}: {name}"].append(sample)
            with (self.cluster.dir / "samples.tsv").open("a") as file:
                print(self.name, name, *sample, sep="\t", file=file)

    def churn(self, ended):
        """Runs about one round per second, each on a new connection."""
        periods = {
            self.fill_history: 1,
            self.replace_leases: 1,
            self.replace_etcd_keys: 1,
            self.look_up: 1,
            self.use_libraries: 1,
            self.sample: 10,
            self.operate: 20,
            self.replace_services: 20,
            self.hand_over: 20,
            self.abandon_stream: 1,
            self.disturb_registries: 60,
        }
        self.began = time.monotonic()
        while not ended.is_set():
            now = time.monotonic()
            self.rounds += 1
            with contextlib.closing(http.client.HTTPConnection(self.addr)) as self.connection:
                self.connection.sock = self.random.choice(self.registries).connect()
                self.connection.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                for step, period in periods.items():
                    if self.rounds % period == 0:
                        step()
            time.sleep(max(0, now + 1 - time.monotonic()))


def levels(samples):
    """The median memory and descriptors, and the milliseconds of CPU time per round."""
    first, last = samples[0], samples[-1]
    return (
        statistics.median(sample.memory_kib for sample in samples),
        statistics.median(sample.descriptors for sample in samples),
        1000 * (last.cpu_s - first.cpu_s) / (last.rounds - first.rounds),
    )


def is_flat(name, samples, seconds):
    """Compares the first and the last third of the run's second half. CPU time varies with the host's other load."""
    early = levels([sample for sample in samples if 3 / 6 <= sample.time / seconds <= 4 / 6])
    late = levels([sample for sample in samples if 5 / 6 <= sample.time / seconds])
    print(
        "{:36} {:6.0f} -> {:6.0f} KiB  {:3.0f} -> {:3.0f} descriptors  {:5.1f} -> {:5.1f} ms of CPU".format(
            name, *itertools.chain(*zip(early, late))
        )
    )
    return late[0] <= early[0] * 1.05 + 256 and late[1] <= early[1] + 8 and late[2] <= early[2] * 1.3 + 0.5


@pytest.mark.timeout(0)
def test_resources_level_off(cluster, regfast, settings):
    need("busybox", "curl")
    soak = settings(seconds=3600)
    drivers = {library: driver_command(cluster.build, library, race=False) for library in ("c", "python", "go")}
    plane, etcd = ControlPlane(cluster), cluster.etcd(1, "--auto-compaction-retention", "5m", hosts=True)
    plane.start_kubelet()
    plane.create_group("pods", 10)
    (cluster.dir / "token").write_text("test-token")
    ca = shutil.copy(plane.ca, cluster.dir)  # or the harness would expect the registries' certificates from this CA
    kubernetes = "-kubernetes", plane.url, "-kubernetes-ca-file", ca, "-kubernetes-token-file", cluster.dir / "token"
    sites = [
        Site(cluster, "embedded", kubernetes, drivers, soak.seed),
        Site(
            cluster,
            "etcd",
            (*kubernetes, "-etcd", etcd.urls, "-etcd-import", "grpc:services"),
            drivers,
            soak.seed,
            etcd,
        ),
    ]
    ended, deadline = threading.Event(), time.monotonic() + soak.seconds
    with ThreadPoolExecutor() as pool, contextlib.ExitStack() as at_end:
        at_end.callback(ended.set)
        runs = [pool.submit(site.churn, ended) for site in sites]
        while time.monotonic() < deadline and not any(run.done() for run in runs):
            pod = random.choice(until(lambda: plane.call("GET", PODS)["items"]))
            plane.call("DELETE", f"{PODS}/{pod['metadata']['name']}", allowed=(404,))
            time.sleep(5)
    for run in runs:
        run.result()

    growing = [
        name for site in sites for name, samples in site.samples.items() if not is_flat(name, samples, soak.seconds)
    ]
    for site in sites:
        totals = {kind: (site.counts[kind, True], site.counts[kind, False]) for kind, _ in site.counts}
        print(f"{site.name}: {site.rounds} rounds; successes and failures: {totals}")
        assert all(successes > 4 * failures for successes, failures in totals.values()), (
            "the features were not exercised"
        )
    assert not growing
