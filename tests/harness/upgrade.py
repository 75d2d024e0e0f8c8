# SPDX-License-Identifier: MIT
"""Registries that change their release as docs/compatibility.md describes, and services that must not notice it."""

import collections
import contextlib
import http.client
import itertools
import json
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

from .drivers import Driver, driver_command
from .go import go
from .java import java_program
from .keys import write_keyring
from .process import run, until, until_equal
from .releases import PREVIOUS, previous_build, release_tree

KEYS = [f"key-{number}" for number in range(50)]
CLOSED = "127.0.0.1:1"  # so a registry takes any connection that it wrongly misses for a crash
TTL = 10


class Registries:
    """Three secured registries with data directories and fixed addresses, each of either release."""

    def __init__(self, cluster, secure, build):
        self.cluster, self.secure = cluster, secure
        self.seeds = ",".join(f"{cluster.ip}:{7370 + number}" for number in range(3))
        self.all = [self.start(number, build) for number in range(3)]
        self.addrs = ",".join(registry.addr for registry in self.all)
        self.starting = None  # the number of a registry that has stopped and is not ready again yet

    def start(self, number, build):
        cluster = self.cluster
        store = ("-etcd-prefix", cluster.ip) if cluster.lease_store else ()
        return cluster.registry(
            *self.secure.options,
            *store,
            "-workers",
            1,
            "-registries",
            self.seeds,
            "-bind",
            f"{cluster.ip}:{7370 + number}",
            "-addr",
            f"{cluster.ip}:{19800 + number}",
            "-data-dir",
            cluster.dir / str(number),
            name=f"r{number}",
            wrapper=("sh", "-c", f'exec {build.registry} "$@"'),
        )

    def replace(self, number, build, backs_up=False):
        """The three steps of the manual. With `backs_up`, it archives the registry's files while that is stopped."""
        self.all[number].stop()
        self.starting = number
        if backs_up:
            files = self.secure.registry_dir.relative_to(self.cluster.dir), number
            run("tar", "-czhf", f"registry-{number}.tar.gz", *files, cwd=self.cluster.dir)
        registry = self.all[number] = self.start(number, build)
        until(lambda: registry.request("GET", "/readyz").status == 200)
        self.starting = None
        until(
            lambda: registry.regfast("doctor", "-agreement", "-wait", 0, code=None).returncode == 0,
            "the registries agree",
        )


class SerfGroup:
    """A group in the placement crc32, with a Serf agent for each way to give a weight or to leave it out."""

    KEYS = [f"user-{number}" for number in range(200)]
    TAGS = {
        "go": ["replicas=10000"],  # as a service of the Go registry sends it
        "replicas": ["replicas=3000"],
        "both": ["replicas=2000", "weight=2000"],
        "weight": ["weight=5"],
        "none-1": [],
        "none-2": [],
    }

    def __init__(self, registries, name):
        self._registries, self.name = registries, name
        for kind, tags in self.TAGS.items():
            self._start_agent(f"{name}-{kind}", tags)
        weights = 10000, 3000, 2000, 1000, 10000, 10000
        self._weights = {f"{name}-{kind}": weight for kind, weight in zip(self.TAGS, weights, strict=True)}
        self.await_weights()
        first = registries.all[0]
        assert first.get(f"/v1/groups/{name}")["placement"] == "crc32"
        self._owners = {key: first.get(f"/v1/match/{name}/{key}")["id"] for key in self.KEYS}
        assert set(self._owners.values()) == set(self._weights), "each agent must own one of the keys"

    def _start_agent(self, name, tags):
        cluster = self._registries.cluster
        keyring = write_keyring(cluster.dir / f"{name}.keys", self._registries.secure.keyring.read_text())
        cluster.serf(
            name,
            *("-keyring-file", keyring),
            *(f"-tag={tag}" for tag in (f"group={self.name}", f"addr={CLOSED}", "placement=crc32", *tags)),
            *(f"-join={registry.gossip}" for registry in self._registries.all),
        )

    def await_weights(self):
        """Waits until each registry has all agents in its ring, with their first weights."""

        def weights_at(registry):
            members = registry.members(self.name)
            return {name: member["weight"] for name, member in members.items() if member.get("in_ring")}

        for registry in self._registries.all:
            until_equal(lambda: weights_at(registry), self._weights, f"the weights of {self.name} at {registry.id}")

    def _look_up(self, number, has_ended):
        """Looks up keys at the address of one registry. Returns {each of its processes: the number of answers}."""
        counts = collections.Counter()
        keys = itertools.cycle(self.KEYS)
        headers = self._registries.secure.header()
        with contextlib.closing(http.client.HTTPConnection(self._registries.all[number].addr)) as connection:
            connected = None
            while not has_ended.wait(0.01):
                key = next(keys)
                registry = self._registries.all[number]
                was_starting = self._registries.starting == number
                try:
                    if connected is not registry or not connection.sock:
                        connection.close()
                        connected, connection.sock = registry, registry.connect()
                    connection.request("GET", f"/v1/match/{self.name}/{key}", headers=headers)
                    response = connection.getresponse()
                    status, answer = response.status, response.read()
                except (OSError, http.client.HTTPException) as error:
                    connection.close()
                    status, answer = None, error
                context = f"{self.name}, {key} at {registry.name}: {status} {answer!r}"
                if status == 200:
                    assert json.loads(answer)["id"] == self._owners[key], f"a key has moved: {context}"
                    counts[registry] += 1
                else:
                    is_restarting = was_starting or registry.is_stopping
                    assert is_restarting and status in (None, 503), f"a lookup has failed: {context}"
        return counts

    @contextlib.contextmanager
    def under_load(self):
        """Looks up keys at all registries during the block. No answer may name another owner.

        A registry may be unavailable only from its SIGTERM until its successor is ready.
        """
        has_ended = threading.Event()
        with ThreadPoolExecutor(3) as pool:
            tasks = [pool.submit(self._look_up, number, has_ended) for number in range(3)]
            try:
                yield self
                self.await_weights()
            finally:
                has_ended.set()
                counts = sum((task.result() for task in tasks), collections.Counter())
        for registry in self._registries.all:
            assert counts[registry] > 0, f"{registry.name} has had no lookup"
            assert {key: registry.get(f"/v1/match/{self.name}/{key}")["id"] for key in self.KEYS} == self._owners
        print(f"{counts.total()} lookups in {self.name} at {len(counts)} processes: none failed, and no key moved")


def libraries(cluster, previous):
    """The command of each driver, by the id of its member."""
    tree = release_tree(PREVIOUS)
    go("build", "-o", cluster.dir / "old-go", "./internal/testprog/conformance", cwd=tree / "client/go")
    old_python = (
        "env",
        f"PYTHONPATH={tree}/client/python",
        f"REGFAST_LIBRARY={previous.dir}/client/libregfast.so",
        sys.executable,
        "-B",
        tree / "tests/system/conformance/drivers/driver.py",
    )
    old = {
        "old-c": driver_command(previous, "c"),
        "old-python": old_python,
        "old-go": [cluster.dir / "old-go"],
        "old-java": java_program("regfast.programs.Driver", root=tree / "client/java"),
    }
    new = {f"new-{name}": driver_command(cluster.build, name, race=False) for name in ("c", "python", "go", "java")}
    return old | new


@contextlib.contextmanager
def load(drivers, owners):
    """Each driver looks up keys, remotely and in its copy. Any error and any other owner fail the test."""

    def look_up(name):
        while not has_ended.is_set():
            for key, owner in owners.items():
                for place in "remote", "local":
                    answer = drivers[name].ask(place, 1, key.encode())
                    assert answer.endswith(f" {owner}={CLOSED}"), f"{name}, {place}, {key}: {answer}"
                    counts[name] += 1
                has_ended.wait(0.005)

    counts, has_ended = collections.Counter(), threading.Event()
    with ThreadPoolExecutor(len(drivers)) as pool:
        tasks = [pool.submit(look_up, name) for name in drivers]
        try:
            yield
        finally:
            has_ended.set()
    for task in tasks:
        task.result()
    print(f"{sum(counts.values())} lookups, of which none failed: {dict(counts)}")
    for name, driver in drivers.items():
        assert (name, driver.ask("moves"), driver.ask("state")) == (name, "", "joined")


@contextlib.contextmanager
def undisturbed_services(cluster, registries):
    """Runs services of both releases. During the block, none of their lookups may fail, and none of their keys may move.

    It yields a function that waits until each registry lists them all, and a drain. Python needs the fixture `regfast`.
    """
    secure, previous = registries.secure, previous_build()
    cluster.start(
        previous.regfast,
        "register",
        "-check",
        "none",
        "-group",
        "gossiping",
        "-id",
        "a",
        "-addr",
        CLOSED,
        "-bind",
        f"{cluster.ip}:0",
        "-registries",
        registries.seeds,
        "-keyring-file",
        secure.keyring,
    )
    for name in "command", "drained":
        cluster.start(
            previous.regfast,
            "register",
            "-check",
            "none",
            "-group",
            "web",
            "-id",
            name,
            "-addr",
            CLOSED,
            "-registries",
            registries.addrs,
            env=secure.variables(),
        )
    drivers = {
        name: cluster.start(*command, registries.addrs, "web", name=name, kind=Driver, env=secure.variables())
        for name, command in libraries(cluster, previous).items()
    }
    for name, driver in drivers.items():
        driver.do("register", name, CLOSED, TTL, 0, 0)
    registries.all[0].await_alive("command", "drained", *drivers, group="web")
    registries.all[0].regfast("drain", "web", "drained", "-reason", "a new disk")

    def await_members():
        for registry in registries.all:
            registry.await_alive("command", *drivers, group="web")
            registry.await_alive("a", group="gossiping")
            assert "a new disk" in str(registry.get("/v1/drains"))

    def start_tracking():
        for name, driver in drivers.items():
            for key, owner in owners.items():
                until(lambda: driver.ask("local", 1, key.encode()).endswith(f" {owner}={CLOSED}"))
            driver.do("track", name)
            driver.ask("moves")  # the keys that it has

    await_members()
    owners = {key: registries.all[0].get(f"/v1/match/web/{key}")["id"] for key in KEYS}
    for driver in drivers.values():
        driver.do("watch")
    start_tracking()
    with load(drivers, owners):
        yield await_members
