# SPDX-License-Identifier: MIT
"""DNS of a real registry, asked by dig, by HAProxy with the recipe of DNS.md, and by clients that misbehave."""
import csv
import http.client
import re
import shutil
import socket
import struct
import subprocess
import tempfile
import textwrap
import unittest
from pathlib import Path

import cluster
import scenes


def query(name, number=1):
    """For SRV records."""
    labels = b"".join(bytes([len(label)]) + label.encode() for label in f"{name}.".split("."))
    return struct.pack(">6H", number, 0, 1, 0, 0, 0) + labels + struct.pack(">2H", 33, 1)


def framed(message):
    return struct.pack(">H", len(message)) + message


def read_reply(stream):
    """The number of the next reply, and how many answers it has."""
    size, = struct.unpack(">H", stream.read(2))
    return struct.unpack_from(">H4xH", stream.read(size))


def has_ipv6():
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return False
    return True


class Registry(cluster.Registry):
    def __init__(self, cleanup, *options, host="127.0.0.1"):
        super().__init__(cleanup, "-workers", "1", "-dns", f"{host}:0", *options)
        line = cluster.until(lambda: re.search(r"dns addr=\S+:(\d+) connections_max=(\d+)\n", self.log()), "DNS starts")
        self.dns_port, self.connections_max = int(line[1]), int(line[2])
        cluster.until(lambda: self.states("registry-group"), "the registry lists itself")

    def dig(self, arguments, host="127.0.0.1"):
        return subprocess.check_output(["dig", "-r", f"@{host}", "-p", str(self.dns_port), "+timeout=30", "+tries=1",
                                        *arguments.split()], text=True)

    def short(self, arguments, **options):
        return self.dig("+short " + arguments, **options).splitlines()

    def metric(self, name):
        connection = http.client.HTTPConnection(self.addr, timeout=30)
        connection.request("GET", "/metrics")
        text = connection.getresponse().read().decode()
        connection.close()
        return int(re.search(rf"^regfast_{name} (\d+)$", text, re.M)[1])

    def connect(self, test):
        return test.enterContext(socket.create_connection(("127.0.0.1", self.dns_port), 30))


class Groups(unittest.TestCase):
    HOSTS = [f"{letter * 60}." * 3 + "example" for letter in "abc"]  # too much for 512 bytes

    @classmethod
    def setUpClass(cls):
        cls.registry = Registry(cls.addClassCleanup)
        cls.registry.service("web", "web 1/ä", "10.0.0.1:81", "-weight", "1000")
        cls.registry.service("web", "web-2", "[2001:db8::2]:82", "-weight", "2000")
        for host in cls.HOSTS:
            cls.registry.service("DB.main", host[0], f"{host}:5432", "-weight", "10")

    def test_a_group_over_udp_and_tcp(self):
        for options in ("", "+noedns", "+tcp +keepopen"):
            self.assertEqual(self.registry.short(f"{options} web.regfast A WEB.regfast AAAA web.regfast TXT web.regfast SRV"),
                             ["10.0.0.1", "2001:db8::2", "0 1000 81 10-0-0-1-81.by-ip.regfast.",
                              "0 2000 82 2001-db8-0-0-0-0-0-2-82.by-ip.regfast."])

    def test_a_key_has_the_same_owner_as_over_http(self):
        keys = [f"user_{i}-x" for i in range(30)]
        owners = [self.registry.get(f"/v1/match/DB.main/{key}")["addr"].replace(":5432", ".") for key in keys]
        self.assertGreater(len(set(owners)), 1)
        self.assertEqual(self.registry.short(" ".join(f"{key.title()}.db-main.regfast" for key in keys)), owners)

    def test_dig_asks_again_over_tcp(self):
        before = self.registry.metric("dns_replies_truncated_total")
        self.assertRegex(self.registry.dig("+noedns db-main.regfast SRV"), r"(?s)Truncated.*ANSWER: 3,.*\(TCP\)")
        self.assertRegex(self.registry.dig("db-main.regfast SRV"), r"(?s)flags: qr aa rd;.*ANSWER: 3,.*\(UDP\)")
        self.assertEqual(self.registry.metric("dns_replies_truncated_total"), before + 1)

    def test_errors_and_edns(self):
        for arguments, pattern in {
            "nothing.regfast": r"NXDOMAIN.*no such group.*\nregfast\.\s+1\s+IN\s+SOA\s+regfast\. regfast\. [\d ]+ 1\n",
            "web.example": r"REFUSED.*flags: qr rd;.*end in \.regfast",
            "+edns=1 +noednsnegotiation web.regfast": r"BADVERS.*ANSWER: 0,.*version: 0,",
            "+dnssec +ednsopt=100 +ednsflags=0x40 +zflag web.regfast": r"rd; QUERY: 1, ANSWER: 1,.*flags: do; udp: 1232\n;;",
        }.items():
            self.assertRegex(self.registry.dig(arguments), "(?s)" + pattern)

    def test_a_query_may_come_byte_by_byte(self):
        client = self.registry.connect(self)
        client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with socket.socket(type=socket.SOCK_DGRAM) as other:
            other.settimeout(30)
            other.connect(("127.0.0.1", self.registry.dns_port))
            for byte in framed(query("web.regfast", 7)):
                client.send(bytes([byte]))
                other.send(b"")  # gets no reply
                other.send(query("web.regfast", 8))
                self.assertEqual(other.recv(512)[:2], b"\0\x08")
        client.shutdown(socket.SHUT_WR)
        with client.makefile("rb") as stream:
            self.assertEqual((read_reply(stream), stream.read()), ((7, 2), b""))

    def test_a_client_that_reads_late_delays_no_other_and_loses_nothing(self):
        before = self.registry.metric("dns_queries_tcp_total")
        client = self.registry.connect(self)
        client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
        client.sendall(b"".join(framed(query("db-main.regfast", i)) for i in range(1000)))
        self.assertEqual(self.registry.short("web.regfast web.regfast +tcp"), ["10.0.0.1"] * 2)
        self.assertLess(self.registry.metric("dns_queries_tcp_total"), before + 1000)
        with client.makefile("rb") as stream:
            self.assertEqual([read_reply(stream) for _ in range(1000)], [(i, 3) for i in range(1000)])

    def test_what_is_no_query_ends_the_connection(self):
        before = self.registry.metric("dns_malformed_total")
        for data in (b"GE", framed(b""), framed(b"\xff" * 12)):
            client = self.registry.connect(self)
            client.sendall(data)
            self.assertEqual(client.recv(1), b"")
        self.assertEqual(self.registry.metric("dns_malformed_total"), before + 3)

    def test_a_second_registry_cannot_have_the_port(self):
        addr = f"127.0.0.1:{self.registry.dns_port}"
        second = cluster.Process(self.addCleanup, cluster.BUILD / "bin/registry", "-addr", "127.0.0.1:0",
                                 "-bind", "127.0.0.1:0", "-dns", addr)
        self.assertEqual(second.process.wait(30), 1)
        self.assertIn(f"cannot answer DNS on {addr}: the port is in use", second.log())


class OwnRegistry(unittest.TestCase):
    def test_a_wildcard_answers_from_the_address_that_was_asked(self):
        binds = {"": ["127.0.0.2"]} | ({"[::]": ["127.0.0.2", "::1"]} if has_ipv6() else {})
        for bind, hosts in binds.items():
            registry = Registry(self.addCleanup, host=bind)
            for host in hosts:
                self.assertEqual(registry.short("registry-group.regfast", host=host), ["127.0.0.1"])

    def test_a_registry_that_has_not_joined_denies_no_group(self):
        registry = Registry(self.addCleanup, "-registries", f"127.0.0.1:{scenes.reserve_port(self.addCleanup)}")
        self.assertRegex(registry.dig("web.regfast"), "(?s)SERVFAIL.*has joined none")

    def test_silent_clients_lock_no_other_out(self):
        registry = Registry(self.addCleanup)
        clients = [registry.connect(self) for _ in range(registry.connections_max + 1)]
        self.assertEqual(registry.short("+tcp registry-group.regfast"), ["127.0.0.1"])
        self.assertEqual(clients[0].recv(1), b"")
        self.assertEqual(registry.metric("dns_connections_evicted_total"), 2)
        for client in clients:
            client.close()
        cluster.until(lambda: registry.metric("dns_connections_open") == 0, "all connections end")

    def start_haproxy(self, registry, transport):
        """Returns a function that tells the weights of the servers in use, by their addresses."""
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        page = (cluster.TOP / "net/protocol/dns/DNS.md").read_text(encoding="utf-8")
        recipe = textwrap.dedent(re.search(r"    resolvers regfast\n(    .*\n|\n)*", page)[0])
        (folder / "config").write_text(f"global\n maxconn 50\n stats socket {folder}/stats\n"
                                       f"frontend web\n bind {folder}/web\n default_backend web\n" +
                                       recipe.replace("tcp@127.0.0.1:8600", f"{transport}127.0.0.1:{registry.dns_port}"))
        haproxy = cluster.Process(self.addCleanup, shutil.which("haproxy") or "/usr/sbin/haproxy", "-db", "-f", folder / "config")

        def servers():
            self.assertIsNone(haproxy.process.poll(), haproxy.log())
            with socket.socket(socket.AF_UNIX) as stats, stats.makefile() as table:
                if stats.connect_ex(f"{folder}/stats") != 0:
                    return None
                stats.sendall(b"show stat -1 4 -1\n")
                return {row["addr"]: int(row["weight"]) for row in csv.DictReader(table) if "MAINT" not in row["status"]}
        return servers

    def test_haproxy_follows_a_group(self):
        registry = Registry(self.addCleanup)
        proxies = [self.start_haproxy(registry, transport) for transport in ("tcp@", "")]

        def expect(weights):
            cluster.until(lambda: all(servers() == weights for servers in proxies), f"HAProxy uses {weights}", 60)

        first = registry.service("web", "web-1", "127.0.0.1:81", "-weight", "1000")
        second = registry.service("web", "web-2", "127.0.0.1:82", "-weight", "3000")
        expect({"127.0.0.1:81": 4, "127.0.0.1:82": 12})
        first.stop()
        expect({"127.0.0.1:82": 12})
        second.stop()
        expect({})


cluster.main()
