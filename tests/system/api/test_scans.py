# SPDX-License-Identifier: MIT
"""The placement v2: lookups need no table, and a table changes no answer."""

import json
import struct
import threading
from contextlib import closing

import pytest
from harness import lists, raw, until
from harness.lists import binary, name, put, write_all
from rings import lease, owners, start, used

WAITS = 'reply_cache_total{reply="ring",result="miss"}'
KEYS = [f"{i:04}" for i in range(1024)]


def match_many(keys):
    return binary(
        lists.MATCH_MANY, name(b"web") + struct.pack("<H", len(keys)) + b"".join(b"\4\0" + key.encode() for key in keys)
    )


def ids_of(frame):
    status, payload = frame
    assert status == 0, payload
    names, at = [], 10
    while at < len(payload):
        names.append(payload[at + 1 : at + 1 + payload[at]].decode())
        at += 1 + payload[at]
    return names[::2]


def connect(cluster, registry):
    client = cluster.enter(closing(raw.Connection(registry.port)))
    client.send(lists.PREFACE)
    return client


@pytest.mark.threads
def test_a_busy_group_gets_a_table_if_it_fits_and_the_answers_stay(cluster):
    roomy, tight = registries = [
        start(cluster, *options, placement="v2") for options in ((), ("-max-ring-memory", "1MiB"))
    ]
    for registry in registries:  # so many light members make the scans expensive, and the table cheap
        write_all(registry, [put("web", f"m{i}", weight=3000 if i < 30 else 1) for i in range(400)])
    expected = owners(roomy, "web")
    assert used(roomy) == 0
    clients = [connect(cluster, registry) for registry in registries]

    def load():
        for client in clients:
            client.send(match_many(KEYS) * 16)
        assert len({lists.read_frame(client)[1][8:] for client in clients for _ in range(16)}) == 1
        return used(roomy) > 0

    until(load, "the busy group has a table")
    assert used(tight) == 0 and owners(roomy, "web") == owners(tight, "web") == expected
    foretold = owners(tight, "web", "?without=m0")
    for registry in registries:
        lists.delete_all(registry, "web", ["m0"])
        assert owners(registry, "web") == foretold != expected
        assert registry.metric(WAITS) == 0
    shares = [
        [member["share"] for member in registry.get("/v1/groups/web?shares=true")["members"]] for registry in registries
    ]
    assert shares[0] == shares[1] and sum(shares[0]) == pytest.approx(1, abs=1e-3) and used(tight) == 0


@pytest.mark.both_engines
@pytest.mark.full_if_sanitized
def test_the_largest_group_answers_batches_while_it_changes_and_refuses_more_layers(cluster):
    registry = start(cluster, "-max-ring-memory", "1MiB", placement="v2")
    write_all(registry, [put("web", f"m{i:04}", weight=65535) for i in range(1515)])
    refusal = lease(registry, "web", "more", weight=10001)
    assert refusal.status == 429 and b"100001 layers, allowed 100000; use smaller weights" in refusal.body
    client = connect(cluster, registry)
    client.send(b"".join(match_many([key]) for key in KEYS))
    expected = [ids_of(lists.read_frame(client))[0] for _ in KEYS]
    is_over = threading.Event()

    def change():  # this member is too light to own any of the keys
        while not is_over.is_set():
            for weight in 1, 2:
                lease(registry, "web", "light", weight=weight)

    writer = threading.Thread(target=change)
    writer.start()
    try:
        client.send(match_many(KEYS) + match_many(KEYS[::-1]))
        assert [ids_of(lists.read_frame(client)) for _ in range(2)] == [expected, expected[::-1]]
        reply = json.loads(registry.request("POST", "/v1/match/web?next_owner=true", json.dumps({"keys": KEYS})).body)
        assert [owner["id"] for owner in reply["owners"]] == expected and reply["next_owners"] == reply["owners"]
        grpc = cluster.enter(closing(raw.Http2(registry.port).settle()))
        grpc.send(raw.headers(raw.grpc_block(b"/regfast.v1.Registry/MatchMany"), 1, 0))
        grpc.upload(1, raw.message(b"\x0a\x03web" + b"".join(b"\x12\x04" + key.encode() for key in KEYS)))
        assert grpc.next() == "grpc 0"
    finally:
        is_over.set()
        writer.join()
    assert registry.metric(WAITS) == 0 and used(registry) == 0


def test_pipelined_lookups_in_many_groups_equal_single_ones(cluster):
    registry = start(cluster, placement="v2")
    write_all(
        registry,
        [
            put(f"g{i % 300}", f"m{i}", weight=1000 if i % 300 % 7 else 1, placement="v2" if i % 30 else "crc32")
            for i in range(900)
        ],
    )
    client = connect(cluster, registry)
    # Some groups are unknown, and some follow themselves.
    requests = [
        binary(lists.MATCH if i % 50 else lists.PING, name(b"g%d" % (i * 3 // 4 % 310)) + b"%d" % i)
        for i in range(1000)
    ]
    client.send(b"".join(requests))
    for request, reply in zip(requests, [lists.read_frame(client) for _ in requests]):
        client.send(request)
        assert lists.read_frame(client) == reply
