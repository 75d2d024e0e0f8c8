# SPDX-License-Identifier: MIT
"""Large groups of leased members, and requests of the binary protocol."""
import json
import struct

import raw
from harness import until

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
    return raw.request(b"Content-Length: %d" % len(body), method=b"PUT",
                       target=f"/v1/groups/{group}/members/{member}".encode()).replace(b"Host: a", b"Host: localhost") + body


def write_all(registry, writes):
    """Sends the requests over many connections, and waits until the lists show them."""
    clients = [raw.Http1(registry.port) for _ in range(min(len(writes), 128))]
    for start in range(0, len(writes), len(clients)):
        for client in [client for client, write in zip(clients, writes[start:start + len(clients)]) if client.send(write)]:
            assert client.next() == "200", client.body
    for client in clients:
        client.close()
    until(lambda: registry.request("GET", writes[-1].split()[1].decode()).status == 200, "the last member is listed")
