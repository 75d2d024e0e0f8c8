# SPDX-License-Identifier: MIT
"""Each of Spring's clients and gateways reaches the owner of a key. The applications are slow to start, so steps share them."""

import collections
import contextlib
import http.server
import itertools
import os
import re
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import spring
from harness import run, until
from harness.outage import check_recovery, each_outage, keys_by_owner

pytestmark = spring.MARKS

KINDS = "rest-client", "rest-template", "web-client", "web-client-filter", "feign"
GROUP = "my_counter"  # not a valid host name, so the callers need an alias


class Relay:
    """Forwards connections to a registry, and can delay what that sends. A caller behind it has a copy that lags."""

    def __init__(self, cluster, registry):
        self._registry, self._is_open = registry, threading.Event()
        self._is_open.set()
        self._listener = cluster.enter(socket.create_server(("127.0.0.1", 0)))
        cluster.defer(self._listener.shutdown, socket.SHUT_RDWR)
        self.addr = f"127.0.0.1:{self._listener.getsockname()[1]}"
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                near = self._listener.accept()[0]
                far = socket.create_connection((self._registry.ip, self._registry.port))
                threading.Thread(target=self._copy, args=(near, far, lambda: None), daemon=True).start()
                threading.Thread(target=self._copy, args=(far, near, self._is_open.wait), daemon=True).start()

    @staticmethod
    def _copy(source, target, wait):
        with source, contextlib.suppress(OSError):
            while data := source.recv(65536):
                wait()
                target.sendall(data)
            target.shutdown(socket.SHUT_WR)

    @contextlib.contextmanager
    def held(self):
        self._is_open.clear()
        try:
            yield
        finally:
            self._is_open.set()


class Redirector(http.server.BaseHTTPRequestHandler):
    """A member that records each POST, and then redirects the client to its server's `target`."""

    def do_POST(self):
        self.server.paths.append(self.path)
        self.server.names.append(self.headers.get_all("Regfast-Member"))
        self.send_response(303)
        self.send_header("Location", self.server.target)
        self.send_header("Content-Length", 0)
        self.send_header("Connection", "close")
        self.end_headers()
        self.rfile.read()  # closing with an unread body would reset the connection


class Scene:
    """Two members, and `callers`: {name: (application, prefix of its paths)}."""

    def __init__(self, cluster):
        spring.built(cluster.build)
        self.registry = cluster.registry("-allow-leases")
        self.relay = Relay(cluster, self.registry)
        member = {
            "regfast.registries": self.registry.addr,
            "regfast.member.group": GROUP,
            "regfast.member.metadata.zone": "a",
        }
        self.members = {name: spring.start(cluster, "counter", member | {"regfast.member.id": name}) for name in "ab"}
        caller = {
            "regfast.registries": self.relay.addr,
            "regfast.discovery": "false",
            "regfast.aliases.counter": GROUP,
            "regfast.aliases.EDGE": "edge",
        }
        retries = {
            "spring.cloud.loadbalancer.retry.enabled": "true",
            "spring.cloud.loadbalancer.retry.retryable-status-codes": 503,
        }
        self.plain = spring.start(cluster, "clients", caller, spring.without("spring-retry"))
        self.retrying = spring.start(cluster, "clients", caller | retries)
        # This gateway is a member too, of a group in which it owns almost no keys.
        self.registry.write(
            "PUT", "/v1/groups/edge/members/other", {"addr": "[::1]:1", "ttl": 3600, "meta": {"secure": "true"}}
        )
        edge = {"regfast.member.enabled": "true", "regfast.member.group": "edge", "regfast.member.weight": 1}
        self.gateways = {
            name: spring.start(cluster, name, caller | own)
            for name, own in (("gateway-webflux", {}), ("gateway-webmvc", edge))
        }
        self.callers = {name: (gateway.ready(), "") for name, gateway in self.gateways.items()}
        self.callers |= {kind: (self.plain.ready(), f"/{kind}") for kind in KINDS}
        self.callers |= {f"{kind} with retries": (self.retrying.ready(), f"/{kind}") for kind in KINDS}
        groups = "blocking", "reactive"
        interfaces = spring.start(
            cluster, "http-interfaces", caller | {f"regfast.aliases.{name}": GROUP for name in groups}
        )
        self.callers |= {f"{name} interface": (interfaces.ready(), f"/{name}") for name in groups}
        for name, application in self.members.items():
            spring.await_member(self.registry, GROUP, name, application)
        self.keys = {name: spring.keys_of(self.registry, GROUP, name, 5) for name in self.members}
        for name in self.members:
            self.await_serving(name, self.keys[name][0])

    def call(self, caller, key, body="hello"):
        """Without a body it sends a GET."""
        application, prefix = self.callers[caller]
        reply = application.request("GET" if body is None else "POST", f"{prefix}/echo", key, body)
        return reply.status, reply.text

    def answer(self, name, body="hello"):
        return 200, f"{self.members[name].pid} {body}"

    def refusals(self):
        return sum(member.metric("regfast.requests.refused") for member in self.members.values())

    def await_serving(self, name, key):
        """Waits until the members and all callers agree that this member owns the key."""
        for other, member in self.members.items():
            until(
                lambda: member.request("GET", "/echo", key).status == (200 if other == name else 421), f"{other} knows"
            )

        def is_direct(caller):
            before = self.refusals()
            return self.call(caller, key) == self.answer(name) and self.refusals() == before

        for caller in self.callers:
            until(lambda: is_direct(caller), f"{caller} knows")

    @contextlib.contextmanager
    def lagging(self):
        """The key that it yields has moved from a to b, and only the callers do not know."""
        key = self.keys["a"][0]
        with self.relay.held():
            assert self.registry.write("PUT", f"/v1/groups/{GROUP}/members/a/drain").status == 200
            until(lambda: self.members["a"].request("GET", "/echo", key).status == 421, "a refuses the key")
            yield key

    def undrain(self):
        assert self.registry.write("DELETE", f"/v1/groups/{GROUP}/members/a/drain").status == 200
        self.await_serving("a", self.keys["a"][0])


def keys_reach_their_owners_directly(scene):
    before = scene.refusals()
    for caller, (name, keys) in itertools.product(scene.callers, scene.keys.items()):
        assert [scene.call(caller, key) for key in keys] == [scene.answer(name)] * len(keys), caller
    assert scene.refusals() == before


def other_requests_reach_all_members(scene):
    for caller in scene.callers:
        assert {scene.call(caller, None) for _ in range(40)} == {scene.answer("a"), scene.answer("b")}, caller


def a_retry_stays_with_the_owner(scene):
    before = scene.refusals()
    for kind, (name, keys) in itertools.product(KINDS, scene.keys.items()):
        reply = scene.retrying.request("GET", f"/{kind}/flaky/{kind}", keys[0])
        assert (reply.status, reply.text) == scene.answer(name, ""), kind
    assert scene.refusals() == before


def a_retry_without_a_key_tries_another_member(scene):
    for kind, number in itertools.product(KINDS, range(5)):
        name = f"{kind}-{number}"
        scene.members["a"].request("GET", f"/flaky/{name}")  # from now on only b fails, once
        reply = scene.retrying.request("GET", f"/{kind}/flaky/{name}")
        assert (reply.status, reply.text) == scene.answer("a", ""), kind


def a_refusal_is_repeated_at_the_new_owner(scene):
    cases = [*((caller, "x" * 20_000) for caller in scene.callers), *itertools.product(scene.gateways, ("", None) * 5)]
    for caller, body in cases:
        with ThreadPoolExecutor() as pool:
            with scene.lagging() as key:
                before = scene.refusals()
                reply = pool.submit(scene.call, caller, key, body)
                until(lambda: scene.refusals() > before, f"{caller} is refused")
            assert reply.result() == scene.answer("b", body or ""), caller
        scene.undrain()
    assert scene.plain.metric("regfast.requests.repeated", f"group:{GROUP}") >= len(KINDS)


def a_gateway_passes_on_what_it_cannot_repeat(scene):
    """The body is streamed, or the caller's copy never catches up."""
    with scene.lagging() as key:
        for gateway in scene.gateways:
            assert scene.call(gateway, key, iter([b"one", b"two"]))[0] == 421, gateway
            assert scene.call(gateway, key)[0] == 421, gateway
    scene.undrain()
    for gateway in scene.gateways:
        body = "x" * 1_000_000
        assert scene.call(gateway, key, body) == scene.answer("a", body), gateway


@contextlib.contextmanager
def redirector(scene, names=None):
    """Yields a key of a third member, and the paths that it has been asked for. Its redirects lead to a refusal.
    The names in its requests are appended to `names`."""
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Redirector) as server:
        server.paths, server.target = [], f"http://127.0.0.1:{scene.members['a'].port}/echo"
        server.names = [] if names is None else names
        threading.Thread(target=server.serve_forever, daemon=True).start()
        path, addr = f"/v1/groups/{GROUP}/members/c", f"127.0.0.1:{server.server_port}"
        scene.registry.write("PUT", path, {"addr": addr, "ttl": 3600})
        (key,) = spring.keys_of(scene.registry, GROUP, "c")
        for member in scene.members.values():
            until(lambda: member.request("GET", "/echo", key).status == 421, "the others refuse the key")
        yield key, server.paths
        scene.registry.write("DELETE", path)
        scene.await_serving(spring.owner(scene.registry, GROUP, key), key)
        server.shutdown()


def a_redirected_request_is_not_repeated(scene):
    with redirector(scene) as (key, paths):
        before = scene.refusals()
        for caller in scene.callers:
            paths.clear()
            scene.call(caller, key)
            assert paths == ["/echo"], caller
        assert scene.refusals() > before  # the RestTemplate has followed its redirects


def each_request_names_its_member(scene):
    """The callers know the group by an alias. Neither the name nor the header Connection of a visitor has an effect."""

    def names_after(caller, key, headers=None):
        names.clear()
        application, prefix = scene.callers[caller]
        application.request("POST", f"{prefix}/echo", key, "hello", headers)
        return names

    names, expected = [], [[f"{GROUP}/c"]]
    with redirector(scene, names) as (key, _):
        for caller in scene.callers:
            assert until(lambda: names_after(caller, key), f"{caller} knows c") == expected, caller
            assert until(lambda: names_after(caller, None), f"{caller} chooses c") == expected, caller
        # The Web MVC gateway is a member too, and so accepts only its own name.
        (own_id,) = scene.registry.members("edge").keys() - {"other"}
        for gateway in scene.gateways:
            headers = {"Regfast-Member": f"edge/{own_id}", "Connection": "Regfast-Member"}
            assert names_after(gateway, key, headers) == expected, gateway


def a_member_refuses_another_name(scene):
    member = scene.members["a"]
    for key, name in itertools.product((None, scene.keys["a"][0]), (f"{GROUP}/b", "billing/a")):
        reply = member.request("POST", "/echo", key, headers={"Regfast-Member": name})
        assert (reply.status, reply.getheader("Regfast-Misdirected")) == (421, "1")
    reply = member.request("GET", "/headers", headers={"Regfast-Member": f"{GROUP}/a"})
    assert reply.status == 200 and "regfast-member" not in reply.text.lower()


def a_gateway_blocks_the_endpoint_of_the_handover(scene):
    blocked = "/.regfast/handover", "/app/.regfast/handover", "/.r%65gfast/handover", "/regfast.v1.Handover/Transfer"
    with redirector(scene) as (key, paths):
        for gateway, path in itertools.product(scene.gateways.values(), blocked):
            assert gateway.request("POST", path, key).status == 404, (gateway.name, path)
        assert not paths


def discovery_lists_the_ring(scene):
    def listed(*names):
        addrs = {name: scene.registry.members(GROUP)[name]["addr"] for name in names}
        return [
            [f"counter {name} http://{addr} {addr.replace(':', ' ')} {{zone=a}}" for name, addr in addrs.items()]
        ] * 2

    def discovered():
        """The library's pair for the largest key comes and goes with the load."""
        return [
            [re.sub(r"(, )?largest-key-percent=\d+(, )?", "", instance) for instance in instances]
            for instances in scene.plain.get("/services/counter")
        ]

    assert scene.plain.get("/services") == [["EDGE", "counter"]] * 2  # the other callers have not registered
    assert discovered() == listed("a", "b")
    assert all(
        "EDGE other https://[::1]:1 [::1] 1 {secure=true}" in instances
        for instances in scene.plain.get("/services/EDGE")
    )
    until(lambda: scene.plain.get("/services/unknown") == [[], []], "the registry knows that there is no such group")
    assert scene.plain.metric("regfast.group.members", f"group:{GROUP}") == 2
    scene.registry.write("PUT", f"/v1/groups/{GROUP}/members/a/drain")
    until(lambda: discovered() == listed("b"), "a has left the list")
    assert scene.plain.metric("regfast.group.members", f"group:{GROUP}") == 1
    scene.undrain()


def an_outage_of_the_registries_fails_nothing(scene):
    def indicator(application):
        health = application.get("/actuator/health")
        assert health["status"] == "UP", health
        return health["components"]["regfast"]["status"]

    def is_current():
        return scene.plain.metric("regfast.group.current", f"group:{GROUP}") == 1

    until(lambda: indicator(scene.plain) == "UP" and is_current(), "the copy is current")
    scene.registry.kill()
    until(lambda: indicator(scene.plain) == "UNKNOWN", "the indicator shows the outage")
    until(lambda: not is_current(), "the gauge shows the outage")
    assert scene.plain.get("/services") == [["EDGE", "counter"]] * 2
    assert len(scene.plain.get("/services/counter")[0]) == 2
    keys_reach_their_owners_directly(scene)


@pytest.mark.data_dirs
def test_clients_and_gateways(cluster):
    scene = Scene(cluster)
    keys_reach_their_owners_directly(scene)
    other_requests_reach_all_members(scene)
    a_retry_stays_with_the_owner(scene)
    a_retry_without_a_key_tries_another_member(scene)
    a_refusal_is_repeated_at_the_new_owner(scene)
    a_gateway_passes_on_what_it_cannot_repeat(scene)
    discovery_lists_the_ring(scene)
    a_redirected_request_is_not_repeated(scene)
    each_request_names_its_member(scene)
    a_member_refuses_another_name(scene)
    a_gateway_blocks_the_endpoint_of_the_handover(scene)
    an_outage_of_the_registries_fails_nothing(scene)


def test_a_named_grpc_channel(cluster):
    spring.built(cluster.build)
    registry = cluster.registry("-allow-leases")
    settings = {"regfast.registries": registry.addr}
    target = "spring.grpc.client.channel.orderService.target"
    members = {name: spring.start(cluster, "grpc-service", settings | {"regfast.member.id": name}) for name in "ab"}
    caller = spring.start(
        cluster, "grpc-caller", settings | {"orders": "orderService", target: "regfast:///orders"}
    ).ready()
    for name, member in members.items():
        spring.await_member(registry, "orders", name, member)
    for name, member in members.items():
        keys = spring.keys_of(registry, "orders", name, 10)
        until(
            lambda: {caller.request("POST", f"/carts/{key}").text for key in keys} == {str(member.pid)},
            f"{name} answers",
        )


@pytest.mark.realtime
@each_outage
def test_grpc_recovers_from_a_long_outage(cluster, outage):
    spring.built(cluster.build)
    registry = cluster.registry("-allow-leases", host=cluster.host())
    here, there = cluster.host(), cluster.host()
    settings = {"regfast.registries": registry.addr}
    members = {
        name: spring.start(cluster, "grpc-service", settings | {"regfast.member.id": name}, host=there) for name in "ab"
    }
    caller = spring.start(cluster, "grpc-caller", settings, host=here).ready()
    for name, member in members.items():
        spring.await_member(registry, "orders", name, member)
    keys = keys_by_owner(registry, "orders", members)

    def reaches(name):
        with contextlib.closing(caller.connect()) as connection, contextlib.suppress(TimeoutError):
            connection.sock = registry.host.socket()  # the client's host must open only gRPC's connections
            connection.sock.settimeout(1)
            connection.sock.connect((here.ip, caller.port))
            return spring.request(connection, "POST", f"/carts/{keys[name]}").text == str(members[name].pid)
        return False

    check_recovery(here, there, outage, members, reaches)


def test_fixed_instances_and_a_service_that_is_newer_than_the_gateway(cluster):
    spring.built(cluster.build)
    registry = cluster.registry("-allow-leases")
    port = cluster.reserve_port()
    settings = {"regfast.registries": registry.addr}
    fixed = spring.start(
        cluster, "counter", settings | {"server.port": port, "spring.cloud.discovery.enabled": "false"}
    )
    gateway = spring.start(
        cluster,
        "gateway-webflux",
        settings
        | {
            "spring.cloud.discovery.client.simple.instances.counter[0].uri": f"http://127.0.0.1:{port}",
            "spring.cloud.gateway.server.webflux.discovery.locator.enabled": "true",
            **{
                f"spring.cloud.gateway.server.webflux.routes[0].{name}": value
                for name, value in {"id": "fixed", "uri": "lb://counter", "predicates[0]": "Path=/echo"}.items()
            },
        },
    ).ready()
    answer = f"{fixed.ready().pid} "
    with registry.paused():
        assert [gateway.request("GET", "/echo", key).text for key in (None, "key")] == [answer] * 2
    assert gateway.request("GET", "/newer/echo").status == 404
    registry.write("PUT", "/v1/groups/newer/members/a", {"addr": f"127.0.0.1:{port}", "ttl": 3600})
    until(lambda: gateway.request("GET", "/newer/echo").text == answer, "the gateway has a route", seconds=40)
    assert not registry.members("counter")
    registry.write("PUT", "/v1/groups/counter/members/closed", {"addr": "127.0.0.1:1", "ttl": 3600})
    until(lambda: gateway.request("GET", "/echo").status == 500, "a member replaces the fixed instance")


def test_an_application_that_is_built_with_aot_registers_and_routes(cluster):
    path = os.pathsep.join(spring.class_path(cluster.build, "clients"))
    sources, classes = cluster.dir / "sources", cluster.dir / "classes"
    settings = {
        "spring.cloud.refresh.enabled": "false",
        "spring.cloud.loadbalancer.eager-load.clients": "counter",
        "regfast.member.enabled": "true",
        "regfast.member.check-ownership": "false",
        "spring.application.name": "clients",
    }
    run(
        *spring.JVM,
        "-cp",
        path,
        "org.springframework.boot.SpringApplicationAotProcessor",
        "example.Application",
        sources,
        classes,
        classes,
        "example",
        "clients",
        *(f"--{name}={value}" for name, value in settings.items()),
        timeout=spring.START_S,
    )
    run(
        "javac",
        "-J-XX:TieredStopAtLevel=1",
        "-proc:none",
        "-cp",
        f"{classes}:{path}",
        "-d",
        classes,
        *sources.rglob("*.java"),
        timeout=spring.START_S,
    )
    registry = cluster.registry("-allow-leases")
    own = {"regfast.registries": registry.addr, "regfast.member.id": "a"}
    member = spring.start(cluster, "counter", own)
    caller = spring.start(
        cluster,
        "clients",
        settings | own,
        lambda jars: [str(classes), *jars],
        (*spring.JVM, "-Dspring.aot.enabled=true"),
    )
    registry.write("PUT", "/v1/groups/counter/members/closed", {"addr": "127.0.0.1:1", "ttl": 3600})
    spring.await_member(registry, "counter", "a", member)
    spring.await_member(registry, "clients", "a", caller)
    keys = spring.keys_of(registry, "counter", "a", 5)
    for kind, key in itertools.product(KINDS, keys):
        assert caller.request("POST", f"/{kind}/echo", key, "hello").text == f"{member.pid} hello", kind


@pytest.mark.data_dirs
@pytest.mark.serial
def test_a_refusal_closes_no_connection_that_the_gateway_has_reused(cluster):
    """The race needs an event loop that is preempted within a response, and a small pool reuses its connection at once.

    The callers keep their connections, because Spring's own filter has the same race when a caller disconnects
    (findings/spring-gateway-disconnect.sh).
    """
    spring.built(cluster.build)
    registry = cluster.registry("-allow-leases")
    relay = Relay(cluster, registry)
    member = {"regfast.registries": registry.addr, "regfast.member.group": GROUP}
    members = {name: spring.start(cluster, "counter", member | {"regfast.member.id": name}) for name in "ab"}
    caller = {"regfast.registries": relay.addr, "regfast.discovery": "false", "regfast.aliases.counter": GROUP}
    prefix = "spring.cloud.gateway.server.webflux.httpclient.pool"
    small_pool = {f"{prefix}.type": "fixed", f"{prefix}.max-connections": 3}
    gateway = spring.start(cluster, "gateway-webflux", caller | small_pool).ready()
    for name, application in members.items():
        spring.await_member(registry, GROUP, name, application)
    [key] = spring.keys_of(registry, GROUP, "a", 1)
    connections = [cluster.enter(contextlib.closing(gateway.connect())) for _ in range(32)]

    def echo(connection):
        return spring.request(connection, "GET", "/echo", key)

    for _ in range(3 * os.cpu_count()):
        cluster.start("sh", "-c", 'trap "exit 0" TERM; while :; do :; done', name="load")

    statuses = collections.Counter()
    with ThreadPoolExecutor(len(connections)) as pool:
        while statuses.total() < 5000:
            until(lambda: echo(connections[0]).text == f"{members['a'].pid} ", "a serves the key")
            with relay.held():
                assert registry.write("PUT", f"/v1/groups/{GROUP}/members/a/drain").status == 200
                until(lambda: members["a"].request("GET", "/echo", key).status == 421, "a refuses the key")
                replies = [pool.submit(echo, connection) for connection in connections]
                time.sleep(0.15)  # for about five attempts of each request
            statuses.update(reply.result().status for reply in replies)
            assert registry.write("DELETE", f"/v1/groups/{GROUP}/members/a/drain").status == 200
    assert statuses == {200: statuses.total()}
    assert members["a"].metric("regfast.requests.refused") > statuses.total()
