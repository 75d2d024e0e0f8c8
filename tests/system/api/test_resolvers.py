# SPDX-License-Identifier: MIT
"""DNS behind real resolvers and proxies, which run the recipes of the manual on a host of their own."""

import collections
import http.client
import re
import socket
import time

import pytest
from harness import TOP, need, run, until

pytestmark = pytest.mark.full

DNS = TOP / "docs/reference/dns.md"
PROXIES = TOP / "docs/guides/proxies-dns.md"

# The root's key of 2017. The resolvers validate, as those of distributions do, and cannot reach the root.
ROOT_DS = "20326 8 2 E06D44B80B8F1D39A95C0B0D7C65D08458E880409BBC683457104237C7F8EC8D"


def recipe(page, language, start=""):
    return re.search(rf"(?ms)^```{language}\n({start}.*?)^```", page.read_text(encoding="utf-8"))[1]


def settings_of(forwarder):
    """The code spans in a row of the manual's table of forwarders."""
    row = re.search(rf"(?m)^\| {forwarder} \|.*", DNS.read_text(encoding="utf-8"))[0]
    return re.findall("`(.*?)`", row)


class Site:
    """A host with a registry. A resolver takes port 53 of 127.0.0.1."""

    def __init__(self, cluster, *options):
        need("dig")
        self.cluster, self.host = cluster, cluster.host()
        self.registry = cluster.registry(
            "-workers",
            "1",
            "-allow-leases",
            "-dns",
            "127.0.0.1:8600",
            "-data-dir",
            cluster.dir / "data",
            *options,
            host=self.host,
            warm=True,
        )
        self.registry.await_alive(self.registry.id)

    def remove(self, group, name):
        assert self.registry.request("DELETE", f"/v1/groups/{group}/members/{name}").status == 200

    def write(self, name, text):
        (self.cluster.dir / name).write_text(text)
        return self.cluster.dir / name

    def dig(self, question):
        """The status, and the sorted data of the answer's records."""
        text = self.host.run(
            "dig",
            "-r",
            "@127.0.0.1",
            "+time=5",
            "+tries=1",
            "+noall",
            "+comments",
            "+answer",
            *question.split(),
            code=None,
        ).stdout
        status = re.findall(r"status: (\w+)", text)
        return status and status[-1], sorted(re.findall(r"(?m)^[^;\s]+\s+\d+\s+IN\s+\w+\s+(.*)", text))

    def expect(self, question, status, *records):
        __tracebackhide__ = True
        try:
            until(lambda: self.dig(question) == (status, sorted(records)))
        except TimeoutError:
            assert self.dig(question) == (status, sorted(records)), question

    def start(self, *command):
        need(command[0])
        # Entering a host changes the directory, and some resolvers create files in theirs.
        program = self.cluster.start("env", "-C", self.cluster.dir, *command, name=command[0], host=self.host)
        until(
            lambda: self.dig("registry-group.regfast")[0] == "NOERROR" or not program.running(), f"{command[0]} answers"
        )
        assert program.running(), program.log()

    def unbound(self, edit=str, more=""):
        self.start(
            "unbound",
            "-d",
            "-c",
            self.write(
                "unbound.conf",
                f"""server:
            username: ""\nchroot: ""\ndirectory: ""\npidfile: ""\nuse-syslog: no\ndo-ip6: no
            trust-anchor: ". DS {ROOT_DS}"\nprivate-address: 10.0.0.0/8\n{more}\n"""
                + edit(recipe(DNS, "unbound")),
            ),
        )

    def bind(self, edit=str, more=""):
        option, zone = edit(recipe(DNS, "bind")).split("\n", 1)
        self.start(
            "named",
            "-g",
            "-4",
            "-n",
            "1",
            "-c",
            self.write(
                "named.conf",
                f"""controls {{}};
            options {{ directory "{self.cluster.dir}"; pid-file none; session-keyfile none; listen-on {{ 127.0.0.1; }};
                       dnssec-validation yes; {option} {more} }};
            trust-anchors {{ . static-ds {ROOT_DS[:9]} "{ROOT_DS[10:]}"; }}; {zone}""",
            ),
        )

    def dnsmasq(self):
        self.start(
            "dnsmasq",
            "--no-daemon",
            "-C",
            self.write("dnsmasq.conf", "no-resolv\nno-hosts\nstop-dns-rebind\n" + recipe(DNS, "dnsmasq")),
        )

    def coredns(self):
        self.start("coredns", "-conf", self.write("Corefile", recipe(DNS, "coredns")))

    def powerdns(self):
        setting, lua = settings_of("PowerDNS Recursor")
        self.write("recursor.conf", f"{setting}\nlua-config-file={self.write('recursor.lua', lua)}\n")
        options = f"--config-dir={self.cluster.dir}", "--socket-dir=.", "--dnssec=validate", "--security-poll-suffix="
        self.start("pdns_recursor", *options)

    def knot(self):
        lines = "net.listen('127.0.0.1')", "cache.size = 10 * MB", *settings_of("Knot Resolver 5")
        self.start("kresd", "--noninteractive", "--config", self.write("kresd.conf", "\n".join(lines)))

    def dnsdist(self):
        lines = "setSecurityPollSuffix('')", *settings_of("dnsdist")
        self.start("dnsdist", "--supervised", "--config", self.write("dnsdist.conf", "\n".join(lines)))

    def use_resolver(self):
        self.host.run("mount", "--bind", self.write("resolv.conf", "nameserver 127.0.0.1\n"), "/etc/resolv.conf")


def check_zone(site, follows_cname):
    site.registry.put("web", "a", "10.0.0.1:81")
    site.registry.put("web", "b", "[2001:db8::2]:82")
    site.registry.put("one", "a", "10.0.0.3:83")
    site.registry.put("alias", "a", "one.regfast:83")
    for i in range(90):
        site.registry.put("large", f"m{i}", f"10.1.0.{i}:80")
    services = "0 1000 81 10-0-0-1-81.by-ip.regfast.", "0 1000 82 2001-db8-0-0-0-0-0-2-82.by-ip.regfast."
    # A denial must not hide the names below or beside it, and a deep name must resolve before its parents are known.
    site.expect("nothing.regfast", "NXDOMAIN")
    site.expect("_nothing._tcp.regfast SRV", "NXDOMAIN")
    site.expect("key._one._tcp.regfast SRV", "NOERROR", "0 1000 83 10-0-0-3-83.by-ip.regfast.")
    site.expect("10-0-0-9-80.by-ip.regfast", "NOERROR", "10.0.0.9")
    for empty in (
        "_tcp.regfast",
        "by-ip.regfast",
        "web.regfast TXT",
        "web.regfast NS",
        "web.regfast HTTPS",
        "one.regfast AAAA",
    ):
        site.expect(empty, "NOERROR")
    for options in "", "+tcp", "+noedns", "+dnssec":
        site.expect(f"{options} kEy.OnE.rEgFaSt", "NOERROR", "10.0.0.3")
        site.expect(f"{options} web.regfast AAAA", "NOERROR", "2001:db8::2")
        site.expect(f"{options} _web._tcp.regfast SRV", "NOERROR", *services)
        site.expect(f"{options} large.regfast", "NOERROR", *(f"10.1.0.{i}" for i in range(90)))
    site.expect("regfast NS", "NOERROR", "registry-group.regfast.")
    site.expect("regfast SOA", "NOERROR", "regfast. regfast. 1 3600 600 86400 1")
    site.expect("key.alias.regfast", "NOERROR", "one.regfast.", *["10.0.0.3"] * follows_cname)
    # Changes show, also now that the resolver knows the NS record.
    site.registry.put("nothing", "a", "10.0.0.4:84")
    site.remove("one", "a")
    site.expect("nothing.regfast", "NOERROR", "10.0.0.4")
    site.expect("key.one.regfast", "NXDOMAIN")


STRICT = "qname-minimisation-strict: yes\nharden-below-nxdomain: yes\nuse-caps-for-id: yes"


@pytest.mark.parametrize(
    "zone, more",
    [("stub", ""), ("stub", STRICT), ("stub", "tcp-upstream: yes"), ("forward", "")],
    ids=["recipe", "strict", "tcp", "forward"],
)
def test_unbound(cluster, zone, more):
    site = Site(cluster)
    site.unbound(lambda text: text.replace("stub-", f"{zone}-"), more)
    check_zone(site, follows_cname=True)


def on_port_53(cluster):
    return Site(cluster, "-dns", "10.77.0.1:53")


def test_unbound_asks_the_zone_for_its_servers(cluster):
    site = on_port_53(cluster)
    site.unbound(lambda text: text.replace("127.0.0.1@8600", f"{site.host.ip}\nstub-prime: yes"))
    check_zone(site, follows_cname=True)


def test_bind(cluster):
    site = Site(cluster)
    site.bind()
    check_zone(site, follows_cname=True)


@pytest.mark.parametrize("kind", ["stub; primaries", "static-stub; server-addresses"], ids=["stub", "static-stub"])
def test_bind_iterates_in_the_zone(cluster, kind):
    site = on_port_53(cluster)
    site.bind(
        lambda text: re.sub(r"(?s)forward;.*8600;", f"{kind} {{ {site.host.ip};", text), "qname-minimization strict;"
    )
    check_zone(site, follows_cname=True)


@pytest.mark.parametrize("resolver", [Site.dnsmasq, Site.coredns, Site.powerdns, Site.knot, Site.dnsdist])
def test_forwarder(cluster, resolver):
    site = Site(cluster)
    resolver(site)
    check_zone(site, follows_cname=resolver is Site.powerdns)


@pytest.mark.realtime
@pytest.mark.parametrize("resolver", [Site.unbound, Site.bind, Site.dnsmasq])
def test_a_restart_without_the_data_is_no_denial(cluster, resolver):
    site = Site(cluster)
    site.registry.put("web", "a", "10.0.0.1:80")
    resolver(site)
    site.registry.kill()
    site.registry = cluster.registry("-allow-leases", "-dns", "127.0.0.1:8600", host=site.host)
    assert site.dig("_web._tcp.regfast SRV") == ("SERVFAIL", [])
    site.registry.put("web", "a", "10.0.0.1:80")
    site.expect("_web._tcp.regfast SRV", "NOERROR", "0 1000 80 10-0-0-1-80.by-ip.regfast.")


def test_unbound_returns_to_a_registry_after_a_long_outage(cluster):
    site = Site(cluster)
    site.unbound()
    site.registry.stop()
    with site.host.socket(kind=socket.SOCK_DGRAM) as client:
        for i in range(130):  # Unbound doubles its timeout with each loss, and gives up at 120 s
            client.sendto(b"\0\1\1\0\0\1" + bytes(6) + b"\4k%03d\3web\7regfast\0\0\1\0\1" % i, ("127.0.0.1", 53))
            time.sleep(1)
    site.registry = site.registry.again()
    site.expect("key.registry-group.regfast", "NOERROR", site.host.ip)


def test_a_limit_makes_a_large_group_pass_bind(cluster):
    site = Site(cluster, "-dns-max-records", "100")
    for i in range(120):
        site.registry.put("web", f"m{i}", f"10.1.0.{i}:80")
    site.bind()
    for question in "web.regfast", "_web._tcp.regfast SRV":
        status, records = site.dig(question)
        assert (status, len(records)) == ("NOERROR", 100)


@pytest.mark.parametrize("resolver", [Site.unbound, Site.dnsmasq])
def test_a_limit_makes_a_large_group_reach_musl(cluster, resolver):
    need("musl-gcc")
    site = Site(cluster, "-dns-max-records", "15")
    for i in range(40):
        site.registry.put("web", f"m{i}", f"10.1.0.{i}:80")
    run(
        "musl-gcc",
        "-static",
        "-o",
        cluster.dir / "count",
        site.write(
            "count.c",
            """#include <netdb.h>
        int main(void) {
            struct addrinfo *at = 0, hints = {.ai_socktype = SOCK_STREAM};
            int count = 0;
            for (getaddrinfo("web.regfast", 0, &hints, &at); at != 0; at = at->ai_next) count++;
            return count;
        }""",
        ),
    )
    resolver(site)
    site.use_resolver()
    site.host.run(cluster.dir / "count", code=15)


def test_a_limit_of_one_spreads_the_clients_of_glibc(cluster):
    site = Site(cluster, "-dns", "127.0.0.1:53", "-dns-max-records", "1")
    addresses = {f"10.77.0.{i}" for i in (5, 17, 70, 130)}  # in the host's subnet
    for address in addresses:
        site.registry.put("web", address, f"{address}:80")
    site.use_resolver()
    assert {site.host.run("getent", "ahosts", "web.regfast").stdout.split()[0] for _ in range(100)} == addresses


class Proxies(Site):
    """HAProxy instances in front of servers that answer with their own address."""

    KEYS = [f"user{i}" for i in range(200)]

    def haproxy(self, port, backend):
        need("haproxy")
        resolvers = recipe(PROXIES, "haproxy", "resolvers").split("\nbackend")[0]
        proxy = self.cluster.start(
            "haproxy",
            "-db",
            "-f",
            self.write(
                f"{port}.cfg",
                f"""global\nmaxconn 100
            frontend servers\nmode http\nbind :8081-8082
            http-request return content-type text/plain lf-string %[dst]:%[dst_port]
            frontend front\nmode http\nbind :{port}\ndefault_backend {backend}\n{resolvers}hold valid 100ms\n"""
                + recipe(PROXIES, "haproxy", f"backend {backend}"),
            ),
            host=self.host,
        )
        until(lambda: f":{port} " in self.host.run("ss", "-Hltn").stdout or not proxy.running(), "HAProxy listens")
        assert proxy.running(), proxy.log()

    def ask(self, port, path):
        connection = http.client.HTTPConnection("proxy")
        with self.host.socket() as connection.sock:
            connection.sock.settimeout(60)
            connection.sock.connect(("127.0.0.1", port))
            connection.request("GET", path)
            return connection.getresponse().read().decode()

    def await_agreement(self, ports, path, key):
        """Every proxy sends each request to the owner of its key."""
        lines = self.registry.regfast("match", "web", *(key % name for name in self.KEYS)).stdout.splitlines()
        owners = [line.split()[2] for line in lines]
        for port in ports:
            until(lambda: [self.ask(port, path % name) for name in self.KEYS] == owners, f"the proxy on {port} agrees")
        return collections.Counter(owners)


def test_proxies_that_hash_addresses_agree_with_the_group(cluster):
    need("haproxy")
    if re.search(r"version [12]\.", run("haproxy", "-v").stdout):
        pytest.skip("hash-key needs HAProxy 3.0")
    site = Proxies(cluster, "-placement", "haproxy_addr_port")
    for i in 2, 3, 4:
        site.registry.put("web", f"web-{i}", f"127.0.0.{i}:8081", weight=i)
    site.haproxy(7001, "by-hash")
    assert len(site.await_agreement([7001], "/%s", "/%s")) == 3
    site.registry.put("web", "web-1", "127.0.0.2:8082")
    site.haproxy(7002, "by-hash")
    assert len(site.await_agreement([7001, 7002], "/%s", "/%s")) == 4
    site.remove("web", "web-3")
    site.registry.put("web", "web-2", "127.0.0.5:8081")
    site.registry.put("web", "web-4", "127.0.0.4:8081", weight=1)
    assert len(site.await_agreement([7001, 7002], "/%s", "/%s")) == 3


def test_proxies_that_look_keys_up_agree_with_the_group(cluster):
    site = Proxies(cluster)
    for i in 2, 3, 4:
        site.registry.put("web", f"web-{i}", f"127.0.0.{i}:8081")
    site.haproxy(7001, "by-lookup")
    assert len(site.await_agreement([7001], "/?user=%s", "%s")) == 3
    site.registry.put("web", "web-1", "127.0.0.1:8081")
    site.haproxy(7002, "by-lookup")
    assert len(site.await_agreement([7001, 7002], "/?user=%s", "%s")) == 4
    for query in (
        "",
        "user=Alice",
        "user=a.b",
        "user=Alice&user=alice",
    ):  # the value that is checked is the one that is used
        assert "400 Bad request" in site.ask(7001, "/?" + query), query
