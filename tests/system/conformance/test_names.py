# SPDX-License-Identifier: MIT
"""What every client library must do with host names, also while DNS is slow or down: see docs/internals/conformance.md."""

import re
import time

import pytest
from harness import until
from harness.certificates import Certificate, Volume
from harness.drivers import Driver
from harness.names import NAME, name_servers
from harness.process import assert_in_time
from harness.proxy import Proxy, build_proxy

OPTIONS = "-allow-leases", "-workers", 1
# Without discovery, only the name leads to a registry. A JVM would answer from its own cache for a while.
ENV = {"RF_NO_DISCOVERY": "1", "JAVA_TOOL_OPTIONS": "-Dsun.net.inetaddr.ttl=0 -Dsun.net.inetaddr.negative.ttl=0"}
LOOKUP_S = 5  # the default time after which a resolver, and so curl, asks the next name server


@pytest.fixture
def host(cluster):
    return cluster.host()


@pytest.fixture
def by_name(cluster, command, host):
    return lambda port, **env: cluster.start(
        *command, f"{NAME}:{port}", "web", name="driver", kind=Driver, host=host, env=ENV | env
    )


@pytest.fixture
def behind_slow_dns(cluster, host):
    """A registry on a host whose first name server is dead."""
    name_servers(cluster, host, "silence", host.ip, timeout=LOOKUP_S)
    return cluster.registry(*OPTIONS, host=host)


def await_owner(driver, name):
    until(lambda: f" {name}=" in driver.ask("remote", 1, b"key"), f"{name} owns the key")


@pytest.mark.realtime
def test_a_new_client_connects_with_a_dead_first_name_server(behind_slow_dns, by_name):
    began = time.monotonic()
    driver = by_name(behind_slow_dns.port)
    driver.do("register", "a", "10.0.0.1:80", 600, 0, 0)
    await_owner(driver, "a")
    driver.do("watch")
    assert_in_time(time.monotonic() - began, 2 * LOOKUP_S)


@pytest.mark.realtime
@pytest.mark.unsanitized
def test_the_router_connects_with_a_dead_first_name_server(cluster, host, behind_slow_dns, tmp_path_factory):
    behind_slow_dns.put("web", "a")
    command = build_proxy(tmp_path_factory.getbasetemp()), "router", "-group", "web", "-key", "query=room"
    addresses = "-s", f"{NAME}:{behind_slow_dns.port}", "-listen", "127.0.0.1:0", "-status-addr", "127.0.0.1:0"
    began = time.monotonic()
    cluster.start(*command, *addresses, host=host, kind=Proxy).await_start(host).await_ready()
    assert_in_time(time.monotonic() - began, 2 * LOOKUP_S)


@pytest.mark.realtime
@pytest.mark.parametrize("port", ["addr", "gossip"])
def test_gossip_joins_with_a_dead_first_name_server(cluster, host, behind_slow_dns, port):
    seed = getattr(behind_slow_dns, port).replace(host.ip, NAME)
    cluster.service(seed, "web", "a", "10.0.0.1:80", host=host)
    cluster.registry("-registries", seed, name="second", host=host)
    behind_slow_dns.await_state("web", "a", "alive")
    behind_slow_dns.await_state("registry-group", "second", "alive")


@pytest.mark.realtime
@pytest.mark.parametrize("port", ["addr", "gossip"])
@pytest.mark.parametrize("outage", ["silence", "failure"])
def test_gossip_returns_to_a_restarted_registry_without_dns(cluster, host, port, outage):
    [dns] = name_servers(cluster, host, host.ip)
    registry = cluster.registry(host=host)
    service = cluster.service(getattr(registry, port).replace(host.ip, NAME), "web", "a", "10.0.0.1:80", host=host)
    service.wait_for("joined")
    dns.answer = outage
    registry.stop()
    registry.again().await_state("web", "a", "alive")


@pytest.mark.parametrize("outage", ["silence", pytest.param("failure", marks=pytest.mark.extended)])
def test_the_last_address_is_used_without_dns(cluster, host, by_name, outage):
    [dns] = name_servers(cluster, host, host.ip)
    registry = cluster.registry(*OPTIONS, host=host)
    driver = by_name(registry.port)
    driver.do("register", "a", "10.0.0.1:80", 600, 0, 0)
    await_owner(driver, "a")
    dns.answer = outage
    registry.stop()
    registry.again().await_state("web", "a", "alive")
    await_owner(driver, "a")


@pytest.mark.extended
def test_the_last_address_must_have_a_certificate_for_the_name(cluster, host, by_name):
    [dns] = name_servers(cluster, host, host.ip)
    ca = Certificate(cluster, "ca")
    right = Volume(cluster, **Certificate(cluster, "right", ca, host=NAME).files)
    wrong = Volume(cluster, **Certificate(cluster, "wrong", ca, host=host.ip).files)
    registry = cluster.registry(*OPTIONS, "-plaintext", "allow", *right.options, host=host)
    registry.put("web", "a")
    driver = by_name(registry.port, REGFAST_CA=Volume(cluster, ca=ca.pem) / "ca")
    await_owner(driver, "a")
    dns.answer = "silence"
    registry.stop()
    impostor = registry.again(*wrong.options)
    driver.reaches("error tls", "remote", 1, b"key")
    impostor.stop()
    registry.again().put("web", "b")
    await_owner(driver, "b")


@pytest.mark.realtime
def test_a_fresh_answer_wins_over_an_address_that_still_works(cluster, host, by_name):
    [dns] = name_servers(cluster, host, host.ip)
    old = cluster.registry(*OPTIONS, host=host)
    new = cluster.registry(*OPTIONS, "-addr", f":{old.port}", host=cluster.host())
    old.put("web", "old")
    new.put("web", "new")
    driver = by_name(old.port)
    await_owner(driver, "old")
    dns.answer = new.ip
    with driver.paused():
        old.stop()
        old.again().put("web", "old")
    await_owner(driver, "new")


@pytest.mark.realtime
def test_calls_share_one_lookup_and_closing_does_not_wait_for_it(cluster, host, by_name):
    [dns] = name_servers(cluster, host, "silence")
    driver = by_name(9800)
    for _ in range(2):
        assert driver.ask("remote", 1, b"key") == "error unavailable"
    assert len(dns.ports) == 1
    driver.popen.stdin.close()
    assert driver.wait(5) == 0


@pytest.fixture
def behind_one_name(cluster, host):
    """Two separate registries at port 9800 of the name's addresses. Each has one member, which has its id."""
    ips = ["127.0.0.2", "127.0.0.3"]
    name_servers(cluster, host, ips)
    registries = [cluster.registry(*OPTIONS, "-addr", f"{ip}:9800", host=host) for ip in ips]
    for registry, ip in zip(registries, ips):
        registry.ip, registry.addr = ip, f"{ip}:9800"
        registry.put("web", registry.id)
    return registries


def registry_of_a_new_client(by_name, **env):
    driver = by_name(9800, **env)
    owner = until(lambda: re.search(r" (registry-\d)=", driver.ask("remote", 1, b"key")))[1]
    driver.popen.stdin.close()
    driver.wait()
    return owner


def assert_clients_spread(registries, by_name):
    unused = {registry.id for registry in registries}
    for _ in range(30):
        unused.discard(registry_of_a_new_client(by_name, RF_RANDOM_ORDER="1"))
        if not unused:
            return
    pytest.fail(f"no client has used {unused}")


def test_clients_spread_over_the_addresses_of_a_name(behind_one_name, by_name):
    assert_clients_spread(behind_one_name, by_name)


@pytest.mark.extended
def test_clients_in_random_order_find_the_one_address_that_works(behind_one_name, by_name):
    down, up = behind_one_name
    down.stop()
    assert {registry_of_a_new_client(by_name, RF_RANDOM_ORDER="1") for _ in range(6)} == {up.id}


@pytest.mark.parametrize("first_is_down", [False, pytest.param(True, marks=pytest.mark.extended)])
def test_a_member_advertises_its_address_in_the_preferred_network(cluster, host, by_name, first_is_down):
    """The name has an address without a route, two in the network of eth0, and between those one for each bridge."""
    second, bridges = "10.77.9.9", [f"172.{number}.0.1" for number in range(17, 22)]  # C uses eight addresses
    host.run("ip", "-batch", "-", input="".join(f"addr add {ip}/16 dev eth0\n" for ip in [second, *bridges]))
    host.run("ip", "route", "add", "unreachable", "192.0.2.1")
    name_servers(cluster, host, ["192.0.2.1", host.ip, *bridges, second])
    registry = cluster.registry(*OPTIONS, host=host, free_ports=False)
    registry.ip = "127.0.0.1"
    if first_is_down:
        host.filter(f"ip daddr {host.ip} tcp dport 9800 reject with tcp reset")
    for name in "abc":
        driver = by_name(9800, RF_RANDOM_ORDER="1")
        driver.do("register", name, ":8081", 600, 0, 0)
        driver.reaches("joined", "state")
        assert registry.members("web")[name]["addr"] == f"{host.ip}:8081"


@pytest.mark.extended
def test_clients_spread_over_ipv6_if_ipv4_has_no_route(cluster, host, by_name):
    """Java lists IPv4 first, whatever the routes are."""
    hosts = cluster.dir / "hosts"
    hosts.write_text("".join(f"{ip} {NAME}\n" for ip in ("192.0.2.1", "fd00::2", "fd00::3")))
    host.run("mount", "--bind", hosts, "/etc/hosts")
    host.run("ip", "-batch", "-", input="route add unreachable 192.0.2.1\naddr add fd00::1/64 dev eth0 nodad\n")
    registries = []
    for ip in "fd00::2", "fd00::3":
        other = cluster.host()
        other.run("ip", "addr", "add", f"{ip}/64", "dev", "eth0", "nodad")
        registry = cluster.registry(*OPTIONS, host=other, free_ports=False)
        registry.ip = "127.0.0.1"
        registry.put("web", registry.id)
        registries.append(registry)
    assert_clients_spread(registries, by_name)
