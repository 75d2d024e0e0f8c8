# SPDX-License-Identifier: MIT
"""Every request of the client port, on each protocol that has it, with any token.

A reply is reduced to an Outcome: "ok", "unauthenticated", "denied" or another text, and all its bytes.
"""

import contextlib
import json
import struct
from typing import NamedTuple

from harness import raw

V1 = "/regfast.v1.Registry/"
MATCH, MATCH_MANY, OWNERS, MEMBERS, GROUPS, INFO, PING, WATCH, REGISTER, DEREGISTER, AUTH, GOSSIP = range(1, 13)
REGISTRIES, DEREGISTER_CRASHED, MATCH_WITH, OWNERS_ACROSS_ZONES = range(13, 17)
CODES = {
    "200": "ok",
    "401": "unauthenticated",
    "403": "denied",
    "grpc 0": "ok",
    "grpc 16": "unauthenticated",
    "grpc 7": "denied",
    0: "ok",
    10: "unauthenticated",
    11: "denied",
}


class Outcome(NamedTuple):
    code: str
    data: bytes


def outcome(code, data):
    return Outcome(CODES.get(code, str(code)), bytes(data))


def name(text):
    return bytes([len(text)]) + text.encode()


def proto(*texts):
    """A message whose first fields are these strings."""
    return b"".join(bytes([number << 3 | 2]) + name(text) for number, text in enumerate(texts, 1))


class Client:
    """`token` is its text, or None. `connect` returns a socket."""

    def __init__(self, connect, token):
        self.connect, self.token = connect, token
        self.bearer = [(b"authorization", b"Bearer " + token.encode())] if token is not None else []

    def start_http1(self, method, path, body=b"", *fields):
        connection = raw.Http1(self.connect())
        lines = [b"%s: %s" % pair for pair in (*self.bearer, *fields, (b"content-length", b"%d" % len(body)))]
        head = raw.request(*lines, target=path.encode(), method=method.encode())
        connection.send(head.replace(b"Host: a", b"Host: localhost") + body)
        return connection

    def http1(self, *request):
        with contextlib.closing(self.start_http1(*request)) as connection:
            code = connection.next(has_body=request[0] != "HEAD")
            is_stream = "transfer-encoding" in connection.fields
            return outcome(code, connection.file.read1() if is_stream else connection.body)

    def start_http2(self, method, path, body=b"", *fields):
        connection = raw.Http2(self.connect())
        block = b"".join(
            raw.field(*pair)
            for pair in (
                (b":method", method.encode()),
                (b":scheme", b"http"),
                (b":authority", b"localhost"),
                (b":path", path.encode()),
                *self.bearer,
                *fields,
            )
        )
        connection.send(
            raw.headers(block, flags=0 if body else raw.END_STREAM)
            + (raw.frame(raw.DATA, raw.END_STREAM, 1, body) if body else b"")
        )
        return connection

    def http2(self, *request, is_stream=False):
        with contextlib.closing(self.start_http2(*request)) as connection:
            connection.read_until(lambda: connection.events or is_stream and connection.received(1))
            if not connection.events:
                return Outcome("ok", bytes(connection.received(1)))
            return outcome(connection.next(), connection.body + connection.fields.get("grpc-message", "").encode())

    def grpc_request(self, path, message):
        return "POST", path, raw.message(message), (b"content-type", b"application/grpc"), (b"te", b"trailers")

    def grpc(self, path, message, **options):
        return self.http2(*self.grpc_request(path, message), **options)

    def start_binary(self):
        connection = Binary(self.connect())
        if self.token is not None:
            connection.ask(AUTH, self.token.encode())
        return connection

    def binary(self, op, payload=b""):
        with contextlib.closing(self.start_binary()) as connection:
            return connection.ask(op, payload)


class Binary(raw.Connection):
    def __init__(self, connected):
        super().__init__(connected)
        self.send(b"\xabRFB\1\0\0\0")

    def ask(self, op, payload=b""):
        self.send(struct.pack("<IBBHI", len(payload), op, 0, 0, 1) + payload)
        return self.next()

    def next(self):
        """`op` gets the operation of the reply."""
        if self.is_at_end():
            return Outcome("closed", b"")
        size, self.op, status = struct.unpack("<IBB6x", self.file.read(12))
        return outcome(status, self.file.read(size))


def binary_put(group, member, is_held=False):
    number = struct.pack("<Q", is_held)  # the instance and the sequence
    return (
        name(group) + name(member) + number + name("10.0.0.9:80") + number + struct.pack("<BHHH15x", is_held, 0, 600, 0)
    )


def binary_watch(group):
    return name(group) + bytes(16)


EVENTS = b"accept", b"text/event-stream"
PROTO = b"content-type", b"application/proto"
PUT_BODY = b'{"addr":"10.0.0.9:80","ttl":600}'


def over_http(*requests, is_stream=False):
    for request in requests:
        yield f"HTTP/1.1 {request[0]} {request[1]}", lambda client, request=request: client.http1(*request)
        yield (
            f"HTTP/2 {request[0]} {request[1]}",
            lambda client, request=request: client.http2(*request, is_stream=is_stream),
        )


def over_grpc(messages, is_stream=False):
    for path, message in messages.items():
        yield f"gRPC {path}", lambda client, path=path, message=message: client.grpc(path, message, is_stream=is_stream)
        if not is_stream:
            yield from over_http(("POST", path, message, PROTO))


def over_binary(*requests):
    for op, payload in requests:
        yield f"binary {op}", lambda client, op=op, payload=payload: client.binary(op, payload)


def reads(group, member="m"):
    """(name, function of a Client) for each way to read one group."""
    escaped = "".join(f"%{byte:02x}" for byte in group.encode())
    body = json.dumps({"group": group, "key": "k", "keys": ["k"]}).encode()
    yield from over_http(
        *(
            ("GET", path)
            for path in (
                f"/v1/match/{group}/k",
                f"/v1/match/{escaped}/k",
                f"/v1/match/{group}/k?without={member}2",
                f"/v1/owners/{group}/k",
                f"/v1/match/{group}/k?next_owner=true",
                f"/v1/match/{group}/k?zone=a&spread=true",
                f"/v1/groups/{group}/hot",
                f"/v1/explain/{group}/k",
                f"/v1/groups/{group}",
                f"/v1/groups/{group}?delta=true",
                f"/v1/groups/{group}/members/{member}",
                f"/v1/ring/{group}",
                f"/v1/groups/{group}/history",
                f"/v1/sd/prometheus?group={group}",
                f"/v1/sd/traefik?group={group}",
                f"/match?group={group}&group=registry-group&key=k",
                f"/match/?group={escaped}&key=k",
                f"/members?group={group}",
                f"/members/?group={group}",
            )
        )
    )
    yield from over_http(
        ("HEAD", f"/v1/groups/{group}"),
        ("POST", f"/v1/match/{group}", body),
        ("POST", "/R/Match", body),
        ("POST", "/R/Members?group=registry-group", body),
    )
    yield from over_http(
        ("GET", f"/v1/route/{group}?header=accept", b"", EVENTS),
        ("DELETE", f"/v1/route/{group}/segment=1/uri/k?group=registry-group"),
    )
    yield from over_http(("GET", f"/v1/groups/{group}?", b"", EVENTS), is_stream=True)
    twice = proto("registry-group") + proto(group)  # the last value of a field counts
    yield from over_grpc(
        {
            "/R/Match": proto(group, "k"),
            "/R/Members": twice,
            V1 + "Match": proto(group, "k"),
            V1 + "MatchMany": proto(group, "k"),
            V1 + "Owners": proto(group, "k"),
            V1 + "Members": proto(group),
            V1 + "GetMember": proto(group, member),
            V1 + "History": proto(group),
            V1 + "HotKeys": proto(group),
        }
    )
    yield from over_grpc({V1 + "Watch": proto(group)}, is_stream=True)
    yield from over_binary(
        (MATCH, name(group) + b"k"),
        (MATCH_MANY, name(group) + b"\1\0\1\0k"),
        (MATCH_WITH, name(group) + b"\1\0\1ak"),
        (OWNERS_ACROSS_ZONES, name(group) + b"\1\0k"),
        (OWNERS, name(group) + b"\1\0k"),
        (MEMBERS, name(group) + b"\0"),
        (WATCH, binary_watch(group)),
    )


def writes(group, member):
    """The last one deletes the member."""
    path = f"/v1/groups/{group}/members/{member}"
    message = proto(group, member, "10.0.0.9:80")
    yield from over_http(("PUT", path, PUT_BODY), ("DELETE", path))
    yield from over_grpc({V1 + "Register": message, V1 + "Deregister": proto(group, member)})
    yield from over_binary((DEREGISTER_CRASHED, name(group) + name(member) + bytes(9)))
    yield from over_binary((REGISTER, binary_put(group, member)), (DEREGISTER, name(group) + name(member) + bytes(9)))


def operations(group, member):
    """The last one undrains the member."""
    for path, body in (
        (f"members/{member}/weight", b'{"weight": 500, "force": true}'),
        ("pins/alice", b'{"id": "%s", "force": true}' % member.encode()),
        ("rebalancing-off", b'{"force": true}'),
    ):
        path = f"/v1/groups/{group}/{path}"
        for put_and_delete in zip(
            over_http(("PUT", path, body)), over_http(("DELETE", path))
        ):  # only a pin that exists can be lifted
            yield from put_and_delete
    yield from over_grpc(
        {V1 + "SetMark": proto(group, "drain", member), V1 + "LiftMark": proto(group, "weight", member)}
    )
    path = f"/v1/groups/{group}/members/{member}/drain"
    yield from over_http(("PUT", path, b"{}"), ("DELETE", path))
    yield from over_grpc({V1 + "Drain": proto(group, member), V1 + "Undrain": proto(group, member)})


def lists():
    yield from over_http(
        ("GET", "/v1/groups"),
        ("GET", "/v1/sd/prometheus"),
        ("GET", "/v1/sd/prometheus?group="),
        ("GET", "/v1/sd/traefik"),
        ("GET", "/v1/history"),
        ("GET", "/v1/drains"),
        ("GET", "/v1/marks"),
    )
    yield from over_grpc({V1 + "Drains": b"", V1 + "Marks": b""})
    yield from over_binary((GROUPS, b"\0"))


def monitoring():
    yield from over_http(("GET", "/metrics"), ("GET", "/v1/status"), ("GET", "/v1/registries"))
    yield from over_binary((INFO, b""))


def administration():
    yield from over_http(
        *(
            ("POST", f"/v1/admin/{path}", b"{}")
            for path in ("force-leave", "cluster-size", "panic-threshold", "keyring/list")
        )
    )


def public():
    yield from over_http(("GET", "/"), ("GET", "/openapi.json"))
    yield from over_grpc(
        {
            f"/grpc.reflection.{version}.ServerReflection/ServerReflectionInfo": b"\x3a\0"
            for version in ("v1", "v1alpha")
        },
        is_stream=True,
    )


def health():
    yield from over_http(("GET", "/livez"), ("GET", "/readyz"))
    yield "gRPC Check", lambda client: client.grpc("/grpc.health.v1.Health/Check", b"")
    yield from over_grpc({"/grpc.health.v1.Health/Watch": b""}, is_stream=True)
    yield from over_binary((PING, b""), (GOSSIP, b""))
