# SPDX-License-Identifier: MIT
"""Lists that are too large for a worker to encode, and workers that have too much to do."""

import json
import re
import struct
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import lists, raw, until
from harness.lists import binary, name, put, write_all
from harness.raw import block, headers, request, streams

pytestmark = [pytest.mark.threads, pytest.mark.both_engines]

COUNT = 300
PAD = {"pad": "x" * 1000}
BIG = b"/v1/groups/big"


@pytest.fixture
def registry(cluster):
    registry = cluster.registry(
        "-allow-leases", "-workers", "1", "-max-buffer-memory", "16MiB", "-stall-timeout", "300s"
    )
    write_all(registry, [put("web", "web-1")] + [put("big", f"m{i}", meta=PAD) for i in range(COUNT)])
    until(lambda: len(registry.get("/v1/groups/big")["members"]) == COUNT, "all are listed")
    return registry


@pytest.fixture
def connect(registry):
    clients = []

    def connect(kind=raw.Http1, *arguments):
        clients.append(kind(registry.port, *arguments))
        return clients[-1]

    yield connect
    for client in clients:
        client.close()


def encoded(registry):
    return registry.info()["bodies_encoded"]


def number(version):
    return int(version.strip('"').split("-")[1])


def test_clients_that_do_not_read_hold_limited_memory(registry, connect):
    write_all(registry, [put("big", f"m{i}", meta={"pad": "y" * 4000}) for i in range(COUNT)])
    stalled = []
    while len(stalled) < 20:  # each holds its own version of 1.2 MB
        write_all(registry, [put("big", f"new{len(stalled)}")])
        stalled.append(connect(raw.Http1, 4096))
        stalled[-1].send(request(target=BIG))
        if stalled[-1].next(has_body=False) != "200":
            break
    assert 4 < len(stalled) < 10
    assert "raise -max-buffer-memory" in registry.get(BIG.decode())["message"]
    assert registry.get("/v1/match/web/alice")["id"] == "web-1"
    write_all(registry, [put(f"group-{i}", "only") for i in range(1000)])  # their metrics are larger than any gap
    assert registry.request("GET", "/metrics").status == 200
    for client in stalled:
        client.close()
    until(lambda: len(registry.members("big")) == COUNT + len(stalled), "the memory is free again")


def test_clients_may_leave_while_they_wait(registry, connect):
    for i in range(20):
        write_all(registry, [put("big", f"new{i}")])
        client = connect()
        client.send(request(target=BIG))
        client.close()
    assert len(registry.members("big")) == COUNT + 20


def test_a_list_is_encoded_once_for_each_version_and_format(registry, connect):
    before = encoded(registry)
    etag = registry.request("HEAD", "/v1/groups/big").headers["ETag"]
    assert encoded(registry) == before  # the fixture has read this version
    write_all(registry, [put("big", "new")])
    write_all(registry, [put("other", "new")])
    targets = [BIG, b"/members?group=big", b"/v1/sd/prometheus?group=big"]
    clients = [(target, connect()) for target in targets * 10]
    for target, client in clients:
        client.send(request(target=target))
    assert {client.next() for _, client in clients} == {"200"}
    assert len({client.body for _, client in clients}) == len(targets)
    assert len(json.loads(clients[0][1].body)["members"]) == COUNT + 1 and clients[0][1].fields["etag"] != etag
    grpc = connect(raw.Http2).settle()
    for stream in streams(10):
        grpc.send(headers(raw.grpc_block(b"/regfast.v1.Registry/Members"), stream, 0))
        grpc.upload(stream, raw.message(b"\x0a\x03big"))
    assert {grpc.next() for _ in range(10)} == {"grpc 0"} and grpc.body == raw.message(bytes(grpc.body[5:]))
    assert encoded(registry) == before + len(targets) + 1


def test_a_304_encodes_nothing(registry):
    write_all(registry, [put("big", "new")])
    etag = registry.request("GET", "/v1/groups/big/members/new").headers["ETag"]
    before = encoded(registry)
    assert registry.request("GET", "/v1/groups/big?shares=true", headers={"If-None-Match": etag}).status == 304
    assert encoded(registry) == before


def test_a_deep_pipeline_waits_for_a_list(registry, connect):
    write_all(registry, [put("big", "new")])
    client = connect()
    with ThreadPoolExecutor() as threads:
        threads.submit(client.send, request(target=BIG) + request() * 3000)
        assert [client.next() for _ in range(3001)] == ["200"] * 3001


def test_long_polls_share_the_changes_alone(registry, connect):
    first = registry.get("/v1/groups/big?delta=true")
    assert first["snapshot"] and len(first["members"]) == COUNT
    assert registry.get("/v1/groups/big?delta=yes")["code"] == "invalid_argument"
    assert registry.get("/v1/groups/big?delta=true&since=1-1")["snapshot"]  # of another registry
    target = f"/v1/groups/big?delta=true&since={first['version']}"
    assert registry.get(target + "&wait=1ms")["members"] == []
    clients = [connect() for _ in range(20)]
    for client in clients:
        client.send(request(target=target.encode() + b"&wait=1m"))
    until(lambda: registry.info()["watches_open"] == len(clients), "all wait")
    before = encoded(registry)
    write_all(registry, [put("big", "new")])
    for client in clients:
        assert client.next() == "200"
        change = json.loads(client.body)
        assert (change["snapshot"], [member["id"] for member in change["members"]]) == (False, ["new"])
    assert encoded(registry) == before + 1


def test_lists_and_streams_keep_up_with_constant_change(registry, connect):
    stream, writer, is_over = connect(), connect(), threading.Event()

    def change():
        for i in range(10**9):
            writer.send(put("big", f"m{i % COUNT}", meta={**PAD, "turn": str(i)}))
            assert writer.next() == "200"
            if is_over.is_set():
                return

    with ThreadPoolExecutor() as threads:
        changing = threads.submit(change)
        try:
            stream.send(request(b"Accept: text/event-stream", target=BIG))
            for _ in range(20):
                seen = registry.request("GET", "/v1/groups/big/members/m0").headers["ETag"]
                reply = registry.request("GET", "/v1/groups/big")
                assert number(seen) <= number(reply.headers["ETag"]) == number(json.loads(reply.body)["version"])
        finally:
            is_over.set()
        changing.result()
    write_all(registry, [put("big", "last")])
    assert stream.next() == "200"
    members, chunks = {}, b""
    while "last" not in members:
        chunks += stream.file.read(int(stream.file.readline(), 16) + 2)[:-2]
        *events, chunks = chunks.split(b"\n\n")
        for event in [json.loads(event.split(b"data: ")[1]) for event in events if event != b":"]:
            members.update({member["id"]: member for member in event["members"]})
    assert members == registry.members("big")


def test_expensive_requests_of_many_connections_all_get_their_turns(registry, connect):
    registry.get("/v1/match/big/alice")
    before = registry.info()["batches"]
    pages = [connect(raw.Connection) for _ in range(10)]
    http1 = [connect() for _ in range(10)]
    http2 = [connect(raw.Http2) for _ in range(10)]
    owners = b"/v1/owners/big/alice?n=1024"
    for client in pages:
        client.send(
            lists.PREFACE
            + (binary(lists.MEMBERS, name(b"big") + name(b"")) + binary(lists.MATCH, name(b"web") + b"alice")) * 20
        )
    for client in http1:
        client.send((request(target=BIG) + request(target=owners) + request()) * 5)
    for client in http2:
        client.send(
            b"".join(headers(block(target), i) for target, i in zip([BIG, owners, raw.LOOKUP] * 5, streams(15)))
        )
    assert {lists.read_frame(client)[0] for client in pages for _ in range(40)} == {0}
    assert {client.next() for client in http1 + http2 for _ in range(15)} == {"200"}
    assert registry.info()["batches"] - before >= 100


def test_lists_and_metrics_build_a_ring_only_on_request(registry, connect):
    def shares(group, query=""):
        return [member.get("share") for member in registry.get(f"/v1/groups/{group}{query}")["members"]]

    def exported(query=""):
        text = registry.request("GET", "/metrics" + query).body.decode()
        return set(re.findall(r'largest_share_ratio{group="(\w+)"}', text))

    def grpc_has_share(request_fields):
        client = connect(raw.Http2).settle()
        client.send(headers(raw.grpc_block(b"/regfast.v1.Registry/Members"), flags=0))
        client.upload(1, raw.message(b"\x0a\x03web" + request_fields))
        assert client.next() == "grpc 0"
        return b"\x29" + struct.pack("<d", 1) in client.body

    write_all(registry, [put("other", "a")])
    for _ in range(2):
        assert (shares("big"), shares("web"), exported()) == ([None] * COUNT, [None], set())
        assert "share" not in registry.get("/v1/groups/web/members/web-1") and not grpc_has_share(b"")
    assert sum(shares("big", "?shares=true")) == pytest.approx(1, abs=1e-3)
    assert None not in shares("big") and exported() == {"big"}
    assert grpc_has_share(b"\x10\x01") and shares("web") == [1]
    assert exported("?shares=true") == {"big", "web", "other"}


def test_shares_wait_for_the_ring_of_a_change(registry):
    """This ring is rebuilt in the background, while lookups use the previous one."""
    write_all(registry, [put("big", f"heavy{i}", weight=65535) for i in range(5)])
    for i in range(3):
        assert "id" in registry.get("/v1/match/big/alice")
        write_all(registry, [put("big", f"new{i}", weight=65535)])
        members = registry.get("/v1/groups/big?shares=true")["members"]
        assert {member["id"]: member["share"] for member in members}[f"new{i}"] > 0.1
        assert registry.get(f"/v1/groups/big/members/new{i}?shares=true")["share"] > 0.1
