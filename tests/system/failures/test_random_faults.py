# SPDX-License-Identifier: MIT
"""Three registries and over 100 members under random faults. An oracle checks the bounds of docs/internals/leases.md,
and those of docs/reference/failures.md for gossiping members.

The registries have tokens and skewed clocks. Further members go through scenarios with checks, drains and successors.
Gossiping and leased members share a group, unless the leases are in etcd. test_random_outages.py has the mode in which
only the registries fail.

Registries, gossiping members and sidecars run in pods, and return with other ids or addresses. In a long run, every
second round replaces registries and freezes nodes. It has no partition, because a partition excuses gossip for a minute.

Each observation has a time before and a time after it, and a verdict uses the one that favors the registry. It also
discounts the time for which the test itself was stalled. The seed fixes the faults, but not their exact timing.

pytest tests/system/failures/test_random_faults.py -s -k long --soak seconds=1800,seed=7

With previous=1, the registries, `regfast register` and the proxies are those of 0.6.0, which must fail.
"""

import bisect
import collections
import concurrent.futures
import contextlib
import copy
import itertools
import math
import random
import re
import signal
import threading
from pathlib import Path
from time import monotonic as now
from time import sleep, time

import pytest
from faults import GOSSIP_PORT, RETURNS, TTL, Faults, Span, View, request, view_of
from harness import until, until_equal
from harness.go import go
from harness.proxy import build_proxy
from harness.releases import release_tree
from sidecars import KEYS, ROUTER_PORTS, Sidecars

pytestmark = [pytest.mark.unsanitized, pytest.mark.extended, pytest.mark.both_backends]

MEMBERS = {
    "gossiping": 20,  # `regfast register`
    "serf": 10,
    "sidecar": 6,
    "holding": 10,  # `regfast register -lease`
    "renewing": 60,  # plain PUTs
}
GOSSIPING = "gossiping", "serf"
IN_PODS = *GOSSIPING, "sidecar"  # the other kinds share their hosts
FREE_PODS = 6
OPEN_PORT, CLOSED_PORT = 80, 81  # of a member's address: the crash of a holding member shows only at a closed one
SHARED_FAULTS = ("drop", "reject", "one_way", "crash", "pause", "restart", "restart_all", "restart_all_apart", "revoke")
REPLACEMENTS = (*RETURNS, "replace_all", "freeze_registry", "freeze_member")
PARTITIONS = ("drop", "reject", "one_way", "cut_members")
SCENARIOS = ("check", "handover", "move", "drain")
INTRUDER = "10.66.0.1:80"  # the address that a token writes before it is revoked
MEMBER_FAULTS = [
    *itertools.product(MEMBERS, ("crash", "pause", "delete")),
    ("holding", "replace"),
    ("renewing", "replace"),
    ("sidecar", "takeover"),
]
BOUNDS = {
    "missing": 3,  # after a 200, at a current registry
    "dead": 2 * TTL + 3,  # after the last renewal, at a registry that is not stale
    "reviving": TTL + 3,  # the same for an instance that this registry has removed before
    "spreading": 1,  # a lease of one registry is missing at another, in any state, while nothing separates them
    "disagreeing": 1,  # registries that are not stale, about a leased member, while nothing separates them
    "failing over": TTL,  # a holding member is missing at a current registry after the last fault
    "frozen": TTL + 3,  # a stopped holding member is listed at a current registry
    # Gossiping members at current registries, by docs/reference/failures.md:
    "gossiping": 60,  # after a partition or a member's pause, until all list exactly the running members
    "joining": 2 + 10,  # a new process is missing while the registries learn of it, and probe its id's old address
    "dropped": 3,  # any other running process is missing
    "departing": 10 + 3,  # an ended process is listed, also if a registry that had forgotten it has learned of it again
    "resurrected": 0,  # an ended process is listed by a registry that has removed it before
    # Steps of the scenarios, at current registries after the last fault:
    "draining": 3,
    "failing": 10,
    "passing": TTL + 3,  # the member may have to register again first
    "handing over": TTL + 3,
    "moving": TTL,
    "revoking": 3,
    "returning": TTL,  # after an undrain or a revocation
    "unready": 0,  # an instance has keys before its first passed check, at any time and in any state
}
# A registry needs 5 s to notice that etcd is away, and a change waits up to 1 s for its seal. After a fault, it needs up
# to 7 s to find etcd again, and only then can members renew.
ETCD_BOUNDS = (
    BOUNDS
    | dict.fromkeys(("missing", "spreading", "disagreeing", "draining", "revoking"), 6)
    | {name: BOUNDS[name] + 7 for name in ("failing over", "failing", "passing", "handing over", "moving", "returning")}
)

Sample = collections.namedtuple("Sample", "before after views")  # views: {registry: View}
Write = collections.namedtuple("Write", "before after status registry")  # status None: no answer
Step = collections.namedtuple(
    "Step", "bound name addrs begin end"
)  # the member must have one of `addrs`; None: no keys


def listen(host, port):
    listener = host.socket()
    listener.bind((host.ip, port))
    listener.listen(4096)
    return listener


class Member:
    """One run of a service. The kind "staged" is a renewing member of a scenario, which may give it more `fields`."""

    def __init__(self, world, kind, name, host, port, group="leased", **fields):
        self.world, self.kind, self.name, self.host, self.group = world, kind, name, host, group
        self.addr = f"{host.ip}:{port}"
        self.instance = int(time() * 1000)  # a process chooses its own, which is not smaller
        self.writes, self.fields, self.process, self.task = [], fields, None, None
        self.sequence = itertools.count(1) if kind == "staged" or world.member_random.random() < 0.5 else None
        self.started = now()
        self.paused = []  # of Span
        self.ending = self.ended = math.inf  # before its first DELETE or signal, and after its process is gone
        self.is_paused, self.stop, self.deletes = False, threading.Event(), False
        if kind in ("renewing", "staged"):
            self.task = world.pool.submit(self.renew, world.member_random.randrange(3))
            world.tasks.append(self.task)
            return
        self.seeds = world.member_random.sample(world.names, 3)
        self.process = self.start_process()
        if kind == "serf":
            self.task = world.pool.submit(self.supervise)
            world.tasks.append(self.task)

    def start_process(self):
        world, bind = self.world, f"{self.host.ip}:{GOSSIP_PORT}"
        gossip = "-bind", bind, "-keyring-file", world.secure.keyring
        gossip_seeds = [f"{name}:{GOSSIP_PORT}" for name in self.seeds]
        if self.kind == "sidecar":
            return world.sidecars.start(self.group, self.name, self.addr, TTL, self.host)
        if self.kind == "serf":
            tags = "-tag", f"group={self.group}", "-tag", f"addr={self.addr}"
            joins = [f"-retry-join={seed}" for seed in gossip_seeds]
            return world.cluster.serf(self.name, *gossip, *tags, *joins, "-retry-interval=1s", host=self.host)
        if self.kind == "gossiping":
            return world.cluster.service(
                ",".join(gossip_seeds), self.group, self.name, self.addr, *gossip, host=self.host
            )
        return world.cluster.leased_service(
            self.seeds,
            self.group,
            self.name,
            self.addr,
            "-ttl",
            f"{TTL}s",
            host=self.host,
            env=world.secure.variables(),
        )

    def has_lost_its_id(self):
        """Serf quits if another agent tells it of its id's old process: see docs/reference/failures.md."""
        return self.kind == "serf" and "minority in name conflict" in self.process.output()

    def supervise(self):
        while not self.stop.wait(0.5):
            if not self.process.running():
                assert self.has_lost_its_id(), self.process.output()
                self.world.note(f"{self.name} has lost its id, and starts again")
                self.world.counts["Serf agents that have lost their id"] += 1
                self.paused.append(Span("restart", now() - 1, now()))
                self.process = self.start_process()

    def send(self, first, method, body=None):
        """Tries the registries until one confirms, within half a TTL. Returns the one to start with next time."""
        for index in (first, (first + 1) % 3, (first + 2) % 3):
            before, registry = now(), self.world.registries[index]
            if body and self.sequence:
                body["sequence"] = next(self.sequence)
            response = request(
                self.host, registry, method, f"/v1/groups/leased/members/{self.name}?instance={self.instance}", body
            )
            status = response and response.status
            if status == 408 and now() - before > 10:  # this thread got no CPU in the middle of its request
                status = None
            assert status in (None, 200, 202, 409, 503) or (self.kind, status) == ("staged", 410), (
                self.name,
                response.json,
            )
            if body:
                self.writes.append(Write(before, now(), status, registry))
            if status in (200, 409):
                return index
        return first

    def renew(self, index):
        due = now()
        while not self.stop.wait(max(0.05, due - now())):
            if not self.is_paused:
                due = now() + TTL / 3
                index = self.send(
                    index, "PUT", {"addr": self.addr, "ttl": TTL, "instance": self.instance, **self.fields}
                )
        if self.deletes:
            self.ending = now()
            self.send(index, "DELETE")
        self.ended = now()

    def end(self, cleanly):
        self.deletes = cleanly
        self.stop.set()
        if self.task:
            self.task.result()
        if not self.process:
            return
        assert self.process.running() or self.has_lost_its_id(), self.process.log()
        self.ending = now()
        stop_signal = signal.SIGINT if self.kind == "serf" else signal.SIGTERM  # Serf does not leave on SIGTERM
        self.process.send_signal(stop_signal if cleanly else signal.SIGKILL)
        self.process.wait()
        self.ended = now()

    def pause(self, seconds):
        begin, self.is_paused = now(), True
        with contextlib.nullcontext() if self.kind == "renewing" else self.process.paused():
            self.world.is_calm.wait(seconds)
        self.is_paused = False
        self.paused.append(Span("pause", begin, now()))


class Scenarios:
    """Each scenario takes a new member through some steps, and records in `steps` what the registries must show."""

    def __init__(self, world, seed):
        self.world, self.random, self.ports, self.steps = world, random.Random(seed), itertools.count(1000), []

    def repeat(self, scenario):
        while not self.world.is_calm.is_set():
            scenario()
            self.world.counts[f"scenario {scenario.__name__}"] += 1

    @contextlib.contextmanager
    def member(self, name=None, is_checked=False):
        """Nothing listens at its address until the caller uses its `listen`."""
        host, port = self.random.choice(self.world.member_hosts), next(self.ports)
        member = Member(
            self.world, "staged", name or f"staged-{port}", host, port, **{"check": "tcp"} if is_checked else {}
        )
        member.listen = lambda: listen(host, port)
        self.world.history.append(member)
        try:
            yield member
        finally:
            member.end(cleanly=True)

    def step(self, bound, member, *addrs, action=lambda: None, seconds=10):
        """Lasts a random time, and then until all registries are current and agree. Repeats `action` meanwhile."""

        def is_shown():
            sample = world.samples[-1]
            return sample.before > begin and 3 == sum(
                view.state == "current" and view.addrs.get(member.name) in addrs for view in sample.views.values()
            )

        world, begin = self.world, now()
        world.note(f"{bound}: {member.name} must have {addrs}")
        end, disturbed = begin + self.random.uniform(0, seconds), begin
        while not (is_shown() and (now() > end or world.is_calm.is_set())) and not world.has_ended.wait(0.3):
            disturbed = max(disturbed, world.spans[-1].end)
            if world.stalls.since(disturbed) > 60:  # the oracle reports it
                break
            action()
        self.steps.append(Step(bound, member.name, addrs, begin, now()))

    def check(self):
        with self.member(is_checked=True) as member:
            self.step("unready", member, None, seconds=4)
            with member.listen():
                self.step("passing", member, member.addr)
            self.step("failing", member, None)
            with member.listen():
                self.step("passing", member, member.addr)

    def handover(self):
        with self.member(is_checked=True) as old, old.listen():
            self.step("passing", old, old.addr, seconds=0)
            with self.member(old.name, is_checked=True) as new:
                self.step("handing over", old, old.addr, seconds=25)
                self.steps.append(Step("unready", old.name, (old.addr, None), new.started, now()))
                with new.listen():
                    self.step("handing over", new, new.addr)
            self.step("dead", old, old.addr)  # the DELETE of the successor may be lost

    def move(self):
        """The last write wins, whichever clock has stamped the earlier ones."""
        with self.member() as member:
            for _ in range(3):
                member.addr = f"{member.host.ip}:{next(self.ports)}"
                self.step("moving", member, member.addr)

    def drain(self):
        def send(method, body=None):
            registry = self.random.choice(world.registries)
            response = request(registry.host, registry, method, f"/v1/groups/leased/members/{member.name}/drain", body)
            return response and response.status == 200

        def restore():
            """Marks are lost if all registries restart without their data."""
            nonlocal restarts
            if (present := world.full_restarts) != restarts and send("PUT", {"force": True}):
                restarts = present

        world, restarts = self.world, None
        with self.member() as member:
            self.step("returning", member, member.addr, seconds=0)
            while restarts is None and not world.has_ended.wait(0.3):
                restore()
            self.step("draining", member, None, action=restore, seconds=30)
            # It is repeated, because an undrain loses to a drain that has a later stamp and has not arrived yet.
            self.step("returning", member, member.addr, action=lambda: send("DELETE"))

    def revoke(self):
        """A token changes one member, replaces another and deletes a third. All registries run meanwhile."""

        def reload():
            for registry in world.registries:
                registry.reload()

        def write(method, member, instance):
            body = (
                {"addr": INTRUDER, "ttl": TTL, "instance": instance, "sequence": 1 << 30} if method == "PUT" else None
            )
            path = f"/v1/groups/leased/members/{member.name}?instance={instance}"
            until(
                lambda: (
                    self.random.choice(world.registries).request(method, path, body, world.secure.header(token)).status
                    == 200
                )
            )

        world, token = self.world, f"intruder-{next(self.ports)}"
        world.secure.add(token, "register:leased")
        reload()
        with self.member() as changed, self.member() as replaced, self.member() as deleted:
            self.step("returning", changed, changed.addr, seconds=0)
            write("PUT", changed, changed.instance)
            write("PUT", replaced, replaced.instance + 1)
            write("DELETE", deleted, deleted.instance)
            sleep(self.random.uniform(0, 4))
            world.secure.run("revoke", token)
            reload()
            revoked = now()
            for member in changed, replaced, deleted:
                self.step("returning", member, member.addr, seconds=0)
                self.steps.append(Step("revoking", member.name, (member.addr, None), revoked, math.inf))


class World(Faults):
    """Causes the faults, and records what happens. A long run has stateful services, and also cuts off all members."""

    def __init__(self, cluster, stalls, seed, is_long, proxy):
        pods_count = sum(MEMBERS[kind] for kind in IN_PODS) + FREE_PODS
        super().__init__(cluster, seed, member_hosts_count=6, pods_count=pods_count)
        self.stalls, self.member_random = stalls, random.Random(seed + 1)
        for host in self.member_hosts:
            cluster.enter(listen(host, OPEN_PORT))
        self.bounds = ETCD_BOUNDS if self.etcd else BOUNDS
        faults = SHARED_FAULTS + (("etcd_away",) if self.etcd else ())
        self.rounds = [(*faults, "cut_members"), REPLACEMENTS] if is_long else [faults]
        self.gossip_group = "gossiping" if self.etcd else "leased"
        self.scenarios, self.memory = Scenarios(self, seed + 2), []
        self.samples, self.gossip_samples, self.tasks, self.history = [], [], [], []
        self.settled = {}  # {time at which gossip has settled: the seconds that it took}
        self.is_calm, self.has_ended = threading.Event(), threading.Event()
        self.numbers = itertools.count()
        self.member_faults = itertools.cycle(self.member_random.sample(MEMBER_FAULTS, len(MEMBER_FAULTS)))
        self.pool = cluster.enter(concurrent.futures.ThreadPoolExecutor(200))
        cluster.defer(self.end)
        self.sidecars = Sidecars(self, proxy, self.member_hosts[0])
        self.idle = {kind: [self.start_member(kind) for _ in range(count)] for kind, count in MEMBERS.items()}
        self.tasks.append(self.pool.submit(self.sample, self.samples, 0.05, "leased"))
        self.tasks.append(self.pool.submit(self.sample, self.gossip_samples, 0.2, self.gossip_group, True))
        self.tasks += [self.pool.submit(self.use_sidecars, group) for group in ROUTER_PORTS]
        self.services = is_long and self.start_services()

    def end(self):
        self.is_calm.set()
        self.has_ended.set()
        for member in self.history:
            member.stop.set()

    def sample(self, samples, interval, group, is_gossiping=False):
        last = {}
        while not self.has_ended.wait(interval):
            before, views = now(), {}
            for registry in list(self.registries):
                view = registry not in self.paused and view_of(registry, group, is_gossiping)
                if view and registry.running():  # otherwise its successor may have answered
                    views[registry] = last[registry] = (
                        last[registry] if last.get(registry) == view else view
                    )  # saves memory
            samples.append(Sample(before, now(), views))

    def note_memory(self):
        sizes = [
            int(re.search(r"VmRSS:\s*(\d+)", Path(f"/proc/{registry.pid}/status").read_text())[1])
            for registry in self.registries
        ]
        self.memory.append(
            f"memory after {now() - self.began:4.0f} s: " + ", ".join(f"{size / 1024:.1f}" for size in sizes) + " MiB"
        )

    # ---- members ----

    def start_member(self, kind, name=None, host=None, group=None):
        number, port = next(self.numbers), OPEN_PORT
        if kind in IN_PODS:
            host = host or self.pods.take()
        else:
            host = host or self.member_random.choice(self.member_hosts)
            port = self.member_random.choice((OPEN_PORT, CLOSED_PORT))
        if kind == "sidecar":
            group = group or list(ROUTER_PORTS)[number % 2]
        else:
            group = self.gossip_group if kind in GOSSIPING else "leased"
        member = Member(self, kind, name or f"{kind}-{number}", host, port, group)
        self.history.append(member)
        return member

    def start_successor(self, member, way):
        """A sidecar with a new id also has the other group."""
        keeps_id, keeps_address = RETURNS[way]
        host = member.host if keeps_address else None
        if member.kind in IN_PODS:
            host = self.pods.for_successor(member.host, keeps_address)
        group = member.group if keeps_id else next(group for group in ROUTER_PORTS if group != member.group)
        successor = self.start_member(member.kind, member.name if keeps_id else None, host, group)
        self.counts[f"a member returns with {way}"] += 1
        self.note(f"{successor.name} follows {member.name} at {successor.host.ip}")
        return successor

    def disturb_member(self, member, fault, seconds, way, is_abrupt):
        if fault == "pause":
            member.pause(seconds)
            successor = member
        elif fault == "replace":
            successor = self.start_member(member.kind, member.name)
            self.is_calm.wait(seconds / 4)
            member.end(cleanly=not is_abrupt)
        elif fault == "takeover":  # of its address, while it is still listed
            self.pods.silence(member.host)
            member.end(cleanly=False)
            successor = self.start_successor(member, "a new id at a used address")
        else:
            if fault == "crash" and is_abrupt and member.kind in IN_PODS:
                self.pods.silence(member.host)
            member.end(cleanly=fault == "delete")
            self.is_calm.wait(seconds / 4)
            successor = self.start_successor(member, way)
        self.is_calm.wait(2)
        self.idle[member.kind].append(successor)

    def take_idle(self, kind, choose):
        return self.idle[kind].pop(choose.randrange(len(self.idle[kind])))

    def disturb_members(self):
        tasks, choose = [], self.member_random
        while not self.is_calm.wait(choose.uniform(0.5, 2)):
            kind, fault = next(self.member_faults)
            member = self.take_idle(kind, choose)
            self.counts[f"{fault} of a {kind} member"] += 1
            self.note(f"{fault} {member.name} at {member.host.ip}")
            details = choose.uniform(1, 25), choose.choice(list(RETURNS)), choose.random() < 0.6
            tasks.append(self.pool.submit(self.disturb_member, member, fault, *details))
        for task in tasks:
            task.result()

    # ---- registries and the network ----

    def use_services(self):
        while not self.is_calm.wait(0.2):
            self.services.count_all()

    def use_sidecars(self, group):
        keys = itertools.cycle(KEYS)
        while not self.has_ended.wait(0.1):
            self.sidecars.is_served(group, next(keys))

    def freeze(self, fault, index):
        """The host stops with its process, so no packet waits for it. The other nodes purge those that depart meanwhile."""
        seconds = self.random.uniform(65, 80)
        if fault == "freeze_registry":
            host = self.registry_hosts[index]
            with self.span("freeze", [self.ids[index]]):
                with self.cluster.unplugged(host):
                    self.pause([index], seconds)
                # Linux repeats an unanswered ARP request after a second, and until then the network has not healed.
                host.run("ip", "neighbour", "flush", "all")
            return
        member = self.take_idle(self.random.choice(GOSSIPING), self.random)
        self.note(f"freeze {member.name} at {member.host.ip}")
        with self.cluster.unplugged(member.host):
            member.pause(seconds)
        self.note(f"{member.name} resumes")
        self.idle[member.kind].append(member)

    def disturb(self, fault, scale):
        choose = self.random
        sleep(choose.uniform(2, 12))
        index, seconds = choose.randrange(3), choose.uniform(1, 14) * scale
        if fault == "pause":
            self.pause([index], seconds)
        elif fault in RETURNS:
            self.replace([index], fault, seconds / 2)
        elif fault == "replace_all":
            self.replace(choose.sample(range(3), 3), choose.choice(list(RETURNS)), seconds / 4)
        elif fault in ("freeze_registry", "freeze_member"):
            self.freeze(fault, index)
        elif fault == "revoke":
            self.scenarios.revoke()
        elif fault == "etcd_away":
            with self.span(fault), self.cluster.partition(self.etcd.nodes[0].host):
                sleep(seconds)
        elif fault == "cut_members":
            with self.cut_members():
                sleep(2 * seconds)
        elif fault in ("crash", "restart"):
            self.restart(fault, [index], seconds / 2)
        elif fault == "restart_all":
            self.restart(fault, choose.sample(range(3), 3), seconds / 4)
        elif fault == "restart_all_apart":
            with self.cut("drop", (0, 1, 2), (0, 1, 2)):
                self.restart(fault, range(3), 0)
                sleep(seconds)
        else:
            sides = choose.sample(choose.choice(((0, 0, 1), (0, 0, 1), (0, 1, 2))), 3)
            with self.cut(fault, sides, (*sides, None)):
                sleep(seconds / 2)
                choose.choice(
                    (
                        lambda: self.pause([index], seconds / 2),
                        lambda: self.restart("crash", [index], seconds / 2),
                        lambda: sleep(seconds / 2),
                        lambda: sleep(seconds / 2),
                    )
                )()

    def differences(self, group, *kinds):
        """What keeps each registry from being current, and from listing exactly the running members of these kinds."""
        for task in self.tasks:
            if task.done():
                task.result()  # a member whose thread has failed would only seem to be missing
        running = {(member.name, member.addr) for kind in kinds for member in self.idle[kind] if member.group == group}
        if group == "registry-group":
            running = {(registry.id, registry.addr) for registry in self.registries}
        is_gossiping = group == "registry-group" or kinds == GOSSIPING
        views = {
            registry.id: view_of(registry, group, is_gossiping) or View("silent", {}, {}, None)
            for registry in self.registries
        }
        return {
            name: (view.state, running ^ view.addrs.items())
            for name, view in views.items()
            if view.state != "current" or running != view.addrs.items()
        }

    def settle_gossip(self):
        begin, seconds = now(), 0
        while True:
            elapsed = self.stalls.since(begin)
            wrong = self.differences(self.gossip_group, *GOSSIPING) or self.differences("registry-group")
            if not wrong:
                break
            seconds = elapsed
            assert seconds <= BOUNDS["gossiping"], f"views of gossiping nodes are still wrong: {wrong}"
            sleep(0.2)
        self.note(f"gossip has settled after {seconds:.1f} s")
        self.settled[now()] = seconds

    def settle_leases(self):
        until_equal(lambda: self.differences("leased", "holding", "renewing"), {}, "wrong views of leased members")
        for group in {member.group for member in self.idle["sidecar"]}:
            until_equal(lambda: self.differences(group, "sidecar"), {}, f"wrong views of {group}")
            until(lambda: all(self.sidecars.is_served(group, key) for key in KEYS), f"{group} serves all keys")
        if self.services:  # a partition may move their keys, but they must recover from it
            self.services.await_agreement(self.registries[0])

    def run(self, seconds):
        """Each round is followed by calm. The first round of each kind is complete, however short the run."""
        self.settle_gossip()
        self.settle_leases()
        for number, faults in enumerate(itertools.cycle(self.rounds)):
            self.is_calm.clear()
            self.note_memory()
            tasks = [self.pool.submit(self.scenarios.repeat, getattr(self.scenarios, name)) for name in 2 * SCENARIOS]
            if self.services:
                tasks.append(self.pool.submit(self.use_services))
            tasks.append(self.pool.submit(self.disturb_members))
            for fault in self.random.sample(faults, len(faults)):
                if number < len(self.rounds) or now() < self.began + seconds:
                    self.disturb(fault, scale=1 + number // len(self.rounds) % 2)
                    self.counts[f"fault {fault}"] += 1
            self.is_calm.set()
            tasks.pop().result()
            self.settle_gossip()  # from the last fault, while the scenarios end
            for task in tasks:
                task.result()
            self.settle_leases()
            if number + 1 >= len(self.rounds) and now() >= self.began + seconds - 30:
                break
        sleep(BOUNDS["departing"])  # a node that was away may still spread old news
        self.note_memory()
        self.end()
        for task in self.tasks:
            task.result()


class Oracle:
    """Judges a World that has run. `worst` has the greatest time for each bound, with a description."""

    def __init__(self, world):
        self.world, self.counts = world, world.counts
        self.worst = dict.fromkeys(BOUNDS, (0, ""))
        self.worst["gossiping"] = max(world.settled.values()), ""
        self.broken = dict(enumerate(world.sidecars.misdirected))
        self.times = [sample.before for sample in world.samples]
        self.healed = [self.healed_at(sample) for sample in world.samples]
        self.runs = collections.defaultdict(list)
        for member in world.history:
            self.runs[member.name].append(member)
        for member in world.history:
            if member.kind == "renewing":
                self.check_writes(member)
            elif member.kind == "holding":
                self.check_holding(member)
        self.check_dead()
        self.check_running_gossipers()
        self.check_ended_gossipers()
        self.check_agreement()
        self.check_steps()
        self.check_tokens()

    def healed_at(self, sample):
        """The end of the last fault of a registry or the network; infinite during one."""
        end = max(span.end for span in self.world.spans if span.begin <= sample.after)
        return end if end <= sample.before else math.inf

    def observe(self, bound, since, sample, what):
        """Something has been wrong from `since` until this sample."""
        if sample.before - since > min(self.worst[bound][0], self.world.bounds[bound]):
            seconds = sample.before - since - self.world.stalls.between(since, sample.before)
            text = f"{what}, from {since - self.world.began:.2f} to {sample.before - self.world.began:.2f}"
            self.worst[bound] = max(self.worst[bound], (seconds, text))
            if seconds > self.world.bounds[bound]:
                self.broken[bound, round(since)] = f"{bound} for {seconds:.2f} s: {text}"

    def views(self, begin, end):
        """(sample, its `healed`, registry, view) of all samples that lie entirely between two times."""
        for index in range(bisect.bisect(self.times, begin), bisect.bisect(self.times, end)):
            sample = self.world.samples[index]
            if sample.after < end:
                for registry, view in sample.views.items():
                    yield sample, self.healed[index], registry, view

    def check_writes(self, member):
        """A write counts for one TTL, unless this run or a later run with its id deletes the member sooner."""
        deleted = min(run.ending for run in self.runs[member.name] if run.started >= member.started)
        for write in member.writes:
            self.counts[f"status {write.status}"] += 1
            if write.status not in (200, 202, 409):
                continue
            for sample, healed, registry, view in self.views(write.after, min(write.before + TTL, deleted)):
                if view.members.get(member.name, 0) >= member.instance:
                    continue
                what = f"{member.name} at {registry.id} ({view.state}) after {write.status} from {write.registry.id}"
                if write.status == 200 and view.state == "current":
                    self.observe("missing", write.after, sample, what)
                # The same process must still run. With etcd, a registry that is not current keeps its last ring.
                if write.registry in sample.views and (view.state == "current" or not self.world.etcd):
                    self.observe("spreading", max(write.after, healed), sample, what)

    def check_holding(self, member):
        """The test does not see the answers that it gets, so it can only expect it to be listed in calm times."""
        for sample, healed, registry, view in self.views(member.started, min(member.ending, self.times[-1])):
            if view.state == "current" and member.name not in view.members:
                resumed = max(
                    (span.end for span in member.paused if span.begin <= sample.after), default=member.started
                )
                self.observe("failing over", max(healed, resumed), sample, f"{member.name} at {registry.id}")
        for pause in member.paused:
            for sample, healed, registry, view in self.views(pause.begin, pause.end):
                if view.state == "current" and view.members.get(member.name, 0) >= member.instance:
                    self.observe("frozen", max(healed, pause.begin), sample, f"{member.name} at {registry.id}")

    def check_steps(self):
        for step in self.world.scenarios.steps:
            for sample, healed, registry, view in self.views(step.begin, step.end):
                addr = view.addrs.get(step.name)
                if addr not in step.addrs and (view.state == "current" or step.bound == "unready"):
                    since = step.begin if step.bound == "unready" else max(step.begin, healed)
                    self.observe(step.bound, since, sample, f"{step.name} has {addr} at {registry.id} ({view.state})")

    def check_tokens(self):
        rings = {}
        for _, _, _, view in self.views(0, math.inf):
            if view.token and rings.setdefault(view.token, view.addrs) != view.addrs:
                self.broken[view.token] = (
                    f"the fencing token {view.token} has two rings: {rings[view.token].items() ^ view.addrs.items()}"
                )
        self.counts["fencing tokens"] = len(rings)

    def last_renewal(self, member):
        """The latest time at which a registry can have renewed it."""

        def reached(when):
            # A paused registry reads a request when it resumes, and cannot drop it if the client's close was lost.
            # A renewal that a registry has passed on to etcd can arrive when any fault ends.
            spans = [span for span in self.world.spans if span.begin <= when <= span.end]
            is_cut = any(span.kind in ("drop", "reject", "one_way", "freeze") for span in spans)
            return max([when, *(span.end for span in spans if self.world.etcd or is_cut and span.kind == "pause")])

        if member.kind == "holding" or member.ended == math.inf:
            return reached(member.ended)
        return max(
            (write.after if write.status else reached(write.after) for write in member.writes[-9:]),
            default=member.started,
        )

    def check_dead(self):
        renewed = {member: self.last_renewal(member) for member in self.world.history if member.kind not in IN_PODS}
        self.counts["dead leased members"] = sum(when + BOUNDS["dead"] < self.times[-1] for when in renewed.values())
        last, removed = {}, collections.defaultdict(set)  # for each registry
        for sample, _, registry, view in self.views(0, self.times[-1]):
            self.counts[f"{view.state} samples"] += 1
            if view.state not in ("current", "alone"):
                continue
            revived = view.members.items() & removed[registry]
            removed[registry] -= revived
            removed[registry] |= last.get(registry, view).members.items() - view.members.items()
            last[registry] = view
            for name, instance in view.members.items():
                runs = [member for member in self.runs[name] if member.instance <= instance]
                # A slow process may choose its number after its successor was started.
                since = max(renewed[member] for member in runs[-2 if runs[-1].kind == "holding" else -1 :])
                if since < sample.before:
                    # A predecessor may return until its lease ends: see the exceptions in docs/internals/leases.md.
                    has_successor = any(run.started < sample.after for run in self.runs[name][len(runs) :])
                    bound = "reviving" if (name, instance) in revived and not has_successor else "dead"
                    self.observe(bound, since, sample, f"{name} at {registry.id} ({view.state})")

    def gossip_views(self):
        """(sample, registry, set of (id, addr), end of the last partition) of the answers that are current.

        The end is infinite during a partition. Once gossip has settled after it, the partition no longer counts.
        """
        for sample in self.world.gossip_samples:
            settled = max((when for when in self.world.settled if when < sample.before), default=None)
            if settled is None:  # the cluster is starting
                continue
            spans = [span for span in self.world.spans if settled < span.begin <= sample.after]
            for registry, view in sample.views.items():
                if view.state != "current":
                    continue
                ends = [
                    span.end if span.end <= sample.before else math.inf for span in spans if span.kind in PARTITIONS
                ]
                self.counts["gossip samples without a partition"] += not ends
                yield sample, registry, view.addrs.items(), max(ends, default=-math.inf)

    def observe_latest(self, sample, what, **since):
        """Several bounds apply, each from its own time. The one that ends last counts."""
        bound = max(since, key=lambda name: since[name] + self.world.bounds[name])
        self.observe(bound, since[bound], sample, what)

    def check_running_gossipers(self):
        members = [member for member in self.world.history if member.kind in GOSSIPING]
        first = collections.defaultdict(dict)  # for each registry, since when each member has been missing
        for sample, registry, listed, healed in self.gossip_views():
            first[registry] = {
                member: first[registry].get(member, sample.after)
                for member in members
                if member.started < sample.before and sample.after < member.ending
                if (member.name, member.addr) not in listed
            }
            for member, since in first[registry].items():
                resumed = [span.end for span in member.paused if span.begin <= sample.after]
                reachable = [
                    span.end
                    for span in self.world.spans
                    if span.begin < member.started + BOUNDS["joining"] and member.started < span.end
                ]
                self.observe_latest(
                    sample,
                    f"{member.name} of {member.addr} at {registry.id}",
                    gossiping=max([healed, *resumed]),
                    joining=max([member.started, *reachable]),
                    dropped=since,
                )

    def check_ended_gossipers(self):
        first = collections.defaultdict(dict)  # for each registry, since when each ended process has been listed
        seen, removed = collections.defaultdict(set), collections.defaultdict(set)
        for sample, registry, listed, healed in self.gossip_views():
            members = {
                next(run for run in reversed(self.runs[name]) if run.addr == addr and run.started < sample.after)
                for name, addr in listed
            }
            first[registry] = {
                member: first[registry].get(member, sample.after) for member in members if member.ended < sample.before
            }
            for member, since in first[registry].items():
                what = f"{member.name} of {member.addr} at {registry.id}"
                self.observe_latest(sample, what, gossiping=healed, departing=since)
                if member in removed[registry]:
                    self.observe("resurrected", member.ended, sample, what)
            seen[registry] |= members
            # By docs/reference/failures.md, a process that has answered a ping just before its end may still join.
            removed[registry] |= {member for member in seen[registry] - members if member.ended + 2 < sample.before}

    def check_agreement(self):
        first = {}  # of each difference, the end of the first sample that has shown it without a break
        for sample, healed in zip(self.world.samples, self.healed):
            views = [
                (registry.id, view.members)
                for registry, view in sample.views.items()
                if view.state in ("current", "alone")
            ]
            differences = {
                (name, a, ours.get(name), b, theirs.get(name))
                for (a, ours), (b, theirs) in itertools.combinations(views, 2)
                for name, _ in ours.items() ^ theirs.items()
            }
            first = {difference: first.get(difference, sample.after) for difference in differences}
            self.counts["compared samples"] += len(views) == 3 and healed < math.inf
            for difference, since in first.items():
                is_checked = "check" in self.runs[difference[0]][0].fields  # its health may need new check results
                self.observe("failing" if is_checked else "disagreeing", max(since, healed), sample, difference)


def use_previous_release(cluster):
    """Returns its proxy."""
    tree = release_tree("0.6.0", "bin/registry", "bin/regfast")
    cluster.build = copy.copy(cluster.build)
    cluster.build.registry = tree / "build/release/bin/registry"
    cluster.build.regfast = tree / "build/release/bin/regfast"
    go("build", "-o", cluster.dir / "regfast-proxy", cwd=tree / "client/go/cmd/regfast-proxy")
    return cluster.dir / "regfast-proxy"


def check(cluster, stalls, settings, proxy, is_long=False):
    world = World(cluster, stalls, settings.seed, is_long, proxy)
    world.run(settings.seconds)
    seconds = now() - world.began
    oracle = Oracle(world)
    print(
        f"seed {settings.seed}: {seconds:.0f} s, of which {stalls.between(world.began, world.began + seconds):.1f} s stalled"
    )
    print(", ".join(f"{name}: {count}" for name, count in sorted(oracle.counts.items())))
    if world.services:
        print("services:", dict(world.services.outcomes))
    print("requests to sidecars:", dict(world.sidecars.outcomes))
    print(*world.memory, sep="\n")
    for bound, (worst, what) in oracle.worst.items():
        print(f"{bound:12} {worst:5.2f} s <= {world.bounds[bound]:2} s  {what}")
    assert not oracle.broken, f"seed {settings.seed}:\n" + "\n".join(oracle.broken.values())

    enough = {
        "current samples": 3 * settings.seconds,
        "compared samples": settings.seconds / 2,
        "stale samples": 10,
        "status 200": 4 * settings.seconds,
        "fencing tokens" if world.etcd else "status 202": 10,
        "dead leased members": 10,
        "start with data": 4,
        "start without data": 1,
        "gossip samples without a partition": settings.seconds if is_long else 0,
        **{f"fault {fault}": 1 for faults in world.rounds for fault in faults},
        **{f"a member returns with {way}": 1 for way in RETURNS},
        **{f"scenario {name}": 1 for name in SCENARIOS},
        **{f"{fault} of a {kind} member": 1 for kind, fault in MEMBER_FAULTS},
    }
    assert not {name: oracle.counts[name] for name in enough if oracle.counts[name] < enough[name]}, (
        "it has seen too little"
    )


@pytest.mark.full_with("etcd")
def test_short(cluster, stalls, settings, tmp_path_factory):
    check(cluster, stalls, settings(seconds=120, seed=3), build_proxy(tmp_path_factory.getbasetemp()))


@pytest.mark.long
def test_long(cluster, stalls, settings, regfast, tmp_path_factory):
    values = settings(seconds=1800, previous=0)
    proxy = use_previous_release(cluster) if values.previous else build_proxy(tmp_path_factory.getbasetemp())
    check(cluster, stalls, values, proxy, is_long=True)
