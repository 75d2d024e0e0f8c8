# SPDX-License-Identifier: MIT
"""A registry calls a group of gossiping members current only when its list is right."""

import contextlib
import copy
import itertools
import signal
import socket
import time

import pytest
from faults import view_of
from harness import assert_in_time, until
from harness.releases import release_tree
from leasing import await_current, during, measure, start, state

pytestmark = pytest.mark.realtime


def join(cluster, seeds, name, host, group="web"):
    return cluster.service(seeds, group, name, f"{host.ip}:80", host=host)


def seeds_of(registries):
    return ",".join(f"{registry.host.ip}:7370" for registry in registries)


def assert_right_when_current(registries, running, starting=frozenset()):
    """Follows the registries until all are current, and for a second longer."""

    def are_current():
        views = [view_of(registry, "web", is_gossiping=True) for registry in registries]
        for registry, view in zip(registries, views, strict=True):
            if view and view.state == "current":
                assert set(view.addrs) - starting == running, registry.id
        return all(view and view.state == "current" for view in views)

    until(are_current, "all are current")
    for _ in during(1):
        are_current()


@pytest.mark.parametrize(
    "count, away_count, fault",
    [
        (1, 1, "pause"),
        pytest.param(3, 1, "pause", marks=pytest.mark.extended),
        pytest.param(3, 3, "pause", marks=pytest.mark.extended),
        pytest.param(3, 1, "partition", marks=pytest.mark.extended),
    ],
)
def test_a_registry_that_was_away_does_not_vouch_for_its_old_list(cluster, count, away_count, fault):
    """No packet waits for it. Meanwhile members leave, crash, lose their host, and join."""
    registries = start(cluster, count)
    away, seeds, host, doomed = registries[:away_count], seeds_of(registries), cluster.host(), cluster.host()
    stayer = cluster.service(seeds, "web", "stays", "h:1", "-bind", f"{host.ip}:7946", host=host)
    leaver, crasher = (join(cluster, seeds, name, host) for name in ("leaves", "crashes"))
    join(cluster, seeds, "silent", doomed)
    await_current(registries, {"stays", "leaves", "crashes", "silent"})
    with contextlib.ExitStack() as absence:
        for registry in away:
            absence.enter_context(cluster.unplugged(registry.host))
            if fault == "pause":
                absence.enter_context(registry.paused())
        cluster.enter(cluster.unplugged(doomed))
        crasher.kill()
        leaver.stop()
        for name, group in ("new", "web"), ("other", "other"):
            join(cluster, f"{host.ip}:7946", name, host, group).wait_for("joined group")
        time.sleep(8)  # until the news has stopped spreading
    for registry in away:
        registry.host.run("ip", "neighbour", "flush", "all")
        assert registry.request("GET", "/v1/groups/other").status != 404
    assert_right_when_current(away, {"stays", "new"})
    assert stayer.running()


@pytest.mark.parametrize(
    "count, port, ending, outage",
    [
        (1, 7370, "kill", 0),
        (1, 7370, "silence", 0),
        pytest.param(1, 9800, "silence", 5, marks=pytest.mark.extended),
        pytest.param(3, 7370, "silence", 0, marks=pytest.mark.extended),
        pytest.param(1, 7370, "kill", 50, marks=pytest.mark.full),
        pytest.param(1, 7370, "silence", 50, marks=pytest.mark.full),
    ],
)
def test_a_newcomer_that_finds_empty_registries_first_does_not_take_the_group(cluster, count, port, ending, outage):
    """The new registries have other ids and addresses, which the members learn from their names."""

    def start_registries():
        hosts = [cluster.host() for _ in range(count)]
        seeds = ",".join(f"{host.ip}:7370" for host in hosts)
        registries = [
            cluster.registry("-workers", 1, "-registries", seeds, host=host, free_ports=False) for host in hosts
        ]
        with hosts_file.open("r+") as file:
            file.write(f"127.0.0.1 localhost {socket.gethostname()}\n")
            file.writelines(f"{host.ip:15} registry-{index}.test\n" for index, host in enumerate(hosts))
        return registries

    hosts_file, host = cluster.dir / "hosts", cluster.host()
    hosts_file.touch()
    host.run("mount", "--bind", hosts_file, "/etc/hosts")
    seeds, names = ",".join(f"registry-{index}.test:{port}" for index in range(count)), {"a", "b", "c"}
    registries = start_registries()
    for name in names:
        join(cluster, seeds, name, host)
    await_current(registries, names)
    for registry in registries:
        if ending == "silence":
            cluster.enter(cluster.unplugged(registry.host))
        registry.kill()
    time.sleep(outage)
    registries = start_registries()
    join(cluster, seeds, "new", host)
    assert_right_when_current(registries, names, {"new"})


@pytest.mark.extended
@pytest.mark.unsanitized
@pytest.mark.parametrize("peer", ["0.7.0", "go"])
def test_steady_churn_keeps_no_group_stale_after_a_restart_beside_an_older_registry(cluster, stalls, peer):
    if peer == "go":
        seeds = f"{cluster.ip}:7946"
        tags = "-tag", "group=registry-group", "-tag", "addr=127.0.0.1:1", "-tag", "replicas=10000"
        cluster.serf("go", "-bind", seeds, *tags)
    else:
        build, cluster.build = cluster.build, copy.copy(cluster.build)
        cluster.build.registry = release_tree(peer, "bin/registry") / "build/release/bin/registry"
        seeds = cluster.registry("-placement", "crc32").gossip
        cluster.build = build
    registry = cluster.registry("-placement", "crc32", "-registries", seeds, "-bind", f"{cluster.ip}:7370")
    registry.service("web", "stays", "h:1")
    await_current([registry], {"stays"})
    numbers, members = itertools.count(), []

    def is_current_after_a_change():
        members.append(cluster.service(seeds, "web", f"m{next(numbers)}", "h:1"))
        if len(members) > 3:
            members.pop(0).send_signal(signal.SIGKILL)
        time.sleep(0.2)
        return state(registry) == "current"

    registry.stop()
    registry = registry.again()
    assert_in_time(measure(stalls, is_current_after_a_change), 3.5)


@pytest.mark.extended
def test_one_of_two_processes_with_an_id_ends_after_a_partition(cluster):
    def addrs():
        return {registry.members("web")["twin"]["addr"] for registry in registries}

    registries = start(cluster)
    seeds, near, far = seeds_of(registries), registries[0].host, registries[2].host
    first = join(cluster, seeds, "twin", far)
    join(cluster, seeds, "far", far)
    join(cluster, seeds, "near", near)
    await_current(registries, {"twin", "far", "near"})
    with cluster.partition(far):
        registries[0].await_state("web", "twin", "failed")
        second = join(cluster, seeds, "twin", near)
        second.wait_for("joined group")
        until(lambda: addrs() == {f"{near.ip}:80", f"{far.ip}:80"})
    until(lambda: not (first.running() and second.running()), "one ends")
    loser, host = (second, far) if first.running() else (first, near)
    assert loser.wait() == 1
    assert f"another process, at {host.ip}:" in loser.log() and "has the id 'twin'" in loser.log()
    until(lambda: addrs() == {f"{host.ip}:80"})
    await_current(registries, {"twin", "far", "near"})
    assert first.running() or second.running()
