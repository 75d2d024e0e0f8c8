# SPDX-License-Identifier: MIT
"""A registry returns its memory, leaks none with the allocator of Debian 13, and stays within the manual's limit."""

import contextlib
import hashlib
import itertools
import resource
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from harness import NO_PROBES, announce, backlog, until
from harness.lists import read_frame
from harness.memory import container_limit_mib, debian_13_allocator, peak_mib, resident_mib

pytestmark = pytest.mark.unsanitized

# With these labels, a member has 175 bytes of names and labels.
LABELS = (
    "app=checkout\nenv=production\nhost=node-0001.eu-west-1.internal\nteam=payments\nversion={:08}\nzone=eu-west-1a\n"
)


# Versions of mimalloc differ in this, so each system runs it.
# A member has 0.75 MiB of ring. Rings of four members and more are built on another thread.
@pytest.mark.quick
@pytest.mark.parametrize("groups, members", [(1, 200), (25, 8), (100, 2), (200, 1)])
def test_the_memory_of_departed_groups_is_returned(cluster, groups, members):
    registry = cluster.registry("-allow-leases", "-workers", "1", "-placement", "crc32")  # one lookup builds its table
    paths = [f"/v1/groups/g{group}/members/m{group}-{member}" for group in range(groups) for member in range(members)]

    def for_all(method, body=None):
        with ThreadPoolExecutor(25) as pool:  # a DELETE waits for the next ring
            assert set(pool.map(lambda path: registry.request(method, path, body).status, paths)) == {200}

    registry.await_alive(registry.id)
    idle = resident_mib(registry)
    for_all("PUT", {"addr": "a:1", "weight": 65535, "ttl": 600})
    assert resident_mib(registry) < idle + 25
    for group in range(groups):
        until(lambda: "id" in registry.get(f"/v1/match/g{group}/alice"), "the ring is built")
    assert resident_mib(registry) > idle + 100
    for_all("DELETE")
    until(lambda: resident_mib(registry) < idle + 25, "the memory is returned")


def fleet(groups, size, version=0, placement="v2", weight=1000):
    """The registrations of `groups` groups of `size` members."""
    return [
        backlog.register(
            f"checkout-{group}", f"checkout-7d9f000-{group:08}-{member:08}", weight, placement, meta=labels
        )
        for labels in [LABELS.format(version)]
        for group, member in itertools.product(range(groups), range(size))
    ]


def read(registry, path):
    reply = registry.request("GET", path)
    assert reply.status == 200, reply.body
    return reply.body


@pytest.mark.extended
class TestLargeBlocksThatChangeThreads:
    """mimalloc 3.0.1 leaks a block above 1 MiB that one thread allocates and another frees, until the first collects."""

    def start(self, cluster, *options, name="a", **settings):
        options = "-workers", 2, "-data-dir", cluster.dir / name, *options
        registry = cluster.registry(*options, name=name, env=debian_13_allocator(), warm=True, **settings)
        assert "trixie/libmimalloc.so.3" in Path(f"/proc/{registry.pid}/maps").read_text()
        return registry

    def assert_no_leak(self, registry, step, count):
        """`count` is so high that a leak in each step would double the memory."""
        for number in range(3):
            step(number)
        before = resident_mib(registry)
        for number in range(3, count):
            step(number)
        until(lambda: resident_mib(registry) < 1.5 * before, f"the memory falls below 1.5 times {before} MiB")
        print(f"before: {before:.1f} MiB; after: {resident_mib(registry):.1f} MiB; peak: {peak_mib(registry):.1f} MiB")

    @pytest.mark.parametrize(
        "path, count",
        [("/v1/groups/checkout-0", 1000), ("/v1/sd/prometheus?group=checkout-0", 200), ("/v1/sd/traefik", 100)],
    )
    def test_lists(self, cluster, path, count):
        registry = self.start(cluster, "-allow-leases")
        backlog.write(registry, fleet(1, 5000))

        def change_and_read(number):
            backlog.write(registry, [backlog.register("checkout-0", "changing", 1000 + number, "v2")])
            assert len(read(registry, path)) > 1 << 20

        self.assert_no_leak(registry, change_and_read, count)
        assert peak_mib(registry) < 80

    def test_tables_and_patches(self, cluster):
        registry = self.start(cluster, "-allow-leases")
        backlog.write(registry, fleet(1, 200, placement="crc32", weight=2000))

        def change_weights(number):
            """The numbers of changed members range from a patch to a new table."""
            changes = fleet(1, (1, 10, 200)[number % 3], placement="crc32", weight=2001 + number)
            backlog.write(registry, changes)
            backlog.build_tables(registry, ["checkout-0"])
            read(registry, "/v1/match/checkout-0/key?without=checkout-7d9f000-00000000-00000001")

        self.assert_no_leak(registry, change_weights, 90)

    def test_the_tokens_file(self, cluster):
        secure = cluster.secure()
        lines = (f"t{n} sha256:{hashlib.sha256(b'%d' % n).hexdigest()} read:a\n" for n in range(10000))
        secure.tokens.write_text(secure.tokens.read_text() + "".join(lines))
        registry = self.start(cluster, *secure.options, "-workers", 16)  # the last thread to switch frees the tokens

        def reload(_):
            assert "reloaded" in registry.reload()

        self.assert_no_leak(registry, reload, 40)

    def test_the_member_list_of_gossip(self, cluster):
        registry = self.start(cluster, *NO_PROBES)
        announce(registry, [("web", f"member-{number}", "10.0.0.1:80") for number in range(4000)], pad="x" * 200)

        def list_nodes(_):
            result = cluster.regfast("force-leave", "-admin", cluster.dir / "a/admin.sock", "unknown", code=None)
            assert "no member 'unknown'" in result.stderr

        self.assert_no_leak(registry, list_nodes, 60)

    def test_the_list_of_unsaved_members(self, cluster):
        """A new placement lists each member twice. An idle reconciler trims its heap, so only the peak shows a leak."""
        registry = self.start(cluster, "-allow-leases")
        placements = "crc32", "nginx"  # the member 0 decides the vote
        backlog.write(registry, [backlog.register("web", str(n), 1, placements[n % 2]) for n in range(17001)])

        def change_the_placement(number):
            placement = placements[number % 2]
            backlog.write(registry, [backlog.register("web", "0", 1, placement)])
            until(lambda: placement in read(registry, "/v1/groups").decode(), "the placement has changed")
            time.sleep(0.3)  # for the file's thread to take the list

        self.assert_no_leak(registry, change_the_placement, 60)
        assert peak_mib(registry) < 80

    def test_the_messages_of_a_peer(self, cluster):
        """Each run of the peer gets all leases, which take 2 MB."""
        registry = self.start(cluster, "-allow-leases")
        backlog.write(registry, fleet(100, 100))

        def restart_the_peer(_):
            peer = cluster.registry("-allow-leases", name="b", join=registry)
            until(lambda: len(peer.members("checkout-99")) == 100 and backlog.is_ready(peer), "it has all members")
            peer.stop()

        self.assert_no_leak(registry, restart_the_peer, 20)


@pytest.mark.extended
@pytest.mark.parametrize("allocator", ["system", "debian_13"])
class TestTheLimitOfAContainer:
    """The limits for rings and buffers are so low that the manual's sum would show a missing term."""

    RING_MIB, BUFFER_MIB, WORKERS = 4, 8, 2

    @pytest.fixture
    def start(self, cluster, allocator):
        def start(*options, name="a", **settings):
            limits = "-max-ring-memory", f"{self.RING_MIB}MiB", "-max-buffer-memory", f"{self.BUFFER_MIB}MiB"
            options = *limits, "-workers", self.WORKERS, "-data-dir", cluster.dir / name, *options
            env = debian_13_allocator() if allocator == "debian_13" else None
            return cluster.registry(*options, name=name, env=env, warm=True, **settings)

        return start

    def fill(self, registry, groups, size, placement="v2"):
        """Registers the members, and changes their weights until the history is full."""
        for change in range(1 + 70000 // (groups * size)):
            writes = fleet(groups, size, placement=placement, weight=100 + change)
            backlog.write(registry, writes, registry.secure and "root")

    def check(self, registries, **counts):
        for registry in registries:
            until(lambda: registry.request("GET", "/v1/sd/prometheus").status == 200, "all targets are listed")
            read(registry, "/metrics")
        peak = max(map(peak_mib, registries))
        limit = container_limit_mib(workers=self.WORKERS, ring_mib=self.RING_MIB, buffer_mib=self.BUFFER_MIB, **counts)
        print(f"peak: {peak:.1f} MiB; limit: {limit:.1f} MiB")
        assert peak <= limit <= 2 * peak

    def test_large_groups_and_a_restart(self, start):
        first = start("-allow-leases")
        second, third = (start("-allow-leases", name=name, join=first) for name in "bc")
        self.fill(third, 300, 100)
        third.kill()
        backlog.write(first, fleet(300, 100))
        third = start("-allow-leases", "-addr", third.addr, "-bind", third.gossip, name="c", join=first)
        until(lambda: backlog.is_ready(third), "the restarted registry is ready")
        self.check([first, second, third], members=30000, groups=300, connections=0)

    def test_many_small_groups_with_tables(self, start):
        registry = start("-allow-leases")
        self.fill(registry, 10000, 2, "crc32")
        for first in range(0, 10000, 500):
            backlog.build_tables(registry, [f"checkout-{group}" for group in range(first, first + 500)])
        self.check([registry], members=20000, groups=10000, connections=0)

    def test_the_tombstones_of_a_group_with_a_long_ttl(self, start):
        """The deregistration of an unknown member leaves the same tombstone, but lists no departed member."""
        first = start("-allow-leases")
        registries = [first, *(start("-allow-leases", name=name, join=first) for name in "bc")]
        self.fill(first, 1, 1000)
        for registry in registries:
            until(lambda: len(registry.members("checkout-0")) == 1000, "it knows the group's TTL")
            members = (f"checkout-7d9f000-{registry.id}-{number:08}" for number in range(60000))
            backlog.write(registry, [backlog.deregister("checkout-0", member) for member in members])
        self.check(registries, members=1000, deregistrations=180000, groups=1, connections=0)

    def test_a_tls_connection_for_each_member(self, cluster, start):
        hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard_limit, hard_limit))
        secure = cluster.secure()
        secure.tokens.write_text(secure.tokens.read_text().replace(" monitor", " monitor members=4000"))
        registry = start(*secure.options)
        self.fill(registry, 200, 20)
        with contextlib.ExitStack() as connections:
            for renewal in fleet(200, 20, weight=100):
                client = connections.enter_context(contextlib.closing(backlog.connect(registry, "root")))
                client.send(renewal)
                assert read_frame(client)[0] == 0
            self.check([registry], members=4000, groups=200, connections=4000)
