# SPDX-License-Identifier: MIT
"""DNS of a real registry, asked by dig, by HAProxy with the documented recipe, and by clients that misbehave."""

import csv
import re
import signal
import socket
import struct
import time

import pytest
from harness import TOP, need, until, until_equal
from harness.dns import Dns

pytestmark = pytest.mark.threads


def query(name, number=1):
    """For SRV records."""
    labels = b"".join(bytes([len(label)]) + label.encode() for label in f"{name}.".split("."))
    return struct.pack(">6H", number, 0, 1, 0, 0, 0) + labels + struct.pack(">2H", 33, 1)


def framed(message):
    return struct.pack(">H", len(message)) + message


def read_reply(stream):
    """The number of the next reply, and how many answers it has."""
    (size,) = struct.unpack(">H", stream.read(2))
    return struct.unpack_from(">H4xH", stream.read(size))


def has_ipv6():
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return False
    return True


@pytest.fixture(scope="module")
def dns(module_cluster):
    dns = Dns(module_cluster, warm=True)
    dns.registry.service("web", "web 1/ä", "10.0.0.1:81", "-weight", "1000")
    dns.registry.service("web", "web-2", "[2001:db8::2]:82", "-weight", "2000")
    for letter in "abc":  # too much for 512 bytes
        dns.registry.service("DB.main", letter, f"{letter * 60}." * 3 + "example:5432", "-weight", "10")
    return dns


def test_a_group_over_udp_and_tcp(dns):
    for options in ("", "+noedns", "+tcp +keepopen"):
        assert dns.short(f"{options} web.regfast A WEB.regfast AAAA web.regfast TXT web.regfast SRV") == [
            "10.0.0.1",
            "2001:db8::2",
            "0 1000 81 10-0-0-1-81.by-ip.regfast.",
            "0 2000 82 2001-db8-0-0-0-0-0-2-82.by-ip.regfast.",
        ]


def test_a_key_has_the_same_owner_as_over_http(dns):
    keys = [f"user_{i}-x" for i in range(30)]
    owners = [dns.registry.get(f"/v1/match/DB.main/{key}")["addr"].replace(":5432", ".") for key in keys]
    assert len(set(owners)) > 1
    assert dns.short(" ".join(f"{key.title()}.db-main.regfast" for key in keys)) == owners


def test_dig_asks_again_over_tcp(dns):
    before = dns.registry.metric("dns_replies_truncated_total")
    assert re.search(r"(?s)Truncated.*ANSWER: 3,.*\(TCP\)", dns.dig("+noedns db-main.regfast SRV"))
    assert re.search(r"(?s)flags: qr aa rd;.*ANSWER: 3,.*\(UDP\)", dns.dig("db-main.regfast SRV"))
    assert dns.registry.metric("dns_replies_truncated_total") == before + 1


def test_errors_and_edns(dns):
    for arguments, pattern in {
        "nothing.regfast": r"NXDOMAIN.*no such group.*\nregfast\.\s+1\s+IN\s+SOA\s+regfast\. regfast\. [\d ]+ 1\n",
        "web.example": r"REFUSED.*flags: qr rd;.*names in \.regfast",
        "+edns=1 +noednsnegotiation web.regfast": r"BADVERS.*ANSWER: 0,.*version: 0,",
        "+dnssec +ednsopt=100 +ednsflags=0x40 +zflag web.regfast": r"rd; QUERY: 1, ANSWER: 1,.*flags: do; udp: 1232\n;;",
    }.items():
        assert re.search("(?s)" + pattern, dns.dig(arguments))


def test_a_query_may_come_byte_by_byte(cluster, dns):
    client = dns.connect(cluster)
    client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    with socket.socket(type=socket.SOCK_DGRAM) as other:
        other.settimeout(30)
        other.connect(("127.0.0.1", dns.port))
        for byte in framed(query("web.regfast", 7)):
            client.send(bytes([byte]))
            other.send(b"")  # gets no reply
            other.send(query("web.regfast", 8))
            assert other.recv(512)[:2] == b"\0\x08"
    client.shutdown(socket.SHUT_WR)
    with client.makefile("rb") as stream:
        assert (read_reply(stream), stream.read()) == ((7, 2), b"")


def test_datagrams_of_one_batch_are_answered_to_their_own_senders(cluster):
    dns = Dns(cluster)
    clients = [cluster.enter(socket.socket(type=socket.SOCK_DGRAM)) for _ in range(70)]
    dns.registry.send_signal(signal.SIGSTOP)
    for number, client in enumerate(clients):
        client.settimeout(30)
        client.sendto(b"", ("127.0.0.1", dns.port))  # gets no reply
        client.sendto(query("web.regfast", number), ("127.0.0.1", dns.port))
    dns.registry.send_signal(signal.SIGCONT)
    assert [struct.unpack_from(">H", client.recv(512))[0] for client in clients] == list(range(70))


def test_a_client_that_reads_late_delays_no_other_and_loses_nothing(cluster, dns):
    before = dns.registry.metric('requests_total{protocol="dns",method="members",code="ok"}', default=0)
    client = dns.connect(cluster)
    client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
    client.sendall(b"".join(framed(query("db-main.regfast", i)) for i in range(1000)))
    assert dns.short("web.regfast web.regfast +tcp") == ["10.0.0.1"] * 2
    assert dns.registry.metric('requests_total{protocol="dns",method="members",code="ok"}', default=0) < before + 1000
    with client.makefile("rb") as stream:
        assert [read_reply(stream) for _ in range(1000)] == [(i, 3) for i in range(1000)]


def test_what_is_no_query_ends_the_connection(cluster, dns):
    before = dns.registry.metric('requests_total{protocol="dns",method="unknown",code="invalid_argument"}', default=0)
    for data in (b"GE", framed(b""), framed(b"\xff" * 12)):
        client = dns.connect(cluster)
        client.sendall(data)
        assert client.recv(1) == b""
    assert (
        dns.registry.metric('requests_total{protocol="dns",method="unknown",code="invalid_argument"}', default=0)
        == before + 3
    )


def test_a_second_registry_cannot_have_the_port(cluster, dns):
    addr = f"127.0.0.1:{dns.port}"
    second = cluster.start(cluster.build.registry, "-addr", "127.0.0.1:0", "-bind", "127.0.0.1:0", "-dns", addr)
    assert second.wait() == 1
    assert f"cannot serve DNS on {addr}: the port is in use" in second.log()


def test_a_wildcard_answers_from_the_address_that_was_asked(cluster):
    binds = {"": ["127.0.0.2"]} | ({"[::]": ["127.0.0.2", "::1"]} if has_ipv6() else {})
    for bind, hosts in binds.items():
        dns = Dns(cluster, host=bind)
        for host in hosts:
            assert dns.short("registry-group.regfast", host=host) == ["127.0.0.1"]


def test_a_registry_that_has_not_joined_denies_no_group(cluster):
    dns = Dns(cluster, "-registries", f"127.0.0.1:{cluster.reserve_port()}")
    assert re.search("(?s)SERVFAIL.*has not joined", dns.dig("web.regfast"))


def test_silent_clients_lock_no_other_out(cluster):
    dns = Dns(cluster)
    clients = [dns.connect(cluster) for _ in range(dns.connections_max + 1)]
    assert dns.short("+tcp registry-group.regfast") == ["127.0.0.1"]
    assert clients[0].recv(1) == b""
    assert dns.registry.metric('connections_closed_total{reason="dns_evicted"}') == 2
    for client in clients:
        client.close()
    until_equal(lambda: dns.registry.metric("dns_connections_open"), 0, "all connections end")


def start_haproxy(cluster, dns, transport):
    """Returns a function that tells the weights of the servers in use, by their addresses."""
    need("haproxy")
    directory = cluster.dir / (transport[:3] or "udp")
    directory.mkdir()
    page = (TOP / "docs/guides/proxies-dns.md").read_text(encoding="utf-8")
    recipe = re.search(r"(?ms)^(resolvers regfast\n.*?)^```", page)[1]
    (directory / "config").write_text(
        f"global\n maxconn 50\n stats socket {directory}/stats\n"
        f"frontend web\n bind {directory}/web\n default_backend web\n"
        + recipe.replace("tcp@127.0.0.1:8600", f"{transport}127.0.0.1:{dns.port}")
    )
    haproxy = cluster.start("haproxy", "-db", "-f", directory / "config")

    def servers():
        assert haproxy.running(), haproxy.log()
        with socket.socket(socket.AF_UNIX) as stats, stats.makefile() as table:
            if stats.connect_ex(f"{directory}/stats") != 0:
                return None
            stats.sendall(b"show stat -1 4 -1\n")
            return {row["addr"]: int(row["weight"]) for row in csv.DictReader(table) if "MAINT" not in row["status"]}

    return servers


@pytest.mark.full
def test_haproxy_follows_a_group(cluster):
    dns = Dns(cluster, warm=True)
    proxies = [start_haproxy(cluster, dns, transport) for transport in ("tcp@", "")]

    def expect(weights):
        until(lambda: all(servers() == weights for servers in proxies), f"HAProxy uses {weights}")

    first = dns.registry.service("web", "web-1", "127.0.0.1:81", "-weight", "1000")
    second = dns.registry.service("web", "web-2", "127.0.0.1:82", "-weight", "3000")
    expect({"127.0.0.1:81": 4, "127.0.0.1:82": 12})
    first.stop()
    expect({"127.0.0.1:82": 12})
    second.stop()
    expect({})


@pytest.mark.full
def test_haproxy_gets_the_ratios_of_any_weights(cluster):
    dns = Dns(cluster, "-allow-leases")
    servers = start_haproxy(cluster, dns, "tcp@")
    for ours, theirs in ((1, 2, 3), (1, 2, 3)), ((100, 200, 256), (100, 200, 256)), ((10, 1000, 1100), (3, 231, 254)):
        addrs = [f"127.0.0.1:{port}" for port in (81, 82, 83)]
        for addr, weight in zip(addrs, ours):
            dns.registry.put("web", addr, addr, weight=weight)
        until(lambda: servers() == dict(zip(addrs, theirs)), f"HAProxy has the weights {theirs}")


@pytest.mark.full
def test_haproxy_keeps_its_servers_when_the_only_registry_restarts(cluster):
    dns = Dns(cluster)
    servers = start_haproxy(cluster, dns, "")
    service = dns.registry.service("web", "web-1", "127.0.0.1:81")
    until(lambda: servers() == {"127.0.0.1:81": 4}, "HAProxy has the server")
    with service.paused():
        dns.registry.kill()
        dns.registry = dns.registry.again("-dns", f"127.0.0.1:{dns.port}")
        until(
            lambda: (
                dns.registry.metric('requests_total{protocol="dns",method="members",code="unavailable"}', default=0)
                >= 8
            ),
            "HAProxy asks",
        )
        assert servers() == {"127.0.0.1:81": 4}


@pytest.mark.realtime
@pytest.mark.parametrize("options", [(), ("-allow-leases",)], ids=["gossip", "leases"])
def test_a_registry_that_may_have_restarted_does_not_say_that_a_group_is_gone(cluster, options):
    dns = Dns(cluster, *options, "-data-dir", cluster.dir / "empty")
    for question in "web.regfast", "key.web.regfast", "_web._tcp.regfast SRV":
        assert re.search("(?s)SERVFAIL.*started less than 30 s ago", dns.dig(question))
    for query_string, status in ("", 503), ("?group=web", 503), ("?group=registry-group", 200):
        assert dns.registry.request("GET", "/v1/sd/prometheus" + query_string).status == status
    assert dns.short("registry-group.regfast") == ["127.0.0.1"]


@pytest.mark.full
def test_a_new_registry_denies_a_group_after_30_seconds(cluster):
    began = time.monotonic()
    dns = Dns(cluster, "-allow-leases", "-data-dir", cluster.dir / "empty")
    until(lambda: "NXDOMAIN" in dns.dig("web.regfast"), "the group is denied")
    assert time.monotonic() - began >= 30
    assert [dns.registry.request("GET", path).status for path in ("/v1/groups/web", "/v1/sd/prometheus")] == [404, 200]


def test_a_registry_beside_one_that_knows_all_groups_denies_one(cluster):
    second = Dns(cluster, "-registries", Dns(cluster, warm=True).registry.gossip)
    until(lambda: "NXDOMAIN" in second.dig("web.regfast"), "the group is denied")
    assert second.registry.request("GET", "/v1/sd/prometheus").status == 200


def test_answers_can_be_limited(cluster):
    dns = Dns(cluster, "-allow-leases", "-dns-max-records", "2")
    for i in range(1, 6):
        dns.registry.put("web", f"10.0.0.{i}:80", f"10.0.0.{i}:80")
    assert dns.short("_web._tcp.regfast SRV") == [f"0 1000 80 10-0-0-{i}-80.by-ip.regfast." for i in (1, 2)]
    addresses = dns.short("+noedns +ignore " + "web.regfast " * 100)
    assert (len(addresses), len(set(addresses))) == (200, 5)


def test_the_zone_names_its_servers(dns):
    assert re.search(
        r"(?s)IN\s+NS\s+registry-group\.regfast\..*\nregistry-group\.regfast\.\s+1\s+IN\s+A\s+127\.0\.0\.1\n",
        dns.dig("regfast NS"),
    )


def test_a_group_without_owners_is_not_answered_from_another(cluster):
    dns = Dns(cluster, "-allow-leases")

    def write(method, group, **body):
        assert dns.registry.request(method, f"/v1/groups/{group}/members/a", body or None).status == 200

    write("PUT", "shop%2Fapi", addr="10.0.0.1:80", ttl=600)
    write("PUT", "shop-api", addr="10.0.0.2:80", ttl=600)
    until(lambda: dns.short("shop-api.regfast") == ["10.0.0.2"], "the exact name wins")
    write("DELETE", "shop-api")
    dns.registry.await_state("shop-api", "a", "left")
    assert dns.short("shop-api.regfast") == dns.short("key.shop-api.regfast") == []
