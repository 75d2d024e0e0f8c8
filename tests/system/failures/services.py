# SPDX-License-Identifier: MIT
"""Stateful services in C, Python and Go, and a client that records what they have acknowledged.

A service is a member of the group "counters", and counts the requests for each of its keys in memory. Its arguments are
REGISTRIES ID ADDR TTL. It reads one key per line, a number below 1000, and looks it up in its local copy. It replies
"count N" if it owns the key, and otherwise "owner ID" or "error TEXT".
"""

import collections
import itertools
import sys
from pathlib import Path

from harness import until
from harness.drivers import Driver
from harness.go import go

GROUP = "counters"
KEYS = range(60)


class Services:
    """One service of each language on each host. Python needs the fixture `regfast`."""

    def __init__(self, cluster, hosts, registry_names, ttl, note, **options):
        go("build", "-o", cluster.dir / "counter", "./internal/testprog/counter")
        commands = {
            "c": [cluster.build.dir / "tests/counter"],
            "go": [cluster.dir / "counter"],
            "python": [sys.executable, "-B", Path(__file__).parent / "counter/counter.py"],
        }
        self.note, self.services = note, {}
        for host, (port, language) in itertools.product(hosts, enumerate(commands, 8000)):
            listener = cluster.enter(host.socket())  # so that a closed connection is not taken for a crash
            listener.bind((host.ip, port))
            listener.listen(4096)
            name = f"{language}-{host.ip}"
            self.services[name] = cluster.start(
                *commands[language],
                ",".join(registry_names),
                name,
                f"{host.ip}:{port}",
                ttl,
                name=name,
                host=host,
                kind=Driver,
                **options,
            )
        self.entries = itertools.cycle(self.services)
        self.acknowledged = {}  # {key: (owner, count)}
        self.outcomes = collections.Counter()

    def request(self, key):
        """Asks the next service, and follows its redirection. Returns the service that has replied, and its words."""
        name = next(self.entries)
        words = self.services[name].ask(key).split()
        if words[0] == "owner":
            name = words[1]
            words = self.services[name].ask(key).split()
        return name, words

    def await_agreement(self, registry):
        """Waits until each service routes every key as this registry does, and then starts a new record."""

        def agrees(name, key):
            owner = registry.get(f"/v1/match/{GROUP}/{key}").get("id")
            return self.services[name].ask(key).startswith("count" if owner == name else f"owner {owner}")

        registry.await_alive(*self.services, group=GROUP)
        until(lambda: all(itertools.starmap(agrees, itertools.product(self.services, KEYS))), "the services agree")
        self.acknowledged.clear()

    def count_all(self):
        """Sends a request for each key, and compares its reply with the last one."""
        next(self.entries)  # so that each key goes through every service in turn
        for key in KEYS:
            name, words = self.request(key)
            if words[0] != "count":
                self.judge("requests failed", f"{name} replies {words} for the key {key}")
                continue
            before, after = self.acknowledged.get(key), (name, int(words[1]))
            self.acknowledged[key] = after
            if before and before[0] != name:
                self.judge("keys moved", f"the key {key} has moved from {before[0]} to {name}")
            elif before and after[1] != before[1] + 1:
                self.judge("counts lost", f"{name} counts {after[1]} after {before[1]} for the key {key}")
            else:
                self.outcomes["requests served"] += 1

    def judge(self, outcome, text):
        self.outcomes[outcome] += 1
        if self.outcomes[outcome] <= 20:
            self.note(text)
