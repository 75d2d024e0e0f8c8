# SPDX-License-Identifier: MIT
"""A registry without -placement in a cluster that has another one. A Serf agent stands for the Go registry."""

import pytest
from harness import until
from harness.releases import release_tree

GO_TAGS = "-tag", "group=registry-group", "-tag", "addr=127.0.0.1:9", "-tag", "replicas=10000"
CRC32 = "-placement", "crc32"


def go_registry(cluster, *options):
    """Returns the agent, whose gossip address is in `gossip`."""
    gossip = f"{cluster.ip}:7946"
    agent = cluster.serf("go", "-bind", gossip, *GO_TAGS, *options)
    until(lambda: "EventMemberJoin: go" in agent.output())
    agent.gossip = gossip
    return agent


def start(cluster, *options, name="new"):
    return cluster.start(*cluster.registry_command(*options, name=name), name=name)


def assert_refused(registry, placement="crc32"):
    assert registry.wait() == 2, registry.log()
    assert f"add -placement {placement}, or -placement v2" in registry.log()
    assert "cluster_state=current" not in registry.log()


def assert_warns_and_stays(registry):
    registry.wait_for("placement_differs")
    until(lambda: registry.request("GET", "/readyz").status == 200)
    assert "stopping" not in registry.log()
    assert registry.id in registry.alive()


def test_it_does_not_join_a_go_registry_even_at_its_second_start(cluster):
    go, data = go_registry(cluster), ("-data-dir", cluster.dir / "data")
    for _ in range(2):
        assert_refused(start(cluster, "-registries", go.gossip, *data))
    assert "EventMemberJoin: new" not in go.output()
    cluster.registry("-registries", go.gossip, *CRC32, *data, name="new").await_alive("new", "go")


@pytest.mark.parametrize("release", [None, pytest.param("0.7.0", marks=pytest.mark.extended)])
def test_it_never_counts_toward_the_size(cluster, release):
    program = release_tree(release, "bin/registry") / "build/release/bin/registry" if release else None
    wrapper = ("sh", "-c", f'exec {program} "$@"') if release else ()
    old = cluster.registry("-placement", "nginx", "-allow-leases", "-data-dir", cluster.dir / "old", wrapper=wrapper)
    old.put("web", "a")
    assert_refused(start(cluster, "-registries", old.addr, "-allow-leases"), "nginx")
    assert set(old.members("registry-group")) == {old.id} and "peer_connected" not in old.log()
    old.stop()
    assert old.again(wrapper=wrapper).info()["cluster_size"] == 1


def test_it_does_not_replace_the_first_go_registry_with_its_seedless_command_line(cluster):
    first = go_registry(cluster)
    second = cluster.serf("second", *GO_TAGS, "-join", first.gossip)
    until(lambda: "EventMemberJoin: go" in second.output())
    first.kill()
    new = start(cluster, "-bind", first.gossip, name="go")
    assert new.wait() == 2, new.log()
    assert "the Go registry 'second' has another placement" in new.log()


def test_a_seed_that_comes_up_later(cluster):
    new = cluster.registry("-registries", f"{cluster.ip}:7946", name="new")
    new.wait_for("join_failed")
    go = go_registry(cluster)
    assert_refused(new)
    assert "EventMemberJoin: new" not in go.output()


def test_a_registry_that_joins_it_while_its_seed_is_down(cluster):
    new = cluster.registry("-registries", f"{cluster.ip}:7946", name="new")
    other = cluster.registry(*CRC32, join=new)
    assert_refused(new)
    assert "name='new'" not in other.log() and "peer_connected" not in other.log()


@pytest.mark.realtime
def test_two_new_registries_do_not_outvote_a_slower_seed(cluster):
    go = go_registry(cluster)
    binds = [f"{cluster.ip}:{port}" for port in (7370, 7371)]
    seeds = "-registries", ",".join([*binds, go.gossip])
    with go.paused():
        pair = [start(cluster, "-bind", bind, *seeds, name=f"new-{bind[-1]}") for bind in binds]
        pair[0].wait_for("node_joined name='new-1'")
    for registry in pair:
        assert registry.wait() == 2 and "add -placement crc32" in registry.log()
    assert "EventMemberJoin: new" not in go.output()


def ready_pair(cluster):
    """Returns two registries that are ready without their third seed."""
    binds = [f"{cluster.ip}:{port}" for port in (7370, 7371)]
    seeds = "-registries", ",".join([*binds, f"{cluster.ip}:7946"])
    pair = [cluster.registry("-bind", bind, *seeds, "-allow-leases", name=f"new-{bind[-1]}") for bind in binds]
    until(lambda: all(registry.request("GET", "/readyz").status == 200 for registry in pair))
    return pair


def go_registry_with_member(cluster):
    go = go_registry(cluster)
    cluster.serf("member", "-bind", f"{cluster.ip}:7947", "-join", go.gossip, "-tag", "group=web")
    until(lambda: "EventMemberJoin: member" in go.output())
    return go


def test_ready_registries_without_members_do_not_join_a_late_seed(cluster):
    go = go_registry_with_member(cluster)
    with go.paused():
        pair = ready_pair(cluster)
    for registry in pair:
        assert registry.wait() == 2 and "add -placement crc32" in registry.log()
    assert "EventMemberJoin: new" not in go.output()


def test_ready_registries_with_members_join_a_late_seed(cluster):
    go = go_registry_with_member(cluster)
    with go.paused():
        pair = ready_pair(cluster)
        pair[0].put("leased", "a")
        until(lambda: all(registry.alive("leased") for registry in pair))
    for registry in pair:
        assert_warns_and_stays(registry)


def test_ready_registries_without_members_stay_beside_a_newcomer(cluster):
    pair = ready_pair(cluster)
    go_registry(cluster)
    for registry in pair:
        assert_warns_and_stays(registry)


def test_an_explicit_placement_only_warns(cluster):
    assert_warns_and_stays(
        cluster.registry("-registries", go_registry(cluster).gossip, env={"REGFAST_PLACEMENT": "v2"})
    )


@pytest.mark.parametrize("seeds", ["", "{ip}:7370"], ids=["none", "itself"])
def test_the_first_registry_stays(cluster, seeds):
    first = cluster.registry("-bind", f"{cluster.ip}:7370", f"-registries={seeds.format(ip=cluster.ip)}")
    until(lambda: first.request("GET", "/readyz").status == 200)
    go_registry(cluster, "-join", first.gossip)
    assert_warns_and_stays(first)


def test_a_registry_that_has_served_alone_stays(cluster):
    alone = cluster.registry("-allow-leases", "-registries", f"{cluster.ip}:7946")
    cluster.leased_service([alone], "web", "a", "10.0.0.1:80", "-ttl", "3s", "-check", "none")
    until(lambda: alone.get("/v1/match/web/key").get("id") == "a")
    go_registry(cluster)
    assert_warns_and_stays(alone)


def test_a_stray_registry_blocks_no_restart(cluster):
    first, second = cluster.registries(2)
    stray = cluster.registry(*CRC32, join=first)
    for registry in first, second:
        assert_warns_and_stays(registry)
    second.stop()
    second = second.again("-registries", stray.gossip)
    assert_warns_and_stays(second)


def stop_with_saved_member(cluster, *options, theirs=CRC32):
    """Returns a stopped registry, and its running peer."""
    registry = cluster.registry("-allow-leases", "-data-dir", cluster.dir / "data", *options, name="saved")
    peer = cluster.registry("-allow-leases", *theirs, join=registry)
    registry.await_alive(registry.id, peer.id)
    registry.put("web", "a")
    until(lambda: registry.alive("web"))
    registry.stop()
    return registry, peer


def test_a_restart_with_saved_members_stays(cluster):
    registry, stray = stop_with_saved_member(cluster)
    assert_warns_and_stays(registry.again("-registries", stray.gossip))


def test_a_restart_that_has_lost_the_option_answers_nothing_and_keeps_its_members(cluster):
    registry, peer = stop_with_saved_member(cluster, *CRC32)
    assert (cluster.dir / "data/other-placement").read_bytes() == b"", "later releases must know this file"
    for _ in range(2):
        refused = start(cluster, "-registries", peer.gossip, "-data-dir", cluster.dir / "data", name="saved")
        assert_refused(refused)
        assert " started " not in refused.log()
    peer.kill()
    registry.again().await_alive("a", group="web")


def test_a_stray_registry_is_repaired_by_removing_the_option(cluster):
    _, peer = stop_with_saved_member(cluster, *CRC32, theirs=("-placement", "v2"))
    repaired = cluster.registry("-data-dir", cluster.dir / "data", name="saved", join=peer)
    peer.await_alive(peer.id, repaired.id)
    until(lambda: not (cluster.dir / "data/other-placement").exists())
