# SPDX-License-Identifier: MIT
"""The upgrade from release 0.6.0, in which a member without a weight took that of the majority of its group.

The steps are those of docs/operations/upgrade-applications.md.
"""

import contextlib
import http.client
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import Build, run, until, until_equal
from harness.releases import release_tree
from harness.upgrade import DEFAULT_WEIGHTS, keep_present_weights

pytestmark = [pytest.mark.full, pytest.mark.unsanitized, pytest.mark.timeout(3600)]

KEYS = "\n".join(f"user-{number}" for number in range(2000))
ADDR = "127.0.0.1:1"


@pytest.fixture(scope="session")
def old():
    return Build(release_tree("0.6.0", "bin/registry", "bin/regfast") / "build/release")


def running(build):
    """The `wrapper` that starts the registry of a build."""
    return "sh", "-c", f'exec {build.registry} "$@"'


def weights(registry, group):
    return {name: member["weight"] for name, member in registry.members(group).items() if member.get("in_ring")}


class Deployment:
    """Three registries, and a group with a Serf agent, a gossiping member and a leased member. All start with 0.6.0.

    No member states a weight, so all take the agent's `replicas`, which is 10000 or absent.
    """

    def __init__(self, cluster, old, placement, replicas):
        self.cluster, self.placement = cluster, placement
        self.seeds = ",".join(f"{cluster.ip}:{7370 + number}" for number in range(3))
        self.registries = [self.start_registry(number, old) for number in range(3)]
        tags = ["-tag=group=web", f"-tag=addr={ADDR}", *([f"-tag=replicas={replicas}"] if replicas else [])]
        cluster.serf("agent", *tags, f"-join={self.registries[0].gossip}")
        self.weight = replicas or 1000
        self.members = {}
        self.await_ring()
        for name in "gossip", "lease":
            self.start_member(name, old)
        self.first_owners = self.owners(self.registries[0])

    def start_registry(self, number, build):
        ip, data = self.cluster.ip, self.cluster.dir / str(number)
        addresses = "-registries", self.seeds, "-bind", f"{ip}:{7370 + number}", "-addr", f"{ip}:{19800 + number}"
        options = "-allow-leases", "-workers", 1, "-placement", self.placement, "-data-dir", data
        return self.cluster.registry(*addresses, *options, name=f"r{number}", wrapper=running(build))

    def upgrade_registry(self, number):
        self.registries[number].stop()
        registry = self.registries[number] = self.start_registry(number, self.cluster.build)
        until(lambda: registry.request("GET", "/readyz").status == 200)

    def start_member(self, name, build, *options):
        """A member whose name starts with "lease" registers at the registry that is upgraded first."""
        first = self.registries[0]
        way = ("-lease", "-registries", first.addr) if name.startswith("lease") else ("-registries", self.seeds)
        bind = () if name.startswith("lease") else ("-bind", f"{self.cluster.ip}:0")
        identity = "-group", "web", "-id", name, "-addr", ADDR
        self.members[name] = self.cluster.start(
            build.regfast, "register", "-check", "none", *identity, *way, *bind, *options, name=name
        )
        self.await_ring()

    def stop_member(self, name):
        self.members.pop(name).stop()
        self.await_ring()

    def restart_members(self, build):
        for name in list(self.members):
            self.stop_member(name)
            self.start_member(name, build)

    def await_ring(self):
        for registry in self.registries:
            until_equal(lambda: set(weights(registry, "web")), {"agent", *self.members}, f"the ring at {registry.id}")

    def owners(self, registry):
        return registry.regfast("match", "web", "-", input=KEYS).stdout

    def assert_no_key_has_moved(self):
        self.await_ring()
        for registry in self.registries:
            assert self.owners(registry) == self.first_owners, (registry.id, weights(registry, "web"))
        until(
            lambda: self.registries[0].regfast("doctor", "-agreement", "-wait", 0, code=None).returncode == 0,
            "the registries agree",
        )

    @contextlib.contextmanager
    def constant_weights(self):
        """Fails if any registry lists another weight at any time."""
        is_done = threading.Event()

        def collect():
            seen = set()
            while not is_done.wait(0.02):
                for registry in self.registries:
                    with contextlib.suppress(OSError, http.client.HTTPException):  # it is restarting
                        seen.update(weights(registry, "web").values())
            return seen

        with ThreadPoolExecutor(1) as pool:
            seen = pool.submit(collect)
            try:
                yield
            finally:
                is_done.set()
        assert seen.result() == {self.weight}

    def upgrade(self, old):
        """Members of both releases also restart while the registries have different releases."""
        with self.constant_weights():
            self.upgrade_registry(0)
            self.assert_no_key_has_moved()
            for build in old, self.cluster.build, old:
                self.restart_members(build)
                self.assert_no_key_has_moved()
            for number in 1, 2:
                self.upgrade_registry(number)
                self.assert_no_key_has_moved()
            self.restart_members(self.cluster.build)
            self.assert_no_key_has_moved()


@pytest.mark.parametrize("placement, replicas", [("v2", None), ("crc32", 10000)])
def test_a_group_with_the_default_of_its_placement_notices_nothing(cluster, old, placement, replicas):
    deployment = Deployment(cluster, old, placement, replicas)
    assert len(keep_present_weights(old, deployment.registries[0], "web", DEFAULT_WEIGHTS[placement])) == 0
    deployment.upgrade(old)


@pytest.mark.parametrize("placement, replicas", [("v2", 10000), ("crc32", None)])
def test_the_steps_avoid_any_move_in_other_groups(cluster, old, placement, replicas):
    deployment = Deployment(cluster, old, placement, replicas)
    assert len(keep_present_weights(old, deployment.registries[0], "web", DEFAULT_WEIGHTS[placement])) == 3
    deployment.upgrade(old)

    with deployment.constant_weights():
        for name in "gossip", "lease":
            deployment.stop_member(name)
            deployment.start_member(name, cluster.build, "-weight", deployment.weight)
            deployment.registries[0].regfast("unweight", "web", name)
        deployment.assert_no_key_has_moved()
        deployment.start_member("gossip-2", cluster.build, "-weight", deployment.weight)


@pytest.mark.parametrize("placement, replicas", [("v2", 10000), ("crc32", None)])
def test_without_the_steps_old_and_new_registries_disagree(cluster, old, placement, replicas):
    deployment = Deployment(cluster, old, placement, replicas)
    deployment.upgrade_registry(0)
    upgraded, other, _ = deployment.registries
    until_equal(lambda: weights(upgraded, "web").get("lease"), DEFAULT_WEIGHTS[placement], "the new weight")
    deployment.await_ring()
    assert deployment.owners(upgraded) != deployment.owners(other) == deployment.first_owners


def test_a_weight_that_is_set_during_a_drain_lasts_through_the_upgrade(cluster, old):
    options = "-allow-leases", "-placement", "crc32", "-data-dir", cluster.memory_dir()
    registry = cluster.registry(*options, wrapper=running(old))
    for name in "ab":
        registry.put("web", name)
    for command in ("drain", "web", "b"), ("weight", "web", "a", 1000), ("weight", "web", "b", 1000):
        run(old.regfast, "-s", registry.addr, *command)
    registry.stop()
    registry = registry.again()
    for name in "ab":
        registry.put("web", name)
    registry.regfast("undrain", "web", "b")
    until_equal(lambda: weights(registry, "web"), {"a": 1000, "b": 1000}, "the weights after the upgrade")


def test_both_releases_agree_on_a_lease_whose_group_leaves_another_placement(cluster, old):
    new = cluster.registry("-allow-leases")
    other = cluster.registry("-allow-leases", join=new, wrapper=running(old))
    voter = new.service("web", "voter", ADDR, "-placement", "nginx")
    new.put("web", "lease", "127.0.0.1:2")
    voter.stop()
    for registry in new, other:
        until_equal(lambda: weights(registry, "web"), {"lease": 1000}, f"the weights at {registry.id}")  # noqa: B023


def test_a_raised_quota_admits_all_members_after_the_upgrade(cluster, old):
    def register(names):
        for name in names:
            registry.put("web", name, headers=secure.header("app"))

    secure = cluster.secure()
    secure.add("app", "register:*")
    options = *secure.options, "-placement", "crc32", "-data-dir", cluster.memory_dir()
    registry = cluster.registry(*options, wrapper=running(old))
    register(range(120))
    expected = dict.fromkeys(map(str, range(120)), 1000)
    until_equal(lambda: weights(registry, "web"), expected, "the weights in 0.6.0")

    assert len(keep_present_weights(old, registry, "web", DEFAULT_WEIGHTS["crc32"])) == 120
    lines = secure.tokens.read_text().splitlines()
    secure.tokens.write_text("".join(line + " points=10000000" * line.startswith("app ") + "\n" for line in lines))
    registry.reload()

    registry.stop()
    registry = registry.again()
    register(range(120))
    until_equal(lambda: weights(registry, "web"), expected, "the weights after the upgrade")
