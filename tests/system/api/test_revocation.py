# SPDX-License-Identifier: MIT
"""A reload of the tokens file under watches and held leases; quotas; the log of changes."""

import contextlib
import json
import re
import struct
import time
from concurrent.futures import ThreadPoolExecutor

import protocols
import pytest
from harness.doctor import problems
from harness import until
from protocols import EVENTS, V1, Client, proto

pytestmark = [pytest.mark.threads, pytest.mark.both_backends]

BINARY_UNCONFIRMED = 1
GRPC_CONFIRMED = b"\x28\x01"  # the last field of a LeaseResponse
GRPC_HOLD = b"\x20\1\x28\xd8\4\xa8\1\1\xb0\1\1"  # instance 1, TTL 600, sequence 1, hold
HOLD_BODY = b'{"addr":"10.0.0.9:80","ttl":600,"instance":1,"sequence":1,"hold":true}'


def write(registry, token, method, group, member, body=None):
    return registry.write(method, f"/v1/groups/{group}/members/{member}", body, registry.secure.header(token))


def put(registry, token, group, member, **fields):
    return write(registry, token, "PUT", group, member, {"addr": "10.0.0.1:80", "ttl": 3600} | fields)


def start(cluster, *options, count=1, **tokens):
    secure = cluster.secure()
    for name, grants in tokens.items():
        secure.add(name, *grants.split())
    registries = cluster.registries(count, *secure.options, *options)
    for registry in registries:
        until(lambda: put(registry, "root", "web", "base").status == 200)
    return registries if count > 1 else registries[0]


def edit(path, old, new):
    assert old in path.read_text()
    path.write_text(path.read_text().replace(old, new))


class Streams:
    """A watch and a held lease on each protocol, and a long poll. The members are PREFIX-1 to PREFIX-4."""

    def __init__(self, cluster, registry, client, prefix):
        path = f"/v1/groups/web/members/{prefix}"
        self.members = {f"{prefix}-{number}" for number in range(1, 5)}
        version = registry.get("/v1/groups/registry-group")["version"]

        def own(connection):
            return cluster.enter(contextlib.closing(connection))

        # The next four functions return False for an unconfirmed lease, which the registry does not hold.
        def over_http1(*request):
            connection = own(client.start_http1(*request, EVENTS))
            status = connection.next()
            assert status in ("200", "202")
            return status == "200" and connection

        def over_http2(*request):
            connection = own(client.start_http2(*request, EVENTS))
            connection.read_until(lambda: connection.events or connection.received(1))
            status = connection.next() if connection.events else connection.replies[1][0][":status"]
            assert status in ("200", "202")
            return status == "200" and connection

        def over_grpc(method, message):
            connection = own(client.start_http2(*client.grpc_request(V1 + method, message)))
            connection.read_until(lambda: connection.received(1))
            return (method == "Watch" or connection.received(1).endswith(GRPC_CONFIRMED)) and connection

        def over_binary(op, payload):
            connection = own(client.start_binary())
            outcome = connection.ask(op, payload)
            assert outcome.code == "ok"
            return (op == protocols.WATCH or outcome.data[0] != BINARY_UNCONFIRMED) and connection

        self.poll = own(client.start_http1("GET", f"/v1/groups/registry-group?since={version}&wait=10m"))
        self.http1 = [
            over_http1("GET", "/v1/groups/web", b""),
            until(lambda: over_http1("PUT", path + "-1", HOLD_BODY)),
        ]
        self.http2 = [
            over_http2("GET", "/v1/groups/web", b""),
            until(lambda: over_http2("PUT", path + "-2", HOLD_BODY)),
        ]
        self.grpc = [
            over_grpc("Watch", proto("web")),
            until(lambda: over_grpc("Register", proto("web", prefix + "-3", "10.0.0.9:80") + GRPC_HOLD)),
        ]
        self.binary = [
            over_binary(protocols.WATCH, protocols.binary_watch("web")),
            until(lambda: over_binary(protocols.REGISTER, protocols.binary_put("web", prefix + "-4", is_held=True))),
        ]
        assert self.members <= registry.alive("web")

    def await_end(self, index, code):
        """Of the watches (0) or of the held leases (1). In HTTP and gRPC, a held lease has no open request."""
        if index == 0:
            self.http1[0].file.read()
            self.http2[0].next()
            assert protocols.CODES[self.grpc[0].next()] == code
        connection = self.binary[index]
        while (outcome := connection.next()).code == "ok":
            pass
        assert (connection.op, outcome.code, connection.next().code) == (0, code, "closed")

    def await_news(self, member):
        while member not in self.http1[0].file.readline():
            pass
        for connection in self.http2[0], self.grpc[0]:
            connection.read_until(lambda: member in connection.received(1))
        while member not in (outcome := self.binary[0].next()).data:
            assert outcome.code == "ok"


def streams_of(cluster, registry, name):
    return Streams(cluster, registry, Client(registry.connect, registry.secure.token(name)), name)


@pytest.mark.parametrize("is_replaced", [False, True])
def test_revocation_ends_the_streams_and_leases_of_that_token_only(cluster, is_replaced):
    registry, peer = start(cluster, count=2, leaked="read:web register:web", other="read:web register:web")
    leaked, other = (streams_of(cluster, registry, name) for name in ("leaked", "other"))
    assert put(registry, "leaked", "web", "not-held").status == 200
    old = registry.secure.header("leaked")
    registry.secure.run("revoke", "leaked")
    if is_replaced:
        registry.secure.add("leaked", "read:web", "register:web")
    registry.reload()
    assert leaked.poll.next() == "401"
    leaked.await_end(0, "unauthenticated")
    leaked.await_end(1, "unauthenticated")
    for each in registry, peer:
        each.await_alive("base", *other.members, group="web")
    registry.wait_for(r"leases_revoked count=5 first_token=\S+ first_group='web' ")
    for each in registry, peer:
        each.wait_for("member_expired .* output='its token was revoked'")
    assert registry.request("GET", "/v1/groups/web", headers=old).status == 401
    assert put(registry, "root", "web", "news").status == 200
    other.await_news(b"news")


@pytest.mark.extended
def test_a_narrowed_token_loses_more_leases_than_one_slice_holds(cluster):
    registry = start(cluster, team="register:web register:db members=1000")
    header = registry.secure.header("team")
    registry.put("db", "stays", headers=header)
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda i: registry.put("web", f"m{i}", weight=1, headers=header), range(600)))
    edit(registry.secure.tokens, "register:web ", "")
    registry.reload()
    assert "leases_revoked count=600 " in registry.log()
    registry.await_alive("base", group="web")
    registry.await_alive("stays", group="db")


def revoke(registries, token):
    registries[0].secure.run("revoke", token)
    for registry in registries:
        registry.reload()


@pytest.mark.realtime  # The write must reach etcd before the reload, and must not time out.
@pytest.mark.embedded_only("it pauses an etcd of its own")
def test_revocation_ends_a_lease_that_etcd_is_still_storing(cluster):
    etcd = cluster.etcd()
    registry = start(cluster, "-etcd", etcd.urls, leaked="register:web")
    header = registry.secure.header("leaked")
    registry.secure.run("revoke", "leaked")
    with ThreadPoolExecutor() as pool, etcd.nodes[0].process.paused():
        reply = pool.submit(registry.try_put, "web", "late", headers=header)
        time.sleep(0.5)  # The registry does not show that a write is waiting for etcd.
        registry.reload()
    reply.result()
    registry.wait_for("member_expired .* output='its token was revoked'")
    registry.await_alive("base", group="web")


def test_an_overwritten_member_counts_against_the_writer_and_returns_after_its_revocation(cluster):
    a, b = start(cluster, count=2, own="register:web", other="register:web members=1")
    cluster.start(
        cluster.build.regfast,
        "register",
        "-check",
        "none",
        "-registries",
        a.addr,
        "-group",
        "web",
        "-id",
        "1",
        "-addr",
        "10.0.0.7:80",
        "-ttl",
        "6s",
        "-ca",
        a.secure.ca,
        "-token-file",
        a.secure.token_file("own"),
    )
    assert put(a, "own", "web", "2", instance=1).status == 200
    b.await_state("web", "1", "alive")
    instance = b.members("web")["1"]["instance"]
    assert put(b, "other", "web", "1", instance=instance, sequence=10**9).status == 200
    assert refused(put(b, "other", "web", "2", instance=1), "'other' has reached its quota")
    until(lambda: a.members("web")["1"]["addr"] == "10.0.0.1:80")
    revoke([a, b], "other")
    for registry in a, b:
        until(lambda: (member := registry.members("web")["1"])["in_ring"] and member["addr"] == "10.0.0.7:80")


def test_a_conflict_shows_nothing_of_the_listed_member(cluster):
    registry = start(cluster, other="register:web")
    assert put(registry, "root", "web", "it", addr="10.0.0.7:80", instance=777, sequence=555).status == 200
    for instance in 1, 777:
        reply = put(registry, "other", "web", "it", instance=instance)
        assert reply.status == 409 and not re.search(rb"10\.0\.0\.7|777|555", reply.body)


def test_revocation_undoes_the_deletions_of_that_token_only(cluster):
    a, b = start(cluster, count=2, other="register:web")
    for token, instance in ("other", 1), ("root", 2):
        assert write(a, token, "DELETE", "web", f"it?instance={instance}").status == 200
        until(lambda: put(b, "root", "web", "it", instance=instance).status == 410)
    revoke([a, b], "other")
    for registry in a, b:
        until(lambda: put(registry, "root", "web", "it", instance=1).status == 200)
        assert put(registry, "root", "web", "it", instance=2).status == 410


def test_the_reload_of_a_registry_without_tokens_revokes_nothing(cluster):
    secure = cluster.secure()
    guarded = cluster.registry(*secure.options)
    plain = cluster.registry(
        "-tls-cert",
        secure.registry_dir / "cert.pem",
        "-tls-key",
        secure.registry_dir / "key.pem",
        "-keyring-file",
        secure.keyring,
        join=guarded,
    )
    until(lambda: put(guarded, "root", "web", "it").status == 200)
    plain.await_alive("it", group="web")
    guarded.stop()
    plain.reload()
    assert plain.alive("web") == {"it"}


def test_the_connection_of_a_revoked_token_reports_no_crash(cluster):
    registry = start(cluster, leaked="register:web")
    body = b'{"addr":"127.0.0.1:1","instance":1,"sequence":1000,"hold":true}'
    with contextlib.closing(
        Client(registry.connect, registry.secure.token("leaked")).start_http1("PUT", "/v1/groups/web/members/it", body)
    ) as held:
        assert held.next() == "200"
        registry.secure.run("revoke", "leaked")
        registry.reload()
        until(lambda: put(registry, "root", "web", "it", addr="127.0.0.1:1", instance=1, sequence=1).status == 200)
    registry.hold("web", "later").close()
    registry.await_alive("base", "it", group="web")
    assert put(registry, "root", "web", "it", instance=1, sequence=2).status == 200


def reason_of(registry, member):
    return registry.members("web")[member]["reason"]


@pytest.mark.parametrize("event", ["stop", "kill", "restart", "restart with the new file"])
def test_revocation_ends_the_leases_of_a_registry_that_is_gone(cluster, event):
    gone, *others = start(cluster, count=3, leaked="register:web", other="register:web")
    secure = gone.secure
    assert (
        put(gone, "leaked", "web", "plain").status == put(gone, "leaked", "web", "numbered", instance=7).status == 200
    )
    assert put(gone, "leaked", "web", "moved").status == put(others[0], "other", "web", "moved").status == 200
    assert put(gone, "other", "web", "kept").status == 200
    secure.run("revoke", "leaked")
    gone.kill() if event == "kill" else gone.stop()
    if event == "restart with the new file":
        others = [gone.again("-registries", others[0].gossip)]
        others[0].await_state("web", "kept", "alive")
    elif event == "restart":
        others.append(gone.again("-registries", others[0].gossip))
    for registry in others:
        until(
            lambda: registry.reload() and registry.alive("web") == {"base", "moved", "kept"}, "a reload ends the leases"
        )
        assert reason_of(registry, "plain") == reason_of(registry, "numbered") == "expired"
    for member, fields in ("plain", {}), ("numbered", {"instance": 7}):  # the process has got a new token
        until(lambda: put(others[0], "other", "web", member, **fields).status == 200)
    for registry in others:
        registry.await_alive("base", "moved", "kept", "plain", "numbered", group="web")


@pytest.mark.parametrize("is_reloaded_first", [False, True])
def test_one_reload_ends_the_leases_of_a_registry_that_crashes_at_that_time(cluster, is_reloaded_first):
    gone, *others = start(cluster, count=3, leaked="register:web", other="register:web")
    until(lambda: put(gone, "leaked", "web", "planted").status == put(gone, "other", "web", "kept").status == 200)
    for registry in others:
        registry.await_alive("base", "kept", "planted", group="web")
    gone.secure.run("revoke", "leaked")
    if not is_reloaded_first:
        gone.kill()
    for registry in others:
        registry.reload()
    gone.kill()
    for registry in others:
        registry.await_alive("base", "kept", group="web")


@pytest.mark.embedded_only("with etcd, a restarted registry is current at once")
def test_revocation_ends_leases_at_a_registry_that_is_stale(cluster):
    registry = start(cluster, "-data-dir", cluster.dir / "data", leaked="register:web")
    registry.stop()
    registry = registry.again()
    until(lambda: put(registry, "leaked", "web", "1").status == 200)
    registry.secure.run("revoke", "leaked")
    registry.reload()
    until(lambda: registry.alive("web") == {"base"}, seconds=15)
    assert registry.request("GET", "/v1/groups").body.count(b'"cluster_state":"stale"') > 0


@pytest.mark.parametrize("index, grant", [(0, "read"), (1, "register")])
def test_losing_one_grant_ends_only_what_needs_it(cluster, index, grant):
    registry = start(cluster, app="read:web register:web")
    streams = streams_of(cluster, registry, "app")
    edit(registry.secure.tokens, f"{grant}:web", f"{grant}:other")
    registry.reload()
    streams.await_end(index, "denied")
    registry.await_alive("base", *(streams.members if grant == "read" else ()), group="web")
    if grant == "register":
        assert put(registry, "root", "web", "news").status == 200
        streams.await_news(b"news")


def test_refusing_plaintext_ends_its_streams(cluster):
    config = cluster.dir / "registry.conf"
    config.write_text("plaintext = allow\n")
    registry = start(cluster, "-config", config, anonymous="read:* register:*")
    streams = Streams(cluster, registry, Client(registry.connect_tcp, None), "plain")
    config.write_text("plaintext = refuse\n")
    assert "plaintext=refuse" in registry.reload()
    assert streams.poll.next() == "403"
    streams.await_end(0, "denied")
    streams.await_end(1, "denied")


@pytest.mark.parametrize(
    "text, words", [("", "the file is empty"), ("app read:web\n", "line 1: expected sha256:"), (None, "No such file")]
)
def test_a_bad_tokens_file_changes_nothing(cluster, text, words):
    registry = start(cluster, app="read:web register:web")
    streams = streams_of(cluster, registry, "app")
    registry.secure.tokens.unlink()
    if text is not None:
        registry.secure.tokens.write_text(text)
    assert re.match(f"the tokens are unchanged: (tokens file|-secure-dir .*: tokens:) .*{words}", registry.reload())
    assert put(registry, "app", "web", "news").status == 200
    streams.await_news(b"news")
    failed = cluster.start(*cluster.registry_command(*registry.secure.options))
    assert failed.wait() == 2 and words in failed.log()


def refused(reply, words):
    return reply.status == 429 and words in json.loads(reply.body)["message"]


def test_a_quota_of_members_holds_across_groups_and_registries(cluster):
    a, b = start(cluster, count=2, app="register:* members=2", other="register:* members=2")
    assert put(a, "app", "x", "1", instance=1).status == put(b, "app", "y", "2").status == 200
    for registry in a, b:
        until(lambda: registry.alive("x") and registry.alive("y"), "it lists both")
        assert refused(put(registry, "app", "x", "3"), "'app' has reached its quota of 2 members")
        assert put(registry, "app", "y", "2").status == 200  # a renewal
    assert put(b, "app", "x", "1", instance=2).status == 200  # a deployment
    assert put(a, "other", "x", "3").status == 200
    client = Client(a.connect, a.secure.token("app"))
    assert client.grpc(V1 + "Register", proto("x", "4", "10.0.0.1:80")).code == "grpc 8"
    assert b"quota" in client.binary(protocols.REGISTER, protocols.binary_put("x", "4")).data
    assert write(a, "app", "DELETE", "y", "2").status == 200
    b.await_state("y", "2", "left")
    assert put(b, "app", "x", "4", ttl=1).status == 200
    until(lambda: "4" in a.members("x"))
    until(lambda: put(a, "app", "x", "5").status == 200, "an expired member makes room")
    a.stop()
    a = a.again("-registries", b.gossip)
    a.await_state("x", "5", "alive")
    assert refused(put(a, "app", "x", "6"), "quota of 2 members")


def test_a_refusal_by_a_quota_is_reported(cluster):
    registry = start(cluster, app="register:* members=1")
    assert [put(registry, "app", "web", name).status for name in "abc"] == [200, 429, 429]
    registry.wait_for("quota_exceeded group='web' id='b'")
    assert registry.metric('members_limited_total{action="over_quota"}') == 2
    assert "the token 'app' has reached its quota" in problems(registry)["quota"]


def test_a_quota_of_points_counts_weights_standbys_and_placements(cluster):
    registry = start(cluster, app="register:* points=3000")
    assert refused(
        put(registry, "app", "web", "1", weight=65535), "65535 more points exceed the quota of the token 'app'"
    )
    assert refused(put(registry, "app", "proxied", "1", weight=19, placement="nginx"), "3040 more points")
    assert put(registry, "app", "web", "1", instance=9, weight=1).status == 200
    assert refused(put(registry, "app", "web", "1", instance=9, weight=1, next_weight=3001), "3000 more points")
    assert put(registry, "app", "web", "1", instance=8, weight=2500).status == 409  # it would take over
    assert refused(put(registry, "app", "web", "2"), "which uses 2500 of 3000")
    assert put(registry, "app", "web", "2", weight=500).status == 200
    assert refused(put(registry, "app", "web", "2", weight=501), "raise points=")
    assert registry.members("web")["2"]["weight"] == 500
    edit(registry.secure.tokens, "points=3000", "points=10")
    registry.reload()
    assert (
        put(registry, "app", "web", "2", weight=500).status == put(registry, "app", "web", "2", weight=0).status == 200
    )


@pytest.mark.parametrize("placement", ["ketama", "ring_hash", "haproxy"])
def test_a_placement_that_loses_the_vote_saves_no_points(cluster, placement):
    registry = start(cluster, app="register:* points=5000")
    assert put(registry, "root", "web", "base-2").status == 200
    assert refused(put(registry, "app", "web", "1", weight=65535, placement=placement), "65535 more points")
    for member in "1", "2":
        assert put(registry, "root", "proxied", member, placement="nginx").status == 200
    assert refused(put(registry, "app", "proxied", "3", weight=400, placement="v2"), "64000 more points")


def test_a_new_placement_of_the_group_refuses_no_renewal(cluster):
    registry = start(cluster, app="register:* points=400")
    assert put(registry, "app", "proxied", "1", weight=400).status == 200
    for member in "2", "3":
        assert put(registry, "root", "proxied", member, placement="nginx").status == 200
    assert put(registry, "app", "proxied", "1", weight=400).status == 200
    assert refused(put(registry, "app", "proxied", "1", weight=399), "raise points=")


@pytest.mark.parametrize("trick", ["another token", "another weight"])
def test_a_renewal_does_not_exceed_a_quota(cluster, trick):
    """Another write makes room in the quota, and the client then restores what it had registered."""
    registry = start(cluster, app="register:web points=1000", other="register:web")
    assert put(registry, "app", "web", "1", instance=1).status == 200
    if trick == "another token":
        assert put(registry, "other", "web", "1", instance=1).status == 200
    else:
        assert put(registry, "app", "web", "1", instance=2, weight=0).status == 200
        assert put(registry, "app", "web", "1", instance=1, weight=0, ttl=1).status == 409
    assert put(registry, "app", "web", "2").status == 200
    assert refused(put(registry, "app", "web", "1", instance=1), "raise points=")


@pytest.mark.realtime  # all must leave within a minute, and etcd must store each batch within 4 s
def test_members_that_come_and_go_cannot_fill_the_catalog(cluster):
    registry = start(cluster, app="register:* members=100")
    connection = Client(registry.connect, registry.secure.token("app")).start_binary()
    cluster.defer(connection.close)

    def ask_all(op, payloads):
        connection.send(b"".join(struct.pack("<IBBHI", len(payload), op, 0, 0, 1) + payload for payload in payloads))
        return {connection.next().code for _ in payloads}

    for first in range(0, 1200, 100):
        groups = [f"g{number}" for number in range(first, first + 100)]
        assert ask_all(protocols.REGISTER, [protocols.binary_put(group, "m") for group in groups]) == {"ok"}
        assert ask_all(
            protocols.DEREGISTER, [protocols.name(group) + protocols.name("m") + bytes(9) for group in groups]
        ) == {"ok"}
    assert refused(put(registry, "app", "new", "m"), "1200 members of the token 'app' have left within a minute")
    assert put(registry, "app", "g1199", "m").status == put(registry, "root", "new", "m").status == 200


def test_the_log_names_the_token_of_each_change_and_no_renewal(cluster):
    registry = start(cluster, app="register:web")
    for weight in 5, 5, 6, 6:
        assert put(registry, "app", "web", "1", weight=weight).status == 200
    assert put(registry, "app", "other", "1").status == 403
    assert registry.request("DELETE", "/v1/groups/web/members/1", headers=registry.secure.header("app")).status == 200
    registry.wait_for("lease_deleted")
    assert re.findall(r"(\w+) token=app from=127\.0\.0\.1:\d+ group='web' id='1'", registry.log()) == [
        "lease_written",
        "lease_written",
        "lease_deleted",
    ]
    assert re.search(
        r"request_denied from=127\.0\.0\.1:\d+ token=app text=.*register for the group 'other'", registry.log()
    )
    with contextlib.closing(Client(registry.connect, None).start_binary()) as connection:
        assert connection.ask(protocols.AUTH, registry.secure.token("app").encode() + b"x").code == "unauthenticated"
    assert registry.secure.token("app") not in registry.log()


def test_a_group_name_cannot_add_fields_to_the_log(cluster):
    registry = start(cluster, app="register:web")
    assert put(registry, "app", "x%22%20token=root%20text=%22", "1").status == 403
    assert re.search(r'token=app text="([^"\\]|\\.)*"$', registry.wait_for(r"request_denied.*\n")[0])
