# SPDX-License-Identifier: MIT
"""A group that loses all its members without a planned stop is reported as down. tests/system/kubernetes has the pods."""

import json
import shutil

import pytest
from harness import TOP, until, until_equal
from harness.doctor import down_groups, failures_count, problems
from harness.fencing import await_token, endpoint, is_stale, key

VECTORS = json.loads((TOP / "tests/vectors/etcd/formats.json").read_text())
IMPORTS = [f"-etcd-import={vector['import']}" for vector in VECTORS]
KEYS = {vector["key"]: vector["value"] for vector in VECTORS} | {key("a", "own"): endpoint()}
GROUPS = {vector["group"] for vector in VECTORS} | {"own"}


@pytest.fixture
def etcd(cluster):
    return cluster.etcd()


def register(etcd, keys=KEYS):
    """Writes the keys as services do, and returns their lease."""
    lease = etcd.call("lease/grant", {"TTL": 600})["ID"]
    for name, value in keys.items():
        etcd.put(name, value, lease)
    return lease


def await_groups(registry, groups=GROUPS):
    for group in groups:
        until(lambda: registry.alive(group), f"{registry.id} lists {group}")


def await_removal(registry, *groups):
    until(lambda: not any(map(registry.members, groups)), f"{groups} are removed", seconds=180)


def test_services_in_etcd_are_down_from_their_expiry_until_they_return(cluster, etcd):
    registry = cluster.registry("-etcd", etcd.urls, "-lease-store", "etcd", *IMPORTS)
    lease = register(etcd)
    await_groups(registry)
    assert down_groups(registry) == set()
    etcd.ctl("lease", "revoke", f"{int(lease):x}")
    until_equal(lambda: down_groups(registry), GROUPS)
    report = until(lambda: (found := problems(registry)).get("group_down") and found)
    assert "'own' is down: it has lost all its members" in report["group_down"]
    assert f"So have {len(GROUPS) - 1} other groups" in report["group_down"]
    assert "stopped as planned" not in str(report)
    assert failures_count(registry) == 0

    register(etcd)
    until_equal(lambda: down_groups(registry), set())
    assert registry.info()["lost_groups"] == 0


@pytest.mark.parametrize("prefix", ["services/web", "regfast/members/web"], ids=["imported", "own keys"])
def test_only_the_last_key_of_a_service_counts(cluster, etcd, prefix):
    registry = cluster.registry("-etcd", etcd.urls, "-lease-store", "etcd", "-etcd-import=grpc:services")
    running = set()
    for change in "+a", "+b", "+c", "-a", "+d", "-b", "-c":
        name = change[1]
        etcd.put_all({f"{prefix}/{name}": endpoint(ord(name)) if change[0] == "+" else None})
        running ^= {name}
        registry.await_alive(*running, group="web")
        assert down_groups(registry) == set()
    etcd.delete(f"{prefix}/d")
    until_equal(lambda: down_groups(registry), {"web"})
    assert failures_count(registry) == 0


def test_a_restart_reports_the_saved_services_that_are_gone_unless_the_imports_have_changed(cluster, etcd):
    imports = "-etcd-import=grpc:services", "-etcd-import=grpc:others"
    keys = {f"{prefix}/a": endpoint() for prefix in ("services/gone", "others/dropped", "regfast/members/own")}
    etcd.put_all(keys)
    registry = cluster.registry("-etcd", etcd.urls, "-lease-store", "etcd", *imports, "-data-dir", cluster.dir / "data")
    await_groups(registry, {"gone", "dropped", "own"})
    until(lambda: registry.request("GET", "/readyz").status == 200)
    registry.stop()
    etcd.put_all({"services/gone/a": None, key("a", "own"): None})
    with etcd.nodes[0].process.paused():
        registry = registry.again()
        await_groups(registry, {"gone", "own"})
        assert down_groups(registry) == set()
    until_equal(lambda: down_groups(registry), {"gone", "own"})

    registry.stop()
    etcd.put("services/new/a", endpoint())
    registry = cluster.registry(
        "-etcd", etcd.urls, "-lease-store", "etcd", imports[0], "-data-dir", cluster.dir / "data"
    )
    await_groups(registry, {"new"})
    assert not registry.members("dropped") and down_groups(registry) == set()


@pytest.mark.full
@pytest.mark.timeout(600)
def test_an_outage_of_etcd_is_no_loss_but_an_emptied_etcd_is(cluster, etcd):
    registry = cluster.registry("-etcd", etcd.urls, "-lease-store", "etcd", *IMPORTS)
    register(etcd)
    await_groups(registry)
    etcd.kill()
    until(lambda: is_stale(registry, "own") and is_stale(registry, "web-grpc"))
    assert down_groups(registry) == set()
    shutil.rmtree(etcd.nodes[0].dir)
    etcd.start()
    register(etcd, {VECTORS[0]["key"]: VECTORS[0]["value"]})
    lost = GROUPS - {VECTORS[0]["group"]}
    await_removal(registry, *lost)
    assert down_groups(registry) == lost


@pytest.mark.full
@pytest.mark.both_backends
@pytest.mark.timeout(600)
def test_the_last_departure_decides_at_every_registry(cluster):
    """The group "moved" has changed from gossip to leases, and may still list a member that has left."""
    first, second = registries = cluster.registries(2, "-allow-leases")
    gossiping = first.service("moved", "gossiping", "10.0.0.1:80")
    second.await_alive("gossiping", group="moved")
    gossiping.stop()
    departures = {
        "moved": ("crashed", "crashed"),
        "stopped": ("stopped", "stopped"),
        "crashed-first": ("crashed", "stopped"),
        "crashed-last": ("stopped", "crashed"),
    }
    for group, reasons in departures.items():
        for name in "ab":
            first.put(group, name)
        second.await_alive("a", "b", group=group)
        for name, reason in zip("ab", reasons):
            first.request("DELETE", f"/v1/groups/{group}/members/{name}?reason={reason}")
            for registry in registries:
                registry.await_state(group, name, "left" if reason == "stopped" else "failed")
    for registry in registries:
        await_removal(registry, "stopped", "crashed-first", "crashed-last")
        until(lambda: set(registry.members("moved")) <= {"gossiping"})
        assert down_groups(registry) == {"moved", "crashed-last"}


@pytest.mark.full
def test_a_saved_lease_is_lost_unless_another_registry_has_seen_it_stop(cluster, etcd):
    first = cluster.registry("-etcd", etcd.urls, "-allow-leases", "-data-dir", cluster.dir / "data")
    second = cluster.registry("-etcd", etcd.urls, "-allow-leases")
    for group in "stopped", "expired":
        first.put(group, "a", ttl=20)
    await_token(second, "a", group="stopped")
    first.stop()
    second.request("DELETE", "/v1/groups/stopped/members/a")
    await_token(second, group="stopped")
    second.stop()
    etcd.delete("regfast/ended/", prefix=True)  # as after some minutes
    until(lambda: not etcd.get(key("a", "expired")), "etcd expires the lease")
    first = first.again()
    until(lambda: first.request("GET", "/readyz").status == 200)
    await_removal(first, "stopped", "expired")
    assert down_groups(first) == {"expired"}
