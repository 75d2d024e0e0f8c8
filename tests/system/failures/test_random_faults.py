# SPDX-License-Identifier: MIT
"""Three registries and 100 members under random faults. An oracle checks the bounds of docs/internals/leases.md.

The registries have tokens and skewed clocks. Further members go through scenarios with checks, drains and successors.
Gossiping and leased members share a group, unless the leases are in etcd. test_random_outages.py has the mode in which
only the registries fail.

Each observation has a time before and a time after it, and a verdict uses the one that favors the registry. It also
discounts the time for which the test itself was stalled. The seed fixes the faults, but not their exact timing.

pytest tests/system/failures/test_random_faults.py -s -k long --soak seconds=1800,seed=7
"""

import bisect
import collections
import concurrent.futures
import contextlib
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
from faults import GOSSIP_PORT, PORT, TTL, Faults, Span, View, request, view_of
from harness import until

pytestmark = [pytest.mark.unsanitized, pytest.mark.extended, pytest.mark.both_backends]

MEMBERS = {"gossiping": 30, "holding": 10, "renewing": 60}  # `regfast register`, the same with -lease, and plain PUTs
OPEN_PORT, CLOSED_PORT = 80, 81  # of a member's address: the crash of a holding member shows only at a closed one
SHARED_FAULTS = ("drop", "reject", "one_way", "crash", "pause", "restart", "restart_all", "restart_all_apart", "revoke")
SCENARIOS = ("check", "handover", "move", "drain")
INTRUDER = "10.66.0.1:80"  # the address that a token writes before it is revoked
MEMBER_FAULTS = [
    *itertools.product(MEMBERS, ("crash", "pause", "delete")),
    ("holding", "replace"),
    ("renewing", "replace"),
]
BOUNDS = {
    "missing": 3,  # after a 200, at a current registry
    "dead": 2 * TTL + 3,  # after the last renewal, at a registry that is not stale
    "spreading": 1,  # a lease of one registry is missing at another, in any state, while nothing separates them
    "disagreeing": 1,  # registries that are not stale, about a leased member, while nothing separates them
    "failing over": TTL,  # a holding member is missing at a current registry after the last fault
    "gossiping": 60,  # after the last fault, until all list exactly the running members
    "frozen": TTL + 3,  # a stopped holding member is listed at a current registry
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

    def __init__(self, world, kind, name, host, port, **fields):
        self.world, self.kind, self.name, self.host = world, kind, name, host
        self.addr = f"{host.ip}:{port}"
        self.instance = int(time() * 1000)  # a process chooses its own, which is not smaller
        self.writes, self.fields, self.process = [], fields, None
        self.sequence = itertools.count(1) if kind == "staged" or world.member_random.random() < 0.5 else None
        self.started = now()
        self.paused = []  # of Span
        self.ending = self.ended = math.inf  # before its first DELETE or signal, and after its process is gone
        self.is_paused, self.stop, self.deletes = False, threading.Event(), False
        if kind in ("renewing", "staged"):
            self.task = world.pool.submit(self.renew, world.member_random.randrange(3))
            world.tasks.append(self.task)
            return
        port = PORT if kind == "holding" else GOSSIP_PORT
        seeds = ",".join(f"{host.ip}:{port}" for host in world.member_random.sample(world.registry_hosts, 3))
        lease = (
            ("-lease", "-ttl", f"{TTL}s", "-group", "leased")
            if kind == "holding"
            else ("-bind", f"{host.ip}:0", "-group", world.gossip_group, "-keyring-file", world.secure.keyring)
        )
        self.process = world.cluster.start(
            world.cluster.build.regfast,
            "register",
            *lease,
            "-id",
            name,
            "-addr",
            self.addr,
            "-registries",
            seeds,
            name=name,
            host=host,
            env=world.secure.variables() if kind == "holding" else None,
        )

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
        if not self.process:
            self.deletes = cleanly
            self.stop.set()
            self.task.result()
            return
        assert self.process.running(), self.process.log()
        self.ending = now()
        self.process.send_signal(signal.SIGTERM if cleanly else signal.SIGKILL)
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
        world.counts["revoke"] += 1


class World(Faults):
    """Causes the faults, and records what happens. A long run has stateful services, and also cuts off all members."""

    def __init__(self, cluster, stalls, seed, is_long):
        super().__init__(cluster, seed, member_hosts_count=6)
        self.stalls, self.member_random = stalls, random.Random(seed + 1)
        for host in self.member_hosts:
            cluster.enter(listen(host, OPEN_PORT))
        self.bounds = ETCD_BOUNDS if self.etcd else BOUNDS
        self.faults = SHARED_FAULTS + (("etcd_away",) if self.etcd else ()) + (("cut_members",) if is_long else ())
        self.gossip_group = "gossiping" if self.etcd else "leased"
        self.scenarios, self.memory = Scenarios(self, seed + 2), []
        self.samples, self.settled, self.tasks, self.history = [], [], [], []
        self.is_calm, self.has_ended = threading.Event(), threading.Event()
        self.names = itertools.count()
        self.member_faults = itertools.cycle(self.member_random.sample(MEMBER_FAULTS, len(MEMBER_FAULTS)))
        self.pool = cluster.enter(concurrent.futures.ThreadPoolExecutor(200))
        cluster.defer(self.end)
        self.idle = {kind: [self.start_member(kind) for _ in range(count)] for kind, count in MEMBERS.items()}
        self.tasks.append(self.pool.submit(self.sample))
        self.services = is_long and self.start_services()

    def end(self):
        self.is_calm.set()
        self.has_ended.set()
        for member in self.history:
            member.stop.set()

    def sample(self):
        last = {}
        while not self.has_ended.wait(0.05):
            before, views = now(), {}
            for registry in list(self.registries):
                if registry not in self.paused and (view := view_of(registry, "leased")):
                    views[registry] = last[registry] = (
                        last[registry] if last.get(registry) == view else view
                    )  # saves memory
            self.samples.append(Sample(before, now(), views))

    def note_memory(self):
        sizes = [
            int(re.search(r"VmRSS:\s*(\d+)", Path(f"/proc/{registry.pid}/status").read_text())[1])
            for registry in self.registries
        ]
        self.memory.append(
            f"memory after {now() - self.began:4.0f} s: " + ", ".join(f"{size / 1024:.1f}" for size in sizes) + " MiB"
        )

    # ---- members ----

    def start_member(self, kind, name=None):
        member = Member(
            self,
            kind,
            name or f"{kind}-{next(self.names)}",
            self.member_random.choice(self.member_hosts),
            self.member_random.choice((OPEN_PORT, CLOSED_PORT)),
        )
        self.history.append(member)
        return member

    def disturb_member(self, member, fault, seconds, keeps_name):
        if fault == "pause":
            member.pause(seconds)
            successor = member
        elif fault == "replace":
            successor = self.start_member(member.kind, member.name)
            self.is_calm.wait(seconds / 4)
            member.end(cleanly=keeps_name)
        else:
            member.end(cleanly=fault == "delete")
            self.is_calm.wait(seconds / 4)
            successor = self.start_member(member.kind, member.name if keeps_name else None)
        self.is_calm.wait(2)
        self.idle[member.kind].append(successor)

    def disturb_members(self):
        tasks, choose = [], self.member_random
        while not self.is_calm.wait(choose.uniform(0.5, 2)):
            kind, fault = next(self.member_faults)
            member = self.idle[kind].pop(choose.randrange(len(self.idle[kind])))
            self.counts[f"{fault} of a {kind} member"] += 1
            self.note(f"{fault} {member.name} at {member.host.ip}")
            tasks.append(
                self.pool.submit(self.disturb_member, member, fault, choose.uniform(1, 25), choose.random() < 0.4)
            )
        for task in tasks:
            task.result()

    # ---- registries and the network ----

    def use_services(self):
        while not self.is_calm.wait(0.2):
            self.services.count_all()

    def disturb(self, fault, scale):
        choose = self.random
        sleep(choose.uniform(2, 12))
        index, seconds = choose.randrange(3), choose.uniform(1, 14) * scale
        if fault == "pause":
            self.pause([index], seconds)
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

    def settle(self):
        """Waits until all are current and list the gossiping members. Returns the seconds, and the same test for leases."""

        def differences(group, *kinds):
            for task in self.tasks:
                if task.done():
                    task.result()  # a member whose thread has failed would only seem to be missing
            running = {member.name for kind in kinds for member in self.idle[kind]}
            views = {
                registry.id: view_of(registry, group, "gossiping" in kinds) or View("silent", {}, {}, None)
                for registry in self.registries
            }
            return {
                name: (view.state, running ^ set(view.members))
                for name, view in views.items()
                if view.state != "current" or running != set(view.members)
            }

        begin, seconds = now(), 0
        while (elapsed := self.stalls.since(begin), wrong := differences(self.gossip_group, "gossiping"))[1]:
            seconds = elapsed
            assert seconds <= BOUNDS["gossiping"], f"views of gossiping members are still wrong: {wrong}"
            sleep(0.2)
        self.note(f"gossip has settled after {seconds:.1f} s")
        return seconds, lambda: not differences("leased", "holding", "renewing")

    def run(self, seconds):
        """Rounds of every fault, each followed by calm. The first is complete, however short the run."""
        until(self.settle()[1], "all leased members are listed")
        for number in itertools.count():
            self.is_calm.clear()
            self.note_memory()
            tasks = [self.pool.submit(self.scenarios.repeat, getattr(self.scenarios, name)) for name in 2 * SCENARIOS]
            if self.services:
                tasks.append(self.pool.submit(self.use_services))
            tasks.append(self.pool.submit(self.disturb_members))
            for fault in self.random.sample(self.faults, len(self.faults)):
                if number == 0 or now() < self.began + seconds:
                    self.disturb(fault, scale=1 + number % 2)
            self.is_calm.set()
            tasks.pop().result()
            gossip_seconds, leases_are_right = self.settle()  # from the last fault, while the scenarios end
            for task in tasks:
                task.result()
            self.settled.append(gossip_seconds)
            if self.services:  # a partition may move their keys, but they must recover from it
                self.services.await_agreement(self.registries[0])
            if now() >= self.began + seconds - 30:
                break
        sleep(2)
        until(leases_are_right, "exactly the running leased members are listed")
        self.note_memory()
        self.end()
        for task in self.tasks:
            task.result()


class Oracle:
    """Judges a World that has run. `worst` has the greatest time for each bound, with a description."""

    def __init__(self, world):
        self.world, self.counts = world, world.counts
        self.worst = dict.fromkeys(BOUNDS, (0, ""))
        self.worst["gossiping"] = max(world.settled), ""
        self.broken = {}
        self.times = [sample.before for sample in world.samples]
        self.healed = [self.healed_at(sample) for sample in world.samples]
        self.runs = collections.defaultdict(list)
        for member in world.history:
            self.runs[member.name].append(member)
            if member.kind == "renewing":
                self.check_writes(member)
            elif member.kind == "holding":
                self.check_holding(member)
        self.check_dead()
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
        for write in member.writes:
            self.counts[f"status {write.status}"] += 1
            if write.status not in (200, 202, 409):
                continue
            for sample, healed, registry, view in self.views(write.after, min(write.before + TTL, member.ending)):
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
            is_cut = any(span.kind in ("drop", "reject", "one_way") for span in spans)
            return max([when, *(span.end for span in spans if self.world.etcd or is_cut and span.kind == "pause")])

        if member.kind == "holding" or member.ended == math.inf:
            return reached(member.ended)
        return max(
            (write.after if write.status else reached(write.after) for write in member.writes[-9:]),
            default=member.started,
        )

    def check_dead(self):
        renewed = {member: self.last_renewal(member) for member in self.world.history if member.kind != "gossiping"}
        self.counts["dead leased members"] = sum(when + BOUNDS["dead"] < self.times[-1] for when in renewed.values())
        for sample, _, registry, view in self.views(0, self.times[-1]):
            self.counts[f"{view.state} samples"] += 1
            for name, instance in view.members.items() if view.state in ("current", "alone") else ():
                runs = [member for member in self.runs[name] if member.instance <= instance]
                # A slow process may choose its number after its successor was started.
                since = max(renewed[member] for member in runs[-2 if runs[-1].kind == "holding" else -1 :])
                if since < sample.before:
                    self.observe("dead", since, sample, f"{name} at {registry.id} ({view.state})")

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


def check(cluster, stalls, settings, is_long=False):
    world = World(cluster, stalls, settings.seed, is_long)
    world.run(settings.seconds)
    seconds = now() - world.began
    oracle = Oracle(world)
    print(
        f"seed {settings.seed}: {seconds:.0f} s, of which {stalls.between(world.began, world.began + seconds):.1f} s stalled"
    )
    print(", ".join(f"{name}: {count}" for name, count in sorted(oracle.counts.items())))
    if world.services:
        print("services:", dict(world.services.outcomes))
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
        **dict.fromkeys(world.faults, 1),
        **{f"scenario {name}": 1 for name in SCENARIOS},
        **{f"{fault} of a {kind} member": 1 for kind, fault in MEMBER_FAULTS},
    }
    assert not {name: oracle.counts[name] for name in enough if oracle.counts[name] < enough[name]}, (
        "it has seen too little"
    )


@pytest.mark.full_with("etcd")
def test_short(cluster, stalls, settings):
    check(cluster, stalls, settings(seconds=120, seed=3))


@pytest.mark.long
def test_long(cluster, stalls, settings, regfast):
    check(cluster, stalls, settings(seconds=1800), is_long=True)
