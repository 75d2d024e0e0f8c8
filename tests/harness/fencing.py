# SPDX-License-Identifier: MIT
"""Shared by the tests of etcd groups: keys, an audit of fencing tokens, and a proxy that delays one call."""

import contextlib
import http.client
import json
import re
import selectors
import socket
import threading
import time

from .process import TIMEOUT_S, until


def key(name, group="web", kind="members", prefix="regfast"):
    return f"{prefix}/{kind}/{group}/{name}"


def endpoint(port=80, **metadata):
    return {"Op": 0, "Addr": f"10.0.0.1:{port}", "Metadata": metadata or None}


def enable_auth(cluster, etcd):
    """Adds the user "registry", with the least permissions. Returns the registry's options for its password."""
    for command in (
        "user add root:root-secret",
        "user grant-role root root",
        "user add registry:our-secret",
        "role add registry",
        "role grant-permission --prefix registry readwrite regfast/",
        "user grant-role registry registry",
        "auth enable",
    ):
        etcd.ctl(*command.split())
    etcd.ctl_options += ["--user", "root:root-secret"]
    (cluster.dir / "password").write_text("our-secret\n")
    return "-etcd-user", "registry", "-etcd-password-file", cluster.dir / "password"


def running(members):
    return [member for member in members if member["state"] not in ("left", "failed")]


def await_token(registry, *names, group="web"):
    """Waits until exactly these members run, under a token, and returns it."""
    __tracebackhide__ = True

    def token():
        reply = registry.get(f"/v1/groups/{group}?all=true")
        return {member["id"] for member in running(reply.get("members", []))} == set(names) and reply.get(
            "fencing_token"
        )

    return until(token, f"{registry.id} has a token for exactly {names[:5]}")


def await_agreement(registries, *names, group="web"):
    """As await_token, for one token on all registries."""
    __tracebackhide__ = True
    return until(
        lambda: (
            len(tokens := {await_token(registry, *names, group=group) for registry in registries}) == 1 and tokens.pop()
        ),
        "the registries have the same token",
    )


def is_stale(registry, group="web"):
    return registry.request("GET", f"/v1/groups/{group}").getheader("regfast-stale") == "1"


def events(registry, group):
    """Opens a group's event stream. Returns its socket, and an iterator of (token, running members by id)."""
    connection = http.client.HTTPConnection(registry.addr)
    connection.sock = sock = registry.connect()
    connection.request("GET", f"/v1/groups/{group}", headers={"Accept": "text/event-stream"})
    response = connection.getresponse()

    def read():
        members = {}
        with contextlib.closing(connection), response, contextlib.suppress(OSError, http.client.HTTPException):
            for line in response:
                if line.startswith(b"data: ") and line.endswith(b"\n"):
                    event = json.loads(line[6:])
                    if event["snapshot"]:
                        members = {}
                    gone = {*event["removed"], *(member["id"] for member in event["members"])}
                    members = {name: member for name, member in members.items() if name not in gone}
                    members |= {member["id"]: member for member in running(event["members"])}
                    yield event.get("fencing_token"), members

    return sock, read()


class Audit:
    """Watches a group at registries. `check` fails if a token has stood for two memberships, or has fallen."""

    def __init__(self, cluster, registries, group="web"):
        self.group = group
        self.histories = []  # for each stream: the registry's id, and a list of (token, membership)
        self._streams = []
        cluster.defer(self._close)
        for registry in registries:
            self.watch(registry)

    def watch(self, registry):
        sock, stream = events(registry, self.group)
        history = []

        def record():
            for token, members in stream:
                history.append(
                    (
                        token,
                        frozenset(
                            (name, member["addr"], member["weight"], member["state"], member["health"])
                            for name, member in members.items()
                        ),
                    )
                )

        self.histories.append((registry.id, history))
        self._streams.append((sock, threading.Thread(target=record)))
        self._streams[-1][1].start()

    def _close(self):
        for sock, thread in self._streams:
            with contextlib.suppress(OSError):
                sock.shutdown(socket.SHUT_RDWR)
            thread.join()

    def check(self, last_token):
        """First waits until each registry's latest stream has `last_token`. Returns {token: membership}."""
        for name, history in dict(self.histories).items():
            until(
                lambda history=history: any(token == last_token for token, _ in history),
                f"{name} reports the last token",
            )
        memberships = {}
        for name, history in self.histories:
            sealed = [(token, membership) for token, membership in history if token]
            tokens = [token for token, _ in sealed]
            assert tokens == sorted(tokens), f"a token fell at {name}"
            for token, membership in sealed:
                assert memberships.setdefault(token, membership) == membership, f"{token} stands for two memberships"
        return memberships


class Gate:
    """A proxy for an etcd node, at `url`. It holds the first call whose request matches, until `release`.

    It relies on a new cleartext connection for that call. Streams always have one.
    """

    WATCH = rb"^\0.{4}\x0a.\x0a\x08regfast/"
    LIST = rb"^\0.{4}\x0a\x08regfast/\x12\x08regfast0"

    def __init__(self, cluster, node, pattern):
        self._node, self._pattern = node, pattern
        self._held, self._released = threading.Event(), threading.Event()
        self.is_frozen = False  # then that call's connection carries nothing more
        self.drops = None  # a pattern; a connection whose client sends it carries nothing more
        self.latency_s = 0  # added to each request
        self.lists_count = 0
        self.breaks = None  # a pattern; the next request that has it reaches etcd, and then its connection breaks
        self._clients = []
        self._listener = socket.create_server((cluster.ip, 0))
        self.url = f"http://{cluster.ip}:{self._listener.getsockname()[1]}"
        threading.Thread(target=self._accept, daemon=True).start()
        cluster.defer(self._listener.shutdown, socket.SHUT_RDWR)
        cluster.defer(self.release)

    def await_call(self):
        assert self._held.wait(TIMEOUT_S)

    def release(self):
        self._released.set()

    def disconnect_and_hold_again(self):
        self._released.clear()
        self._held.clear()
        for client in list(self._clients):
            with contextlib.suppress(OSError):
                client.shutdown(socket.SHUT_RDWR)

    def _accept(self):
        with self._listener, contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self._forward, args=(self._listener.accept()[0],), daemon=True).start()

    @staticmethod
    def _read_request(client):
        """Returns the bytes up to the first DATA frame of HTTP/2, and that frame's payload."""
        with client.makefile("rb", buffering=0) as stream:

            def read(size):
                data = b""
                while len(data) < size:
                    data += (part := stream.read(size - len(data)))
                    if not part:
                        raise ConnectionResetError
                return data

            start = read(24)
            while True:
                header = read(9)
                payload = read(int.from_bytes(header[:3], "big"))
                start += header + payload
                if header[3] == 0:
                    return start, payload

    def _is_dropped(self, client, data):
        """If the data matches `drops`, waits until the client closes the connection."""
        pattern = self.drops
        is_dropped = pattern and re.search(pattern, data)
        while is_dropped and client.recv(65536):
            pass
        return is_dropped

    def _forward(self, client):
        with client, contextlib.suppress(OSError):
            self._clients.append(client)
            start, request = self._read_request(client)
            is_held = re.search(self._pattern, request, re.DOTALL) and not self._held.is_set()
            if is_held:
                self._held.set()
                self._released.wait()
            with (
                socket.create_connection((self._node.ip, self._node.port)) as server,
                selectors.DefaultSelector() as selector,
            ):
                if self._is_dropped(client, request):
                    return
                server.sendall(start)
                self.lists_count += bool(re.search(self.LIST, request, re.DOTALL))
                selector.register(client, selectors.EVENT_READ, server)
                selector.register(server, selectors.EVENT_READ, client)
                while True:
                    for ready, _ in selector.select():
                        if not (data := ready.fileobj.recv(65536)) or (
                            ready.fileobj is client and self._is_dropped(client, data)
                        ):
                            return
                        if ready.fileobj is client:
                            self.lists_count += bool(re.search(self.LIST.removeprefix(b"^"), data, re.DOTALL))
                            time.sleep(self.latency_s)
                        if not (is_held and self.is_frozen):
                            ready.data.sendall(data)
                        if ready.fileobj is client and (pattern := self.breaks) and re.search(pattern, data):
                            self.breaks = None
                            time.sleep(0.2)
                            return
