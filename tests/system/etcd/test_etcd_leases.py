# SPDX-License-Identifier: MIT
"""What is particular to leases in etcd. The API's own tests have the marker both_backends."""

import concurrent.futures
import json
import re
import socket

import pytest
from harness import lease_holder, until
from harness.fencing import Gate, await_agreement, await_token, enable_auth, endpoint, is_stale, key

NOBODY = "127.0.0.1:1"
WRITE = ("-allow-leases", "-workers", "1")


def write(registry, method, path, body=None):
    response = registry.request(method, f"/v1/groups/{path}", body)
    return response.status, json.loads(response.body)


def put(registry, name, group="web", addr=NOBODY, **fields):
    """Returns the status of a single attempt."""
    return registry.try_put(group, name, addr, **fields).status


def delete(registry, name):
    return write(registry, "DELETE", f"web/members/{name}")[0]


def register(cluster, registries, name, ttl, addr=NOBODY):
    service = cluster.leased_service(registries, "web", name, addr, "-ttl", ttl)
    service.wait_for("joined group")
    return service


class Store:
    """The keys of one test in the shared etcd."""

    def __init__(self, cluster, etcd):
        self.cluster, self.etcd, self.prefix = cluster, etcd, cluster.ip

    def registry(self, *options, **settings):
        registry = self.cluster.registry(
            *WRITE, "-etcd", self.etcd.urls, "-etcd-prefix", self.prefix, *options, **settings
        )
        registry.wait_for("source_state=current")
        return registry

    def key(self, name, kind="members", group="web"):
        return key(name, group, kind, self.prefix)

    def pair(self, name, kind="members"):
        pairs = json.loads(self.etcd.ctl("get", self.key(name, kind), "-w", "json").stdout).get("kvs")
        return pairs and pairs[0]

    def ttl(self, lease):
        """As granted; None if the lease has ended."""
        granted = self.etcd.call("lease/timetolive", {"ID": lease}).get("grantedTTL")
        return granted and int(granted)

    def ids(self, kind):
        return {name.rpartition("/")[2] for name in self.etcd.get(f"{self.prefix}/{kind}/")}


@pytest.fixture
def store(cluster, shared_etcd):
    return Store(cluster, shared_etcd)


def current(cluster, urls, *options, **settings):
    registry = cluster.registry(*WRITE, "-etcd", urls, *options, **settings)
    registry.wait_for("source_state=current")
    return registry


# ---- keys and leases ----


def test_a_renewal_at_any_registry_puts_nothing(store):
    a, b = store.registry(), store.registry()
    fields = {
        "weight": 7,
        "meta": {"zone": "a", "regfast": "x"},
        "healthy": False,
        "output": "why",
        "failure": "timeout",
        "placement": "v2",
        "hash_key": "h",
        "close_grace": 3,
        "instance": 5,
    }
    for name, own in ("plain", {"meta": {}}), ("full", fields):
        assert put(a, name, **own) == 200
        before = store.pair(name)
        assert put(b, name, **own) == put(a, name, **own) == 200
        assert store.pair(name) == before and store.ttl(before["lease"]) == 600
    assert "\nregfast_leases_held 2\n" in b.metrics()
    value = json.loads(store.etcd.get(store.key("full"))[store.key("full")])
    assert (value["Op"], value["Addr"], value["Metadata"]["zone"]) == (0, NOBODY, "a")


def test_only_a_failover_stores_the_sequence_and_the_fencing_token_stays(store):
    a, b = store.registry(), store.registry()
    assert put(a, "it", instance=1, sequence=1) == 200
    before = store.pair("it"), store.pair("it", "sequences")
    token = until(lambda: a.get("/v1/groups/web").get("fencing_token"))
    assert [put(a, "it", instance=1, sequence=number) for number in (2, 3, 2)] == [200, 200, 409]
    assert (store.pair("it"), store.pair("it", "sequences")) == before
    assert put(b, "it", instance=1, sequence=5) == 200
    assert put(a, "it", instance=1, sequence=4, weight=0) == 409
    assert store.pair("it") == before[0] and a.get("/v1/groups/web")["fencing_token"] == token


@pytest.mark.both_etcds
def test_a_put_at_a_registry_that_lags_is_not_taken_for_a_renewal(cluster):
    etcd = cluster.etcd()
    gate = Gate(cluster, etcd.nodes[0], Gate.WATCH)
    gate.release()
    prompt, lagging = current(cluster, etcd.urls), current(cluster, gate.url)
    assert {put(lagging, "it", instance=1, weight=1) for _ in range(5)} == {200}
    gate.is_frozen = True
    assert put(prompt, "it", instance=1, weight=2) == 200
    until(lambda: put(lagging, "it", instance=1, weight=1) == 200)
    assert '"weight":1' in etcd.get(key("it"))[key("it")]


@pytest.mark.both_etcds
@pytest.mark.parametrize("operations_max", [128, 10])
def test_writes_that_share_a_transaction_fail_separately(cluster, operations_max):
    """The registry's watch lags, so it plans to create keys that services have put."""
    etcd = cluster.etcd(1, "--max-txn-ops", operations_max)
    gate = Gate(cluster, etcd.nodes[0], Gate.WATCH)
    gate.release()
    registry = current(cluster, gate.url)
    names = [f"m{number}" for number in range(24)]
    taken = {key(name): json.dumps(endpoint()) for name in names[::5]}
    gate.is_frozen = True
    etcd.put_all(taken)
    with concurrent.futures.ThreadPoolExecutor(len(names)) as pool:

        def settle(name):
            return until(lambda: (status := put(registry, name, instance=1)) != 503 and status)

        statuses = pool.map(settle, names)
        until(lambda: len(etcd.get("regfast/members/")) > len(taken))
        gate.disconnect_and_hold_again()
        gate.is_frozen = False
        gate.release()
        assert list(statuses) == [409 if key(name) in taken else 200 for name in names]
    assert taken.items() <= etcd.get("regfast/members/").items()
    await_token(registry, *names)


def test_a_write_whose_reply_is_lost_keeps_its_lease(cluster):
    etcd = cluster.etcd()
    gate = Gate(cluster, etcd.nodes[0], Gate.WATCH)
    gate.release()
    registry = current(cluster, gate.url)
    gate.breaks = rb"regfast/members/web/it"
    until(lambda: put(registry, "it", instance=1) == 200)
    assert put(registry, "other") == 200
    await_token(registry, "it", "other")


def test_a_key_that_a_service_has_put_is_never_harmed(store):
    registry, etcd = store.registry(), store.etcd
    lease = etcd.call("lease/grant", {"TTL": 600})["ID"]
    assert put(registry, "copied", instance=3) == put(registry, "overwritten", instance=3) == 200
    ours = etcd.get(store.key("copied"))[store.key("copied")]
    values = {
        "leased": (endpoint(), lease),
        "lasting": (endpoint(), 0),
        "malformed": ("{", lease),
        "copied": (ours, lease),
        "overwritten": (endpoint(81), lease),
    }
    for name, (value, its_lease) in values.items():
        etcd.put(store.key(name), value, its_lease)
    before = etcd.get(store.key(""))
    for name in values:
        for fields in {}, {"instance": 3}, {"instance": 4}:
            status, reply = write(registry, "PUT", f"web/members/{name}", {"addr": NOBODY, **fields})
            assert (status, reply["code"]) == (409, "already_exists") and "registers itself in etcd" in reply["message"]
        assert delete(registry, name) == delete(registry, f"{name}?instance=3") == 200
    assert etcd.get(store.key("")) == before and store.ttl(lease) == 600


def test_leases_without_keys_are_revoked(store):
    registry = store.registry()
    leases = []
    for ttl in 600, 700, 800:
        assert put(registry, "it", ttl=ttl) == 200
        leases.append(store.pair("it")["lease"])
        assert store.ttl(leases[-1]) == ttl
    assert delete(registry, "it") == 200
    until(lambda: not any(map(store.ttl, leases)), "all three are revoked")
    assert store.ttl(store.pair("it", "ended")["lease"]) == 2 * 800 + 60


@pytest.mark.realtime
def test_a_lease_that_etcd_has_lost_is_registered_again(store):
    registry = store.registry()
    register(registry.cluster, [registry], "held", "3s")
    assert put(registry, "plain", instance=1) == 200
    instance = registry.members("web")["held"]["instance"]
    lost = {name: store.pair(name)["lease"] for name in ("held", "plain")}
    for lease in lost.values():
        store.etcd.call("lease/revoke", {"ID": lease})
    assert put(registry, "plain", instance=1) == 200
    until(
        lambda: all((store.pair(name) or {"lease": lease})["lease"] != lease for name, lease in lost.items()),
        "both are back",
    )
    registry.await_alive("held", "plain", group="web")
    assert registry.members("web")["held"]["instance"] == instance


def test_a_standby_takes_over_after_an_expiry_and_a_third_instance_waits(store):
    registry = store.registry()
    assert put(registry, "it", instance=3, addr="10.0.0.3:80") == 200
    assert (
        put(registry, "it", instance=1, addr="10.0.0.1:80")
        == put(registry, "it", instance=2, addr="10.0.0.2:80")
        == 409
    )
    status, reply = write(registry, "PUT", "web/members/it", {"addr": "10.0.0.1:80", "instance": 1})
    assert (status, reply["code"]) == (409, "aborted")
    assert put(registry, "it", instance=3, addr="10.0.0.3:80", ttl=1) == 200
    until(
        lambda: registry.members("web")["it"]["addr"] == "10.0.0.2:80" and registry.alive("web"),
        "the standby is listed",
    )
    assert put(registry, "it", instance=1, addr="10.0.0.1:80") == 409
    assert delete(registry, "it?instance=2") == 200
    assert {"state": "alive", "addr": "10.0.0.1:80"}.items() <= registry.members("web")["it"].items()
    assert delete(registry, "it?instance=1") == 200
    assert put(registry, "it", instance=2) == put(registry, "it", instance=1) == 410


@pytest.mark.threads
def test_concurrent_writes_at_two_registries(store):
    registries = [store.registry(), store.registry()]
    names = [f"m{number}" for number in range(8)]
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        # At one address, the standby would depend on the order: a successor drops the instances that wrote before it.
        statuses = pool.map(
            lambda number: put(registries[number % 2], "it", "db", instance=number, addr=f"127.0.0.{number}:1"),
            range(1, 9),
        )
        assert set(statuses) <= {200, 409}
        assert set(pool.map(lambda name: put(registries[0], name), names)) == {200}
        await_agreement(registries, *names)
        drains = pool.map(
            lambda number: write(registries[number % 2], "PUT", f"web/members/m{number}/drain")[0], range(8)
        )
        assert sorted(drains) == [200] * 7 + [409]
    for registry in registries:
        until(
            lambda registry=registry: len(registry.alive("web")) == 1 and registry.members("db")["it"]["instance"] == 8
        )
    assert '"instance":7' in store.etcd.get(store.key("it", "standbys", "db"))[store.key("it", "standbys", "db")]


def test_the_close_grace_outlasts_the_registry_and_a_renewal_ends_it(store):
    a, b = store.registry(), store.registry()
    connections = [a.hold("web", "crashed", close_grace=2), a.hold("web", "back", close_grace=300, instance=1)]
    lease = store.pair("crashed")["lease"]
    for connection in connections:
        connection.close()
    until(lambda: store.ids("ended") == {"crashed", "back"}, "both addresses have refused")
    a.kill()
    assert store.ttl(store.pair("back")["lease"]) == 300 and (store.pair("crashed") or {}).get("lease") != lease
    assert put(b, "back", instance=1, sequence=2) == 200
    assert store.ttl(store.pair("back")["lease"]) == 600
    b.await_state("web", "crashed", "failed")
    store.etcd.call("lease/revoke", {"ID": store.pair("back")["lease"]})
    b.await_state("web", "back", "failed")
    assert [b.members("web")[name]["reason"] for name in ("crashed", "back")] == ["crashed", "expired"]


@pytest.mark.realtime
def test_crashes_wait_for_a_slow_etcd_longer_than_a_request_would(cluster):
    gate = Gate(cluster, cluster.etcd().nodes[0], Gate.WATCH)
    gate.release()
    registry = current(cluster, gate.url)
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        connections = list(
            pool.map(lambda number: registry.hold("web", f"m{number}", close_grace=number % 2), range(120))
        )
    gate.latency_s = 0.3  # 24 leases are requested at a time, so the last ones wait for much longer than 4 s
    for connection in connections:
        connection.close()
    until(lambda: not registry.alive("web"), "all have crashed")


# ---- drain marks ----


@pytest.mark.data_dirs
def test_a_mark_is_kept_where_its_group_is(store):
    registry = store.registry()
    store.etcd.put_all({store.key(name): endpoint() for name in "ab"})
    token = await_token(registry, "a", "b")
    for name in "g", "h":
        registry.service("gossips", name, NOBODY)
    registry.regfast("drain", "web", "a")
    registry.regfast("drain", "gossips", "g")
    assert store.ids("drains") == {"a"} and store.ttl(store.pair("a", "drains")["lease"]) == 7 * 24 * 3600 + 3600
    assert await_token(registry, "a", "b") > token
    for group in "leased", "gossiping":  # neither exists yet
        registry.regfast("drain", group, "early", "-force")
    assert put(registry, "early", "leased") == 200
    registry.service("gossiping", "early", NOBODY)
    assert registry.states("leased") == registry.states("gossiping") == {"early": "draining"}
    for group, name in ("web", "a"), ("gossips", "g"), ("leased", "early"), ("gossiping", "early"):
        registry.regfast("undrain", group, name)
        assert registry.states(group)[name] == "alive"
    until(lambda: not store.ids("drains") and not registry.get("/v1/drains")["drains"], "no mark is left")


def test_only_the_marks_of_running_members_are_prolonged(store):
    """A registry does that when it starts, and then once an hour."""
    first = store.registry()
    assert put(first, "running") == 200
    for name in "absent", "running":
        first.regfast("drain", "web", name, "-force")
    leases = [store.pair(name, "drains")["lease"] for name in ("absent", "running")]

    def ages():
        return [store.ttl(lease) - int(store.etcd.call("lease/timetolive", {"ID": lease})["TTL"]) for lease in leases]

    until(lambda: ages()[1] >= 3, "the marks have aged")
    store.registry()
    until(lambda: (both := ages())[0] - both[1] >= 2, "one is prolonged")


# ---- checks ----


def health(registry):
    return {member["health"] for member in registry.members("web").values()}


@pytest.mark.threads
@pytest.mark.realtime
@pytest.mark.both_etcds
def test_the_majority_decides_on_health_and_checks_outlive_a_registry(cluster):
    etcd, server = cluster.etcd(hosts=True), cluster.host()
    listener = cluster.enter(server.socket())
    listener.bind((server.ip, 80))
    listener.listen(4096)
    registries = [current(cluster, etcd.urls, host=cluster.host()) for _ in range(3)]
    names = [f"m{number}" for number in range(8)]
    for name in names:
        assert (
            put(
                registries[0],
                name,
                addr=f"{server.ip}:80",
                check="tcp",
                check_interval_ms=500,
                check_timeout_ms=10000,
                check_fall=1,
            )
            == 200
        )
    until(lambda: all(health(each) == {"healthy"} for each in registries) and len(etcd.get("regfast/registries/")) == 3)
    token = await_agreement(registries, *names)

    def refuse(*some):
        server.filter(*(f"ip saddr {registry.ip} tcp dport 80 reject with tcp reset" for registry in some))

    refuse(registries[0])
    until(lambda: etcd.get("regfast/votes/"), "one registry votes against its members")
    refuse()
    until(lambda: not etcd.get("regfast/votes/"), "it takes that back")
    assert await_agreement(registries, *names) == token
    registries.pop(0).kill()
    refuse(*registries)
    until(lambda: all(health(each) == {"unhealthy"} for each in registries), "the others check all members")
    assert await_agreement(registries, *names) > token
    refuse()
    until(lambda: all(health(each) == {"healthy"} for each in registries), "all recover")


def test_a_result_follows_its_lease_and_survives_the_registries(cluster, store):
    registry = store.registry()
    silent = cluster.enter(socket.create_server(("127.0.0.1", 0), backlog=4096))
    fields = {"addr": f"127.0.0.1:{silent.getsockname()[1]}", "instance": 1}
    assert put(registry, "other") == put(registry, "it", **fields) == 200
    fields |= {"check": f"http://{fields['addr']}/", "check_timeout_ms": 100, "check_fall": 1}
    assert put(registry, "it", **fields) == 200
    until(
        lambda: registry.members("web")["it"].get("failure") == "timeout", "it fails, and not as one that never passed"
    )
    before = registry.members("web")["it"]
    assert put(registry, "it", **fields, ttl=700) == 200
    registry.kill()
    registry = store.registry()
    assert put(registry, "it", **fields) == 200
    until(lambda: store.ids("registries") == {registry.id}, "only the new registry checks")
    assert registry.members("web")["it"] == before
    assert delete(registry, "it?instance=1") == 200
    assert store.ids("checks") == store.ids("votes") == set()
    until(lambda: not store.ids("registries"), "without checks, a registry keeps no key")


# ---- failures ----


@pytest.mark.realtime
def test_a_killed_registry_moves_no_key(cluster, store):
    a, b = store.registry(), store.registry()
    listener = cluster.enter(socket.create_server(("127.0.0.1", 0)))
    if lease_holder(register(cluster, [a, b], "it", "5s", f"127.0.0.1:{listener.getsockname()[1]}"), [a, b]) is b:
        a, b = b, a
    token = await_token(b, "it")
    a.kill()
    assert put(b, "clock", "db", ttl=6) == 200
    b.await_state("db", "clock", "failed")
    assert await_token(b, "it") == token


@pytest.mark.realtime
@pytest.mark.both_etcds
def test_an_outage_longer_than_the_ttl(cluster):
    """etcd 3.4.23: after a restart, every lease has its full TTL again."""
    etcd = cluster.etcd(fsync=True)
    registry = current(cluster, etcd.urls)
    register(cluster, [registry], "held", "4s")
    assert put(registry, "plain", ttl=4) == 200
    token = await_token(registry, "held", "plain")
    etcd.kill()
    for method, path in ("PUT", "plain"), ("PUT", "new"), ("DELETE", "plain"), ("PUT", "plain/drain"):
        status, reply = write(registry, method, f"web/members/{path}", None if "/" in path else {"addr": NOBODY})
        assert status == 503 and "cannot write to etcd" in reply["message"]
    registry.wait_for("etcd_write_failed")
    until(lambda: is_stale(registry), "the group is stale, which takes longer than the TTL")
    assert registry.alive("web") == {"held", "plain"} and await_token(registry, "held", "plain") == token
    etcd.start()
    registry.await_alive("held", group="web")
    assert [change["reason"] for change in registry.get("/v1/groups/web/history?id=held")["changes"]] == ["registered"]


def renewals_at(node):
    with node.connect().sock as connection:
        connection.sendall(b"GET /metrics HTTP/1.0\r\n\r\n")
        text = connection.makefile().read()
    return float(re.search(r'grpc_server_msg_received_total\{grpc_method="LeaseKeepAlive".*\} (\S+)', text)[1])


@pytest.mark.realtime
@pytest.mark.both_etcds
def test_a_leader_that_is_paused_beyond_the_ttl(cluster):
    """etcd 3.4.23: on waking it sometimes revokes leases that were renewed meanwhile. Renewals at a follower are slow."""
    etcd = cluster.etcd(3)
    leader = etcd.leader()
    registry = current(cluster, ",".join(node.url for node in sorted(etcd.nodes, key=lambda node: node is leader)))
    register(cluster, [registry], "held", "3s")
    until(lambda: renewals_at(etcd.leader()) > 0, "renewals go to the leader")
    with leader.process.paused():
        until(lambda: put(registry, "clock", ttl=3) == 200, "the others take writes")
        registry.await_state("web", "clock", "failed")
    until(lambda: leader.call("kv/range", {"key": "AA=="}), "it has caught up")
    before = renewals_at(etcd.leader())
    until(
        lambda: renewals_at(etcd.leader()) > before and registry.alive("web") == {"held"},
        "the new leader gets the renewals",
    )


@pytest.mark.realtime
@pytest.mark.both_etcds
def test_a_frozen_etcd_gives_503(cluster):
    """libcurl 7.88.1 does not notice that a connection is frozen."""
    etcd = cluster.etcd()
    registry = current(cluster, etcd.urls)
    assert put(registry, "old") == 200
    with etcd.nodes[0].process.paused(), concurrent.futures.ThreadPoolExecutor(40) as pool:
        replies = pool.map(
            lambda name: write(registry, "PUT", f"web/members/{name}", {"addr": NOBODY, "ttl": 600}),
            ["old", *range(39)],
        )
        assert {(status, reply["message"].split(":")[0]) for status, reply in replies} == {
            (503, "cannot write to etcd")
        }
    until(lambda: put(registry, "new") == put(registry, "old") == 200, "writes work again")


@pytest.mark.both_etcds
def test_with_a_full_quota_members_renew_and_leave(cluster):
    """etcd 3.4.23: grants and transactions fail, while renewals and revocations work."""
    etcd = cluster.etcd(1, "--quota-backend-bytes", 1 << 20)
    registry = current(cluster, etcd.urls)
    assert (
        put(registry, "a")
        == put(registry, "b")
        == put(registry, "c")
        == write(registry, "PUT", "web/members/a/drain")[0]
        == 200
    )
    connection = registry.hold("web", "held")
    until(lambda: etcd.ctl("put", "ballast", input="x" * 400_000, code=None).returncode != 0)
    for name, fields in ("new", {}), ("a", {"weight": 0}):
        status, reply = write(registry, "PUT", f"web/members/{name}", {"addr": NOBODY, "ttl": 600, **fields})
        assert status == 503 and "etcdctl alarm disarm" in reply["message"]
    assert put(registry, "a") == delete(registry, "b") == delete(registry, "unknown?instance=1") == 200
    assert write(registry, "DELETE", "web/members/a/drain")[0] == 200
    connection.close()
    registry.await_alive("a", "c", group="web")
    etcd.compact(etcd.delete("ballast"))
    etcd.ctl("defrag")
    etcd.ctl("alarm", "disarm")
    assert put(registry, "new") == 200
    await_token(registry, "a", "c", "new")


@pytest.mark.realtime
@pytest.mark.both_etcds
def test_writes_with_the_least_permissions_and_an_auth_token_that_expires(cluster):
    """etcd 3.4.23: a call with an expired token gets UNAUTHENTICATED."""
    (cluster.dir / "jwt").write_text("x" * 32)
    etcd = cluster.etcd(
        1, "--bcrypt-cost", 4, "--auth-token", f"jwt,sign-method=HS256,priv-key={cluster.dir}/jwt,ttl=2s"
    )
    registry = current(cluster, etcd.urls, *enable_auth(cluster, etcd))
    assert put(registry, "clock", ttl=3) == put(registry, "it") == 200
    registry.await_state("web", "clock", "failed")
    assert put(registry, "it") == put(registry, "it", ttl=700) == put(registry, "other") == 200
    assert write(registry, "PUT", "web/members/it/drain")[0] == delete(registry, "it") == 200
    await_token(registry, "other")


def test_a_cluster_in_which_only_some_registries_have_etcd(cluster, store):
    """The steps of docs/guides/etcd.md#change-the-store."""
    old = cluster.registry(*WRITE)
    new = store.registry(join=old)
    for name in "a", "b":
        until(lambda name=name: put(old, name, instance=1) == 200)
    new.await_alive("a", "b", group="web")
    assert "fencing_token" not in new.get("/v1/match/web/alice")
    for registry in new, old:
        until(lambda registry=registry: put(registry, "x", "both") == put(registry, "y", "both", weight=300) == 200)
    assert len({each.regfast("match", "both", *range(100)).stdout for each in (old, new)}) == 1
    assert put(new, "a", instance=1) == put(new, "c") == 200
    await_token(new, "a", "c")
    old.put("web", "b", NOBODY, instance=1)
    assert (old.alive("web"), new.alive("web")) == ({"a", "b"}, {"a", "c"})
    until(lambda: "'b'" in new.regfast("doctor", code=None).stdout, "doctor names the member that is left out")
    old.stop()
    old = old.again("-etcd", store.etcd.urls, "-etcd-prefix", store.prefix)
    until(lambda: put(old, "b", instance=1) == 200)
    await_agreement([old, new], "a", "b", "c")
