# SPDX-License-Identifier: MIT
"""The steps that the scenarios share, and the frames of the binary protocol."""

import struct
from urllib.parse import quote

import pytest
from harness import until

OPTIONS = "-allow-leases", "-workers", "1"
SAMPLE = [bytes([number]) for number in range(100)]  # the keys that drivers report in moves and transfers
KEY = b"alice"
CLOSED, OTHER_CLOSED = "127.0.0.1:1", "127.0.0.1:2"  # addresses that refuse connections
NO_HANDOVER = NO_SLOW_START = 0
COUNTER_LIBRARIES = [
    pytest.param("c", marks=pytest.mark.threads),
    pytest.param("python", marks=[pytest.mark.unsanitized, pytest.mark.extended]),
    pytest.param("go", marks=pytest.mark.unsanitized),
    pytest.param("java", marks=pytest.mark.unsanitized),
]

HEADER = struct.Struct("<IBBxxI")  # the size of the payload, the operation, the status and the request id
WATCH, REGISTER, REGISTRIES = 8, 9, 13
OK, MALFORMED, STALE, ALONE = 0, 2, 7, 8
HOLD, HOLD_UNCONFIRMED = 1, 8


def connected(cluster, count):
    registries = cluster.registries(count, *OPTIONS)
    until(
        lambda: all(registry.info()["registries_connected"] == count for registry in registries),
        "all have their streams",
    )
    return registries


def put(registry, name, group="web", addr="h:80", **fields):
    """Also accepts an unconfirmed write, because some scenarios have a registry without a majority."""
    reply = registry.try_put(group, name, addr, **fields)
    assert reply.status in (200, 202), reply.body
    until(lambda: name in registry.members(group), f"{name} is listed")


def await_member(registry, name, **fields):
    until(lambda: fields.items() <= registry.members("web").get(name, {}).items(), f"{name} has {fields}")


def await_mark(registry, mark):
    until(
        lambda: registry.request("GET", "/v1/groups/web").getheader("regfast-stale") == mark,
        f"the group is marked {mark}",
    )


def owners(registry, key, count):
    return [owner["id"] for owner in registry.get(f"/v1/owners/web/{quote(key, safe='')}?n={count}")["owners"]]


def keys_of(registry, name):
    return {key.hex() for key in SAMPLE if owners(registry, key, 1) == [name]}


def watching(driver):
    driver.do("watch")
    return driver


def joined(driver, name="a", addr=CLOSED, ttl=30, handover=NO_HANDOVER, slow_start=NO_SLOW_START):
    driver.do("register", name, addr, ttl, handover, slow_start)
    driver.reaches("joined", "state")
    return driver


def tracking(driver):
    """The driver has a current copy, and has collected the first moves of the member "a"."""
    watching(driver).reaches("current", "status")
    driver.do("track", "a")
    assert "+" in driver.ask("moves")
    return driver


def frames(stream):
    while len(header := stream.read(HEADER.size)) == HEADER.size:
        size, op, status, request_id = HEADER.unpack(header)
        yield op, status, request_id, stream.read(size)


def frame(op, status, request_id, payload):
    return HEADER.pack(len(payload), op, status, request_id) + payload
