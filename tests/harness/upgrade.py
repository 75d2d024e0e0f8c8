# SPDX-License-Identifier: MIT
"""Registries that change their release as docs/compatibility.md describes, and services that must not notice it."""

import collections
import contextlib
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

from .drivers import Driver, driver_command
from .go import go
from .java import java_program
from .process import until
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

    def replace(self, number, build):
        """The three steps of the manual."""
        self.all[number].stop()
        registry = self.all[number] = self.start(number, build)
        until(lambda: registry.request("GET", "/readyz").status == 200)
        until(
            lambda: registry.regfast("doctor", "-agreement", "-wait", 0, code=None).returncode == 0,
            "the registries agree",
        )


def libraries(cluster, previous):
    """The command of each driver, by the id of its member."""
    tree = release_tree(PREVIOUS)
    go("build", "-o", cluster.dir / "old-go", "./internal/testprog/conformance", cwd=tree / "client/go")
    old_python = (
        "env",
        f"PYTHONPATH={tree}/client/python",
        f"REGFAST_LIBRARY={previous.dir}/client/libregfast.so.0",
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
