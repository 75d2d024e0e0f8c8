# SPDX-License-Identifier: MIT
"""What tests with real clients need around a registry: many members, a port that stays, a pause."""
import contextlib
import os
import signal
import socket
import struct

import cluster

# Options of a registry that keeps the members of announce() alive, although they never answer.
NO_PROBES = ("-probe-interval-ms", "3600000", "-push-pull-interval-ms", "3600000",
             "-broadcast-timeout-ms", "100", "-leave-propagate-ms", "1")


def reserve_port(cleanup, host="127.0.0.1", reuse=socket.SO_REUSEADDR):
    """A TCP port for a server that starts later, or twice. The kernel gives it to no other test."""
    holder = socket.socket()
    cleanup(holder.close)
    holder.setsockopt(socket.SOL_SOCKET, reuse, 1)
    holder.bind((host, 0))
    return holder.getsockname()[1]


@contextlib.contextmanager
def paused(program):
    program.process.send_signal(signal.SIGSTOP)
    os.waitpid(program.process.pid, os.WUNTRACED)
    try:
        yield
    finally:
        program.process.send_signal(signal.SIGCONT)


def sick_service(registry, group, name):
    """Starts a member whose check fails."""
    cluster.Process(registry.cleanup, cluster.BUILD / "bin/regfast", "register", "-group", group, "-id", name,
                    "-addr", "127.0.0.1:1", "-check", "tcp", "-registries", registry.gossip)


def pack(value):
    """The part of MessagePack that announce() needs."""
    if isinstance(value, dict):
        return bytes([0x80 | len(value)]) + b"".join(pack(key) + pack(item) for key, item in value.items())
    if isinstance(value, int):
        return struct.pack(">BI", 0xCE, value)
    data = value.encode() if isinstance(value, str) else value
    return struct.pack(">BH", 0xDA, len(data)) + data


def announce(registry, members):
    """Tells a registry of `members`, each (group, id, addr), in one push/pull of gossip. They need no processes."""
    def count():
        return sum(group["members"] for group in registry.get("/v1/groups").get("groups", []))

    expected = cluster.until(count, "the registry lists itself") + len(members)
    sink = socket.socket(type=socket.SOCK_DGRAM)
    registry.cleanup(sink.close)
    sink.bind(("127.0.77.1", 0))  # on 127.0.0.1 another test may have the TCP port of this number
    host, port = sink.getsockname()
    nodes = [{"Name": name, "Addr": socket.inet_aton(host), "Port": port,
              "Meta": b"\xff" + pack({"group": group, "addr": addr, "replicas": "100"}),
              "Incarnation": 1, "State": 0, "Vsn": bytes([1, 5, 2, 2, 5, 4])} for group, name, addr in members]
    with socket.create_connection(registry.gossip.split(":")) as stream:
        stream.sendall(b"\x06" + pack({"Nodes": len(nodes), "UserStateLen": 0}) + b"".join(map(pack, nodes)))
        while stream.recv(65536):
            pass
    cluster.until(lambda: count() == expected, f"{expected} members are listed")
