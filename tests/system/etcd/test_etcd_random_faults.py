# SPDX-License-Identifier: MIT
"""Changes a group in a real three-node etcd during random faults, and audits the tokens of three registries."""

import collections
import random
import time

import pytest
from harness.fencing import Audit, await_agreement, endpoint, key

NAMES = [f"m{number}" for number in range(12)]


class Faults:
    """Each method causes a fault, and changes the group while it lasts. `changes` counts the puts, not the deletions."""

    def __init__(self, cluster, choices):
        self.cluster, self.random = cluster, choices
        self.etcd = cluster.etcd(3, hosts=True)
        self.host = cluster.host()
        urls = self.etcd.urls.split(",")
        self.registries = [
            cluster.registry(
                "-etcd",
                ",".join(urls[number:] + urls[:number]),
                "-data-dir",
                cluster.dir / str(number),
                "-placement",
                placement,
                host=self.host,
            )
            for number, placement in enumerate(("v2", "crc32", "v2"))
        ]
        self.audit = Audit(cluster, self.registries)
        self.changes = 0
        self.change(10)
        self.snapshot = self.etcd.save()

    def change(self, count, nodes=None):
        for _ in range(count):
            name, kind = self.random.choice(NAMES), self.random.choice(["members"] * 5 + ["drains"])
            if self.random.random() < 0.4:
                self.etcd.delete(key(name, kind=kind), nodes=nodes)
            self.etcd.put(
                key(self.random.choice(NAMES), kind=kind),
                endpoint(1 + self.changes % 60000) if kind == "members" else {"since_ms": self.changes},
                nodes=nodes,
            )
            self.changes += 1
            time.sleep(self.random.choice((0, 0, 0.002, 0.01)))

    def others(self, node):
        return [each for each in self.etcd.nodes if each is not node]

    def leader_loss(self):
        leader = self.etcd.leader()
        leader.kill()
        self.change(100, self.others(leader))
        self.etcd.start()

    def cut_off_member(self):
        node = self.random.choice(self.etcd.nodes)
        with self.cluster.cut(
            lambda source, target: self.host not in (source, target) and node.host in (source, target)
        ):
            self.change(100, self.others(node))
            time.sleep(self.random.uniform(0, 6))
        self.etcd.start()

    def frozen_member(self):
        node = self.random.choice(self.etcd.nodes)
        with node.process.paused():
            self.change(100, self.others(node))
            time.sleep(self.random.uniform(0, 6))

    def compaction(self):
        with self.random.choice(self.registries).paused():
            self.change(100)
            self.etcd.compact()

    def outage(self):
        self.etcd.kill()
        time.sleep(self.random.uniform(0, 6))
        self.etcd.start()

    def restore(self):
        self.etcd.restore(self.snapshot)
        self.change(20)
        self.snapshot = self.etcd.save()

    def registry_restart(self):
        registry = self.registries.pop(self.random.randrange(3))
        self.random.choice((registry.kill, registry.stop))()
        self.change(20)
        self.registries.append(registry.again())
        self.audit.watch(self.registries[-1])


@pytest.mark.full
@pytest.mark.both_etcds
def test_no_token_is_reused_or_falls(cluster, settings):
    values = settings(changes=1500)
    faults = Faults(cluster, random.Random(values.seed))
    kinds = [
        faults.leader_loss,
        faults.cut_off_member,
        faults.frozen_member,
        faults.compaction,
        faults.outage,
        faults.restore,
        faults.registry_restart,
    ]
    counts = collections.Counter()
    while faults.changes < values.changes:
        for fault in faults.random.sample(kinds, len(kinds)):
            faults.change(150)
            fault()
            counts[fault.__name__] += 1
    names = [name.rsplit("/", 1)[1] for name in faults.etcd.get(key(""))]
    faults.etcd.put(key("last"), endpoint())
    memberships = faults.audit.check(await_agreement(faults.registries, "last", *names))
    tokens = [token for _, history in faults.audit.histories for token, _ in history]
    shared = collections.Counter(
        token for _, history in faults.audit.histories for token in {token for token, _ in history} if token
    )
    print(
        f"{faults.changes} changes, {dict(counts)}: {len(memberships)} tokens, of which "
        f"{sum(count > 1 for count in shared.values())} at several registries; {tokens.count(None)} of {len(tokens)} "
        "events had none"
    )
    assert len(memberships) > faults.changes / 20
