# SPDX-License-Identifier: MIT
"""With -host-probe-port, the members of a dead host are out in seconds, and living members stay.

pytest tests/system/failures/test_dead_hosts.py -s -k long --soak seconds=900,seed=7
"""

import json
import random
import re
import time

import pytest
from harness import assert_in_time, run, until
from host_fleet import SILENT, Fleet
from leasing import await_current, measure, put, register, ring, start


@pytest.fixture
def host_probes():
    return "probed"


def findings_of(registry, check):
    findings = json.loads(registry.regfast("doctor", "-json", "-wait", "0", code=None).stdout)["findings"]
    return [finding["problem"] for finding in findings if finding["check"] == check]


def await_probes(host, count):
    host.filter("tcp dport 9 tcp flags == syn counter")
    until(
        lambda: int(re.search(r"packets (\d+)", host.run("nft", "list", "ruleset").stdout)[1]) >= count,
        "the host is probed",
    )


# ---- what operators see ----


@pytest.mark.threads
def test_one_registry_ends_silent_hosts_of_each_kind_of_address(cluster):
    own, living, ipv4, ipv6, named = (cluster.host() for _ in range(5))
    for host, ip in (own, "fd00::1"), (ipv6, "fd00::2"):
        host.run("ip", "addr", "add", f"{ip}/64", "dev", "eth0", "nodad")
    (cluster.dir / "hosts").write_text(f"127.0.0.1 localhost\n{named.ip} web.test\n")
    own.run("mount", "--bind", cluster.dir / "hosts", "/etc/hosts")
    listener = cluster.enter(living.socket())  # an open port answers too
    listener.bind((living.ip, 9))
    listener.listen(4096)
    [registry] = start(cluster, hosts=[own])
    dead = {"ipv4": f"{ipv4.ip}:80", "ipv6": "[fd00::2]:80", "named": "web.test:80"}
    paused = {f"paused-{port}": f"{living.ip}:{port}" for port in range(80, 84)}
    for sequence in 1, 2:
        for name, addr in (dead | paused).items():
            assert put(registry, name, addr=addr, instance=1, sequence=sequence, ttl=600) == 200
        await_probes(named, 2)
    for host in ipv4, ipv6, named:
        host.filter("drop")
    registry.await_alive(*paused, group="web")
    assert all(
        registry.members("web")[name].items() >= {"reason": "crashed", "output": SILENT}.items() for name in dead
    )
    until(lambda: registry.regfast("history", "web").stdout.count(SILENT) == len(dead), "the history names the cause")
    assert put(registry, "ipv4", addr=dead["ipv4"], instance=1, sequence=3, ttl=600) == 200
    registry.await_state("web", "ipv4", "alive")


def test_doctor_and_a_metric_name_the_hosts_that_never_answer(cluster):
    def unproven():
        return dict(re.findall(r'regfast_unproven_hosts{host="(.*)"} (\d+)', registry.metrics()))

    [registry], answering, firewalled = start(cluster, 1), cluster.host(), cluster.host()
    firewalled.filter("tcp dport 9 reject with icmp host-unreachable")
    put(registry, "a", addr=f"{answering.ip}:80", ttl=600, meta={"host-timeout": "15s"})
    put(registry, "b", addr=f"{firewalled.ip}:80", ttl=600, meta={"host-timeout": "15"})
    until(lambda: unproven() == {firewalled.ip: "1", "(other)": "0"}, "the metric names the host")
    [problem] = findings_of(registry, "unproven_hosts")
    assert f"1 of the 2 hosts that it probes: {firewalled.ip}." in problem
    [problem] = until(lambda: findings_of(registry, "host_timeout"))
    assert "'a'" in problem and "'b'" not in problem

    firewalled.filter()
    registry.host.run("sysctl", "-w", "net.ipv6.conf.all.disable_ipv6=1")
    for number in range(70):  # there is no route to these
        put(
            registry,
            f"far-{number}",
            addr=f"192.0.2.{number}:80" if number % 2 else f"[2001:db8::{number}]:80",
            ttl=600,
        )
    until(lambda: (hosts := unproven())["(other)"] == "6" and firewalled.ip not in hosts, "the series are limited")


def test_leases_in_etcd_exclude_the_option(cluster):
    result = run(*cluster.registry_command("-host-probe-port", 9, "-etcd", "http://127.0.0.1:1"), code=2)
    assert "-host-probe-port 9: with -etcd" in result.stderr


@pytest.mark.realtime
def test_members_keep_their_ttl_beside_a_registry_that_does_not_probe(cluster):
    registries = start(cluster, 2)
    cluster.probes_hosts = False
    other = cluster.registry("-allow-leases", join=registries[0], host=cluster.host())
    dead, *_ = hosts = [cluster.host() for _ in range(3)]
    for host in hosts:
        register(cluster, host, registries, host.ip, ttl=12)
    await_current([*registries, other], [host.ip for host in hosts])
    [problem] = findings_of(registries[0], "host_probes")
    assert f"'{other.id}' does not probe" in problem
    await_probes(dead, 4)
    dead.filter(f"ip saddr != {other.ip} drop", "tcp dport 9 counter", "drop")
    with cluster.cut(lambda source, _: source is dead):
        registries[0].await_state("web", dead.ip, "failed")
        assert registries[0].members("web")[dead.ip]["reason"] == "expired"
    assert "packets 0 " in dead.run("nft", "list", "ruleset").stdout


# ---- hosts that are out ----


@pytest.mark.realtime
def test_a_silent_host_is_out_and_its_member_returns(cluster, stalls):
    fleet = Fleet(cluster, 4)
    dead = fleet.hosts[:1]
    fleet.cut(dead)
    seconds = measure(stalls, lambda: all(fleet.failed(runs=[registry]) for registry in fleet.registries))
    assert fleet.failed() == fleet.failed(SILENT) == dead
    fleet.cut([])
    assert_in_time(measure(stalls, lambda: len(ring(fleet.registries[0])) == 4), 15)
    assert_in_time(seconds, 7)


@pytest.mark.realtime
def test_a_crashed_member_whose_network_vanishes_is_out(cluster, stalls):
    fleet = Fleet(cluster, 4)
    dead = fleet.hosts[0]
    dead.filter("drop")
    fleet.members[dead].kill()
    dead.run("ip", "link", "del", "eth0")
    seconds = measure(stalls, fleet.failed)
    assert fleet.failed() == fleet.failed(SILENT) == [dead]
    assert_in_time(seconds, 7)


@pytest.mark.full
@pytest.mark.realtime
def test_hosts_that_go_silent_with_their_registry_are_out(cluster, stalls):
    fleet = Fleet(cluster, 6, one_holder=True)
    (lost, *others), dead = fleet.registries, fleet.hosts[:2]
    assert lost.info()["leases_held"] == 6
    lost.host.filter("drop")
    fleet.cut([lost.host, *dead], registries=others)
    seconds = measure(stalls, lambda: len(fleet.failed(runs=others)) >= 2)
    time.sleep(5)
    assert fleet.failed(runs=others) == dead
    assert_in_time(seconds, 12)


# ---- living members stay ----


def pause_under_loss(fleet):
    fleet.lose_packets(20)
    with fleet.paused(fleet.hosts[:3]):
        time.sleep(19)
        fleet.lose_packets(0)


def cut_briefly(fleet):
    for _ in range(6):
        fleet.cut(fleet.hosts[:3], 2)
        fleet.cut([], 2.2)


def drop_probes(fleet):
    with fleet.paused(fleet.hosts[:1]):
        fleet.hosts[1].filter("tcp dport 9 drop")
        time.sleep(18)


def leave_one_path(fleet):
    fleet.cut(fleet.hosts[:2], registries=fleet.registries[:2])
    with fleet.paused(fleet.hosts[:1]):
        time.sleep(12)
    time.sleep(8)


def cut_all(fleet):
    fleet.cut(fleet.hosts, 9)
    fleet.cut(fleet.hosts[:2], 7)


def cut_all_for_most_of_a_ttl(fleet):
    await_current(fleet.registries, [host.ip for host in fleet.hosts])
    fleet.cut(fleet.hosts, 19)
    fleet.cut(fleet.hosts[:2], 12)


def cut_one_by_one(fleet):
    for count in range(len(fleet.hosts)):
        fleet.cut(fleet.hosts[: count + 1], 0.8)
    time.sleep(6)


@pytest.mark.full
@pytest.mark.parametrize(
    "fault, count, options",
    [
        (pause_under_loss, 8, {}),
        (cut_briefly, 8, {}),
        (drop_probes, 6, {"firewalled_count": 1}),
        (leave_one_path, 6, {"one_holder": True}),
        (cut_all, 6, {}),
        (cut_all_for_most_of_a_ttl, 6, {}),
        (cut_one_by_one, 12, {}),
    ],
)
def test_living_members_stay(cluster, fault, count, options):
    fleet = Fleet(cluster, count, **options)
    fault(fleet)
    fleet.cut([], 6)
    assert not fleet.failed()


@pytest.mark.long
def test_long(cluster, settings):
    """Packet loss, pauses and restarts of registries. At the end, a host that really dies must be found."""
    values = settings(seconds=900, hosts=50, loss=10)
    rng, fleet = random.Random(values.seed), Fleet(cluster, values.hosts)
    fleet.lose_packets(values.loss)
    end = time.monotonic() + values.seconds
    while time.monotonic() < end:
        index = rng.randrange(3)
        with fleet.paused(rng.sample(fleet.hosts, values.hosts // 5)):
            rng.choice((fleet.registries[index].kill, fleet.registries[index].terminate))()
            time.sleep(15)
        fleet.registries[index].wait()
        fleet.registries[index] = fleet.registries[index].again()
        fleet.runs.append(fleet.registries[index])
        time.sleep(rng.uniform(5, 10))
        with fleet.paused(rng.sample(fleet.hosts, values.hosts // 5)):
            time.sleep(15)
        time.sleep(rng.uniform(5, 10))
        assert not fleet.failed(SILENT)
    print(f"{len(fleet.runs) - 3} restarts; no member was called silent, and {len(fleet.failed())} failed otherwise")
    fleet.await_all()
    fleet.cut(fleet.hosts[:1])
    assert until(lambda: fleet.failed(SILENT)) == fleet.hosts[:1]
