# SPDX-License-Identifier: MIT
"""Members without processes, for tests that need thousands."""

import socket
import struct

from .process import until

# Options of a registry that keeps the members of announce() alive, although they never answer.
NO_PROBES = (
    "-gossip-option",
    "probe-interval=1h",
    "-gossip-option",
    "push-pull-interval=1h",
    "-gossip-option",
    "broadcast-timeout=100ms",
    "-gossip-option",
    "leave-propagate=1ms",
)


def pack(value):
    """The part of MessagePack that announce() needs."""
    if isinstance(value, dict):
        return bytes([0x80 | len(value)]) + b"".join(pack(key) + pack(item) for key, item in value.items())
    if isinstance(value, int):
        return struct.pack(">BI", 0xCE, value)
    data = value.encode() if isinstance(value, str) else value
    return struct.pack(">BH", 0xDA, len(data)) + data


def announce(registry, members, **tags):
    """Tells a registry of `members`, each (group, id, addr), in one push/pull of gossip. They need no processes."""

    def count():
        return sum(group["members"] for group in registry.get("/v1/groups").get("groups", []))

    expected = until(count, "the registry lists itself") + len(members)
    sink = registry.cluster.enter(socket.socket(type=socket.SOCK_DGRAM))
    sink.bind((registry.cluster.ip, 0))
    host, port = sink.getsockname()
    nodes = [
        {
            "Name": name,
            "Addr": socket.inet_aton(host),
            "Port": port,
            "Meta": b"\xff" + pack({"group": group, "addr": addr, "replicas": "100", "weight": "1", **tags}),
            "Incarnation": 1,
            "State": 0,
            "Vsn": bytes([1, 5, 2, 2, 5, 4]),
        }
        for group, name, addr in members
    ]
    with socket.create_connection(registry.gossip.split(":")) as stream:
        stream.sendall(b"\x06" + pack({"Nodes": len(nodes), "UserStateLen": 0}) + b"".join(map(pack, nodes)))
        while stream.recv(65536):
            pass
    until(lambda: count() == expected, f"{expected} members are listed")


def depart(registry, names):
    """Lets members of announce() leave."""
    host, port = registry.gossip.split(":")
    with socket.socket(type=socket.SOCK_DGRAM) as sender:
        for number, name in enumerate(names):
            sender.sendto(b"\x08\x00" + pack({"LTime": 1, "Node": name}), (host, int(port)))
            sender.sendto(b"\x05" + pack({"Incarnation": 1, "Node": name, "From": name}), (host, int(port)))
            if number % 50 == 0:
                registry.get("/v1/match/registry-group/key")  # lets the receive buffer drain
