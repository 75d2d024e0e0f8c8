# SPDX-License-Identifier: MIT
"""What a registry knows and says when it, its peers or its network fail."""

import re
import signal
import statistics
import time
from pathlib import Path

import pytest
from harness import assert_in_time, until, until_equal
from harness.names import name_servers
from leasing import KEY, TTL, await_current, during, each_verdict, listen, measure, put, renew, ring, start, state

GO_REGISTRY = ("-tag", "group=registry-group", "-tag", "addr=127.0.0.1:9", "-tag", "replicas=10000")


def gossiping(cluster, registries, count, host):
    """{id: process} of new gossiping members."""
    seeds = ",".join(registry.gossip for registry in registries)
    return {f"g{number}": cluster.service(seeds, "web", f"g{number}", "h:1", host=host) for number in range(count)}


def is_ready(registry):
    return registry.request("GET", "/readyz").status == 200


# ---- isolation ----


@pytest.mark.realtime
@each_verdict
def test_last_registry_gives_up(cluster, stalls, verdict):
    """Of two registries one is switched off, and then a member dies."""
    survivor, victim = registries = start(cluster, 2)
    names = ["a", "b", "c"]
    renew(cluster, [survivor], names)
    await_current(registries, names)
    with cluster.partition(victim.host, verdict=verdict):
        victim.kill()
        assert_in_time(measure(stalls, lambda: state(survivor) == "alone"), 2 * TTL)
        names.remove("c")
        assert_in_time(measure(stalls, lambda: ring(survivor) == {"a", "b"}), TTL + 2)
        answer = survivor.request("GET", KEY)
        assert (answer.status, answer.getheader("regfast-stale")) == (200, "alone")
        assert put(survivor, "a") == 202 and is_ready(survivor)


@pytest.mark.realtime
@each_verdict
def test_cut_off_registry_takes_puts(cluster, verdict):
    """A member still reaches a registry that has lost its peers. The status 202 sends it to the next one."""
    cut_off, *others = registries = start(cluster)
    renew(cluster, registries, ["a"])
    await_current(registries, ["a"])
    with cluster.partition(cut_off.host, verdict=verdict):
        for _ in during(TTL + 5):
            assert [ring(registry) for registry in registries] == [{"a"}] * 3
        assert put(cut_off, "a") == 202
        assert [state(other) for other in others] == ["current", "current"]


@pytest.mark.realtime
@each_verdict
def test_stale_mark_is_late(cluster, stalls, verdict):
    """A registry loses its network, and a member dies at that moment. It checks some of the leased members."""
    cut_off, *others = registries = start(cluster)
    host = cluster.host()
    services = gossiping(cluster, registries, 5, host)
    checked = [f"m{number}" for number in range(12)]
    renew(cluster, others, checked, addr=listen(cluster, host)[0], check="tcp")
    names = {*services, *checked}
    await_current(registries, names)
    with cluster.partition(cut_off.host, verdict=verdict):
        services["g0"].kill()
        assert_in_time(measure(stalls, lambda: state(cut_off) == "stale"), 4)
        for _ in during(TTL + 1):
            assert names - {"g0"} <= ring(cut_off) and state(cut_off) == "stale"
    await_current(registries, names - {"g0"})


@pytest.mark.realtime
@pytest.mark.parametrize("victim", range(3))
def test_reject_empties_the_ring(cluster, victim):
    """A firewall rejects all gossip of one registry. No member dies, and clients still reach it."""
    registries = start(cluster)
    host, client, cut_off = cluster.host(), cluster.host(), registries[victim]
    names = set(gossiping(cluster, registries, 9, host))
    await_current(registries, names)
    with cluster.cut(lambda *ends: cut_off.host in ends and client not in ends, "reject"):
        for _ in during(8):
            assert ring(cut_off) == names
        assert state(cut_off) == "stale" and not is_ready(cut_off)
        addrs = ",".join(registry.addr for registry in registries[victim:] + registries[:victim])
        assert "h:1" in cluster.regfast("-s", addrs, "match", "web", "alice", host=client).stdout
    await_current(registries, names)


# ---- restarts ----


@pytest.mark.parametrize("verdict, ending", [("drop", signal.SIGTERM), ("reject", signal.SIGKILL)])
def test_partial_list_before_join(cluster, verdict, ending):
    """A registry restarts with -data-dir and reaches nobody. It held the lease of one of six members."""
    registries = start(cluster, has_data=True)
    names = {"a", *gossiping(cluster, registries, 5, cluster.host())}
    put(registries[0], "a", ttl=600)
    until(lambda: all(ring(registry) == names for registry in registries))
    registries[0].send_signal(ending)
    registries[0].wait()
    with cluster.partition(registries[0].host, verdict=verdict):
        registry = registries[0].again()
        for _ in during(6):
            assert state(registry) in ("stale", "unavailable") and not is_ready(registry)
        assert ending == signal.SIGKILL or ring(registry) == names
    until(lambda: is_ready(registry) and ring(registry) >= names - {"a"})


@each_verdict
def test_first_registry_back(cluster, verdict):
    """All registries are killed, and one returns."""
    registries = start(cluster, has_data=True)
    put(registries[0], "a")
    for registry in registries:
        registry.kill()
    with cluster.partition(registries[0].host, verdict=verdict):
        registry = registries[0].again()
        assert put(registry, "b") == 202
        renew(cluster, [registry], ["b"])
        until(lambda: is_ready(registry) and state(registry) == "alone" and ring(registry) == {"b"})
        assert put(registry, "b") == 202


@pytest.mark.realtime
@pytest.mark.parametrize("verdict, seed_port", [("drop", 7370), ("reject", 7370), ("drop", 9800)])
def test_registries_that_start_apart_agree_soon_after_healing(cluster, stalls, verdict, seed_port):
    """They know one another only as seeds, and the attempts to join those have backed off."""
    registries = start(cluster, seed_port=seed_port)
    for registry in registries:
        registry.kill()
    with cluster.cut(lambda source, target: True, verdict):
        registries = [registry.again() for registry in registries]
        assert [put(registry, registry.id, ttl=600) for registry in registries] == [202] * 3
        time.sleep(7.5)  # the kernel repeats a SYN after 7 s, and then not for 4 s
    assert_in_time(measure(stalls, lambda: all(len(ring(registry)) == 3 for registry in registries)), 1)


# ---- crash detection by gossip ----


@pytest.mark.realtime
@pytest.mark.unsanitized
@pytest.mark.parametrize("count, has_go_registry", [(1, False), (3, False), (1, True)])
def test_gossip_detects_crashes_as_fast_as_without_isolation_checks(cluster, stalls, count, has_go_registry):
    """Typically in 2 s if the host refuses, and in 6 s if it is silent. An unconfirmed suspicion would take 24 s."""

    def seconds_until_failed(name):
        return measure(stalls, lambda: all(registry.states("web")[name] == "failed" for registry in registries))

    registries = start(cluster, count)
    host = cluster.host()
    if has_go_registry:
        cluster.serf("go", *GO_REGISTRY, "-join", registries[0].gossip, host=host)
        registries[0].await_state("registry-group", "go", "alive")
    services = gossiping(cluster, registries, 4, host)
    await_current(registries, services)
    killed, silent = [], []
    for number in range(3):
        for times, name, its_host in (killed, f"k{number}", host), (silent, f"s{number}", cluster.host()):
            service = registries[0].service("web", name, "h:1", host=its_host)
            await_current(registries, [*services, name])
            time.sleep(1)  # until the other members know it
            if times is silent:
                its_host.filter("drop")
            service.kill()
            times.append(seconds_until_failed(name))
    print(killed, silent)
    assert_in_time(statistics.median(killed), 3.5)
    assert_in_time(statistics.median(silent), 9)


# ---- who counts as a registry ----


def size(registry):
    return registry.info()["cluster_size"]


@pytest.mark.parametrize("tags", [(), GO_REGISTRY], ids=["agent", "go"])
def test_a_serf_agent_as_seed_does_not_count(cluster, tags):
    bind = f"{cluster.ip}:7946"
    registry = cluster.registry("-allow-leases", "-registries", bind, "-placement", "crc32")
    assert put(registry, "a") == 202
    cluster.serf("agent", "-bind", bind, *tags)
    until(lambda: size(registry) == 1 and state(registry, "registry-group") == "current")
    until(lambda: put(registry, "a") == 200)


@pytest.mark.parametrize("port", ["", ":7370", ":9800"])
def test_a_name_with_several_addresses_counts_each(cluster, port):
    def start_on(host):
        if host.run("mount", "--bind", cluster.dir / "hosts", "/etc/hosts", code=None).returncode != 0:
            pytest.skip("this user cannot mount over /etc/hosts")
        return cluster.registry(
            "-allow-leases",
            "-addr",
            f"{host.ip}:9800",
            "-bind",
            f"{host.ip}:7370",
            "-registries",
            f"registries.test{port}",
            host=host,
            env={"RESOLV_MULTI": "on"},
        )

    hosts = [cluster.host() for _ in range(3)]
    (cluster.dir / "hosts").write_text("".join(f"{host.ip} registries.test\n" for host in hosts))
    first = start_on(hosts[0])
    until(lambda: size(first) == 3)
    assert put(first, "a") == 202
    second = start_on(hosts[1])
    until(lambda: put(first, "a") == put(second, "a") == 200)
    until(lambda: size(first) == size(second) == 3)  # a name counts as several until it is resolved
    third = start_on(hosts[2])
    until(lambda: [registry.info()["registries_connected"] for registry in (first, second, third)] == [3] * 3)
    until(lambda: size(first) == size(second) == size(third) == 3)


def start_named(cluster, host, name, seeds, addresses):
    """Starts a registry whose DNS knows only `addresses`. Returns when the lookup of each seed has ended."""
    name_servers(cluster, host, addresses)
    options = "-allow-leases", "-workers", 1, "-bind", f"{host.ip}:7370", "-registries", seeds
    registry = cluster.registry(*options, name=name, host=host)
    until(lambda: size(registry) < 8, "no name is pending")  # such a name counts as eight registries
    return registry


@pytest.mark.parametrize("own_name", ["denied", "outdated"])
def test_its_own_name_does_not_count_while_a_dns_cache_hides_it(cluster, own_name):
    """The third registry joins the others, although they cannot resolve its name either."""
    hosts = [cluster.host() for _ in range(3)]
    names = [f"regfast-{number}.gossip.test" for number in range(3)]
    registries = []
    for number, host in enumerate(hosts):
        addresses = {name: earlier.ip for name, earlier in zip(names, hosts[:number])}
        if own_name == "outdated":
            addresses[names[number]] = cluster.host().ip
        registries.append(start_named(cluster, host, f"regfast-{number}", ",".join(names), addresses))
        until(lambda: all(registry.info()["registries_connected"] == len(registries) for registry in registries))
        until_equal(lambda: {size(registry) for registry in registries}, {3})
        until_equal(lambda: put(registries[0], "a"), 200 if number else 202)


@pytest.mark.parametrize(
    "seeds",
    [
        "a.test",  # it may stand for all registries
        "a.test,b.example",
        "a.test,a.example,b.test",
        "a.test:7371,b.test:7371",
        "ab.test,b.test",
        "a.test,b.test,self.test",
    ],
)
def test_a_name_that_may_be_another_registry_counts_although_it_is_denied(cluster, seeds):
    host = cluster.host()
    registry = start_named(cluster, host, "a", seeds, {"self.test": host.ip})
    others = [seed for seed in seeds.split(",") if seed != "self.test"]
    until(lambda: registry.log().count("join_failed") == len(others), "all have failed")
    until_equal(lambda: size(registry), 1 + len(others))


def test_a_reused_address_opens_no_peer_stream(cluster):
    """A registry crashes, and a registry of another cluster gets its address."""

    def accepted():
        names, values = re.findall(r"^Tcp: (.*)", Path(f"/proc/{host.pid}/net/snmp").read_text(), re.MULTILINE)
        return int(values.split()[names.split().index("PassiveOpens")])

    options, host = ("-allow-leases",), cluster.host()
    ours = cluster.registry(*options, host=cluster.host())
    crashed = cluster.registry(*options, join=ours, host=host)
    until(lambda: ours.info()["registries_connected"] == 2)
    put(ours, "production", ttl=600)
    crashed.kill()
    ours.await_state("registry-group", crashed.id, "failed")  # until then, it would be sent the gossip that is queued
    theirs = cluster.registry(*options, "-bind", crashed.gossip, name="staging", host=host)
    assert put(theirs, "staging", ttl=600) == 200
    before = accepted()
    until(lambda: accepted() >= before + 5, "ours has dialed the address")
    assert (ring(ours), ring(theirs)) == ({"production"}, {"staging"})
    assert "peer_connected" not in theirs.log() and theirs.alive() == {"staging"} and size(theirs) == 1
