# SPDX-License-Identifier: MIT
"""Which address the programs advertise if they were given none. Two hosts, each a network namespace."""

import re
import signal
import socket
import sys
import time

import pytest
from harness import until

A, B = "10.0.0.1", "10.0.0.2"
IPV6 = ("-bind", "[::]", "-addr", "[::]")


@pytest.fixture
def hosts(cluster):
    return cluster.host(configured=False), cluster.host(configured=False)


def plug(hosts, *addresses):
    for host, ip in zip(hosts, addresses):
        host.run("ip", "link", "set", "eth0", "up")
        host.run("ip", "addr", "add", *((f"{ip}/64", "nodad") if ":" in ip else (f"{ip}/24",)), "dev", "eth0")


def start(cluster, host, name, *options):
    return cluster.registry("-profile", "local", *options, name=name, host=host, free_ports=False)


def start_both(cluster, hosts, seed, *options):
    return start(cluster, hosts[0], "a", *options), start(cluster, hosts[1], "b", *options, "-registries", seed)


def register(cluster, host, name, seed, *options, check="none"):
    return cluster.start(
        cluster.build.regfast,
        "register",
        "-check",
        check,
        *options,
        "-group",
        "web",
        "-id",
        name,
        "-addr",
        ":80",
        *(() if "-lease" in options else ("-profile", "local")),
        "-registries",
        seed,
        host=host,
    )


def sees(registry, name, addr, group="web"):
    member = registry.members(group).get(name, {})
    return (member.get("addr"), member.get("state")) == (addr, "alive")


def see_each_other(a, b, a_ip=A, b_ip=B):
    return sees(a, "b", f"{b_ip}:9800", "registry-group") and sees(b, "a", f"{a_ip}:9800", "registry-group")


def test_a_container_bridge_is_not_advertised(cluster, hosts):
    for host in hosts:  # both have the same docker0
        host.run(
            "ip",
            "-batch",
            "-",
            input="link add name docker0 type veth peer name container\nlink set container up\n"
            "link set docker0 up\naddr add 172.17.0.1/16 dev docker0\n",
        )
    plug(hosts, "198.18.0.1", "198.18.0.2")
    hosts[0].run("ip", "route", "add", "default", "via", "198.18.0.2")
    a, b = start_both(cluster, hosts, "198.18.0.1")
    until(lambda: see_each_other(a, b, "198.18.0.1", "198.18.0.2"))
    assert "address_chosen for=gossip address=198.18.0.1:7370 source=route" in a.log()


def test_ipv6_only(cluster, hosts):
    plug(hosts, "fd00::1", "fd00::2")
    a, b = start_both(cluster, hosts, "[fd00::1]", *IPV6)
    until(lambda: see_each_other(a, b, "[fd00::1]", "[fd00::2]"))


def test_a_service_stays_on_loopback_as_long_as_the_cluster_does(cluster, hosts):
    plug(hosts, A, B)
    register(cluster, hosts[0], "early", "127.0.0.1:9800")
    closed = start(cluster, hosts[0], "closed", "-bind", "127.0.0.1", "-addr", "127.0.0.1")
    until(lambda: sees(closed, "early", f"{A}:80"))
    assert hosts[0].run("ss", "-Hltun", "not", "src", "127.0.0.1").stdout == ""
    closed.stop()

    a, b = start_both(cluster, hosts, A)
    register(cluster, hosts[0], "late", "127.0.0.1:9800")
    for name in ("early", "late"):
        b.wait_for(f"'{name}' address={A}:", 90)
        until(lambda: sees(b, name, f"{A}:80"))
    assert "'late' address=127" not in a.log()


def listen(cluster, host, ip):
    server = cluster.enter(host.socket(socket.AF_INET6 if ":" in ip else socket.AF_INET))
    server.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    if ":" in ip:
        server.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
    server.bind((ip, 80))
    server.listen(1000)
    return server


def is_in_ring(registry, name, addr):
    member = registry.members("web").get(name, {})
    return member.get("addr") == addr and member.get("in_ring")


def remedy(port):
    return f"let it listen at {A}:{port}, or set addr to 127.0.0.1:{port} if all its clients are on this host"


@pytest.mark.parametrize("ip", ["127.0.0.1", "0.0.0.0"])
@pytest.mark.parametrize("options", [("-lease",), ("-registries", "127.0.0.1:7370")], ids=["lease", "gossip"])
def test_run_advertises_loopback_only_if_the_cluster_is_there_too(cluster, hosts, options, ip):
    plug(hosts, A, B)
    registry = start(cluster, hosts[0], "a", "-allow-leases", "-bind", ip, "-addr", ip)
    server = sys.executable, "-m", "http.server", "-b", "127.0.0.1", 8081
    options += "-group", "web", "-id", "web-1", "-port", 8081, "-drain", 0
    run = cluster.start(cluster.build.regfast, "run", *options, "--", *server, host=hosts[0])
    if ip == "127.0.0.1":
        until(lambda: is_in_ring(registry, "web-1", "127.0.0.1:8081"))
    else:
        run.wait_for(remedy(8081))
        assert "web-1" not in registry.log()
    run.send_signal(signal.SIGTERM)
    run.wait()
    assert ("other hosts cannot reach" in run.log()) == (ip != "127.0.0.1")
    assert "_rejected" not in registry.log()


each_way = pytest.mark.parametrize("way", [("-lease",), ()], ids=["lease", "gossip"])
FAST = "-check-interval", "100ms"


@each_way
@pytest.mark.parametrize("seed, check", [(A, "tcp"), ("127.0.0.1", "tcp"), ("127.0.0.1", "none")])
def test_a_server_on_loopback_has_no_keys_until_other_hosts_reach_it(cluster, hosts, way, seed, check):
    plug(hosts, A, B)
    registry = start(cluster, hosts[0], "a", "-allow-leases", "-bind", "0.0.0.0", "-addr", "0.0.0.0")
    cluster.leased_service([A], "web", "other", f"{B}:80", host=hosts[1])  # against panic mode
    listen(cluster, hosts[0], "127.0.0.1")
    register(cluster, hosts[0], "web-1", seed, *way, *FAST, check=check).wait_for(remedy(80))
    until(lambda: "web-1" in registry.members("web") and not is_in_ring(registry, "web-1", f"{A}:80"))
    assert registry.members("web")["web-1"]["addr"] == f"{A}:80" and "addr='127.0.0.1:80'" not in registry.log()
    listen(cluster, hosts[0], A)
    until(lambda: is_in_ring(registry, "web-1", f"{A}:80"))


def test_a_registry_that_gossips_on_loopback_may_have_clients_on_other_hosts(cluster, hosts):
    plug(hosts, A, B)
    registry = start(cluster, hosts[0], "a", "-bind", "127.0.0.1", "-addr", "0.0.0.0", "-advertise", f"{A}:9800")
    listen(cluster, hosts[0], "127.0.0.1")
    register(cluster, hosts[0], "web-1", "127.0.0.1:7370").wait_for(remedy(80))
    until(lambda: sees(registry, "web-1", f"{A}:80"))
    assert "127.0.0.1:80" not in registry.log()


@each_way
def test_a_check_tries_the_advertised_address_and_follows_a_restarted_server(cluster, hosts, way):
    plug(hosts, A, B)
    plug(hosts, "fd00::1", "fd00::2")
    registry = start(cluster, hosts[0], "a", "-allow-leases", "-bind", "0.0.0.0", "-addr", "0.0.0.0")
    server = listen(cluster, hosts[1], B)
    listen(cluster, hosts[1], "127.0.0.1")
    member = register(cluster, hosts[1], "web-1", A, *way, *FAST, check="tcp")
    until(lambda: is_in_ring(registry, "web-1", f"{B}:80"))
    listen(cluster, hosts[1], "fd00::2")
    server.close()
    member.wait_for("unhealthy after")
    until(lambda: is_in_ring(registry, "web-1", "[fd00::2]:80"))


@pytest.mark.unsanitized
@pytest.mark.parametrize("lease", [True, False])
def test_python_names_the_remedy_for_a_server_on_loopback(regfast, cluster, hosts, lease):
    plug(hosts, A, B)
    start(cluster, hosts[0], "a", "-allow-leases", "-bind", A, "-addr", A)
    program = f"""import regfast, socket, time
options = dict(addr=":80", registries="{A}", lease={lease}, drain=0)
with regfast.register("web", id="early", **options), socket.create_server(("127.0.0.1", 80)):
    try:
        with regfast.register("web", id="late", **options):
            pass
    except regfast.Error as error:
        print(error.name, error, flush=True)
    time.sleep(600)
"""
    member = cluster.start(sys.executable, "-c", program, host=hosts[0])
    member.wait_for("EADDRNOTAVAIL .*" + remedy(80))
    member.wait_for("'early' gets no requests: .*" + remedy(80))
    member.kill()


def test_a_gossiping_member_follows_its_server(cluster, hosts):
    plug(hosts, A, B)
    plug(hosts, "fd00::1", "fd00::2")
    registry = start(cluster, hosts[0], "a", "-bind", "0.0.0.0", "-addr", "0.0.0.0")
    register(cluster, hosts[0], "web-1", A)
    until(lambda: sees(registry, "web-1", f"{A}:80"))
    listen(cluster, hosts[0], "::")
    until(lambda: sees(registry, "web-1", "[fd00::1]:80"))


@pytest.mark.parametrize(
    "seed, listener, expected",
    [
        ("[fd00::1]", "('', 80)", A),
        ("127.0.0.1", "('', 80)", A),
        ("127.0.0.1", "('::', 80), family=socket.AF_INET6", "[fd00::1]"),
    ],
)
def test_run_registers_an_address_of_its_program(cluster, hosts, seed, listener, expected):
    plug(hosts, A, B)
    plug(hosts, "fd00::1", "fd00::2")
    until(lambda: "state UP" in hosts[0].run("ip", "link", "show", "eth0").stdout)
    registry = start(cluster, hosts[0], "a", "-allow-leases")
    cluster.start(
        cluster.build.regfast,
        "run",
        "-lease",
        "-registries",
        seed,
        "-group",
        "web",
        "-id",
        "web-1",
        "-port",
        80,
        "-drain",
        "10ms",
        "--",
        sys.executable,
        "-Sc",
        f"import socket\nserver = socket.create_server({listener})\nwhile True: server.accept()[0].close()",
        host=hosts[0],
    )
    assert until(lambda: registry.members("web").get("web-1"))["addr"] == f"{expected}:80"


def test_a_host_name_on_loopback_stands_for_the_host(cluster, hosts):
    plug(hosts, A, B)
    (cluster.dir / "hosts").write_text("127.0.0.1 localhost\n127.0.1.1 myhost\n")  # as on Debian
    for host in hosts:
        if host.run("mount", "--bind", cluster.dir / "hosts", "/etc/hosts", code=None).returncode != 0:
            pytest.skip("this user cannot mount over /etc/hosts")
    a, b = start_both(cluster, hosts, A, "-bind", "myhost")
    until(lambda: see_each_other(a, b))
    assert "bind_all host=myhost" in a.log()
    assert b.started["bind_advertise"] == f"{B}:7370"


@pytest.mark.realtime
def test_a_serf_agent_that_advertises_a_wildcard_is_reached_at_its_source_address(cluster, hosts):
    plug(hosts, "fd00::1", "fd00::2")
    a = start(cluster, hosts[0], "a", *IPV6)
    c = start(cluster, hosts[0], "c", "-bind", "[::]:7371", "-addr", "[::]:9801", "-registries", "[fd00::1]:7370")
    c.wait_for(" joined ")  # it learns of the agent by gossip first
    cluster.serf(
        "s",
        "-profile",
        "local",
        "-bind",
        "[::]:7946",
        "-join",
        "[fd00::1]:7370",
        "-tag",
        "group=web",
        "-tag",
        "addr=[fd00::2]:80",
        host=hosts[1],
    )
    until(lambda: sees(a, "s", "[fd00::2]:80"))
    time.sleep(8)  # an unreachable member would have failed by then
    assert sees(a, "s", "[fd00::2]:80")
    for registry in (a, c):
        assert "node_failed name='s'" not in registry.log()
        assert registry.log().count("address_is_wildcard") == 1


@pytest.mark.realtime
def test_an_address_that_comes_after_the_start_is_taken(cluster, hosts):
    a, b = start_both(cluster, hosts, A)
    assert "address_is_loopback for=gossip address=127.0.0.1:7370" in b.log()
    plug(hosts, A, B)
    until(lambda: see_each_other(a, b), seconds=10)
    assert " node_failed " not in a.log()


@pytest.mark.realtime
def test_a_changed_address_is_followed(cluster, hosts):
    new = "10.0.0.3"
    plug(hosts, A, B)
    a, b = start_both(cluster, hosts, A)
    until(lambda: see_each_other(a, b))
    register(cluster, hosts[1], "web-1", A)
    until(lambda: sees(a, "web-1", f"{B}:80"))
    hosts[1].run(
        "ip", "-batch", "-", input=f"addr del {B}/24 dev eth0\naddr add {new}/24 dev eth0\n"
    )  # a new DHCP lease
    until(lambda: see_each_other(a, b, A, new), seconds=10)
    until(lambda: sees(a, "web-1", f"{new}:80"), seconds=5)
    assert f"{new}:80" in a.regfast("match", "web", "alice").stdout
    until(lambda: b.info()["gossip"] == f"{new}:7370", seconds=3)
    time.sleep(8)  # an unreachable member would have failed by then
    assert see_each_other(a, b, A, new) and sees(a, "web-1", f"{new}:80")
    assert not re.search("name_(lost|contested)", a.log() + b.log())


def test_a_lost_address_is_warned_of_and_kept(cluster, hosts):
    plug(hosts, A, B)
    a, b = start_both(cluster, hosts, A)
    until(lambda: see_each_other(a, b))
    assert "address_lost" not in b.log()
    hosts[1].run("ip", "link", "set", "eth0", "down")
    b.wait_for(f"address_lost address={B}:7370")
    time.sleep(2)  # it checks again
    assert b.log().count("address_lost") == 1
    hosts[1].run("ip", "link", "set", "eth0", "up")
    until(lambda: see_each_other(a, b))
    assert "address=127.0.0.1" not in b.log()


def test_a_lease_without_discovery_does_not_join_the_cluster_at_an_advertised_address(cluster):
    other = cluster.registry("-allow-leases")
    given = cluster.registry("-allow-leases", "-advertise", other.addr)
    command = (
        "register",
        "-check",
        "none",
        "-group",
        "web",
        "-id",
        "a",
        "-addr",
        "a:80",
        "-no-discovery",
        "-registries",
        given.addr,
    )
    assert "-no-discovery needs -lease" in cluster.regfast(*command, code=2).stderr
    member = cluster.start(cluster.build.regfast, *command, "-lease", "-ttl", "2s")
    member.wait_for("joined group")
    given.kill()
    member.wait_for("lost the lease")
    assert not other.members("web")
    member.kill()


@pytest.mark.parametrize("egress", ["169.254.172", "192.168.9"])
def test_an_ipv6_cluster_does_not_use_an_address_for_egress(cluster, hosts, egress):
    plug(hosts, "fd00::1", "fd00::2")
    for host in hosts:
        commands = (
            "link add name egress up type veth peer name node",
            "link set node up",
            f"addr add {egress}.2/24 dev egress",
            f"route add default via {egress}.1",
        )
        host.run("ip", "-batch", "-", input="\n".join(commands))
    a, b = (start(cluster, host, name, "-registries", "[fd00::1],[fd00::2]") for host, name in zip(hosts, "ab"))
    register(cluster, hosts[1], "web-1", "[fd00::1]")
    until(lambda: see_each_other(a, b, "[fd00::1]", "[fd00::2]") and sees(a, "web-1", "[fd00::2]:80"))


def test_a_registry_on_loopback_refuses_seeds_on_other_hosts(cluster, hosts):
    plug(hosts, A, B)
    names = cluster.dir / "hosts"
    names.write_text("")
    hosts[0].run("mount", "--bind", names, "/etc/hosts")
    production = start(cluster, hosts[1], "production")
    trial = cluster.registry_command("-bind", "127.0.0.1:7370")
    log = hosts[0].run(*trial, env={"REGFAST_REGISTRIES": f"{A},{B}", "REGFAST_LABEL": "hidden"}, code=1).stderr
    assert f"REGFAST_REGISTRIES: seed {B}: it is on another host" in log
    assert "configured option=label variable=REGFAST_LABEL" in log and "hidden" not in log

    late = start(
        cluster, hosts[0], "trial", "-bind", "127.0.0.1", "-registries", "late.test:7370", "-log-level", "debug"
    )
    names.write_text(f"{B} late.test\n")
    until(lambda: late.log().count("it is on another host") >= 2, "it has refused the seed twice")
    assert production.alive() == {"production"}
