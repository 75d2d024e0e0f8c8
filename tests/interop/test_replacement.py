# SPDX-License-Identifier: MIT
"""Gossiping members and registries that are replaced, among real Serf agents.

An agent runs the same library as a service of the Go registry. Each test has one host, on which every process gets an
address of its own.
"""

import itertools
import random
import re
import signal
import socket
import time

import pytest
from harness import assert_in_time, until, until_equal
from harness.gossip import pack
from harness.releases import PREVIOUS, release_tree

pytestmark = pytest.mark.realtime

KINDS = ["serf", "regfast", pytest.param(PREVIOUS, marks=pytest.mark.full)]
MEMBER_PORT = 8370
ALIVE, DEAD = 4, 5  # types of memberlist's messages


class Site:
    """Registries, and the members of the group web. `ips` and `members` have the latest process of each id."""

    def __init__(self, cluster, registries_count, *options):
        self.cluster, self.options = cluster, options
        self.host = cluster.host()
        self.host.run("ip", "addr", "add", "10.88.0.0/16", "dev", "lo")
        self._new_ips = (f"10.88.{1 + number // 250}.{1 + number % 250}" for number in itertools.count())
        self._rules = []
        self.ips, self.members, self.registries = {}, {}, []
        for number in range(registries_count):
            self.registries.append(self.start_registry(f"r{number}"))
        for registry in self.registries:
            registry.await_alive(*(other.id for other in self.registries))

    def start_registry(self, name):
        seeds = [registry.gossip for registry in self.registries if registry.running()]
        joins = ("-registries", ",".join(seeds)) if seeds else ()
        bind = ("-bind", f"{next(self._new_ips)}:7370")
        return self.cluster.registry(*bind, *joins, *self.options, name=name, host=self.host)

    def start(self, kind, name, ip=None):
        """Starts a member with all registries as seeds, and does not wait."""
        ip = self.ips[name] = ip or next(self._new_ips)
        seeds = [registry.gossip for registry in self.registries]
        if kind == "serf":
            options = ["-bind", f"{ip}:{MEMBER_PORT}", "-tag", "group=web", "-tag", f"addr={ip}:80"]
            joins = [word for seed in seeds for word in ("-join", seed)]
            self.members[name] = self.cluster.serf(name, *options, *joins, host=self.host)
            return
        program = self.cluster.build.regfast
        if kind != "regfast":
            program = release_tree(kind, "bin/regfast") / "build/release/bin/regfast"
        identity = "-group", "web", "-id", name, "-addr", f"{ip}:80", "-bind", f"{ip}:{MEMBER_PORT}"
        command = program, "register", "-check", "none", *identity, "-registries", ",".join(seeds)
        self.members[name] = self.cluster.start(*command, name=name, host=self.host)

    def populate(self, kind, count):
        names = [f"{kind}-{number}" for number in range(count)]
        for name in names:
            self.start(kind, name)
        self.await_all()
        return names

    def block(self, *rules):
        self._rules += rules
        self.host.filter(*self._rules)

    def unblock(self, rule):
        self._rules.remove(rule)
        self.block()

    def silence(self, ip):
        """The address answers nothing any more, like that of a deleted container."""
        self.block(f"ip daddr {ip} drop")

    def block_udp(self, ip):
        self.block(f"ip daddr {ip} ip protocol udp drop", f"ip saddr {ip} ip protocol udp drop")

    def kill(self, name, old_address="refuses"):
        ip = self.ips.pop(name)
        if old_address == "silent":
            self.silence(ip)
        self.members.pop(name).kill()
        if old_address == "reused":
            self.start("regfast", f"after-{name}", ip)

    def restart_last_registry(self):
        self.registries[-1].kill()
        self.registries[-1] = self.registries[-1].again()
        self.await_all()

    def send(self, registry, kind, message):
        """Sends a message of memberlist, as any node could."""
        ip, port = registry.gossip.split(":")
        with self.host.socket(kind=socket.SOCK_DGRAM) as sender:
            sender.sendto(bytes([kind]) + pack(message), (ip, int(port)))

    def rings(self):
        """For each registry, {id: ip} of the members that own keys."""
        return [
            {name: member["addr"].split(":")[0] for name, member in members.items() if member["state"] == "alive"}
            for members in (registry.members("web") for registry in self.registries)
        ]

    def await_all(self):
        until_equal(self.rings, [self.ips] * len(self.registries), "the rings")

    def await_purge(self):
        until_equal(
            lambda: [registry.metric('regfast_gossip_table_entries{table="nodes"}') for registry in self.registries],
            [len(self.ips) + len(self.registries)] * len(self.registries),
            "the numbers of nodes",
        )

    def watch(self, seconds):
        """Yields the registries' rings, again and again."""
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            yield from self.rings()
            time.sleep(0.05)

    def crashes(self):
        """(id, ip) of the members that any registry has listed as crashed."""
        logs = "".join(registry.log() for registry in self.registries)
        return set(re.findall(r"member_crashed id='([^']+)' group='web' addr='([^:]+):80'", logs))


# ---- a node that was away ----


@pytest.mark.full
@pytest.mark.parametrize("kind", KINDS)
def test_departed_members_do_not_return_with_a_resumed_one(cluster, kind):
    """Meanwhile a member leaves, one crashes, one is replaced by a process that leaves too, and a registry restarts."""
    site = Site(cluster, 3, "-profile", "local")
    site.populate("regfast", 2)
    for name in "left", "crashed", "replaced":
        site.start("regfast", name)
    site.await_all()
    site.start(kind, "frozen")  # its join tells it of all others
    site.await_all()
    frozen_ip = site.ips.pop("frozen")
    with site.members["frozen"].paused():
        site.block(f"ip daddr {frozen_ip} ip protocol udp drop")  # or its socket would keep the news
        site.await_all()
        site.kill("crashed", "silent")
        site.kill("replaced", "silent")
        site.start("regfast", "replaced")
        site.await_all()
        for name in "left", "replaced":
            site.members[name].stop()
            site.silence(site.ips.pop(name))
        site.await_all()
        site.await_purge()
        site.restart_last_registry()
        site.unblock(f"ip daddr {frozen_ip} ip protocol udp drop")
    site.ips["frozen"] = frozen_ip
    site.await_all()
    assert {name for ring in site.watch(12) for name in ring} == site.ips.keys()
    *others, restarted = site.registries
    for registry in others:
        assert registry.states("web")["left"] == "left"
        assert registry.log().count("node_joined name='crashed'") == 1
    assert restarted.states("web").keys() == site.ips.keys()


@pytest.mark.parametrize("kind", KINDS)
def test_a_restarted_registry_pings_the_members_that_departed_before_its_start(cluster, kind):
    """The test sends the old messages itself, as a node that was away would, to fix the order of events."""
    site = Site(cluster, 2, "-profile", "local")
    site.populate(kind, 3)
    for name in "left", "crashed", "restarted":
        site.start(kind, name)
    site.await_all()
    old_ips = dict(site.ips)
    site.members["left"].send_signal(signal.SIGINT)  # Serf does not leave on SIGTERM
    site.members["left"].wait()
    site.silence(site.ips.pop("left"))
    site.kill("crashed", "silent")
    site.kill("restarted")
    site.await_all()
    site.restart_last_registry()

    for name in "left", "crashed", "restarted":
        address = {"Addr": socket.inet_aton(old_ips[name]), "Port": MEMBER_PORT}
        tags = b"\xff" + pack({"group": "web", "addr": f"{old_ips[name]}:80"})
        alive = {"Incarnation": 1, "Node": name, **address, "Meta": tags, "Vsn": bytes([1, 5, 2, 2, 5, 4])}
        site.send(site.registries[-1], ALIVE, alive)
    assert all(ring == site.ips for ring in site.watch(3))
    site.start(kind, "restarted", old_ips["restarted"])
    site.await_all()


@pytest.mark.full
@pytest.mark.parametrize("kind", KINDS)
def test_a_purged_member_without_udp_is_listed_soon_after_its_restart(cluster, kind):
    site = Site(cluster, 3, "-profile", "local")
    site.populate("regfast", 4)
    site.start(kind, "member")
    site.await_all()
    ip = site.ips["member"]
    site.kill("member")
    site.await_purge()
    site.block_udp(ip)
    site.start(kind, "member", ip)
    begin = time.monotonic()
    until(lambda: any("member" in ring for ring in site.rings()))
    seconds = time.monotonic() - begin
    site.await_all()
    print(f"listed after {seconds:.2f} s")
    assert_in_time(seconds, 2)


# ---- restarts at another address ----


@pytest.mark.parametrize("old_address", ["refuses", "silent", "reused"])
@pytest.mark.parametrize("kind", KINDS)
def test_an_id_moves_to_its_successor_and_never_leaves_the_ring(cluster, kind, old_address):
    """Serf would end its gossip after a vote of 3 s, so the test goes on for longer than that."""
    site = Site(cluster, 3)
    site.populate("serf", 5)
    site.start(kind, "member")
    site.await_all()
    time.sleep(2)  # until the old process is no longer news
    site.kill("member", old_address)
    site.start(kind, "member")
    site.await_all()
    time.sleep(5)
    assert site.members["member"].running()
    assert site.crashes() == set()
    site.await_all()


@pytest.mark.parametrize("kind", KINDS)
def test_a_late_death_of_the_previous_process_does_not_remove_its_successor(cluster, kind):
    """The test sends the report itself, as another member would, to fix the order of events."""
    site = Site(cluster, 1)
    reporter, *_ = site.populate("serf", 5)
    site.start(kind, "member")
    site.await_all()
    time.sleep(2)
    site.kill("member")
    site.start(kind, "member")
    site.await_all()
    site.send(site.registries[0], DEAD, {"Incarnation": 1, "Node": "member", "From": reporter})
    assert all(ring == site.ips for ring in site.watch(2))
    assert ("member", site.ips["member"]) not in site.crashes()


@pytest.mark.parametrize("old_address", ["refuses", "silent"])
def test_a_registry_does_not_yield_to_its_crashed_run(cluster, old_address):
    site = Site(cluster, 3)
    site.populate("serf", 8)
    time.sleep(2)
    if old_address == "silent":
        site.silence(site.registries[0].gossip.split(":")[0])
    site.registries[0].kill()
    successor = site.registries[0] = site.start_registry("r0")
    until(lambda: "name_kept" in successor.log() or not successor.running(), "the end of the vote")
    assert successor.running()
    site.await_all()


@pytest.mark.full
@pytest.mark.parametrize("bystanders", ["regfast", PREVIOUS])
def test_quick_restarts_of_serf_members(cluster, bystanders):
    """100 restarts among 20 agents, in bursts of four. The old addresses refuse connections or are silent, in turn."""
    site = Site(cluster, 3)
    others = site.populate(bystanders, 10)
    names = site.populate("serf", 20)
    time.sleep(5)
    lost = []
    for _ in range(5):
        random.shuffle(names)
        for number, name in enumerate(names):
            site.kill(name, "silent" if number % 2 else "refuses")
            site.start("serf", name)
            for ring in site.watch(3 if number % 4 == 3 else 0.25):
                assert all(name in ring for name in names + others if site.members[name].running())
        for ring in site.watch(65):  # each agent has had its first periodic push/pull
            assert all(name in ring for name in names + others if site.members[name].running())
        for name in names:
            if not site.members[name].running():
                lost.append(name)
                site.start("serf", name)
        site.await_all()
    print(f"{len(lost)} of 100 were lost")
    assert len(lost) <= 3


# ---- two running processes ----


@pytest.mark.parametrize("has_udp", [True, False])
@pytest.mark.parametrize("holder", ["serf", "regfast"])
def test_a_second_serf_member_with_a_used_id_quits(cluster, holder, has_udp):
    site = Site(cluster, 2)
    site.populate("serf", 3)
    site.start(holder, "twin")
    site.await_all()
    first, first_ip, second_ip = site.members["twin"], site.ips["twin"], "10.88.200.1"
    if not has_udp:
        site.block_udp(second_ip)
    site.start("serf", "twin", second_ip)
    until(lambda: "minority in name conflict" in site.members["twin"].output(), seconds=10)
    site.ips["twin"] = first_ip
    assert first.running() and site.rings() == [site.ips] * 2 and site.crashes() == set()


def test_a_second_registry_with_a_used_id_exits_among_serf_members(cluster):
    site = Site(cluster, 2)
    site.populate("serf", 6)
    twin = site.start_registry("r0")
    assert twin.wait() != 0
    assert "name_lost" in twin.log() and site.registries[0].running()
