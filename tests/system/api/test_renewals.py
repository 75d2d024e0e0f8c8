# SPDX-License-Identifier: MIT
"""Connections that renew leases: what a worker answers by itself, and when a silent one is closed."""

import json
import re
import socket
import time

import pytest
from harness import lists, raw, until
from protocols import Client

OPTIONS = ["-workers", "1"]


class Member:
    """Holds a lease on one HTTP/1.1 connection."""

    def __init__(self, registry, name, **fields):
        self.registry, self.name, self.sequence = registry, name, 0
        self.fields = {"addr": "127.0.0.1:1", "ttl": 600, "instance": 1, "hold": True} | fields
        self.connection = raw.Http1(registry.connect())
        registry.cluster.defer(self.connection.close)

    def request(self, **fields):
        self.sequence += 1
        body = json.dumps(self.fields | {"sequence": self.sequence} | fields).encode()
        token = [b"Authorization: Bearer " + self.registry.secure.token("web").encode()] if self.registry.secure else []
        head = raw.request(
            b"Content-Length: %d" % len(body),
            *token,
            method=b"PUT",
            target=b"/v1/groups/web/members/" + self.name.encode(),
        )
        return head.replace(b"Host: a", b"Host: localhost") + body

    def put(self, **fields):
        self.connection.send(self.request(**fields))
        return self.connection.next()

    def is_renewed_by_worker(self, **fields):
        before = self.registry.metric('worker_events_total{event="renewal"}')
        return self.put(**fields) == "200" and self.registry.metric('worker_events_total{event="renewal"}') > before

    def delegated(self):
        until(self.is_renewed_by_worker, "the worker answers by itself")
        return self


def write(registry, method, name, **fields):
    return registry.write(
        method, f"/v1/groups/web/members/{name}", {"addr": "127.0.0.1:1", "ttl": 600, "instance": 1} | fields
    ).status


@pytest.fixture
def registry(cluster):
    return cluster.registry("-allow-leases", *OPTIONS)


@pytest.mark.threads
def test_a_worker_answers_only_what_changes_nothing(registry):
    member = Member(registry, "a").delegated()
    assert json.loads(member.connection.body) == {"group": "web", "id": "a", "instance": 1, "ttl": 600}
    assert not member.is_renewed_by_worker(meta={"zone": "b"}) and registry.members("web")["a"]["meta"] == {"zone": "b"}
    member.delegated().sequence += 1
    assert not member.is_renewed_by_worker()
    assert write(registry, "PUT", "a", sequence=member.delegated().sequence - 1) == 409
    assert write(registry, "PUT", "a", sequence=member.delegated().sequence + 5) == 200
    assert member.put() == "409"

    member = Member(registry, "replaced").delegated()
    assert write(registry, "PUT", "replaced", instance=2, addr="127.0.0.1:2") == 200 and member.put() == "409"
    member = Member(registry, "deleted").delegated()
    assert write(registry, "DELETE", "deleted") == 200 and member.put() == "410"

    member = Member(registry, "taken").delegated()
    registry.service("web", "taken", "10.0.0.1:80")
    until(lambda: registry.members("web")["taken"]["source"] == "gossip")
    assert member.put() == "409"

    member = Member(registry, "crashed").delegated()
    member.connection.close()
    until(lambda: registry.members("web")["crashed"]["reason"] == "crashed")
    assert write(registry, "PUT", "crashed", sequence=member.sequence) == 409


@pytest.mark.realtime
def test_renewals_by_the_worker_keep_a_lease(registry):
    member = Member(registry, "a", ttl=2).delegated()
    for _ in range(10):
        time.sleep(0.3)
        assert member.is_renewed_by_worker()
    assert registry.metric('member_exits_total{group="web",reason="expired"}') == 0
    registry.await_state("web", "a", "failed")


def test_a_worker_heeds_the_other_registries(cluster):
    first, second = cluster.registries(2, "-allow-leases", "-cluster-size", "2", *OPTIONS)
    member = Member(first, "deleted").delegated()
    assert write(second, "DELETE", "deleted") == 200 and member.put() == "410"
    member = Member(first, "a").delegated()
    with second.paused():
        until(lambda: member.put() == "202", "the majority is lost")
    member.delegated()


def test_a_worker_heeds_a_revocation(cluster):
    secure = cluster.secure()
    secure.add("web", "register:web")
    registry = cluster.registry(*secure.options, *OPTIONS)
    member = Member(registry, "a").delegated()
    secure.tokens.write_text(re.sub(r"(?m)^web\b.*\n", "", secure.tokens.read_text()))
    registry.reload()
    assert member.put() == "401"
    registry.await_state("web", "a", "failed")


@pytest.mark.both_backends
@pytest.mark.realtime
def test_a_connection_is_closed_once_its_leases_have_gone_their_ttl(cluster, registry):
    listening = cluster.enter(socket.create_server(("127.0.0.1", 0)))
    held = Member(registry, "held", addr=f"127.0.0.1:{listening.getsockname()[1]}")
    unheld, lasting = Member(registry, "unheld", hold=False, ttl=2), Member(registry, "lasting")
    assert held.put() == lasting.put() == "200" and held.connection.fields["keep-alive"] == "timeout=600"
    lasting.name = "brief"
    assert lasting.put(ttl=2) == "200"

    watching = raw.Connection(registry.connect())
    cluster.defer(watching.close)
    watching.send(
        lists.PREFACE
        + lists.binary(lists.WATCH, lists.name(b"other") + bytes(16))
        + lists.binary(lists.REGISTER, b"\3web\1w" + bytes(8) + b"\3h:1" + bytes(11) + b"\2\0" + bytes(17))
    )
    registry.await_state("web", "w", "alive")
    http2 = Client(registry.connect, None).start_http2("PUT", "/v1/groups/web/members/http2", b'{"addr":"h:1","ttl":2}')
    cluster.defer(http2.close)
    begin = time.monotonic()
    assert held.put(ttl=2) == unheld.put() == http2.next() == "200"
    assert held.connection.fields["keep-alive"] == "timeout=2" and "keep-alive" not in http2.fields

    assert held.connection.next() == "closed" and time.monotonic() - begin >= 2
    assert unheld.connection.next() == "closed"
    assert (http2.next(), http2.next()) == ("goaway NO_ERROR", "closed")
    held.connection.send(held.request(ttl=2))  # as if the network had delayed it
    until(lambda: registry.members("web")["held"]["reason"] == "expired")
    assert lasting.connection.look_up() == "200"
    assert registry.metric('connections_closed_total{reason="silent"}') == 3
    listening.setblocking(False)
    with pytest.raises(BlockingIOError):  # it was not taken for a crash
        listening.accept()


@pytest.mark.realtime
def test_a_connection_that_holds_nothing_stays_open_while_it_is_used(registry):
    member = Member(registry, "a", hold=False, ttl=1)
    assert member.put() == "200"
    for _ in range(20):
        time.sleep(0.1)
        assert member.connection.look_up() != "closed"
    assert member.connection.next() == "closed"
