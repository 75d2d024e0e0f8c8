# SPDX-License-Identifier: MIT
"""Registries during the failures of a real etcd."""

import json
import re
import select
import socket
import time

import pytest
from harness import need, run, until, until_equal
from harness.certificates import Certificate, Volume
from harness.doctor import problems
from harness.fencing import Audit, Gate, await_agreement, await_token, enable_auth, endpoint, is_stale, key
from harness.names import name_servers

pytestmark = pytest.mark.both_etcds


def starting_at(etcd, node):
    """A value for -etcd with which a registry uses this node first."""
    return ",".join(each.url for each in sorted(etcd.nodes, key=lambda each: each is not node))


def others(etcd, node):
    return [each for each in etcd.nodes if each is not node]


def one_registry_per_node(cluster, etcd, *names):
    """Returns the registries, their Audit, and the token of a group with these members."""
    etcd.put_all({key(name): endpoint() for name in names})
    registries = [cluster.registry("-etcd", starting_at(etcd, node)) for node in etcd.nodes]
    return registries, Audit(cluster, registries), await_agreement(registries, *names)


@pytest.mark.threads
def test_the_loss_of_the_leader(cluster):
    etcd = cluster.etcd(3)
    registries, audit, token = one_registry_per_node(cluster, etcd, "a")
    etcd.leader().kill()
    etcd.put(key("b"), endpoint())
    last = await_agreement(registries, "a", "b")
    assert last > token
    audit.check(last)
    until(lambda: not any(map(is_stale, registries)))


def test_a_member_that_is_cut_off(cluster):
    """etcd 3.4.23: it keeps its watches open for a while, and still answers their progress requests."""
    etcd = cluster.etcd(3, hosts=True)
    etcd.put(key("a"), endpoint())
    node, host = others(etcd, etcd.leader())[0], cluster.host()
    moving, bound = (cluster.registry("-etcd", urls, host=host) for urls in (starting_at(etcd, node), node.url))
    audit = Audit(cluster, [moving, bound])
    token = await_agreement([moving, bound], "a")
    with cluster.cut(lambda source, target: host not in (source, target) and node.host in (source, target)):
        etcd.put(key("b"), endpoint(), nodes=others(etcd, node))
        assert await_token(moving, "a", "b") > token
        until(lambda: is_stale(bound) and not is_stale(moving))
        assert await_token(bound, "a") == token
    audit.check(await_agreement([moving, bound], "a", "b"))


def test_a_frozen_member(cluster):
    """Its connections stay open, and TCP sees nothing wrong."""
    etcd = cluster.etcd(3)
    etcd.put(key("a"), endpoint())
    node = others(etcd, etcd.leader())[0]
    registry = cluster.registry("-etcd", starting_at(etcd, node), env={"http_proxy": "http://127.0.0.1:1"})
    token = await_token(registry, "a")
    with node.process.paused():
        etcd.put(key("b"), endpoint(), nodes=others(etcd, node))
        assert await_token(registry, "a", "b") > token
        registry.wait_for(f'source_failed source=etcd error="{node.url}')


def test_one_name_with_several_addresses(cluster):
    """libcurl 7.88.1 always takes the first address that accepts a connection, as that of a frozen node does."""
    etcd, host = cluster.etcd(3, hosts=True), cluster.host()
    (cluster.dir / "hosts").write_text("".join(f"{node.ip} etcd.test\n" for node in etcd.nodes))
    host.run("mount", "--bind", cluster.dir / "hosts", "/etc/hosts")
    etcd.put(key("a"), endpoint())
    registry = cluster.registry(
        "-etcd", "http://etcd.test", "-etcd-import", "grpc:api,grpc:b,grpc:c", "-lease-store", "etcd", host=host
    )
    token = await_token(registry, "a")
    with etcd.nodes[0].process.paused():
        for name in (key("b"), "api/b"):
            etcd.put(name, endpoint(), nodes=etcd.nodes[1:])
        assert await_token(registry, "a", "b") > token
        registry.await_alive("b", group="api")
        until(lambda: not is_stale(registry))


@pytest.mark.realtime
def test_etcd_is_reached_while_dns_is_slow_or_down(cluster):
    etcd, host = cluster.etcd(hosts=True), cluster.host()
    _, dns = name_servers(cluster, host, "silence", etcd.nodes[0].ip, timeout=5, attempts=1)
    etcd.put(key("a"), endpoint())
    registry = cluster.registry("-etcd", "http://etcd.test", host=host)
    await_token(registry, "a")
    dns.answer = "silence"
    with etcd.nodes[0].process.paused():
        until(lambda: is_stale(registry))
    etcd.put(key("b"), endpoint())
    await_token(registry, "a", "b")


@pytest.mark.realtime
def test_a_failover_uses_the_present_address_of_a_name(cluster):
    etcd, host = cluster.etcd(3, hosts=True), cluster.host()
    first, second = others(etcd, etcd.leader())
    (dns,) = name_servers(cluster, host, "127.0.0.1")
    former = cluster.enter(host.socket())
    former.bind(("127.0.0.1", 2379))
    former.listen()
    etcd.put(key("a"), endpoint())
    registry = cluster.registry("-etcd", f"{first.url},http://etcd.test", host=host)
    await_token(registry, "a")
    until(lambda: dns.ports)
    dns.answer = second.ip
    with first.process.paused():
        etcd.put(key("b"), endpoint(), nodes=[second])
        await_token(registry, "a", "b")
    assert not select.select([former], [], [], 0)[0]


def test_the_grpc_proxy_is_named(cluster):
    """etcd 3.4.23 and 3.7.5: it drops progress requests, so nothing shows that a watch is current.
    https://github.com/etcd-io/etcd/issues/19710"""
    etcd, addr = cluster.etcd(), f"{cluster.ip}:{cluster.reserve_port()}"
    cluster.start(
        etcd.program,
        "grpc-proxy",
        "start",
        "--endpoints",
        etcd.urls,
        "--listen-addr",
        addr,
        "--data-dir",
        cluster.dir / "proxy",
    )
    registry = cluster.registry("-etcd", f"http://{addr}")
    registry.wait_for("source_failed .*not the progress requests.*gRPC proxy")
    until(lambda: "gRPC proxy" in registry.regfast("doctor", "-json", "-wait", "0", code=None).stdout)


def test_a_full_outage(cluster):
    etcd = cluster.etcd(3)
    etcd.put(key("a"), endpoint())
    running, saving = (
        cluster.registry("-etcd", etcd.urls),
        cluster.registry("-etcd", etcd.urls, "-data-dir", cluster.dir / "data"),
    )
    token = await_agreement([running, saving], "a")
    until(lambda: not is_stale(running) and not is_stale(saving))
    audit = Audit(cluster, [running])
    etcd.kill()
    saving.stop()
    restarted, new = saving.again(), cluster.registry("-etcd", etcd.urls)
    for registry in (running, restarted):
        until(lambda registry=registry: is_stale(registry))
        assert await_token(registry, "a") == token == registry.get("/v1/match/web/alice")["fencing_token"]
        assert registry.request("GET", "/readyz").status == 200
    assert new.request("GET", "/v1/groups/web").status == new.request("GET", "/readyz").status == 503
    etcd.start()
    until(lambda: not any(map(is_stale, (running, restarted, new))))
    assert await_agreement([running, restarted, new], "a") == token
    assert len(audit.check(token)) == 1


def test_a_restore(cluster):
    """etcd 3.4.23: the revision falls, the cluster id stays, and an old seal matches the keys again."""
    etcd = cluster.etcd(3)
    registries, audit, _ = one_registry_per_node(cluster, etcd, "a")
    snapshot = etcd.save()
    etcd.put_all({key("b"): endpoint(), key("a", "later"): endpoint()})
    token = await_agreement(registries, "a", "b")
    await_agreement(registries, "a", group="later")
    etcd.restore(snapshot)
    last = await_agreement(registries, "a")
    assert last > token
    audit.check(last)
    await_agreement(registries, group="later")


@pytest.mark.parametrize("is_emptied", [False, True])
def test_a_restore_while_the_registry_is_down(cluster, is_emptied):
    etcd = cluster.etcd()
    etcd.put(key("a"), endpoint())
    registry = cluster.registry("-etcd", etcd.urls, "-data-dir", cluster.dir / "data")
    await_token(registry, "a")
    snapshot = etcd.save()
    etcd.put(key("b"), endpoint())
    token = await_token(registry, "a", "b")
    if is_emptied:
        etcd.delete("regfast/members/", prefix=True)
        token = await_token(registry)
        registry.stop()
        registry = registry.again()
        until(lambda: registry.request("GET", "/v1/groups/web").status == 404)
    registry.stop()
    etcd.restore(snapshot)
    assert await_token(registry.again(), "a") > token


def test_restarts_of_registries(cluster):
    etcd = cluster.etcd(3)
    registries, audit, token = one_registry_per_node(cluster, etcd, "0")
    for number, registry in enumerate(registries):
        etcd.put_all({key(number): None, key(number + 1): endpoint()})
        registry.kill()
        registries[number] = registry.again()
        audit.watch(registries[number])
        token, before = await_agreement(registries, str(number + 1)), token
        assert token > before
    audit.check(token)


def held_before_its_watch(cluster, etcd, *options):
    """Returns a registry that has listed the members a and b, and the Gate that holds its watch."""
    gate = Gate(cluster, etcd.nodes[0], Gate.WATCH)
    registry = cluster.registry("-etcd", gate.url, *options)
    gate.await_call()
    await_token(registry, "a", "b")
    return registry, gate


def sealed(cluster, etcd):
    etcd.put_all({key("a"): endpoint(), key("b"): endpoint()})
    registry = cluster.registry("-etcd", etcd.urls)
    await_token(registry, "a", "b")
    registry.stop()
    return etcd


def test_a_deletion_at_the_compacted_revision(cluster):
    """etcd 3.4.23: a watch that starts exactly there succeeds, and omits the deletion."""
    etcd = sealed(cluster, cluster.etcd(3))
    registry, gate = held_before_its_watch(cluster, etcd)
    etcd.compact(etcd.delete(key("b")))
    gate.release()
    await_token(registry, "a")


def test_a_watch_that_catches_up(cluster):
    """etcd 3.4.23: it gets 1000 revisions at a time, and the header has the newest revision from the start."""
    etcd = sealed(cluster, cluster.etcd())
    registry, gate = held_before_its_watch(cluster, etcd)
    for number in range(1050):
        etcd.put(key("b"), endpoint(number + 1))
    etcd.put(key("c"), endpoint())
    gate.release()
    await_token(registry, "a", "b", "c")
    assert registry.members("web")["b"]["addr"] == "10.0.0.1:1050"


def test_a_watch_from_the_future(cluster):
    """etcd 3.4.23: after a restore it is created, and stays silent."""
    etcd = cluster.etcd()
    etcd.put(key("a"), endpoint())
    snapshot = etcd.save()
    registry, gate = held_before_its_watch(cluster, sealed(cluster, etcd))
    etcd.restore(snapshot)
    gate.release()
    await_token(registry, "a")


def test_the_watch_resumes_after_a_write_has_timed_out(cluster):
    etcd = cluster.etcd()
    gate = Gate(cluster, etcd.nodes[0], Gate.WATCH)
    gate.release()
    registry = cluster.registry("-etcd", gate.url)
    etcd.put(key("a"), endpoint())
    await_token(registry, "a")
    lists_count = gate.lists_count
    gate.drops = rb"regfast/seals/web"
    etcd.put(key("b"), endpoint())
    registry.wait_for("seal_failed .*no response")
    gate.drops = None
    etcd.put(key("c"), endpoint())
    await_token(registry, "a", "b", "c")
    until(lambda: not is_stale(registry))
    assert gate.lists_count == lists_count > 0


@pytest.mark.parametrize("event", ["nothing", "compaction", "restore"])
def test_a_watch_resumes_only_in_the_same_history(cluster, event):
    """The restored etcd passes the registry's revision before the watch reaches it."""
    etcd = cluster.etcd()
    snapshot = etcd.save()
    gate = Gate(cluster, etcd.nodes[0], Gate.WATCH)
    gate.release()
    registry = cluster.registry("-etcd", gate.url)
    etcd.put_all({key("a"): endpoint(), key("b"): endpoint()})
    await_token(registry, "a", "b")
    lists_count, revision = gate.lists_count, etcd.revision()
    gate.disconnect_and_hold_again()
    gate.await_call()
    if event == "restore":
        etcd.restore(snapshot)
        while etcd.put(key("a"), endpoint()) <= revision:
            pass
    else:
        etcd.delete(key("b"))
    last = etcd.put(key("c"), endpoint())
    if event == "compaction":
        etcd.compact(last)
    gate.release()
    await_token(registry, "a", "c")
    assert event != "nothing" or gate.lists_count == lists_count


def fill(etcd):
    until(lambda: "space exceeded" in etcd.ctl("put", "ballast", input="x" * 400_000, code=None).stderr)


def free_space(etcd):
    deletion = json.loads(etcd.ctl("del", "ballast", "-w", "json").stdout)
    etcd.ctl("compact", "--physical", deletion["header"]["revision"])
    etcd.ctl("defrag")
    etcd.ctl("alarm", "disarm")


def reports_full(registry):
    """What the row of INFO, the metric and doctor say."""
    return registry.info()["etcd_full"] == 1, registry.metric("etcd_full") == 1, "etcd_full" in problems(registry)


def await_full(registries, is_full):
    for registry in registries:
        until_equal(lambda registry=registry: reports_full(registry), (is_full,) * 3)


def test_a_full_quota(cluster):
    """etcd 3.4.23: puts fail, and so do seals, while deletions work."""
    etcd = sealed(cluster, cluster.etcd(1, "--quota-backend-bytes", 1 << 20))
    registry = cluster.registry("-etcd", etcd.urls)
    token = await_token(registry, "a", "b")
    fill(etcd)
    etcd.delete(key("b"))
    registry.await_alive("a", group="web")
    assert "fencing_token" not in registry.get("/v1/match/web/alice")
    registry.wait_for("seal_failed .*database space exceeded.*disarm")
    await_full([registry], True)
    free_space(etcd)
    assert await_token(registry, "a") > token
    await_full([registry], False)


def test_a_full_quota_is_reported_from_a_refused_write_until_the_alarm_is_disarmed(cluster):
    """No client writes after the refusals, so each registry must find out by itself, with the least permissions."""
    etcd = cluster.etcd(1, "--quota-backend-bytes", 1 << 20, "--bcrypt-cost", 4)
    etcd.put_all({key("a"): endpoint(), key("c"): endpoint()})
    registries = cluster.registries(2, "-etcd", etcd.urls, "-allow-leases", *enable_auth(cluster, etcd))
    await_agreement(registries, "a", "c")
    await_full(registries, False)
    keys = etcd.ctl("get", "--prefix", "regfast/").stdout
    fill(etcd)
    until(lambda: b"its quota" in registries[0].try_put("web", "b").body)
    until(lambda: b"its quota" in registries[1].request("PUT", "/v1/groups/web/members/a/drain").body)
    await_full(registries, True)
    etcd.kill()
    etcd.start()  # the alarm is stored
    until(lambda: not any(map(is_stale, registries)))
    assert [reports_full(registry) for registry in registries] == [(True,) * 3] * 2
    assert [registry.request("GET", "/readyz").status for registry in registries] == [200] * 2
    free_space(etcd)
    await_full(registries, False)
    assert etcd.ctl("get", "--prefix", "regfast/").stdout == keys


@pytest.mark.parametrize("checker", ["member", "registry"])
def test_a_change_of_health_that_a_full_etcd_refuses_is_reported(cluster, checker):
    etcd = cluster.etcd(1, "--quota-backend-bytes", 1 << 20)
    registry = cluster.registry("-etcd", etcd.urls, "-allow-leases")
    listener = cluster.enter(socket.create_server((cluster.ip, 0), backlog=1024))
    addr, healthy = f"{cluster.ip}:{listener.getsockname()[1]}", cluster.dir / "healthy"
    healthy.touch()
    until(lambda: registry.try_put("web", "other").status == 200)
    if checker == "member":
        cluster.leased_service([registry], "web", "a", addr, "-ttl", "60s", "-check", f"test -e {healthy}")
    else:
        registry.put("web", "a", addr, check="tcp", check_interval_ms=500)
    registry.await_alive("a", "other", group="web")
    fill(etcd)
    healthy.unlink()
    listener.close()
    await_full([registry], True)
    assert registry.alive("web") == {"a", "other"}
    free_space(etcd)
    registry.await_state("web", "a", "unhealthy")
    await_full([registry], False)


def test_an_auth_token_that_expires(cluster):
    """etcd 3.4.23: with an expired token a new watch is created and then canceled, while an open one continues."""
    etcd = sealed(cluster, cluster.etcd(1, "--bcrypt-cost", 4, "--auth-token-ttl", 1, "--log-level", "debug"))
    options = enable_auth(cluster, etcd)
    registry, gate = held_before_its_watch(cluster, etcd, *options)

    def await_expiry():
        def count():
            return len(re.findall(r'deleted a simple token.*"registry"', etcd.nodes[0].process.log()))

        before = count()
        until(lambda: count() > before, "the token expires")

    until(lambda: re.search(r'deleted a simple token.*"registry"', etcd.nodes[0].process.log()))
    gate.release()
    etcd.ctl("del", key("b"))
    await_token(registry, "a")
    await_expiry()
    etcd.ctl("put", key("c"), '{"Addr":"10.0.0.1:80"}')
    await_token(registry, "a", "c")


@pytest.mark.full
@pytest.mark.realtime
def test_renewals_outlast_an_auth_token(cluster):
    """etcd 3.7.5 checks the token of an open stream at each renewal. https://github.com/zeromicro/go-zero/issues/4393"""
    (cluster.dir / "jwt").write_text("a-key")
    etcd = cluster.etcd(
        1, "--bcrypt-cost", 4, "--auth-token", f"jwt,sign-method=HS256,priv-key={cluster.dir}/jwt,ttl=3s"
    )
    registry = cluster.registry("-etcd", etcd.urls, "-allow-leases", *enable_auth(cluster, etcd))

    def renew():
        return registry.request("PUT", "/v1/groups/web/members/a", {"addr": "10.0.0.1:80", "ttl": 600, "instance": 7})

    until(lambda: renew().status == 200)
    for _ in range(16):
        time.sleep(0.5)  # two tokens expire
        response = renew()
        assert response.status == 200, response.body


def test_a_wrong_password_is_named_and_can_be_replaced(cluster):
    etcd = sealed(cluster, cluster.etcd(1, "--bcrypt-cost", 4))
    options = enable_auth(cluster, etcd)
    options[-1].write_text("wrong-secret\n")
    registry = cluster.registry("-etcd", etcd.urls, *options, "-log-level", "debug")
    denied = cluster.registry("-etcd", etcd.urls, *options, "-etcd-prefix", "other")
    registry.wait_for("source_failed .*authentication failed.*check -etcd-user and -etcd-password-file")
    options[-1].write_text("our-secret\n")
    await_token(registry, "a", "b")
    denied.wait_for("source_failed .*permission denied.*grant the user readwrite")
    assert (
        "-secret"
        not in registry.log() + run(*cluster.registry_command("-etcd", etcd.urls, *options, "-print-config")).stdout
    )


def certificate(cluster, name, ca=None):
    """Returns the paths of a certificate for the cluster's address, and of its key. Without `ca` it is a CA."""
    need("openssl")
    cert, private = cluster.dir / f"{name}.pem", cluster.dir / f"{name}.key"
    signed = ca and (
        "-CA",
        ca[0],
        "-CAkey",
        ca[1],
        "-addext",
        "basicConstraints=CA:FALSE",
        "-addext",
        f"subjectAltName=IP:{cluster.ip}",
    )
    run(
        "openssl",
        "req",
        "-x509",
        "-newkey",
        "ec",
        "-pkeyopt",
        "ec_paramgen_curve:P-256",
        "-nodes",
        "-subj",
        f"/CN={name}",
        "-out",
        cert,
        "-keyout",
        private,
        *signed or (),
    )
    return cert, private


def test_tls_with_a_client_certificate(cluster):
    """etcd 3.4.23: the certificate's CN is the user, which its JSON gateway would refuse."""
    ca = certificate(cluster, "ca")
    server, client, root = (certificate(cluster, name, ca) for name in ("server", "registry", "root"))
    etcd = cluster.etcd(
        1,
        "--bcrypt-cost",
        4,
        "--client-cert-auth",
        "--trusted-ca-file",
        ca[0],
        tls=(ca[0], *server),
        ctl_options=("--cert", root[0], "--key", root[1]),
    )
    enable_auth(cluster, etcd)
    identity = ("-etcd", etcd.urls, "-etcd-cert-file", client[0], "-etcd-key-file", client[1])
    registry = cluster.registry(*identity, "-etcd-ca-file", ca[0], env={"https_proxy": "http://127.0.0.1:1"})
    distrustful = cluster.registry(*identity, "-etcd-ca-file", certificate(cluster, "other")[0])
    anonymous = cluster.registry("-etcd", etcd.urls, "-etcd-ca-file", ca[0])
    etcd.ctl("put", key("a"), '{"Addr":"10.0.0.1:80"}')
    await_token(registry, "a")
    distrustful.wait_for("source_failed .*check -etcd-ca-file")
    anonymous.wait_for("source_failed .*-etcd-cert-file")
    cluster.registry("-etcd", etcd.urls.replace("https", "http")).wait_for("source_failed .*whether etcd expects https")
    assert (
        distrustful.request("GET", "/v1/groups/web").status == anonymous.request("GET", "/v1/groups/web").status == 503
    )


def test_the_client_certificate_and_the_ca_follow_their_files(cluster):
    def issue(name):
        ca = Certificate(cluster, name)
        return Certificate(cluster, "leaf", ca, cluster.ip).files | {"ca": ca.pem}

    def restart_etcd_and_add(*members):
        etcd.kill()
        etcd.start()
        etcd.ctl("put", key(members[-1]), '{"Addr":"10.0.0.1:80"}')
        await_token(registry, *members)

    old, new = issue("old"), issue("new")
    theirs, ours = Volume(cluster, **old), Volume(cluster, **old)
    etcd = cluster.etcd(
        1,
        "--client-cert-auth",
        "--trusted-ca-file",
        theirs / "ca",
        tls=(theirs / "ca", theirs / "cert", theirs / "key"),
        ctl_options=("--cert", theirs / "cert", "--key", theirs / "key"),
    )
    registry = cluster.registry(
        "-etcd", etcd.urls, *(word for name in old for word in (f"-etcd-{name}-file", ours / name))
    )
    ours.swap(cert=new["cert"], ca=new["ca"])
    registry.wait_for("tls_files_refused for=etcd .*does not match")
    restart_etcd_and_add("a")
    for volume in ours, theirs:
        volume.swap(**new)
    restart_etcd_and_add("a", "b")


def test_an_endpoint_that_is_not_etcd_is_passed_over(cluster):
    etcd = sealed(cluster, cluster.etcd())
    other = cluster.registry()
    await_token(cluster.registry("-etcd", f"http://{other.addr},{etcd.urls}"), "a", "b")


def test_https_to_an_etcd_without_tls_is_named(cluster):
    cluster.registry("-etcd", cluster.etcd().urls.replace("http", "https")).wait_for(
        "source_failed .*whether etcd expects http "
    )


def test_each_endpoint_is_logged_once_in_an_outage(cluster):
    etcd = cluster.etcd()
    etcd.kill()
    urls = [etcd.urls, f"http://{cluster.ip}:1"]
    registry = cluster.registry("-etcd", ",".join(urls))
    for url in 2 * urls:
        until(
            lambda url=url: registry.get("/v1/status")["sources"][0].get("error", "").startswith(url + ":"),
            f"{url} fails",
        )
    etcd.start()
    registry.wait_for("source_state=current")

    def refusals():
        return re.findall(r'source_failed source=etcd error="(\S+): [^"]*connect to server', registry.log())

    assert refusals() == urls
    etcd.kill()
    until(lambda: len(refusals()) == 4, "the next outage is logged too")
