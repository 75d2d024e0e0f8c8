# SPDX-License-Identifier: MIT
"""A Spring application as a member: health, the servlet filter, the exclusive handover, and bad properties."""

import collections
import contextlib
import http.client
import select
import socket
import time

import pytest
import spring
from harness import TIMEOUT_S, run, until
from harness.handover import SECRET, Message, Peer, send
from harness.java import JVM, ROOT

pytestmark = spring.MARKS


def start_counter(cluster, registry, name, settings=None):
    defaults = {"regfast.registries": registry.addr, "regfast.member.id": name}
    return spring.start(cluster, "counter", defaults | (settings or {}))


def test_health_ownership_and_the_end(cluster):
    spring.built(cluster.build)
    registry = cluster.registry("-allow-leases")
    disk = cluster.dir / "disk"  # Actuator's indicator for disk space is DOWN while this is missing
    member = start_counter(
        cluster,
        registry,
        "a",
        {
            "management.health.diskspace.path": disk,
            "regfast.member.health-interval": "100ms",
            "regfast.member.weight": 700,
            "regfast.member.ttl": "5s",
            "regfast.member.drain-delay": "10s",
        },
    ).ready()
    registry.write("PUT", "/v1/groups/counter/members/b", {"addr": "127.0.0.1:1", "ttl": 3600})

    def await_output(text):
        until(lambda: registry.members("counter").get("a", {}).get("output") == text, f"the output is {text!r}")
        assert registry.states("counter")["a"] == "unhealthy"

    # It joins only when it is healthy, and then follows Actuator and its readiness.
    registry.await_state("counter", "a", "unhealthy")
    await_output("health is DOWN [diskSpace]")
    assert not any(change["after"]["in_ring"] for change in registry.get("/v1/groups/counter/history?id=a")["changes"])
    disk.mkdir()
    spring.await_member(registry, "counter", "a", member)
    assert registry.members("counter")["a"]["weight"] == 700
    disk.rmdir()
    await_output("health is DOWN [diskSpace]")
    disk.mkdir()
    registry.await_state("counter", "a", "alive")
    member.request("POST", "/readiness/REFUSING_TRAFFIC")
    await_output("readiness is REFUSING_TRAFFIC")
    member.request("POST", "/readiness/ACCEPTING_TRAFFIC")
    registry.await_state("counter", "a", "alive")

    (mine,), (other,) = (spring.keys_of(registry, "counter", name) for name in "ab")
    until(lambda: member.request("POST", "/count", mine).status == 200, "it serves its key")
    before = member.metric("regfast.requests.refused")
    refusal = member.request("POST", "/count", other)
    assert (refusal.status, refusal.getheader("Regfast-Misdirected")) == (421, "1")
    assert member.metric("regfast.requests.refused") == before + 1
    assert member.request("GET", "/echo").status == 200

    # An outage shows in the indicator, and changes neither the application's health nor the member's.
    assert member.get("/actuator/health")["components"]["regfast"]["status"] == "UP"
    assert member.metric("regfast.member.registered") == 1
    warnings = member.output().count("is unhealthy")
    with registry.paused():
        until(lambda: member.metric("regfast.member.registered") == 0, "the lease is lost")
        health = member.get("/actuator/health")
        assert (health["status"], health["components"]["regfast"]["status"]) == ("UP", "UNKNOWN")
        assert member.request("POST", "/count", mine).status == 200
    until(lambda: member.metric("regfast.member.registered") == 1, "the lease is renewed")
    registry.await_state("counter", "a", "alive")

    # It drains as a healthy member, while its port is open.
    member.terminate()
    registry.await_state("counter", "a", "draining")
    assert member.request("GET", "/echo").status == 200
    assert member.wait() == 143
    assert registry.states("counter")["a"] == "left"
    assert member.output().count("is unhealthy") == warnings


def test_child_contexts_and_late_registries(cluster):
    """Actuator on a port of its own has a child context. The application serves HTTPS, and starts while no registry runs."""
    spring.built(cluster.build)
    port, registry = cluster.reserve_port(), cluster.registry("-allow-leases")
    registry.stop()
    secure = cluster.secure()
    member = spring.start(
        cluster,
        "counter",
        {
            "regfast.registries": registry.addr,
            "server.port": port,
            "management.server.port": 0,
            "server.ssl.certificate": secure.registry_dir / "cert.pem",
            "server.ssl.certificate-private-key": secure.registry_dir / "key.pem",
            "spring.main.lazy-initialization": "true",
        },
    ).ready()
    member.wait_for("Still trying to register")
    member.port = port
    with contextlib.closing(member.connect()) as connection:
        connection.sock = secure.wrap(socket.create_connection(("127.0.0.1", port)))
        assert spring.request(connection, "GET", "/echo").status == 200
    registry = registry.again()
    spring.await_member(registry, "counter", f"{socket.gethostname()}-{port}", member)
    assert [listed["meta"] for listed in registry.members("counter").values()] == [{"secure": "true"}]
    member.stop()
    assert member.output().count("Draining") == 1 and set(registry.states("counter").values()) == {"left"}


def test_the_exclusive_handover_loses_no_write(cluster):
    spring.built(cluster.build)
    registry = cluster.registry("-allow-leases")

    def start(name):
        member = start_counter(cluster, registry, name, {"spring.profiles.active": "exclusive"})
        return spring.await_member(registry, "counter", name, member)

    gateway = spring.start(cluster, "gateway-webflux", {"regfast.registries": registry.addr})
    first = start("a")
    until(lambda: gateway.ready().request("GET", "/echo", "any").status == 200, "the group is bootstrapped")
    with spring.Load(
        gateway, lambda n: ("/count-later" if n % 3 else "/count", f"user-{n % 50}"), per_second=100
    ) as load:
        load.await_more(200)
        second = start("b")
        load.await_reply_from(second)
        load.await_more(200)
        with contextlib.closing(first.connect()) as connection:
            (key,) = spring.keys_of(registry, "counter", "a")
            connection.request("GET", "/events", headers={"Regfast-Key": key, "Accept": "text/event-stream"})
            events = connection.getresponse()
            assert str(first.pid) in events.readline().decode()
            first.stop()
            with pytest.raises(http.client.IncompleteRead):  # it was aborted when its key moved
                events.read()
        load.await_more(200)
    assert not load.failures
    counts = collections.defaultdict(list)
    for key, text in load.replies:
        counts[key].append(int(text.split()[1]))
    assert all(sorted(seen) == list(range(1, len(seen) + 1)) for seen in counts.values()), counts
    assert second.metric("regfast.handover.events", "event:received") >= 2
    assert second.metric("regfast.handover.events", "event:reset") == 0
    assert second.metric("regfast.handover.events", "event:task_failed") == 0
    assert second.metric("regfast.handover.events", "event:timer_failed") == 0


def test_only_the_readiness_probe_fails_until_a_member_has_its_keys(cluster):
    spring.built(cluster.build)
    registry = cluster.registry("-allow-leases")
    settings = {
        "spring.profiles.active": "exclusive",
        "regfast.member.health-group": "readiness",
        "management.endpoint.health.probes.add-additional-paths": "true",
    }

    def statuses(member):
        paths = "/actuator/health/readiness", "/readyz", "/actuator/health/liveness", "/actuator/health"
        return [member.request("GET", path).status for path in paths]

    first = start_counter(cluster, registry, "a", settings).ready()
    until(lambda: statuses(first) == [200] * 4, "the first member is ready")
    canary = start_counter(
        cluster, registry, "b", settings | {"handover.secret": "the secret of another group"}
    ).ready()
    canary.wait_for("has a problem: denied: ")
    assert statuses(canary) == [503, 503, 200, 200]
    assert first.metric("regfast.handover.events", "event:refused") > 0
    assert canary.metric("regfast.handover.events", "event:message_failed") > 0


def test_unfinished_messages_are_evicted_or_expire_and_keep_no_thread_of_the_server(cluster):
    spring.built(cluster.build)
    member = start_counter(
        cluster,
        cluster.registry("-allow-leases"),
        "a",
        {
            "spring.profiles.active": "exclusive",
            "server.tomcat.connection-timeout": "1h",
            "server.tomcat.threads.max": 2,
            "server.tomcat.threads.min-spare": 2,
        },
    ).ready()
    until(lambda: member.request("POST", "/count", "key").status == 200, "the group is bootstrapped")

    def begin(start):
        connection = cluster.enter(socket.create_connection(("127.0.0.1", member.port), TIMEOUT_S))
        connection.sendall(b"POST /.regfast/handover HTTP/1.1\r\nHost: web\r\nContent-Length: 100\r\n\r\n" + start)
        return connection

    assert begin(b"\x10\0\0\0").makefile("rb").read().endswith(b"invalid")  # it does not begin with RFH2
    connections = [begin(b"RFH2") for _ in range(20)]
    until(lambda: len(select.select(connections, [], [], 0)[0]) == 4, "all but 16 messages are evicted")
    assert member.request("POST", "/count", "key").status == 200
    assert all(connection.makefile("rb").read().endswith(b"retry") for connection in connections)


def test_the_example_moves_its_state_in_its_own_test(build):
    run(
        *JVM,
        "-cp",
        ":".join(spring.class_path(build, "counter")),
        ROOT / "examples/counter/src/test/java/example/MoveTest.java",
        env={"REGFAST_TEST_REGISTRY": build.registry},
        timeout=2 * spring.START_S,
    )


def test_a_large_message_may_take_longer_than_the_limit(cluster):
    spring.built(cluster.build)
    registry = cluster.registry("-allow-leases")
    member = start_counter(
        cluster, registry, "a", {"spring.profiles.active": "exclusive", "handover.secret": SECRET}
    ).ready()
    until(lambda: member.request("POST", "/count", "key").status == 200, "the group is bootstrapped")
    entries = [(b"key", bytes(1 << 20))] * 24
    receiver = "a", registry.members("counter")["a"]["instance"]
    addr = f"127.0.0.1:{member.port}"

    # Only an accepted transfer may take that long, so it needs an offer and the nonce in the answer.
    peer = Peer(cluster, registry, "b")
    header = {"sender": ("b", 1), "receiver": receiver, "group": "counter", "addr": peer.addr, "version": 2}
    assert send(addr, Message("offer", number=1, ranges=[(0, 0)], flags={"fallback"}, **header).encode()) == "ok"
    answer = peer.await_message("answer")
    assert "accepted" in answer.flags
    message = Message("transfer", number=2, echo=answer.nonce, entries=entries, **header).encode()

    def chunks():
        for start in range(0, len(message), 100_000):
            yield message[start : start + 100_000]
            time.sleep(0.05)

    assert send(addr, chunks()) == "ok"


def test_the_filter_guards_the_path_the_size_of_keys_and_the_header_of_refusals(cluster):
    spring.built(cluster.build)
    member = start_counter(
        cluster,
        cluster.registry("-allow-leases"),
        "a",
        {
            "spring.profiles.active": "exclusive",
            "server.max-http-request-header-size": "100KB",
            "server.servlet.context-path": "/app",
        },
    ).ready()
    until(lambda: member.request("POST", "/app/count", "k" * 65264).status == 200, "the group is bootstrapped")
    assert member.request("POST", "/app/count", "k" * 65265).status == 400
    assert member.request("POST", "/app/.regfast/handover").status != 404
    assert member.request("POST", "/app/.regfast/h%61ndover").status == 404
    relayed = member.request("POST", "/app/relay", "key")
    assert (relayed.status, relayed.getheader("Regfast-Misdirected")) == (421, None)


def test_bad_properties_fail_the_startup(cluster):
    spring.built(cluster.build)
    registry = cluster.registry()  # which allows no leases
    cases = [
        ({"regfast.registries": ""}, "list the registries"),
        ({"regfast.registries": "a:b"}, "Invalid value 'a:b' for configuration property 'regfast.registries'"),
        ({"regfast.member.wieght": 5}, "regfast.member.wieght"),
        ({"regfast.member.ttl": "1500ms"}, "for configuration property 'regfast.member.ttl'"),
        ({"regfast.ca": "/missing.pem"}, "/missing.pem"),
        ({"regfast.member.health-group": "none"}, "the health groups are"),
        ({"spring.application.name": ""}, "set spring.application.name"),
        ({}, "Cannot register 'a' in the group 'counter'"),
    ]
    for settings, message in cases:
        application = start_counter(cluster, registry, "a", settings)
        assert application.wait(spring.START_S) == 1
        assert message in application.output(), settings


def test_the_exclusive_handover_fails_the_startup_of_webflux(cluster):
    reactive = spring.class_path(cluster.build, "clients")[1:]
    settings = {"spring.profiles.active": "exclusive", "spring.main.web-application-type": "reactive"}
    application = spring.start(cluster, "counter", settings, lambda own: list(dict.fromkeys(own + reactive)))
    assert application.wait(spring.START_S) == 1
    assert "The exclusive handover needs a servlet application" in application.output()


def test_a_host_with_a_preferred_network_and_a_name_that_does_not_resolve(cluster):
    spring.built(cluster.build)
    host = cluster.host()
    registry = cluster.registry("-allow-leases", host=host)
    host.run("ip", "address", "add", "198.51.100.1/24", "dev", "eth0")
    hosts = cluster.dir / "hosts"
    hosts.write_text("192.0.2.1 other\n")
    settings = {
        "regfast.registries": registry.addr,
        "server.port": 8080,
        "spring.cloud.inetutils.preferred-networks": "198.51.",
    }
    member = spring.start(cluster, "service", settings, jvm=(*spring.JVM, f"-Djdk.net.hosts.file={hosts}"), host=host)
    name = f"{socket.gethostname()}-8080"
    spring.await_member(registry, "orders", name, member)
    assert registry.members("orders")[name]["addr"] == "198.51.100.1:8080"


def test_a_server_on_loopback_is_not_advertised_to_other_hosts(cluster):
    spring.built(cluster.build)
    host = cluster.host()
    registry = cluster.registry("-allow-leases", host=host)
    settings = {"regfast.registries": registry.addr, "server.port": 8080, "server.address": "127.0.0.1"}
    member = spring.start(cluster, "service", settings, host=host)
    member.wait_for(f"let it listen at {host.ip}:8080, or set the member's address to 127.0.0.1:8080", spring.START_S)
    assert [each["addr"] for each in until(lambda: registry.members("orders")).values()] == [f"{host.ip}:8080"]
