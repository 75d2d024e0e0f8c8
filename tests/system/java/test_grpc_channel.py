# SPDX-License-Identifier: MIT
"""The gRPC channels of the Java library, with real members and registries."""

import shutil
import socket

import pytest
from harness import TIMEOUT_S, until
from harness.certificates import Certificate
from harness.drivers import Driver
from harness.java import JVM, ROOT, java_program, maven
from harness.outage import check_recovery, each_outage, keys_by_owner

KEYS = [f"key-{number}" for number in range(30)]
ANY_PORT = "127.0.0.1:0"
DRIVER = "regfast.grpc.programs.ChannelDriver"
OLDEST_GRPC = "1.70.0"
REFUSED = "UNAVAILABLE: the member refuses the call: refused"


@pytest.fixture
def start(cluster):
    def start_driver(*registries, ttl=600, **options):
        program = java_program(DRIVER, f"-Dttl={ttl}", module="regfast-grpc")
        return cluster.start(*program, ",".join(registry.addr for registry in registries), kind=Driver, **options)

    return start_driver


@pytest.fixture
def registry(cluster):
    return cluster.registry("-allow-leases")


def owner(registry, key, group="web"):
    return registry.get(f"/v1/match/{group}/{key}")["id"]


def key_of(registry, name):
    return next(key for key in KEYS if owner(registry, key) == name)


def serve(driver, registry, *names, group="web", addr=ANY_PORT, placement="v2"):
    for name in names:
        driver.do("serve", group, name, addr, placement)
        registry.await_state(group, name, "alive")


def reaches_owners(driver, registry, group="web"):
    for key in KEYS:
        driver.reaches(owner(registry, key, group), "call", "text", key)


def await_end(connection):
    connection.settimeout(TIMEOUT_S)
    while connection.recv(4096):
        pass


def check_routing_and_retries(driver, registry):
    driver.do("dial", "regfast:///web", "plain")
    assert driver.ask("call", "once", "k").startswith("UNAVAILABLE: regfast: ")
    driver.do("begin", "early", "wait", "k")
    serve(driver, registry, "a")
    assert driver.ask("next", "early") == "a"
    serve(driver, registry, "b", addr="localhost:0")
    reaches_owners(driver, registry)
    for variant in "text", "bytes", "header":
        assert [driver.ask("call", variant, key) for key in KEYS] == [owner(registry, key) for key in KEYS]
    assert {driver.ask("call", "zone", key) for key in KEYS} == {"b"}
    assert {driver.ask("call", "none", "k") for _ in range(60)} == {"a", "b"}

    key = key_of(registry, "a")
    for executor in "plain", "direct":
        driver.do("dial", "regfast:///web", executor)
        driver.reaches("READY", "state")
        for refusals, command, expected in (
            (2, ("call", "text", key), "a"),
            (1, ("call", "once", key), REFUSED),
            (2, ("upload", key, 100, 1000), "a 100"),
            (1, ("upload", key, 300, 1000), REFUSED),
        ):  # too large to be repeated
            driver.do("refuse", "a", refusals)
            assert (driver.ask(*command), driver.ask("refusals", "a")) == (expected, "0")
    assert driver.ask("call", "strict", "executed") == "UNAVAILABLE: 1"  # a negative pushback forbids a second attempt
    driver.do("refuse", "a", 1000)
    assert (driver.ask("call", "text", key), driver.ask("refusals", "a")) == (REFUSED, "995")
    assert driver.ask("call", "deadline", key).startswith("DEADLINE_EXCEEDED")

    driver.do("dial", "regfast:///web", "hasty")  # the user's service config applies
    assert driver.ask("call", "text", key).startswith("DEADLINE_EXCEEDED")
    driver.do("dial", "regfast:///web", "round_robin")
    assert "needs the load balancing policy regfast" in driver.ask("call", "text", key)


def test_calls_reach_the_owner_and_are_repeated(start, registry):
    check_routing_and_retries(start(registry), registry)


@pytest.mark.full
def test_the_oldest_grpc(cluster, registry, tmp_path):
    """The classes are those of the usual build, as in a release."""
    ours = [path for path in java_program(DRIVER, module="regfast-grpc")[-2].split(":") if path.startswith(str(ROOT))]
    copy = shutil.copytree(ROOT, tmp_path / "java", ignore=shutil.ignore_patterns("target"))
    maven("test-compile", f"-Dgrpc.version={OLDEST_GRPC}", cwd=copy)
    jars = (copy / "regfast-grpc/target/classpath.txt").read_text()
    assert f"grpc-core-{OLDEST_GRPC}.jar" in jars
    check_routing_and_retries(
        cluster.start(*JVM, "-cp", ":".join([*ours, jars]), DRIVER, registry.addr, kind=Driver), registry
    )


def test_tls_a_foreign_placement_and_no_registry(cluster, start, registry):
    certificate = Certificate(cluster, "members", host="web")
    driver = start(registry, env={"RF_CERT": certificate.cert, "RF_KEY": certificate.key})
    serve(driver, registry, "a", "b", placement="nginx")
    serve(driver, registry, "c", group="other")
    driver.do("dial", "regfast:///other", "plain")
    until(
        lambda: "the owner 'c' at 127.0.0.1" in driver.ask("call", "once", "k"),
        "the certificate of another group is refused",
    )
    driver.do("dial", "regfast:///web", "plain")
    reaches_owners(driver, registry)
    registry.kill()
    assert driver.ask("call", "none", "k") in ("a", "b")
    driver.do("begin", "waiting", "wait", "k")
    assert driver.ask("call", "once", "k").startswith("UNAVAILABLE: regfast: ")
    registry.again()
    assert driver.ask("next", "waiting") in ("a", "b")


def test_an_unanswered_attempt_is_overtaken_and_ended(cluster, start, registry):
    """gRPC would wait for the first connection's handshake without a time limit."""
    driver, port = start(registry), cluster.reserve_port()
    registry.put("web", "a", f"127.0.0.1:{port}")
    driver.do("dial", "regfast:///web", "plain")
    with socket.create_server(("127.0.0.1", port)) as listener:
        listener.settimeout(TIMEOUT_S)
        driver.do("begin", "waiting", "wait", "k")
        silent = cluster.enter(listener.accept()[0])
    serve(driver, registry, "a", group="other", addr=f"127.0.0.1:{port}")  # the record in "web" stays the same
    assert driver.ask("next", "waiting") == "a"
    await_end(silent)
    assert driver.ask("call", "once", "k") == "a"


@pytest.mark.full
@pytest.mark.parametrize("end", ["member", "channel"])
def test_attempts_end_with_the_member_or_the_channel(cluster, start, registry, end):
    driver, listener = start(registry), cluster.enter(socket.create_server(("127.0.0.1", 0)))
    listener.settimeout(TIMEOUT_S)
    service = cluster.leased_service([registry], "web", "a", f"127.0.0.1:{listener.getsockname()[1]}")
    driver.do("dial", "regfast:///web", "plain")
    driver.reaches("CONNECTING", "state")
    attempts = [cluster.enter(listener.accept()[0]) for _ in range(2)]
    if end == "member":
        service.stop()
    else:
        driver.do("hang-up")
    for attempt in attempts:
        await_end(attempt)
    listener.settimeout(11)  # longer than the lifetime of a spare connection
    with pytest.raises(TimeoutError):
        listener.accept()


@pytest.mark.full
@pytest.mark.realtime
@each_outage
def test_recovery_from_a_long_outage(cluster, start, outage):
    registry = cluster.registry("-allow-leases", host=cluster.host())
    here, there = cluster.host(), cluster.host()
    caller = start(registry, host=here)
    serve(start(registry, host=there), registry, *"abcdef", addr=f"{there.ip}:0")
    keys = keys_by_owner(registry, "web", "abcdef")
    caller.do("dial", "regfast:///web", "plain")
    check_recovery(here, there, outage, keys, lambda name: caller.ask("call", "brief", keys[name]) == name)


@pytest.mark.full
def test_a_frozen_member_loses_its_calls_and_a_killed_one_returns(cluster, start, registry):
    caller, other, addr = start(registry), start(registry, ttl=5), f"127.0.0.1:{cluster.reserve_port()}"
    serve(caller, registry, "a", group="my_svc")
    caller.do("dial", "regfast:///my_svc", "plain")
    assert caller.ask("call", "text", "k") == "a"

    serve(caller, registry, "a")
    serve(other, registry, "b", addr=addr)
    caller.do("dial", "regfast:///web", "plain")
    key = key_of(registry, "b")
    caller.reaches("b", "call", "text", key)
    caller.do("hold", "stream", key)
    assert caller.ask("next", "stream") == "b"
    with other.paused():
        caller.do("begin", "unary", "text", key)
        caller.do("hold", "unanswered", key)
        assert caller.ask("next", "unanswered") == "a"
        for name in "unary", "stream":
            assert caller.ask("next", name) == f"UNAVAILABLE: regfast: member 'b' of 'web' at {addr} has failed"
    caller.reaches("b", "call", "text", key)

    other.kill()
    caller.reaches("a", "call", "text", key)
    serve(start(registry), registry, "b", addr=addr)
    caller.reaches("b", "call", "text", key)
    registry.kill()
    assert caller.ask("call", "text", key) == "b"
    caller.do("hang-up")
    assert caller.ask("call", "text", key).startswith("UNAVAILABLE: Channel shutdown")


@pytest.mark.full
def test_a_rolling_restart_of_members_and_secured_registries(cluster, start):
    secure = cluster.secure()
    registries = cluster.registries(3, *secure.options)
    caller, members = (start(*registries, env=secure.variables()) for _ in range(2))
    serve(members, registries[0], *"abcde")
    caller.do("dial", "regfast:///web", "plain")
    caller.do("load")
    for step, name in enumerate("abcde"):
        until(lambda: int(caller.ask("calls")) > 4000 * step + 1000, "the calls go on")
        members.do("leave", name)
        serve(members, registries[-1], name)
        if step < len(registries):
            registries[step].stop()
            registries[step] = registries[step].again("-registries", registries[step - 1].gossip)
            registries[step].await_alive(*"abcde", group="web")
    until(lambda: int(caller.ask("calls")) > 20_000, "the calls go on")
    assert caller.ask("failures") == "[]"
