# SPDX-License-Identifier: MIT
"""Our own clients, while registries are restarted, replaced or unreachable."""

import queue
import re
import select
import signal
import socket
import struct
import threading
from concurrent.futures import ThreadPoolExecutor

import leasing
import pytest
from harness import TIMEOUT_S, lease_holder, need, run, shifted_clock, until

OPTIONS = ["-workers", "1"]
NOBODY = "127.0.0.1:1"
KEYS = [f"user-{number}" for number in range(100)]
REGISTER, REGISTRIES = 9, 13
CONFIRMED, CONFLICT = 0, 3
python = pytest.mark.unsanitized


def start(cluster, *options, **more):
    """At the cluster's own address, so that no other test gets the port of a stopped registry."""
    return cluster.registry(*OPTIONS, "-addr", f"{cluster.ip}:0", *(options or ["-allow-leases"]), **more)


def listen(cluster, backlog=128):
    listener = cluster.enter(socket.create_server((cluster.ip, 0), backlog=backlog))
    listener.settimeout(TIMEOUT_S)
    return listener, f"{cluster.ip}:{listener.getsockname()[1]}"


def await_current(registry):
    until(
        lambda: (
            (reply := registry.request("GET", "/v1/groups/web")).status == 200 and not reply.getheader("regfast-stale")
        ),
        f"{registry.id} is current",
    )


def read_frame(connection):
    size, op, request_id = struct.unpack("<IB3xI", connection.recv(12, socket.MSG_WAITALL))
    return op, request_id, connection.recv(size, socket.MSG_WAITALL) if size else b""


@python
@pytest.mark.realtime
@pytest.mark.both_backends
def test_no_key_moves_while_every_registry_is_replaced_three_times(cluster, regfast):
    secure = cluster.secure()
    secure.add("member", "register:web")
    secure.add("reader", "read:web")
    registries = [start(cluster, *secure.options)]
    registries += [start(cluster, *secure.options, join=registries[0]) for _ in range(2)]
    given = [registry.addr for registry in registries]
    addr = listen(cluster)[1]
    services = {
        name: cluster.leased_service(given, "web", name, addr, "-ttl", "6s", env=secure.variables("member"))
        for name in "abc"
    }
    for registry in registries:
        registry.await_alive(*services, group="web")
        await_current(registry)
    blocking, watching, idle = (
        cluster.enter(
            regfast.Client(
                ",".join(given),
                ca_file=secure.ca,
                token=secure.token("reader"),
                call_timeout=TIMEOUT_S,
                background=background,
            )
        )
        for background in (False, True, True)
    )
    watch = watching.watch("web")
    watch.wait(timeout=TIMEOUT_S)
    command = cluster.start(cluster.build.regfast, "-s", given[0], "watch", "web", env=secure.variables("reader"))
    command.wait_for(addr)
    owners = [owner.id for owner in idle.match_many("web", KEYS)]
    ended = threading.Event()

    def look_up():
        while not ended.wait(0.005):
            assert (
                [owner.id for owner in blocking.match_many("web", KEYS)]
                == [watch.match(key).id for key in KEYS]
                == owners
            )

    with ThreadPoolExecutor(1) as pool:
        load = pool.submit(look_up)
        try:
            for _ in range(9):
                registries.append(start(cluster, *secure.options, join=registries[-1]))
                for registry in registries:
                    registry.await_state("registry-group", registries[-1].id, "alive")
                await_current(registries[-1])
                registries.pop(0).stop()
            # This lease outlasts any that a stopped registry has taken.
            registries[0].put("clock", "it", NOBODY, ttl=9)
            registries[0].await_state("clock", "it", "failed")
        finally:
            ended.set()
        load.result()
    assert [owner.id for owner in idle.match_many("web", KEYS)] == owners
    assert not any("lost the lease" in service.log() for service in services.values())
    registries[0].write("PUT", "/v1/groups/web/members/news", {"addr": NOBODY})
    command.wait_for("news")
    until(lambda: any(watch.match(key).id == "news" for key in KEYS), "the watch follows")


def test_the_list_follows_the_cluster_and_has_no_go_registry(cluster):
    first = start(cluster)
    cluster.serf(
        "go", "-tag", "group=registry-group", "-tag", f"addr={NOBODY}", "-tag", "replicas=10000", "-join", first.gossip
    )
    first.await_alive(first.id, "go")
    connection = cluster.enter(first.connect())
    connection.sendall(b"\xabRFB\1\0\0\0" + struct.pack("<IB3xI", 0, REGISTRIES, 7))
    assert read_frame(connection) == (REGISTRIES, 7, f"{first.addr}\n".encode())
    second = start(cluster, "-allow-leases", "-placement", "v2", join=first)
    until(lambda: read_frame(connection)[2].decode().split() == [first.addr, second.addr])
    second.stop()
    until(lambda: read_frame(connection)[2].decode().split() == [first.addr])


@pytest.mark.parametrize("given", ["a name of both", "a name of the first", "no TLS"])
def test_a_learned_address_gets_the_token_only_with_the_certificate_of_a_given_host(cluster, given):
    """The second registry's certificate is valid for its own address, as an attacker's would be."""
    secure = cluster.secure("127.0.0.2")
    first = start(cluster, *secure.options, "-plaintext", "allow", "-addr", "127.0.0.2:0")
    first.ip = "127.0.0.2"
    other = secure if given == "a name of both" else cluster.secure(name="other")
    second = cluster.registry(
        *OPTIONS,
        "-tls-cert",
        other.registry_dir / "cert.pem",
        "-tls-key",
        other.registry_dir / "key.pem",
        "-keyring-file",
        secure.keyring,
        "-plaintext",
        "allow",
        "-allow-leases",
        join=first,
    )
    second.secure = other
    first.await_alive(first.id, second.id)
    authorities = cluster.dir / "system.pem"
    authorities.write_text(secure.ca.read_text() + other.ca.read_text())
    tls = {} if given == "no TLS" else {"REGFAST_CA": "system", "SSL_CERT_FILE": authorities}
    service = cluster.leased_service(
        [f"{first.ip}:{first.port}"],
        "web",
        "it",
        NOBODY,
        "-ttl",
        "1s",
        env=tls | {"REGFAST_TOKEN_FILE": secure.token_file()},
    )
    service.wait_for("joined group")
    first.stop()
    if given == "a name of both":
        until(lambda: second.info()["leases_held"] == 1, "the lease moves")
    else:
        service.wait_for("the lease is lost: .*still trying")
        assert second.info()["leases_held"] == 0


@python
@pytest.mark.realtime
def test_unreachable_advertised_addresses_do_not_delay_a_failover(cluster, regfast):
    """The timeouts are so long that the test would fail if a client waited for one."""
    listener, silent = listen(cluster, backlog=0)
    cluster.enter(socket.create_connection(listener.getsockname()))  # the kernel drops all further SYNs
    registry = start(cluster, "-allow-leases", "-advertise", silent)
    cluster.leased_service([registry], "web", "it", NOBODY, "-ttl", "3600s")
    registry.await_alive("it", group="web")
    client = cluster.enter(regfast.Client(registry.addr, background=True, connect_timeout=3600, call_timeout=3600))
    # With its long TTL, the group web is stale for a minute after the restart, and a watch keeps its copy meanwhile.
    registry.service("other", "old", NOBODY)
    registry.await_alive("old", group="other")
    watch = client.watch("other")
    watch.wait(timeout=TIMEOUT_S)
    registry.stop()
    registry = registry.again()
    registry.await_alive("it", group="web")
    registry.service("other", "new", NOBODY)
    until(lambda: "new" in {watch.match(key).id for key in KEYS}, "the watch is back")


@python
@pytest.mark.both_backends
def test_a_member_says_that_it_has_lost_its_lease(cluster, regfast, caplog):
    registry = start(cluster)
    service = cluster.leased_service([registry], "web", "command", NOBODY, "-ttl", "2s")
    states = queue.SimpleQueue()
    member = cluster.enter(
        regfast.register(
            id="library",
            group="web",
            addr=NOBODY,
            registries=registry.addr,
            lease=True,
            ttl=2,
            on_state=states.put,
            drain=0,
        )
    )
    member.wait(TIMEOUT_S)
    service.wait_for("joined group")
    registry.send_signal(signal.SIGSTOP)
    service.wait_for("lost the lease")
    until(lambda: states.get(timeout=TIMEOUT_S) == member.state == regfast.RegistrationState.LOST)
    assert "'library' has lost its lease" in caplog.text
    with pytest.raises(regfast.UnavailableError, match="the lease is lost"):
        member.wait(0)
    registry.send_signal(signal.SIGCONT)
    member.wait(TIMEOUT_S)
    until(lambda: service.output().count("joined group") >= 2, "it joins again")


@pytest.mark.realtime
@pytest.mark.both_backends
def test_a_crash_is_known_at_once_after_a_rolling_restart(cluster):
    registries = cluster.registries(3, *OPTIONS, "-allow-leases")
    service = cluster.leased_service(registries, "web", "it", NOBODY, "-ttl", "3600s")
    lease_holder(service, registries)
    for index, registry in enumerate(registries):
        registry.stop()
        registries[index] = registry.again("-registries", registries[index - 1].gossip)
        registries[index].await_alive("it", group="web")
    confirmed = rb'protocol="binary",method="register",code="ok"} [1-9]'
    until(lambda: re.search(confirmed, lease_holder(service, registries).request("GET", "/metrics").body))
    service.kill()
    until(
        lambda: all(registry.members("web")["it"]["reason"] == "crashed" for registry in registries),
        "all know of the crash",
    )


@pytest.mark.both_backends
def test_giving_up_on_a_silent_registry_is_not_a_crash(cluster):
    """The member's address refuses connections, as it does behind a firewall."""
    need("ss")
    registry = start(cluster)
    registry.hold("web", "base")
    service = cluster.leased_service([registry], "web", "it", NOBODY, "-ttl", "600s")
    service.wait_for("joined group")
    with registry.paused():
        until(lambda: run("ss", "-Htn", "state", "close-wait", "src", registry.addr).stdout, "the client gives up")
        service.kill()  # so that no renewal hides a wrong report
    until(lambda: leasing.put(registry, "base", instance=1, sequence=2, ttl=600) == 200, "the registry writes again")
    registry.hold("web", "later").close()
    registry.await_state("web", "later", "failed")
    assert registry.alive("web") == {"base", "it"}


@pytest.mark.realtime
@pytest.mark.parametrize("result", [CONFIRMED, CONFLICT])
def test_a_slow_registry_gets_a_greater_number_before_the_next_one_is_left(cluster, result):
    listener, addr = listen(cluster)
    service = cluster.leased_service([addr, addr], "web", "it", NOBODY, "-ttl", "3600s")

    def accept():
        connection = cluster.enter(listener.accept()[0])
        connection.settimeout(TIMEOUT_S)
        connection.recv(8)
        assert read_frame(connection)[0] == REGISTRIES
        return connection

    def expect(connection, sequence):
        _, request_id, payload = read_frame(connection)
        assert payload.partition(NOBODY.encode())[2][:8] == struct.pack("<Q", sequence)
        return lambda result: connection.sendall(struct.pack("<IB3xIB10x", 11, REGISTER, request_id, result))

    slow, later = accept(), accept()
    expect(later, 2)
    expect(slow, 1)(result)
    reply = expect(slow, 3)
    assert not select.select([later], [], [], 0)[0], "it was closed too early"
    reply(CONFIRMED)
    until(lambda: later.recv(4096) == b"")
    service.wait_for("joined group")


@pytest.mark.realtime
def test_a_fast_clock_does_not_bring_back_an_old_health(cluster):
    options = *OPTIONS, "-allow-leases", "-cluster-size", "3"
    fast = cluster.registry(*options, host=cluster.host(), env=shifted_clock("+30"))
    others = [cluster.registry(*options, host=cluster.host(), join=fast) for _ in range(2)]
    until(
        lambda: all(leasing.put(registry, "base", ttl=600) == 200 for registry in (fast, *others)), "all confirm writes"
    )
    flag, host = cluster.dir / "broken", cluster.host()
    cluster.leased_service(
        [fast.addr],
        "web",
        "it",
        NOBODY,
        "-ttl",
        "600s",
        "-check",
        f"test ! -e {flag}",
        "-check-interval",
        "200ms",
        host=host,
    )
    others[0].await_state("web", "it", "alive")
    with cluster.cut(lambda *ends: fast.host in ends and host not in ends):
        flag.touch()
        others[0].await_state("web", "it", "unhealthy")
        flag.unlink()
        others[0].await_state("web", "it", "alive")
        leasing.put(fast, "marker", ttl=600)
    for registry in fast, *others:
        registry.await_alive("base", "it", "marker", group="web")
