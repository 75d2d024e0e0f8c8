# SPDX-License-Identifier: MIT
"""Registries, services and Serf agents under rolling restarts, kills, pauses, packet loss and one-way partitions.

Afterwards all views must become equal, and every reported failure must be true: the member was down, paused, leaving or
unreachable in the AWAY_S seconds before. There is one exception, which Serf shares. A member whose suspicions expire just as
its partition heals declares healthy members dead, and they refute.

A longer run, which also limits the growth of memory to 25 %:
pytest tests/soak/test_membership.py -s -k mixed --soak seconds=600,nodes=60,registries=4,agents=5,growth=25
"""

import base64
import collections
import json
import math
import random
import re
import sched
import signal
import time
from datetime import datetime
from pathlib import Path

import pytest

pytestmark = [pytest.mark.full, pytest.mark.realtime]

AWAY_S = 20  # among 65 nodes, a confirmed suspicion lasts 7.3 s, and there is a probe each second
STARVED_S = 1.0  # a scheduling delay of this length also delayed the acks of probes
SUSPICION_MAX_S = 45  # among 65 nodes: the cause of a failure may be this old
AGENT_YOUNG_S = 5  # a Serf agent may miss a signal while it joins
GROUPS = [f"group{number}" for number in range(4)]
PARTITIONS = ("deaf", "mute", "cut off")


class Node:
    """A member, across its restarts."""

    def __init__(self, kind, name, host):
        self.kind, self.name, self.host = kind, name, host
        self.processes = []
        self.started_at = 0.0
        self.away = []  # [since, until, why]
        self.is_busy = False  # something is being done to it
        self.is_veteran = False  # it is never restarted
        self.marked = None, 0  # its process and resident KiB after a fifth of the run

    @property
    def process(self):
        return self.processes[-1]

    def go(self, why):
        print(f"{datetime.now()} {why}: {self.name}")
        self.is_busy = True
        self.away.append([time.time(), math.inf, why])

    def come_back(self):
        print(f"{datetime.now()} back: {self.name}")
        self.is_busy = False
        self.away[-1][1] = time.time()

    def resident_kib(self):
        found = self.process.running() and re.search(
            r"VmRSS:\s+(\d+)", Path(f"/proc/{self.process.pid}/status").read_text()
        )
        return int(found[1]) if found else 0

    def events(self, pattern):
        """(time, *groups) of the matching lines of all its logs."""
        for process in self.processes:
            for stamp, *groups in re.findall(
                rf"(?m)^\s*([\d/-]+[ T][\d:.]+Z?) {pattern}", process.log() + process.output()
            ):
                rounding = 0.5 if self.kind == "agent" else 0  # Serf logs whole seconds
                yield datetime.fromisoformat(stamp.replace("/", "-")).timestamp() + rounding, *groups


class Soak:
    def __init__(self, cluster, settings, *options):
        self.cluster, self.settings, self.options = cluster, settings, options
        self.random = random.Random(settings.seed)
        self.timers = sched.scheduler()
        self.is_cut = False
        kinds = (
            ["registry"] * settings.registries
            + ["service"] * (settings.nodes - settings.registries)
            + ["agent"] * settings.agents
        )
        self.nodes = [Node(kind, f"{kind[0]}{number}", cluster.host()) for number, kind in enumerate(kinds, 1)]
        for kind in set(kinds):
            self.of(kind)[0].is_veteran = True
        self.seeds = [f"{node.host.ip}:7370" for node in self.of("registry")[:3]]
        self.key = base64.b64encode(self.random.randbytes(32)).decode()
        for node in self.nodes:
            self.prepare(node)
        for node in self.nodes:
            self.start(node)
        self.await_equal_views()

    def of(self, *kinds):
        return [node for node in self.nodes if node.kind in kinds]

    def prepare(self, node):
        def mac(host):
            return "02:00:" + ":".join(f"{int(byte):02x}" for byte in host.ip.split("."))

        # All namespaces together hold 1024 learned neighbors, and 65 nodes need 4160. Permanent ones do not count.
        node.host.run(
            "ip",
            "-batch",
            "-",
            input=f"link set eth0 address {mac(node.host)}\n"
            + "".join(
                f"neigh replace {other.host.ip} lladdr {mac(other.host)} dev eth0 nud permanent\n"
                for other in self.nodes
            ),
        )
        self.drop(node, [])
        keyring = self.cluster.dir / f"{node.name}.keys"
        keyring.write_text(json.dumps([self.key]))
        keyring.chmod(0o600)

    def drop(self, node, sources):
        node.host.filter(
            f'iifname "eth0" numgen random mod 100 < {self.settings.loss} drop' if self.settings.loss else "",
            *(f"ip saddr {source.host.ip} drop" for source in sources),
        )

    def start(self, node):
        ip, seeds, group = node.host.ip, ",".join(self.seeds), GROUPS[self.nodes.index(node) % len(GROUPS)]
        options = ("-bind", f"{ip}:7370", "-keyring-file", self.cluster.dir / f"{node.name}.keys", *self.options)
        if node.kind == "registry":
            process = self.cluster.registry(
                *options,
                "-addr",
                f"{ip}:9800",
                "-registries",
                seeds,
                "-workers",
                1,
                "-busy-poll",
                0,
                "-log-level",
                "debug",  # for node_dead
                name=node.name,
                host=node.host,
            )
        elif node.kind == "service":
            process = self.cluster.service(seeds, group, node.name, f"{ip}:80", *options, host=node.host)
        else:
            process = self.cluster.serf(
                node.name,
                *options,
                "-rpc-addr",
                "127.0.0.1:7373",
                "-retry-interval=2s",
                "-tag",
                f"group={group}",
                "-tag",
                f"addr={ip}:80",
                *(f"-retry-join={seed}" for seed in self.seeds),
                host=node.host,
            )
        node.processes.append(process)
        node.started_at = time.time()

    # ---- Disturbances ----

    def may_go(self, node, spare=0):
        """Few nodes at a time, and only one registry."""
        busy = [other for other in self.nodes if other.is_busy]
        return not (
            node.is_busy
            or len(busy) + spare >= max(2, len(self.nodes) // 10)
            or node.kind == "agent"
            and time.time() - node.started_at < AGENT_YOUNG_S
            or node.kind == "registry"
            and any(other.kind == "registry" for other in busy)
        )

    def some(self, nodes):
        found = [node for node in nodes if self.may_go(node)]
        return self.random.choice(found) if found else None

    def later(self, seconds, action, *arguments):
        self.timers.enter(seconds, 0, action, arguments)

    def some_time(self, *seconds):
        return min(self.random.choice(seconds) * self.random.uniform(0.7, 1.3), self.settings.seconds / 3)

    def start_again(self, node):
        self.start(node)
        node.come_back()

    def restart(self, node):
        def await_end():
            if node.process.running():
                assert time.time() - asked_at < 25, f"{node.name} did not leave"
                self.later(0.1, await_end)
                return
            code = node.process.wait()
            is_young = asked_at - node.started_at < 1 and code == -signal.SIGTERM  # it had no handler yet
            assert code == 0 or node.kind == "agent" or is_young, f"{node.name} left with code {code}"
            self.later(self.random.uniform(0, 3), self.start_again, node)

        node.go("left")
        asked_at = time.time()
        node.process.send_signal(signal.SIGINT if node.kind == "agent" else signal.SIGTERM)
        await_end()

    def kill(self):
        if node := self.some(node for node in self.nodes if not node.is_veteran):
            node.go("killed")
            node.process.kill()
            self.later(self.some_time(0.1, 1, 5, 20), self.start_again, node)
        return node

    def pause(self):
        if node := self.some(self.of("registry", "service")):  # an agent declares others dead when it wakes
            node.go("paused")
            node.process.send_signal(signal.SIGSTOP)
            self.later(
                self.some_time(1, 4, 10, 25), lambda: (node.process.send_signal(signal.SIGCONT), node.come_back())
            )
        return node

    def cut(self, links, then=lambda: None):
        """Drops the packets of these (source, target) for a while. One cut at a time."""

        def heal():
            for target in sources:
                self.drop(target, [])
            self.is_cut = False
            then()

        self.is_cut = True
        sources = collections.defaultdict(list)
        for source, target in links:
            sources[target].append(source)
        for target in sources:
            self.drop(target, sources[target])
        self.later(self.random.uniform(5, 20), heal)

    def cut_links(self):
        """So few that indirect probes must keep everybody alive, even while some nodes are down."""
        if self.is_cut:
            return False
        links = [self.random.sample(self.nodes, 2) for _ in range(max(1, len(self.nodes) // 16))]
        print(f"{datetime.now()} cut: {[(source.name, target.name) for source, target in links]}")
        self.cut(links)
        return True

    def isolate(self):
        if node := not self.is_cut and self.some(
            node for node in self.of("registry", "service") if not node.is_veteran
        ):
            how = self.random.choice(PARTITIONS)
            node.go(how)
            others = [other for other in self.nodes if other is not node]
            self.cut(
                [(other, node) for other in others if how != "mute"]
                + [(node, other) for other in others if how != "deaf"],
                node.come_back,
            )
        return node

    def assert_all_run(self):
        for node in self.nodes:
            assert node.is_busy or node.process.running(), (
                f"{node.name} ended by itself with code {node.process.wait()}"
            )

    def churn(self, isolate=True):
        def mark_memory():
            for node in self.nodes:
                node.marked = node.process, node.resident_kib()

        seconds, begin = self.settings.seconds, time.time()
        rolling = [node for node in self.nodes if not node.is_veteran]
        self.random.shuffle(rolling)
        restart_at, restart_every_s = begin, max(0.8 * seconds / max(len(rolling), 1), 1.5)
        every_s = {
            self.kill: max(4, seconds / 60),
            self.pause: max(7, seconds / 30),
            self.cut_links: max(6, seconds / 30),
        }
        if isolate:
            every_s[self.isolate] = max(20, seconds / 12)
        due = {action: begin + self.random.uniform(1, every) for action, every in every_s.items()}
        self.later(seconds / 5, mark_memory)
        while (now := time.time()) < begin + seconds:
            self.timers.run(blocking=False)
            self.assert_all_run()
            if now >= restart_at and rolling and self.may_go(rolling[0], spare=1):
                self.restart(rolling.pop(0))
                restart_at += restart_every_s
            for action, every in every_s.items():
                if now >= due[action] and action():
                    due[action] = now + self.random.uniform(0.5, 1.5) * every
            time.sleep(0.05)
        self.timers.run()
        self.await_equal_views()
        time.sleep(min(20, seconds / 5))  # a suspicion may still expire
        assert self.differences() == []

    # ---- Checks ----

    def differences(self):
        """What keeps the views from being equal and complete."""
        self.assert_all_run()
        names = {node.name for node in self.nodes}
        views = {
            node.name: set().union(*map(node.process.alive, ["registry-group", *GROUPS]))
            for node in self.of("registry")
        }
        if all(view == names for view in views.values()):
            for node in self.of("agent"):
                listed = node.host.run("serf", "members", "-status=alive", code=None).stdout
                views[node.name] = {line.split()[0] for line in listed.splitlines() if line}
        found = [f"{name} differs in {sorted(view ^ names)}" for name, view in views.items() if view != names]
        if found:
            return found
        infos = [node.process.info() for node in self.of("registry")]
        summaries = [(info["digest"], info["gossip_members_alive"], info["in_ring"]) for info in infos]
        return [] if set(summaries) == {(infos[0]["digest"], len(names), len(names))} else summaries

    def await_equal_views(self):
        began = time.time()
        while found := self.differences():
            assert time.time() - began < 90, found
            time.sleep(0.3)
        print(f"{datetime.now()} waited {time.time() - began:.1f} s for equal views")

    def false_failures(self, delay):
        """[(member, observer, time, the longest scheduling delay before it)]"""
        nodes = {node.name: node for node in self.nodes}
        accusations = sorted(
            event for node in self.of("registry") for event in node.events(r"debug node_dead name='(\S+)' by='(\S+)'")
        )

        def is_true(member, when):
            return any(since - 1 <= when <= end + AWAY_S for since, end, _ in nodes[member].away)

        def accuser_was_cut_off(member, when):
            first = [
                nodes[by] for at, name, by in accusations if name == member and abs(at - when) < 5 and by in nodes
            ][:1]
            return any(
                why in PARTITIONS and since <= when <= end + SUSPICION_MAX_S
                for accuser in first
                for since, end, why in accuser.away
            )

        reported = [
            (member, node.name, when)
            for node in self.of("registry", "agent")
            for when, member in node.events(r"(?:info node_failed name='|\[INFO\] serf: EventMemberFailed: )(\w+)")
        ]
        print(f"{len(reported)} failures were reported")
        return [
            (member, observer, datetime.fromtimestamp(when), delay(when - SUSPICION_MAX_S, when + 1))
            for member, observer, when in reported
            if not is_true(member, when) and not accuser_was_cut_off(member, when)
        ]

    def memory_growth(self):
        """{name: percent} of our programs that have run since the mark."""
        return {
            node.name: round(100 * (node.resident_kib() / node.marked[1] - 1), 1)
            for node in self.of("registry", "service")
            if node.marked[0] is node.process and node.marked[1]
        }


@pytest.mark.parametrize(
    "size, options",
    [
        pytest.param({"seconds": 25, "nodes": 12, "agents": 2}, (), id="mixed"),
        pytest.param(
            {"seconds": 12, "nodes": 8, "agents": 0}, ("-label", "soak"), id="labeled"
        ),  # Debian's Serf has no labels
    ],
)
def test_no_false_failures_and_equal_views(cluster, delay, settings, size, options):
    soak = Soak(cluster, settings(**size, registries=3, loss=1, growth=0), *options)
    soak.churn()
    false = soak.false_failures(delay)
    assert [failure for failure in false if failure[3] < STARVED_S] == []
    assert false == [], "the machine was overloaded: repeat the run"
    growth = soak.memory_growth()
    print(f"growth of memory in percent: {growth}")
    assert not soak.settings.growth or max(growth.values()) <= soak.settings.growth


def test_the_check_notices_a_false_failure(cluster, delay, settings):
    soak = Soak(cluster, settings(seconds=25, nodes=6, agents=0, registries=3, loss=1))
    victim = soak.of("service")[0]
    victim.is_busy = True  # nothing else happens to it that would explain its failure
    victim.process.send_signal(signal.SIGSTOP)
    soak.later(0.9 * soak.settings.seconds, victim.process.send_signal, signal.SIGCONT)
    soak.churn(isolate=False)  # an isolated accuser would excuse the failure
    assert victim.name in [member for member, *_ in soak.false_failures(delay)]
