# SPDX-License-Identifier: MIT
"""Three registries with tokens and skewed clocks, and their faults, for the tests that choose faults at random."""

import collections
import contextlib
import http.client
import itertools
import json
import random
import socket
import struct
import tempfile
from time import monotonic as now
from time import sleep, time

from harness import shifted_clock
from services import Services

TTL = 9
PORT, GOSSIP_PORT = 9800, 7370
CLOCKS = ("+0", "+30", "-20")  # of the registries, in seconds

# How a process returns after its end. A registry with a new id always has an empty data directory.
Return = collections.namedtuple("Return", "keeps_id keeps_address")
RETURNS = {
    "the same id at a new address": Return(True, False),
    "a new id at a used address": Return(False, True),
    "the same id and address": Return(True, True),
}

View = collections.namedtuple("View", "state members addrs token")  # of those in the ring: {id: instance}, {id: addr}
Span = collections.namedtuple("Span", "kind begin end")


def request(host, registry, method, path, body=None, timeout=1.4):
    """The response with its JSON, or None. A request that times out is aborted, so that it cannot arrive later."""
    with contextlib.closing(http.client.HTTPConnection(registry.addr)) as connection:
        connection.sock = host.socket()
        connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        connection.sock.settimeout(timeout)
        try:
            connection.sock.connect((registry.ip, registry.port))
            connection.request(method, path, body and json.dumps(body).encode())
            response = connection.getresponse()
            response.json = json.loads(response.read())
            return response
        except OSError, http.client.HTTPException:
            return None


def view_of(registry, group, is_gossiping=False):
    """Either the gossiping members of a group or the leased ones."""
    response = request(registry.host, registry, "GET", f"/v1/groups/{group}")
    if response is None:
        return None
    assert response.status in (200, 404, 503), response.json
    state = {None: "current", "alone": "alone", "1": "stale"}[response.getheader("regfast-stale")]
    members = [
        member
        for member in response.json.get("members", [])
        if member.get("in_ring") and (member.get("source") == "gossip") == is_gossiping
    ]
    return View(
        "unavailable" if response.status == 503 else state,
        {member["id"]: int(member.get("instance", 0)) for member in members},
        {member["id"]: member["addr"] for member in members},
        response.json.get("fencing_token"),
    )


class Pods:
    """Hosts that run one process at a time. Registries and members get one another's former addresses."""

    def __init__(self, cluster, count):
        self.cluster, self.hosts = cluster, [cluster.host() for _ in range(count)]
        self._free = collections.deque(self.hosts)
        self._outages = {host: cluster.enter(contextlib.ExitStack()) for host in self.hosts}

    def silence(self, host):
        """The address answers nothing until it has a new process, like that of a deleted pod."""
        self._outages[host].enter_context(self.cluster.unplugged(host))

    def take(self):
        """The host that has been free longest."""
        return self._free.popleft()

    def for_successor(self, host, keeps_address):
        if not keeps_address:
            self._free.append(host)
            host = self.take()
        self._outages[host].close()
        return host


class Faults:
    """`spans` has the faults that have ended, and `counts` their kinds. `names` resolve to the registries' addresses."""

    def __init__(self, cluster, seed, member_hosts_count, pods_count=0):
        self.cluster, self.random, self.began = cluster, random.Random(seed), now()
        self.pods = Pods(cluster, 3 + pods_count)
        self.registry_hosts = [self.pods.take() for _ in range(3)]
        self.member_hosts = [cluster.host() for _ in range(member_hosts_count)]
        self.names = [f"registry-{index}.test" for index in range(3)]
        self.hosts_file = cluster.dir / "hosts"
        self.hosts_file.touch()
        self.update_names()
        for host in self.pods.hosts + self.member_hosts:
            host.run("mount", "--bind", self.hosts_file, "/etc/hosts")
        self.new_ids = (f"r{number}" for number in itertools.count(1))
        self.ids = [next(self.new_ids) for _ in range(3)]
        self.data_dirs = [self.new_data_dir() for _ in range(3)]
        self.etcd = cluster.lease_store and cluster.lease_store_of_hosts
        self.secure = cluster.secure()
        self.secure.add("anonymous", "read:*", "register:*", "operate:*")
        self.counts, self.spans, self.full_restarts = collections.Counter(), [], 0
        self.paused = set()  # of registries
        with self.span("start"):
            self.registries = [self.start_registry(index, has_data=True) for index in range(3)]

    def update_names(self):
        """The file keeps its size, so a reader never finds it empty."""
        with self.hosts_file.open("r+") as file:
            file.write(f"127.0.0.1 localhost {socket.gethostname()}\n")
            file.writelines(f"{host.ip:15} {name}\n" for host, name in zip(self.registry_hosts, self.names))

    def new_data_dir(self):
        return tempfile.mkdtemp(prefix="data-", dir=self.cluster.dir)

    def hosts_of_members(self):
        """Includes the free pods, because members may get them."""
        return self.member_hosts + [host for host in self.pods.hosts if host not in self.registry_hosts]

    def note(self, text):
        print(f"{now() - self.began:7.2f} {time() % 3600 // 60:02.0f}:{time() % 60:06.3f} {text}", flush=True)

    @contextlib.contextmanager
    def span(self, kind, detail=""):
        """A time in which the registries may not all reach one another."""
        begin = now()
        self.counts[kind] += 1
        self.note(f"{kind} {detail}")
        yield
        self.spans.append(Span(kind, begin, now()))
        self.note(f"{kind} ends")

    def start_services(self):
        services = Services(
            self.cluster, self.member_hosts[:3], self.names, TTL, self.note, env=self.secure.variables()
        )
        services.await_agreement(self.registries[0])
        return services

    def start_registry(self, index, has_data):
        host = self.registry_hosts[index]
        self.counts["start with data" if has_data else "start without data"] += 1
        self.note(f"{self.ids[index]} starts at {host.ip} {'with' if has_data else 'without'} a data directory")
        return self.cluster.registry(
            *self.secure.options,
            "-plaintext",
            "allow",
            *(("-etcd-prefix", "regfast") if self.etcd else ()),
            "-workers",
            1,
            "-addr",
            f"{host.ip}:{PORT}",
            "-bind",
            f"{host.ip}:{GOSSIP_PORT}",
            "-registries",
            ",".join(f"{name}:{GOSSIP_PORT}" for name in self.names),
            *(("-data-dir", self.data_dirs[index]) if has_data else ()),
            name=self.ids[index],
            host=host,
            env=shifted_clock(CLOCKS[index]),
            awaits_etcd=False,
        )

    def restart(self, kind, indexes, seconds, keeps_data=False):
        with self.span(kind, [self.ids[index] for index in indexes]):
            for registry in (self.registries[index] for index in indexes):
                assert registry.running(), registry.log()
                registry.stop() if kind == "restart" else registry.kill()
            sleep(seconds)
            for index in indexes:
                self.registries[index] = self.start_registry(index, has_data=self.random.random() < 0.5 or keeps_data)
            self.full_restarts += len(indexes) == 3 and not self.etcd

    def replace(self, indexes, way, seconds):
        """Stops or kills registries. They return in a `way` of RETURNS."""
        keeps_id, keeps_address = RETURNS[way]
        is_empty = not keeps_id or keeps_address or self.random.random() < 0.5
        ending = self.random.choice(("stop", "kill", "silent kill"))
        ids = [self.ids[index] for index in indexes]
        with self.span("replacement", f"{ids}: {ending}, then {way}, {'empty' if is_empty else 'with data'}"):
            for registry in (self.registries[index] for index in indexes):
                assert registry.running(), registry.log()
                if ending == "silent kill":
                    self.pods.silence(registry.host)
                registry.stop() if ending == "stop" else registry.kill()
            sleep(seconds)
            for index in indexes:
                if not keeps_id:
                    self.ids[index] = next(self.new_ids)
                if is_empty:
                    self.data_dirs[index] = self.new_data_dir()
                self.registry_hosts[index] = self.pods.for_successor(self.registry_hosts[index], keeps_address)
                self.update_names()
                self.registries[index] = self.start_registry(index, has_data=True)
            self.full_restarts += len(indexes) == 3 and not self.etcd

    def pause(self, indexes, seconds):
        registries = [self.registries[index] for index in indexes]
        self.paused.update(registries)
        with self.span("pause", [registry.id for registry in registries]), contextlib.ExitStack() as pauses:
            for registry in registries:
                pauses.enter_context(registry.paused())
            sleep(seconds)
        self.paused.clear()

    @contextlib.contextmanager
    def cut(self, kind, sides, other_sides):
        """The registries are on `sides`. Each other host is on one of `other_sides`, where None reaches all sides."""
        side = dict(zip(self.registry_hosts, sides))
        others = [*self.hosts_of_members(), *(node.host for node in (self.etcd.nodes if self.etcd else ()))]
        side |= {host: self.random.choice(other_sides) for host in others}
        directions = set(itertools.permutations(set(sides), 2))
        if kind == "one_way":
            directions = {self.random.choice((pair, pair[::-1])) for pair in sorted(directions) if pair[0] < pair[1]}
        with (
            self.span(kind, f"{list(side.values())} {directions}"),
            self.cluster.cut(
                lambda source, target: (side[source], side[target]) in directions,
                "reject" if kind == "reject" else "drop",
            ),
        ):
            yield

    @contextlib.contextmanager
    def cut_members(self, between=None):
        """No member reaches a registry. The members still reach one another, and so do the registries and etcd."""
        with self.span("cut_members"), self.cluster.partition(*self.hosts_of_members(), between=between):
            yield
