# SPDX-License-Identifier: MIT
"""Members that gossip, when addresses, processes and networks change."""

import re
import signal
import socket
import sys
import time

import pytest
from harness import assert_in_time, until

KEY = "/v1/match/web/alice"
SLOW_SERVER = """
import signal, socket
signal.signal(signal.SIGTERM, signal.SIG_IGN)
server = socket.create_server(("", 80))
while True: server.accept()[0].close()
"""


def counter(registry, family, label):
    return int(re.search(rf'^regfast_gossip_{family}_total{{.*"{label}"}} (\d+)', registry.metrics(), re.MULTILINE)[1])


def addrs(registry):
    """{id: addr} of the members that own keys."""
    members = registry.get("/v1/groups/web?shares=true").get("members", [])
    return {member["id"]: member["addr"] for member in members if member["share"]}


def with_defaults(cluster, host, *options, **more):
    return cluster.registry(*options, host=host, free_ports=False, **more)


def register_with_defaults(cluster, host, seed, wrapper=()):
    return cluster.start(
        *wrapper,
        cluster.build.regfast,
        "register",
        "-check",
        "none",
        "-group",
        "web",
        "-id",
        "a",
        "-addr",
        ":80",
        "-registries",
        seed,
        host=host,
    )


# ---- address families ----


@pytest.mark.parametrize("port", [7370, 9800])
def test_ipv6_only_member(cluster, port):
    hosts = cluster.host(configured=False), cluster.host(configured=False)
    for number, host in enumerate(hosts, 1):
        host.run("ip", "-batch", "-", input=f"link set eth0 up\naddr add fd00::{number}/64 dev eth0 nodad\n")
    registry = with_defaults(cluster, hosts[0])
    register_with_defaults(cluster, hosts[1], f"[fd00::1]:{port}")
    until(lambda: addrs(registry) == {"a": "[fd00::2]:80"})
    until(lambda: counter(registry, "messages_received", "ack") >= 2, "the member answers probes")
    assert "node_failed" not in registry.log()


@pytest.mark.parametrize("family, ip", [(socket.AF_INET, "127.0.0.1"), (socket.AF_INET6, "::1")])
def test_defaults_listen_on_both_families(cluster, family, ip):
    host = cluster.host()
    host.run("sysctl", "-qw", "net.ipv6.bindv6only=1")
    with_defaults(cluster, host, "-dns", ":8600")
    for port in 9800, 7370, 8600:
        with host.socket(family) as stream:
            stream.connect((ip, port))
    with host.socket(family, socket.SOCK_DGRAM) as datagrams:
        datagrams.settimeout(30)
        datagrams.sendto(b"id\0\0\0\1\0\0\0\0\0\0\3web\7regfast\0\0\1\0\1", (ip, 8600))
        assert datagrams.recv(512)[:2] == b"id"


@pytest.mark.parametrize("lacks", ["addresses", "sockets"])
def test_defaults_work_without_ipv6(cluster, lacks):
    hosts = cluster.host(), cluster.host()
    for host in hosts:
        host.run("sysctl", "-qw", "net.ipv6.conf.all.disable_ipv6=1")
    wrapper = [cluster.build.dir / "tests/without_ipv6"] if lacks == "sockets" else []
    registry = with_defaults(cluster, hosts[0], "-dns", ":8600", wrapper=wrapper)
    assert registry.gossip == ("0.0.0.0:7370" if wrapper else "[::]:7370")
    register_with_defaults(cluster, hosts[1], hosts[0].ip, wrapper)
    until(lambda: addrs(registry) == {"a": f"{hosts[1].ip}:80"})
    until(lambda: counter(registry, "messages_received", "ack") >= 2, "the member answers probes")


# ---- restarts ----


def kill_and_restart(cluster, registries, old_ports, new_ports, interval=0, **deadline):
    """Starts a member on each of the old gossip ports, kills all, and waits until they own keys from the new ports.

    `interval` is the time in seconds between two restarts.
    """

    def start_all(addr, ports, interval=0):
        seeds = ",".join(registry.gossip for registry in registries)
        services = []
        for name, port in zip(names, ports, strict=True):
            services.append(cluster.service(seeds, "web", name, addr, "-bind", f"{cluster.ip}:{port}"))
            time.sleep(interval)
        return services

    def all_are_at(addr):
        return all(addrs(registry) == dict.fromkeys(names, addr) for registry in registries)

    names = [f"m{number}" for number in range(len(old_ports))]
    services = start_all("h:1", old_ports)
    until(lambda: all_are_at("h:1"))
    for service in services:
        service.kill()
    start_all("h:2", new_ports, interval)
    until(lambda: all_are_at("h:2"), **deadline)


@pytest.mark.realtime
@pytest.mark.full_if_sanitized
def test_many_restart_at_once(cluster):
    """The ports are fixed, because in one run of twenty the kernel would give a member the old port of another."""
    registries = cluster.registries(3)
    seconds = 10 if cluster.build.sanitizers else 2
    kill_and_restart(cluster, registries, range(7000, 7040), range(7100, 7140), seconds=seconds)
    assert [counter(registry, "events", "name_check_skipped") for registry in registries] == [0, 0, 0]


@pytest.mark.realtime
@pytest.mark.full_if_sanitized
def test_the_death_of_a_previous_run_does_not_remove_the_restarted_member(cluster):
    """The restarts are spread over the seconds in which the other members declare the old processes dead."""
    registries = cluster.registries(3)
    for number in range(20):
        registries[0].service("other", f"o{number}", "h:1")
    kill_and_restart(cluster, registries, range(7000, 7040), range(7100, 7140), interval=0.06)
    time.sleep(3)  # until the last probe of an old address has ended
    for registry in registries:
        assert re.findall(r"member_crashed id='(\w+)' group='web' addr='h:2'", registry.log()) == []


@pytest.mark.realtime
def test_restarted_members_swap_their_ports(cluster):
    """The old addresses still accept connections, so each member waits until its predecessor is declared dead."""
    kill_and_restart(cluster, cluster.registries(3), [7000, 7001], [7001, 7000], seconds=60)


@pytest.mark.realtime
@pytest.mark.parametrize("successor_is", ["waiting", "late"])
def test_run_same_id_gap(cluster, successor_is):
    """The old program never ends, so only a handover can free the id."""

    def run(host):
        return cluster.start(
            cluster.build.regfast,
            "run",
            "-group",
            "web",
            "-id",
            "web-1",
            "-port",
            80,
            "-drain",
            "1h",
            "-registries",
            registry.gossip,
            "--",
            sys.executable,
            "-IS",
            "-c",
            SLOW_SERVER,
            host=host,
        )

    def is_owner(host):
        return f'"{host.ip}:80"'.encode() in registry.request("GET", KEY).body

    registry = cluster.registry(host=cluster.host())
    old_host, new_host = cluster.host(), cluster.host()
    old = run(old_host)
    until(lambda: is_owner(old_host))
    if successor_is == "late":
        old.send_signal(signal.SIGTERM)
        registry.await_state("web", "web-1", "draining")
    new = run(new_host)
    if successor_is == "waiting":
        new.wait_for("still trying")
        assert is_owner(old_host)
        old.send_signal(signal.SIGTERM)
        until(lambda: not is_owner(old_host))
        until(lambda: is_owner(new_host), seconds=0.5)
    until(lambda: is_owner(new_host))
    new.wait_for("joined group")
    assert old.running() and registry.states("web") == {"web-1": "alive"}


# ---- reused addresses ----


@pytest.mark.parametrize("path", ["reconnect", "snapshot", "push-pull", "gossip"])
def test_clusters_merge(cluster, path):
    """A member of one cluster crashes, and a member of another gets its address."""

    def has_gossiped_all(sample):
        return '"members"} 2' in sample and not re.search(
            r"^regfast_gossip_queue_messages\S+ [1-9]", sample, re.MULTILINE
        )

    options = {
        "reconnect": ("-gossip-option", "reconnect-interval=100ms"),
        "snapshot": ("-data-dir", cluster.dir / "data"),
        "push-pull": ("-gossip-option", "push-pull-interval=1s", "-gossip-option", "probe-interval=1h"),
        "gossip": (),
    }[path]
    ours, theirs = cluster.registry(*options), cluster.registry()
    bind = ("-bind", f"{cluster.ip}:7946")
    ours.service("web", "m1", "h:1", *bind).kill()
    if path == "snapshot":
        ours.send_signal(signal.SIGTERM)
        ours.wait()
    elif path == "push-pull":  # it still counts as alive, and would be sent what is queued
        until(lambda: has_gossiped_all(ours.metrics()))
    else:
        ours.service("web", "m2", "h:2")
        ours.await_state("web", "m1", "failed")
    theirs.service("web", "staging", "h:3", *bind)
    if path == "snapshot":
        ours = ours.again()
    if path == "gossip":  # a failed node is still a target of gossip for 30 s
        ours.service("web", "m3", "h:4")
        probes = counter(ours, "messages_received", "ack")
        until(lambda: counter(ours, "messages_received", "ack") >= probes + 3)
    else:
        until(lambda: "another name" in ours.log() or "staging" in ours.members("web"), "it has dialed the address")
    if path in ("reconnect", "push-pull"):
        ours.wait_for(rf"warn address_reused address={cluster.ip}:7946 .*another name.*too many connections")
    assert "staging" not in ours.members("web")
    assert set(theirs.members("web")) == {"staging"} and theirs.alive() == {theirs.id}


# ---- leaving ----


@pytest.mark.parametrize("options", [(), ("-weight", "7")])
def test_a_member_gives_up_its_keys_before_it_leaves(cluster, options):
    registry = cluster.registry()
    service = registry.service("web", "a", "h:1", *options)
    service.wait_for("joined")
    service.stop()
    registry.await_state("web", "a", "left")
    assert registry.members("web")["a"].get("weight", 0) == 0


# ---- UDP is blocked ----


@pytest.mark.realtime
def test_registries_agree_on_a_dead_member_without_udp(cluster):
    registries = cluster.registries(
        3,
        "-gossip-option",
        "push-pull-interval=1h",
        "-gossip-option",
        "probe-interval=300ms",
        "-gossip-option",
        "probe-timeout=150ms",
        "-gossip-option",
        "suspicion-mult=1000",
        hosts=True,
    )
    host = cluster.host()
    seeds = ",".join(registry.gossip for registry in registries)
    services = [cluster.service(seeds, "web", f"m{number}", "h:1", host=host) for number in range(16)]
    until(lambda: all(len(addrs(registry)) == len(services) for registry in registries))
    for blocked in host, *(registry.host for registry in registries):
        blocked.filter("ip protocol udp drop")
    until(
        lambda: all(counter(registry, "probe_misses", "tcp") >= 12 for registry in registries),
        "only TCP has worked for a while",
    )
    services[0].kill()
    until(lambda: any("m0" not in addrs(registry) for registry in registries))
    begin = time.monotonic()
    until(lambda: all("m0" not in addrs(registry) for registry in registries))
    seconds = time.monotonic() - begin
    assert all(len(addrs(registry)) == len(services) - 1 for registry in registries)
    assert_in_time(seconds, 3)
