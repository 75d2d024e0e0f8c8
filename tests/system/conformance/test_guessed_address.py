# SPDX-License-Identifier: MIT
"""The address of a member that gives only its port: see docs/internals/conformance.md."""

import select
import socket

import pytest
from harness import TIMEOUT_S, until
from harness.drivers import Driver

OPTIONS = "-allow-leases", "-workers", "1"
PORT = 8081


@pytest.fixture
def host(cluster):
    """Has the addresses 10.77.0.1, 10.77.9.9 and fd00::1."""
    host = cluster.host()
    host.run("ip", "-batch", "-", input="addr add 10.77.9.9/16 dev eth0\naddr add fd00::1/64 dev eth0 nodad\n")
    until(lambda: "state UP" in host.run("ip", "link", "show", "eth0").stdout)
    return host


def listen(cluster, host, ip):
    server = cluster.enter(host.socket(socket.AF_INET6 if ":" in ip else socket.AF_INET))
    if ":" in ip:
        server.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
    server.bind((ip, PORT))
    server.listen()
    return server


def register(cluster, command, host, *addresses):
    driver = cluster.start(*command, ",".join(addresses), "web", name="driver", kind=Driver, host=host)
    driver.do("register", "a", f":{PORT}", 600, 0, 0)
    return driver


def addr_of(registry):
    return until(lambda: registry.members("web").get("a"), "it is listed")["addr"]


@pytest.mark.parametrize(
    "registry_ip, given, server_ip, expected",
    [
        ("[::]", "[fd00::1]", "0.0.0.0", "10.77.0.1"),
        ("[::]", "10.77.0.1", "::", "[fd00::1]"),
        ("[::]", "127.0.0.1", "0.0.0.0", "10.77.0.1"),
        ("[::]", "[::1]", "0.0.0.0", "10.77.0.1"),
        ("[::]", "127.0.0.1", "127.0.0.1", "10.77.0.1"),
        ("[::]", "10.77.0.1", "127.0.0.1", "10.77.0.1"),
        ("[::]", "10.77.0.1", "::1", "10.77.0.1"),
        ("127.0.0.1", "127.0.0.1", "127.0.0.1", "127.0.0.1"),
        ("[::]", "10.77.0.1", "10.77.9.9", "10.77.9.9"),
        ("127.0.0.1", "127.0.0.1", "0.0.0.0", "127.0.0.1"),
        ("127.0.0.1", "127.0.0.1", "10.77.0.1", "10.77.0.1"),
    ],
)
def test_the_server_listens_at_the_first_address(cluster, command, host, registry_ip, given, server_ip, expected):
    registry = cluster.registry(
        *OPTIONS, "-addr", f"{registry_ip}:9800", "-bind", registry_ip, host=host, free_ports=False
    )
    registry.ip = "127.0.0.1"
    listen(cluster, host, server_ip)
    register(cluster, command, host, given)
    assert addr_of(registry) == f"{expected}:{PORT}"


def test_a_server_on_loopback_is_not_advertised_to_other_hosts(cluster, command, host):
    registry = cluster.registry(*OPTIONS, host=host)
    driver = register(cluster, command, host, registry.addr)
    assert addr_of(registry) == f"10.77.0.1:{PORT}"
    assert select.select([listen(cluster, host, "127.0.0.1")], [], [], TIMEOUT_S)[0]
    if command[0] != cluster.build.dir / "tests/conformance_driver":  # the C library has no log
        driver.wait_for(f"let it listen at 10.77.0.1:{PORT}, or set .* to 127.0.0.1:{PORT} if all its clients")
    assert f"127.0.0.1:{PORT}" not in registry.log()
    listen(cluster, host, "10.77.9.9")
    until(lambda: addr_of(registry) == f"10.77.9.9:{PORT}")


def test_a_server_that_listens_late_or_restarts_is_found(cluster, command, host):
    registry = cluster.registry(*OPTIONS, host=host, free_ports=False)
    driver = register(cluster, command, host, "[fd00::1]")
    assert addr_of(registry) == f"[fd00::1]:{PORT}"
    server = listen(cluster, host, "0.0.0.0")
    until(lambda: addr_of(registry) == f"10.77.0.1:{PORT}")
    driver.do("healthy", 0)
    server.close()
    listen(cluster, host, "10.77.9.9")
    driver.do("healthy", 1)
    until(lambda: addr_of(registry) == f"10.77.9.9:{PORT}")


def test_a_registry_behind_a_loopback_port_that_advertises_another_address(cluster, command, host):
    registry = cluster.registry(
        *OPTIONS, "-addr", "127.0.0.1:9800", "-advertise", "10.77.0.2:9800", host=host, free_ports=False
    )
    registry.ip = "127.0.0.1"
    register(cluster, command, host, "127.0.0.1")
    until(lambda: addr_of(registry) == f"10.77.0.1:{PORT}")


def test_a_failover_keeps_the_address_and_makes_no_connection(cluster, command, host):
    first = cluster.registry(*OPTIONS, host=host, free_ports=False)
    servers = [listen(cluster, host, ip) for ip in ("0.0.0.0", "::")]
    driver = register(cluster, command, host, "10.77.0.1:9800", "[fd00::1]:9801")
    assert addr_of(first) == f"10.77.0.1:{PORT}"
    servers[0].accept()[0].close()
    second = cluster.registry(*OPTIONS, "-addr", "[::]:9801", "-bind", "127.0.0.1:7371", host=host, free_ports=False)
    first.kill()
    driver.do("weight", 7)
    assert addr_of(second) == f"10.77.0.1:{PORT}"
    assert not select.select(servers, [], [], 0)[0]


@pytest.mark.realtime
@pytest.mark.parametrize("prefix, suffix", [("10.88.0.", "/24"), ("fd88::", "/64 nodad")], ids=["ipv4", "ipv6"])
def test_a_lost_address_is_replaced_although_it_can_be_bound(cluster, command, prefix, suffix):
    def addr(number, port):
        return f"[{prefix}{number}]:{port}" if ":" in prefix else f"{prefix}{number}:{port}"

    def change(host, operation, number):
        host.run("ip", "-batch", "-", input=f"addr {operation} {prefix}{number}{suffix} dev eth0\n")

    other, host = cluster.host(), cluster.host()
    change(other, "add", 1)
    change(host, "add", 2)
    host.run("tee", *(f"/proc/sys/net/{family}/ip_nonlocal_bind" for family in ("ipv4", "ipv6")), input="1")
    registry = cluster.registry(*OPTIONS, "-addr", ":0", host=other)
    listen(cluster, host, "::" if ":" in prefix else "0.0.0.0")
    register(cluster, ["env", "RF_NO_DISCOVERY=1", *command], host, addr(1, registry.port))
    assert addr_of(registry) == addr(2, PORT)
    change(host, "del", 2)
    change(host, "add", 3)
    until(lambda: addr_of(registry) == addr(3, PORT), "the member has the new address")
