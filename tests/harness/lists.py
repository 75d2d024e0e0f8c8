# SPDX-License-Identifier: MIT
"""Large groups of leased members, and requests of the binary protocol."""

import json
import struct
from contextlib import closing

from . import raw
from .process import until

PREFACE = b"\xabRFB\x01\0\0\0"
MATCH, MATCH_MANY, OWNERS, MEMBERS, GROUPS, INFO, PING, WATCH, REGISTER = range(1, 10)


def binary(operation, payload=b""):
    return struct.pack("<IBBHI", len(payload), operation, 0, 0, 1) + payload


def name(text):
    return bytes([len(text)]) + text


def read_frame(client):
    """The status and payload of the next binary reply."""
    size, _, status = struct.unpack("<IBB6x", client.file.read(12))
    return status, client.file.read(size)


def put(group, member, **fields):
    body = json.dumps({"addr": "10.0.0.1:80", "ttl": 3600, "instance": 1, "weight": 10, **fields}).encode()
    return (
        raw.request(
            b"Content-Length: %d" % len(body), method=b"PUT", target=f"/v1/groups/{group}/members/{member}".encode()
        ).replace(b"Host: a", b"Host: localhost")
        + body
    )


def delete_all(registry, group, members):
    """Deregisters members of put(), in this order."""
    with closing(raw.Http1(registry.port)) as client:
        for member in members:
            client.send(
                raw.request(
                    method=b"DELETE", target=f"/v1/groups/{group}/members/{member}?instance=1".encode()
                ).replace(b"Host: a", b"Host: localhost")
            )
            assert client.next() == "200", client.body


def fleet(registry):
    """Registers 1000 members in web, of which 7 are unhealthy, and 49 other groups. Returns the ids of those 7."""
    faults = {
        17: "connection refused",
        204: "HTTP status 503",
        333: "no answer within 2.5 s",
        512: "HTTP status 503",
        640: "connection refused",
        871: "HTTP status 500",
        998: "no answer within 2.5 s",
    }
    others = [f"shard-{i}" for i in range(1, 47)] + ["auth", "cache", "db"]
    write_all(
        registry,
        [
            put(group, f"{group}-{i}", addr=f"10.1.{number}.{i}:80")
            for number, group in enumerate(others)
            for i in (1, 2)
        ],
    )
    for numbers in [i for i in range(1, 1001) if i not in faults], faults:
        write_all(
            registry,
            [
                put(
                    "web",
                    f"web-{i}",
                    addr=f"10.0.{i // 250}.{i % 250 + 1}:8080",
                    meta={"zone": f"eu-{i % 3}", "rack": str(i % 20)},
                    **({"healthy": False, "output": faults[i]} if i in faults else {}),
                )
                for i in numbers
            ],
        )
    return [f"web-{i}" for i in faults]


def write_all(registry, writes):
    """Sends the requests over many connections, and waits until the lists show them."""
    clients = [raw.Http1(registry.port) for _ in range(min(len(writes), 128))]
    for start in range(0, len(writes), len(clients)):
        for client in [
            client for client, write in zip(clients, writes[start : start + len(clients)]) if client.send(write)
        ]:
            assert client.next() == "200", client.body
    for client in clients:
        client.close()
    until(lambda: registry.request("GET", writes[-1].split()[1].decode()).status == 200, "the last member is listed")
