# SPDX-License-Identifier: MIT
"""A registry that cannot do its work says so."""

import errno
import time

import pytest
from harness import assert_in_time, until, until_equal
from harness.doctor import FAST, problems
from harness.host_faults import ALLOCATE, CONNECT, EPOLL_WAIT, HostFaults, hung_thread

pytestmark = pytest.mark.unsanitized


def is_current(registry, group="web"):
    reply = registry.request("GET", f"/v1/match/{group}/key")
    return reply.status == 200 and reply.getheader("regfast-stale") is None


def owners(registry, group="web"):
    return [registry.get(f"/v1/match/{group}/key-{number}")["id"] for number in range(40)]


def probes(registry):
    return [registry.request("GET", path).status for path in ("/livez", "/readyz")]


@pytest.fixture
def faults(cluster):
    return HostFaults(cluster)


@pytest.fixture
def registry(cluster, faults):
    return cluster.registry(*FAST, "-allow-leases", "-data-dir", cluster.memory_dir(), env=faults.env)


@pytest.mark.parametrize(
    "placement, weight", [("v2", 60000), ("crc32", 20000), ("crc32", 60000)], ids=["v2", "small", "large"]
)
def test_a_ring_that_cannot_be_allocated_makes_only_its_group_stale(cluster, registry, faults, placement, weight):
    for number in range(10):
        registry.put("web", number, weight=weight, placement=placement)
    registry.put("web", "renewing", weight=1, placement=placement, instance=1)
    registry.put("other", "a")
    until(lambda: is_current(registry))
    before = owners(registry)
    watch = cluster.start(cluster.build.regfast, "-s", registry.addr, "watch", "web")
    watch.wait_for("alive")
    with faults.inject(ALLOCATE, 3000, "rf-r"):  # the reconciler and the ring builders
        registry.request("DELETE", f"/v1/groups/web/members/{before[0]}")
        until(lambda: not is_current(registry))
        watch.wait_for("stale")
        registry.wait_for("group_overdue group='web'")
        assert owners(registry) == before
        registry.put("other", "b")
        assert set(owners(registry, "other")) == {"a", "b"}
        until(lambda: is_current(registry, "other") and probes(registry) == [200, 200])
        until(lambda: "1 of its groups" in problems(registry).get("publication", ""))
        members = "/v1/groups/web/members"
        assert registry.request("PUT", f"{members}/{before[0]}/drain", {"force": True}).status == 503
        leaving = next(owner for owner in before if owner != before[0])
        for _ in range(2):
            assert registry.try_put("web", "new", weight=weight, placement=placement, instance=1).status == 503
            assert registry.request("DELETE", f"{members}/{leaving}").status == 503
        registry.put("web", "renewing", weight=1, placement=placement, instance=1)
    until(lambda: is_current(registry) and before[0] not in owners(registry))
    until_equal(lambda: registry.metric("overdue_groups"), 0)


@pytest.mark.extended
def test_a_registry_that_can_allocate_nothing_is_stale_but_live(cluster, registry, faults):
    registry.service("web", "a", "10.0.0.1:80")
    leaving = registry.service("web", "b", "10.0.0.2:80")
    with faults.inject(ALLOCATE, 1, "rf-reconciler"):
        leaving.stop()
        until_equal(lambda: probes(registry), [200, 503])
        assert not is_current(registry) and set(owners(registry)) == {"a", "b"}
    until(lambda: is_current(registry))
    assert set(owners(registry)) == {"a"}


@pytest.mark.realtime
def test_a_hung_reconciler_makes_the_registry_stale_until_it_resumes(cluster):
    first, _, last = cluster.registries(3, "-allow-leases", "-workers", 1)
    for name in "ab":
        first.service("web", name, "10.0.0.1:80")
    until(lambda: is_current(last) and set(owners(last)) == {"a", "b"})
    stream = cluster.start("curl", "-sN", "-H", "Accept: text/event-stream", f"http://{last.addr}/v1/groups/web")
    stream.wait_for('"stale":false')
    with hung_thread(last, "rf-reconciler"):
        start = time.monotonic()
        assert first.write("PUT", "/v1/groups/web/members/a/drain", {}).status == 200
        stream.wait_for('"stale":true')
        seconds = time.monotonic() - start
        assert not is_current(last) and probes(last) == [200, 503]
        assert set(owners(last)) == {"a", "b"}
        assert {group["cluster_state"] for group in last.get("/v1/groups")["groups"]} == {"stale"}
        assert last.id in problems(first)["publication"]
    until(lambda: is_current(last))
    assert set(owners(last)) == {"b"}
    print(f"stale after {seconds:.1f} s")
    assert_in_time(seconds, 10)


@pytest.mark.full
@pytest.mark.parametrize("thread", ["rf-reconciler", "rf-admin-http"])
def test_a_hung_thread_fails_liveness_and_does_not_prevent_a_stop(registry, thread):
    with hung_thread(registry, thread):
        time.sleep(15)
        assert probes(registry)[0] == 200
        until_equal(lambda: probes(registry), [503, 503])
        assert "hangs" in problems(registry)["threads"]
        registry.terminate()
        registry.wait_for("stopped reason=")
    assert registry.wait() == 1


@pytest.mark.full
def test_idleness_a_stuck_disk_and_a_pause_raise_no_alarm(cluster):
    registry = cluster.registry("-data-dir", cluster.dir / "data", wrapper=cluster.stuck_disk())
    time.sleep(40)
    with registry.paused():
        time.sleep(35)
    until_equal(lambda: probes(registry), [200, 200])
    assert "save_stuck" in registry.log()
    assert "publication_stalled" not in registry.log() and "thread_stuck" not in registry.log()


def test_a_failed_worker_ends_the_process(cluster, faults):
    registry = cluster.registry("-io", "epoll", "-workers", 2, env=faults.env)
    with faults.inject(EPOLL_WAIT, errno.EBADF, "rf-worker"):
        assert registry.wait() == 1
    assert "worker_failed" in registry.log()


def test_checks_that_a_shortage_prevents_are_logged(registry, faults):
    with faults.inject(CONNECT, errno.ENOBUFS, "rf-checks"):
        registry.put("web", "a", registry.addr, check="tcp")
        registry.wait_for('checks_skipped error="No buffer space')
    registry.await_state("web", "a", "alive")


@pytest.mark.full
def test_a_registry_behind_a_narrow_path_is_not_current(cluster):
    first, _, last = cluster.registries(3, "-allow-leases", hosts=True)
    for number in range(100):
        first.put("web", number)
    last.stop()
    last.host.filter('iifname "eth0" meta length > 1400 drop')
    last = last.again()
    for _ in range(90):
        assert last.request("GET", "/v1/match/web/key").status == 503
        assert probes(last) == [200, 503]
        time.sleep(0.5)
    last.host.filter()
    until(lambda: is_current(last))
    assert owners(last) == owners(first)


def test_doctor_tells_how_long_a_new_cluster_stays_stale(cluster):
    first = cluster.registry(*FAST, "-allow-leases", "-cluster-size", 2)
    cluster.registry(*FAST, "-allow-leases", join=first)
    first.put("web", "a")
    assert "stale for another" in until(lambda: problems(first).get("warm_up"))
