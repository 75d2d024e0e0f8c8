# SPDX-License-Identifier: MIT
"""One newcomer does not take a group: imports share it with leases and gossip, and etcd as the store refuses the lease."""

import json

import time

import pytest
from harness import assert_in_time, until, until_equal
from harness.cluster import Build
from harness.fencing import await_token, is_stale
from harness.releases import release_tree

A, B, C = "10.0.0.1:8080", "10.0.0.2:8080", "10.0.0.3:8080"
EXCLUSIVE = {"exclusive-handover": "0"}


@pytest.fixture
def etcd(cluster):
    return cluster.etcd(1)


def start(cluster, etcd, store, *options, **more):
    importing = "-etcd", etcd.urls, "-etcd-import", "go-zero:web", "-lease-store", store
    return cluster.registry(*importing, "-allow-leases", *options, **more)


def delete(registry, name, query=""):
    assert registry.write("DELETE", f"/v1/groups/web/members/{name}{query}").status == 200


def conflicts(registry):
    output = until(lambda: registry.regfast("doctor", "-json", "-wait", "0", code=None).stdout)
    return "".join(each["problem"] for each in json.loads(output)["findings"] if each["check"] == "displaced_members")


def assert_refused(registry, kind, **fields):
    reply = until(lambda: (reply := registry.try_put("web", "leased", C, **fields)).status != 503 and reply)
    assert reply.status == 409 and f"has healthy {kind} members" in reply.body.decode()
    assert b"to migrate, drain or stop them all" in reply.body


def test_an_import_shares_its_group_and_each_process_counts_once(cluster, etcd):
    etcd.put_all({"web/1": A, "web/2": B})
    first = start(cluster, etcd, "embedded")
    first.await_alive(A, B, group="web")
    first.put("web", "leased", C)
    first.service("web", "gossiping", "10.0.0.4:8080")
    assert first.alive("web") == {A, B, "leased", "gossiping"}

    first.put("web", "both", A, weight=0)
    assert first.states("web").keys() == {B, "both", "leased", "gossiping"}
    second = start(cluster, etcd, "embedded", join=first)  # it learns of them in another order
    until_equal(lambda: second.states("web"), first.states("web"))
    assert second.get("/v1/groups/web")["digest"] == first.get("/v1/groups/web")["digest"]
    assert not conflicts(first)

    delete(first, "both")
    assert first.alive("web") == {A, B, "leased", "gossiping"}
    etcd.put("web/3", "10.0.0.5:8080")
    second.await_alive(A, B, "10.0.0.5:8080", "leased", "gossiping", group="web")
    assert "member_displaced" not in first.log() + second.log()


def test_a_shared_group_outlasts_a_restart_and_is_stale_without_etcd(cluster, etcd):
    etcd.put_all({"web/1": A, "web/2": B})
    registry = start(cluster, etcd, "embedded", "-data-dir", cluster.dir / "data")
    registry.await_alive(A, B, group="web")
    registry.service("web", "gossiping", C)
    registry.service("other", "alone", C)
    until(lambda: not is_stale(registry, "web"))
    registry.stop()
    with etcd.nodes[0].process.paused():
        registry = registry.again()
        registry.await_alive(A, B, "gossiping", group="web")
        assert registry.members("web")[A]["source"] == "etcd_import"
        until(lambda: not is_stale(registry, "other"))
        assert is_stale(registry, "web")
    etcd.delete("web/1")
    registry.await_alive(B, "gossiping", group="web")
    until(lambda: not is_stale(registry, "web"))


@pytest.mark.full
def test_a_registry_of_0_7_0_agrees_about_a_service_that_registers_in_both_ways(cluster, etcd):
    etcd.put_all({"web/1": A, "web/2": B})
    new = start(cluster, etcd, "embedded")
    cluster.build = Build(release_tree("0.7.0", "bin/registry") / "build/release")
    old = start(cluster, etcd, "embedded", join=new)
    for registry in new, old:
        registry.await_alive(A, B, group="web")
    new.put("web", "a", A)
    old.put("web", "b", B)
    for registry in new, old:
        registry.await_alive("a", "b", group="web")
    assert old.get("/v1/groups/web")["digest"] == new.get("/v1/groups/web")["digest"]


@pytest.mark.parametrize("store", ["embedded", "etcd"])
def test_an_exclusive_group_displaces_the_import(cluster, etcd, store):
    etcd.put("web/1", A)
    registry = start(cluster, etcd, store)
    registry.await_alive(A, group="web")
    registry.put("web", "holder", C, meta=EXCLUSIVE)
    registry.await_alive("holder", group="web")
    etcd.put("web/2", B)
    until(lambda: ": 2, such as" in conflicts(registry))
    assert registry.alive("web") == {"holder"}
    delete(registry, "holder")
    registry.await_alive(A, B, group="web")


@pytest.mark.parametrize("kind", ["gossiping", "imported"])
def test_etcd_refuses_the_first_lease_until_the_others_are_drained(cluster, etcd, kind):
    registry = start(cluster, etcd, "etcd")
    if kind == "imported":
        etcd.put("web/1", A)
    else:
        registry.service("web", A, A)
    registry.await_alive(A, group="web")
    for instance, fields in enumerate(({}, {"weight": 0}, {"healthy": False}), 1):
        assert_refused(registry, kind, instance=instance, **fields)
        delete(registry, "leased", f"?instance={instance}")  # the tombstone must not open the group
    assert registry.alive("web") == {A}

    member = cluster.leased_service([registry], "web", "leased", C)
    member.wait_for("to migrate")
    registry.regfast("drain", "-force", "web", A)
    await_token(registry, "leased")


def test_a_gossiping_member_does_not_lock_a_leased_group_out(cluster, etcd):
    registry = start(cluster, etcd, "etcd")
    registry.put("web", "a", A)
    stray = cluster.service(registry.gossip, "web", "stray", C)
    registry.wait_for("member_displaced id='stray'")
    registry.put("web", "a", A, weight=0)
    registry.await_alive("stray", group="web")
    registry.put("web", "b", B)  # the only other lease is displaced
    await_token(registry, "a", "b")

    for name in "a", "b":
        delete(registry, name)
    registry.await_alive("stray", group="web")
    registry.stop()
    registry = registry.again()
    stray.stop()
    registry.service("web", "stray-2", C)
    registry.put("web", "c", A)  # the group restarts
    await_token(registry, "c")


def test_a_lease_that_etcd_has_lost_is_renewed_beside_a_gossiping_member(cluster, etcd):
    registry = start(cluster, etcd, "etcd")
    registry.put("web", "a", A, instance=1)
    cluster.service(registry.gossip, "web", "stray", C)
    registry.wait_for("member_displaced id='stray'")
    etcd.ctl("del", "--prefix", "regfast/")
    registry.put("web", "a", A, instance=1)
    await_token(registry, "a")


def test_a_restart_lets_no_first_lease_in(cluster, etcd):
    registry = start(cluster, etcd, "etcd", "-data-dir", cluster.dir / "data")
    service = registry.service("web", "gossiping", A)
    registry.stop()
    with service.paused():
        assert_refused(registry.again(), "gossiping")


@pytest.mark.realtime
def test_a_restart_without_saved_members_lets_no_refused_lease_in(cluster, etcd):
    registry = start(cluster, etcd, "etcd")
    service = registry.service("web", "gossiping", A)
    instance = int(time.time() * 1000)
    assert_refused(registry, "gossiping", instance=instance)
    registry.stop()
    with service.paused():
        began, registry = time.monotonic(), registry.again()
        status = registry.try_put("web", "leased", C, instance=instance).status
        assert_in_time(time.monotonic() - began, 3)
        assert status == 503
    registry.await_alive("gossiping", group="web")


def test_a_registry_that_has_not_joined_takes_no_first_lease(cluster, etcd):
    """It cannot know the gossiping members yet, and a refused client keeps trying."""
    first = start(cluster, etcd, "etcd")
    first.service("web", "gossiping", A)
    first.put("shop", "a")
    with first.paused():
        second = start(cluster, etcd, "etcd", "-registries", first.gossip)
        assert second.try_put("shop", "b").status == 200
        reply = second.try_put("web", "leased", C)
        assert reply.status == 503 and b"has not joined" in reply.body
    assert_refused(second, "gossiping")
