# SPDX-License-Identifier: MIT
"""Churn with every source and feature: the memory, descriptors and CPU time of registries and clients must level off.

All clusters are secured, and read a real Kubernetes API server. Members and groups get new names all the time, as they
do in deployments. The samples are written to samples.tsv in the test's directory.

With epoll there are two clusters, because leases are either embedded or in etcd. With io_uring there is one BusySite, to
which everything happens together. `--soak` takes these settings, of which the last two apply only to that site:

    seconds=3600  Ten minutes suffice for all checks but the one for growth. Before a release, use 7200.
    previous=1    Runs the registries of an earlier commit, which must fail on readiness and on memory.
    table_ms=0    Does not delay tables. That commit then fails on memory, but stays ready if it gets enough CPU time.
    mimalloc3=0   Uses the system's allocator. That commit then fails on readiness, but its memory stays below the sum.
"""

import collections
import contextlib
import copy
import functools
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

import fleet
import pytest
from control_plane import PODS, ControlPlane
from harness import backlog, need, until
from harness.drivers import Driver, driver_command
from harness.host_faults import SLOW_TABLE, HostFaults
from harness.memory import container_limit_mib, debian_13_allocator, peak_mib
from harness.prometheus import Prometheus
from harness.releases import release_tree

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
    """Three registries on one host, and their clients. The first registry restarts; the processes in `measured` do not.

    `failures` has a list of messages for each kind of failure.
    """

    def __init__(self, cluster, name, options, drivers, seed, etcd=None):
        self.cluster, self.name, self.etcd, self.random = cluster, name, etcd, random.Random(seed)
        self.host, self.secure = cluster.host(), cluster.secure(name=name)
        self.secure.add("dns", "read:*")
        self.failures, self.began = collections.defaultdict(list), time.monotonic()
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
                    env=self.environment(number),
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
            **self.steady_registries(),
            **self.drivers,
            "run by gossip": self.run_service("steady", "gossip"),
            "run by lease": self.run_service("steady", "lease"),
            "watch": self.start(cluster.build.regfast, "-s", self.seeds, "watch", "pods.default"),
        }
        self.samples = collections.defaultdict(list)

    def environment(self, number):
        return debian_13_allocator() if number == 2 else None

    def steady_registries(self):
        return {"registry 1": self.registries[1], "registry 2 with mimalloc 3": self.registries[2]}

    def activities(self):
        """The functions that each run on a thread, until the event that they get is set."""
        return [self.churn]

    def fail(self, kind, message):
        """Records a failure. The run continues, so that one kind cannot hide another."""
        self.failures[kind].append(f"{self.name}, after {time.monotonic() - self.began:.0f} s: {message}")
        if len(self.failures[kind]) == 1:
            print(f"FAILURE of {kind}: {self.failures[kind][0]}")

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
                    **({"weight": 1000} if placement == "crc32" else {}),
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

    def renew_certificate(self):
        self.secure.run("renew")
        for registry in self.registries:
            registry.send_signal(signal.SIGHUP)

    def disturb_registries(self):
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
            self.replace_etcd_keys: 1,
            self.look_up: 1,
            self.use_libraries: 1,
            self.sample: 10,
            self.operate: 20,
            self.replace_services: 20,
            self.hand_over: 20,
            # These follow the steps that can be slow, because a registry closes a connection one TTL after its last PUT.
            self.fill_history: 1,
            self.replace_leases: 1,
            self.abandon_stream: 1,
            self.renew_certificate: 60,
            self.disturb_registries: 60,
        }
        self.began = time.monotonic()
        while not ended.is_set():
            now = time.monotonic()
            self.rounds += 1
            with contextlib.closing(connect(self.random.choice(self.registries))) as self.connection:
                for step, period in periods.items():
                    if self.rounds % period == 0:
                        step()
            time.sleep(max(0, now + 1 - time.monotonic()))

    def judge(self, seconds):
        """The checks at the end of the run."""
        for name, samples in self.samples.items():
            if not is_flat(name, samples, seconds):
                self.fail("growth", name)
        totals = {kind: (self.counts[kind, True], self.counts[kind, False]) for kind, _ in self.counts}
        print(f"{self.name}: {self.rounds} rounds; successes and failures: {totals}")
        for kind, (successes, failures) in totals.items():
            if successes <= 4 * failures:
                self.fail("features", f"{kind} has {successes} successes and {failures} failures")


class BusySite(Site):
    """Adds a fleet and Prometheus. All registries have Debian 13's allocator, and wait as they do on Debian's kernels.

    Registry 1 is never restarted or paused. A registry is judged all the time, except from its restart or pause until it
    is current again. The limits for rings and buffers are so low that the manual's sum is at most twice the peak.
    """

    WORKERS, RING_MIB, BUFFER_MIB = 2, 44, 16
    UNCHANGED_GROUPS = {"unchanged-v2": "v2", "unchanged-crc32": "crc32"}

    def __init__(self, cluster, options, drivers, soak):
        self.soak, self.faults = soak, HostFaults(cluster)
        limits = "-max-ring-memory", f"{self.RING_MIB}MiB", "-max-buffer-memory", f"{self.BUFFER_MIB}MiB"
        super().__init__(cluster, "busy", (*options, *limits, "-workers", self.WORKERS), drivers, soak.seed)
        quotas = f" monitor members={2 * fleet.SIZE} points=100000000"
        self.secure.tokens.write_text(self.secure.tokens.read_text().replace(" monitor", quotas))
        for registry in self.registries:
            assert "reloaded" in registry.reload()
        self.await_current(*self.registries)

        self.judged, self.judged_lock = {}, threading.Lock()  # the connection to each judged registry
        self.fleet = fleet.Fleet(lambda: self.random.choice(self.registries), soak.seed)
        self.renew_unchanged_groups()
        with contextlib.closing(connect(self.registries[1])) as connection:
            self.owners = {
                group: until(lambda: self.current_owners(connection, group)) for group in self.UNCHANGED_GROUPS
            }
        self.most, self.peaks = collections.Counter(), {}
        for registry in self.registries:
            self.begin_judging(registry)
        addrs = [registry.addr for registry in self.registries]
        self.prometheus = Prometheus(cluster, addrs, self.secure, seconds=15, host=self.host, discovers=True)

    def environment(self, number):
        libraries = [self.faults.env["LD_PRELOAD"], self.cluster.build.dir / "tests/libold_uring.so"]
        if self.soak.mimalloc3:
            libraries.append(debian_13_allocator()["LD_PRELOAD"])  # last, because the first library wraps malloc
        return self.faults.env | {"LD_PRELOAD": ":".join(map(str, libraries))}

    def steady_registries(self):
        return {"registry 1": self.registries[1]}

    def activities(self):
        periods = {
            self.check_service: 0.25,
            self.check_memory: 5,
            self.read_large_group: 1,
            self.renew_unchanged_groups: 60,
            # A deployment in crc32 waits behind the tables of a lost rack, while the one in v2 continues.
            functools.partial(self.fleet.deploy, "v2", 20): 1,
            functools.partial(self.fleet.deploy, "crc32", 10): 1,
        }
        return [self.churn, self.lose_racks, *(functools.partial(repeat, *step) for step in periods.items())]

    # ---- The load ----

    def fill_history(self):
        """The fleet fills it."""

    def renew_unchanged_groups(self):
        """They have the fleet's TTL, because all leases of a stopped registry are kept for the longest of their TTLs."""
        for group, placement in self.UNCHANGED_GROUPS.items():
            self.fleet.write([backlog.register(group, name, 1000, placement, ttl_s=fleet.TTL_S) for name in "abcde"])

    def read_large_group(self):
        with self.judged_lock:
            registry = self.random.choice(list(self.judged))
        with contextlib.suppress(OSError, http.client.HTTPException):  # its restart may have begun since
            reply = registry.request("GET", f"/v1/groups/{self.random.choice(fleet.LARGE_GROUPS)}")
            self.counts["large list", len(reply.body) > 1 << 20] += 1

    def lose_racks(self, ended):
        """The racks take turns, so each member is replaced before its lease expires.

        An idle host rebuilds the tables that fit the low limit too quickly. So each one is delayed, to give the backlog
        of a larger fleet on any host. Each period has one loss, so that the number of tombstones is steady. Its moment
        is random, so that losses and restarts overlap in many ways.
        """
        began = time.monotonic()
        for period in itertools.count():
            due = began + (period + self.random.uniform(0.4, 1)) * fleet.LOSS_PERIOD_S
            if ended.wait(due - time.monotonic()):
                return
            with self.faults.inject(SLOW_TABLE, self.soak.table_ms, "rf-reconciler"):
                slots = self.fleet.lose(period % fleet.RACKS)
            self.fleet.start(slots)

    def disturb_registries(self):
        self.await_current(*self.registries)
        number = self.random.choice((0, 2))
        registry = self.registries[number]
        self.check_memory()  # a restart forgets the peak
        with self.judged_lock:
            self.judged.pop(registry).close()
        disturbance = ("kill", "pause", "stop")[self.rounds // 60 % 3]
        if disturbance == "pause":
            with registry.paused():
                time.sleep(5)
        else:
            getattr(registry, disturbance)()
            self.registries[number] = registry.again(env=self.environment(number))
        self.begin_judging(self.registries[number])
        self.counts[disturbance, True] += 1

    # ---- The checks ----

    def await_current(self, *registries):
        until(
            lambda: all(registry.request("GET", "/readyz?require=current").status == 200 for registry in registries),
            "the registries are ready and current",
        )

    def begin_judging(self, registry):
        assert not self.soak.mimalloc3 or "trixie/libmimalloc.so.3" in Path(f"/proc/{registry.pid}/maps").read_text()
        assert self.soak.previous or "without deferred task work" in registry.info()["engine_reason"]
        self.await_current(registry)
        with self.judged_lock:
            self.judged[registry] = connect(registry)
        backlog.build_tables(registry, fleet.GROUPS_WITH_TABLES)

    def current_owners(self, connection, group):
        """The owners of some keys, or None if the group is not current."""
        keys = json.dumps({"keys": [f"key-{number}" for number in range(50)]})
        connection.request("POST", f"/v1/match/{group}", keys, self.secure.header())
        reply = connection.getresponse()
        body = reply.read()
        if reply.status != 200 or reply.getheader("regfast-stale"):
            return None
        return [owner["id"] for owner in json.loads(body)["owners"]]

    def check_service(self):
        with self.judged_lock:
            for registry, connection in self.judged.items():
                connection.request("GET", "/readyz")
                reply = connection.getresponse()
                reason = reply.read().decode().strip()
                if reply.status != 200:
                    self.fail("readiness", f"{registry.id}: {reason}")
                for group, expected in self.owners.items():
                    owners = self.current_owners(connection, group)
                    if owners is None:
                        self.fail("currency", f"{registry.id}: {group} is not current")
                    elif owners != expected:
                        self.fail("owners", f"{registry.id}: {group} has the owners {owners} instead of {expected}")

    def memory_limit_mib(self):
        """The manual's sum, for the most members, deregistrations, groups and connections that a registry has had."""
        return container_limit_mib(
            workers=self.WORKERS,
            members=self.most["members"],
            deregistrations=self.most["deregistrations"],
            groups=self.most["groups"],
            connections=self.most["connections_open"],
            ring_mib=self.RING_MIB,
            buffer_mib=self.BUFFER_MIB,
        )

    def check_memory(self):
        with self.judged_lock:
            self.most["deregistrations"] = max(self.most["deregistrations"], self.fleet.tombstones())
            for registry, connection in self.judged.items():
                peak = peak_mib(registry)
                self.peaks[registry.id] = max(peak, self.peaks.get(registry.id, 0))
                connection.request("GET", "/metrics", headers=self.secure.header())
                metrics = connection.getresponse().read().decode()
                for name, count in re.findall(r"(?m)^regfast_(members|groups|connections_open) (\d+)", metrics):
                    self.most[name] = max(self.most[name], int(count))
                if peak > (limit := self.memory_limit_mib()):
                    self.fail("memory", f"{registry.id}: the peak is {peak:.0f} MiB, and the sum {limit:.0f} MiB")

    def judge(self, seconds):
        self.check_memory()
        limit, peaks = self.memory_limit_mib(), {name: round(peak) for name, peak in self.peaks.items()}
        print(f"peaks in MiB: {peaks}; the manual's sum: {limit:.0f} MiB for {dict(self.most)}")
        if limit > 2 * max(self.peaks.values()):
            self.fail("features", "the sum is over twice the peak, so it would hide a leak; lower the limits")
        if not self.soak.previous and self.soak.table_ms and "group_overdue" not in self.registries[1].log():
            self.fail("features", "no lost rack has caused a backlog of 5 s")

        def total(series):
            return int(self.prometheus.query(f"sum(last_over_time({series}[5m]))")[0]["value"][1])

        failed = total("prometheus_sd_http_failures_total")
        self.counts["discovery", False] = failed
        self.counts["discovery", True] = total("prometheus_sd_refresh_duration_seconds_count") - failed
        for registry in self.registries:
            targets = total(f'prometheus_sd_discovered_targets{{config="{registry.addr}"}}')
            if targets < 0.8 * fleet.SIZE:  # a rack may be missing
                self.fail("features", f"Prometheus has {targets} targets from {registry.id}")
        super().judge(seconds)


def connect(registry):
    connection = http.client.HTTPConnection(registry.addr)
    connection.sock = registry.connect()
    connection.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return connection


def repeat(step, seconds, ended):
    while not ended.wait(seconds):
        step()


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
    first = [sample for sample in samples if 3 / 6 <= sample.time / seconds <= 4 / 6]
    last = [sample for sample in samples if 5 / 6 <= sample.time / seconds]
    if min(len(first), len(last)) < 2:
        print(f"{name}: the run is too short to show that it levels off")
        return False
    early, late = levels(first), levels(last)
    print(
        "{:36} {:6.0f} -> {:6.0f} KiB  {:3.0f} -> {:3.0f} descriptors  {:5.1f} -> {:5.1f} ms of CPU".format(
            name, *itertools.chain(*zip(early, late))
        )
    )
    return late[0] <= early[0] * 1.05 + 256 and late[1] <= early[1] + 8 and late[2] <= early[2] * 1.3 + 0.5


@pytest.mark.timeout(0)
def test_resources_level_off(cluster, regfast, settings):
    need("busybox", "curl")
    soak = settings(seconds=3600, previous=0, table_ms=80, mimalloc3=1)
    if soak.previous:
        cluster.build = copy.copy(cluster.build)
        cluster.build.registry = release_tree("af769567", "bin/registry") / "build/release/bin/registry"
    drivers = {library: driver_command(cluster.build, library, race=False) for library in ("c", "python", "go")}
    plane = ControlPlane(cluster)
    plane.start_kubelet()
    plane.create_group("pods", 10)
    (cluster.dir / "token").write_text("test-token")
    ca = shutil.copy(plane.ca, cluster.dir)  # or the harness would expect the registries' certificates from this CA
    kubernetes = "-kubernetes", plane.url, "-kubernetes-ca-file", ca, "-kubernetes-token-file", cluster.dir / "token"
    if cluster.engine == "uring":
        sites = [BusySite(cluster, kubernetes, drivers, soak)]
    else:
        etcd = cluster.etcd(1, "--auto-compaction-retention", "5m", hosts=True)
        with_etcd = *kubernetes, "-etcd", etcd.urls, "-etcd-import", "grpc:services"
        with_etcd += () if soak.previous else ("-lease-store", "etcd")
        sites = [
            Site(cluster, "embedded", kubernetes, drivers, soak.seed),
            Site(cluster, "etcd", with_etcd, drivers, soak.seed, etcd),
        ]
    activities = [activity for site in sites for activity in site.activities()]
    ended, deadline = threading.Event(), time.monotonic() + soak.seconds
    with ThreadPoolExecutor(len(activities)) as pool, contextlib.ExitStack() as at_end:
        at_end.callback(ended.set)
        runs = [pool.submit(activity, ended) for activity in activities]
        while time.monotonic() < deadline and not any(run.done() for run in runs):
            pod = random.choice(until(lambda: plane.call("GET", PODS)["items"]))
            plane.call("DELETE", f"{PODS}/{pod['metadata']['name']}", allowed=(404,))
            time.sleep(5)
    for run in runs:
        run.result()

    for site in sites:
        site.judge(soak.seconds)
    failures = [
        f"{kind}: failed {len(messages)} times\n  first: {messages[0]}\n  last: {messages[-1]}"
        for site in sites
        for kind, messages in site.failures.items()
    ]
    assert not failures, "\n".join(failures)
