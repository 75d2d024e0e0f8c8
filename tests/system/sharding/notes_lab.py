# SPDX-License-Identifier: MIT
"""Requests to routers, sidecars and their server, servers/notes.py."""

import contextlib
import json
from urllib.parse import quote

from harness import run, until
from harness.proxy import NOTES, connect, request

WRAPPED = "sh", "-c", '"$@"; exit', "sh", *NOTES  # like npm, this shell passes no signal on
KEYS = ["a/b", "..", "100%", "%2F", "a b+c&d=e#f", "größe 房间", *(f"room-{number}" for number in range(20))]
MOVE, CARRY = ("-mode", "move"), ("-mode", "carry")
SHORT_LIMIT = "-handover-timeout", "3s"
UPGRADE = "Connection: Upgrade\r\nUpgrade: websocket\r\n"


def ask_server(sidecar, method="GET", path="/"):
    return json.loads(request(sidecar.server_port, method, path, host=sidecar.host)[1] or "null")


def set_fault(sidecar, fault=""):
    ask_server(sidecar, "PUT", f"/fault?{fault}")


def fill(sidecar, notes):
    request(sidecar.server_port, "PUT", "/fill", json.dumps(notes))


def unload(sidecar, key):
    ask_server(sidecar, "DELETE", f"/.regfast/state?key={quote(key)}")


def append(proxy, text, keys=KEYS):
    """Returns the set of the keys' texts afterwards. It first waits until a request without effects succeeds."""

    def append_to(key):
        until(lambda: proxy.request("GET", f"/?room={quote(key)}")[0] == 200, f"{key} is served")
        return proxy.request("POST", f"/notes?room={quote(key)}", text)[1]

    return set(map(append_to, keys))


def begin(group, proxy, line, headers=""):
    """Sends the head of a request, and returns the connection."""
    connection = group.cluster.enter(connect(proxy.port))
    connection.sendall(f"{line} HTTP/1.1\r\nHost: example.org\r\n{headers}\r\n".encode())
    return connection


def read_until(connection, text):
    received = b""
    while text not in received:
        piece = connection.recv(4096)
        assert piece, received
        received += piece
    return received


def await_close(connection):
    with contextlib.suppress(ConnectionResetError):
        until(lambda: not connection.recv(65536), "the connection ends")


def await_death(pid):
    until(lambda: run("ps", "-o", "state=", "-p", pid, code=None).stdout.strip() in ("", "Z"), "the server ends")


def await_problem(group, name, word):
    until(
        lambda: f'"exclusive-problem": "{word}:' in json.dumps(group.registry.members("rooms").get(name)),
        f"{name} reports {word}",
    )


def start_pair(group, *options):
    """Returns two sidecars whose servers have all KEYS with the text "1", and a router."""
    first, second = (group.join(name, *options, server=NOTES) for name in "ab")
    router = group.router()
    assert append(router, "1") == {"1"}
    return first, second, router
