# SPDX-License-Identifier: MIT
"""The messages of docs/reference/exclusive-handover.md, and a member whose part a test plays."""
import dataclasses
import hmac
import http.client
import http.server
import io
import struct
import threading
from contextlib import closing

from .process import TIMEOUT_S, until

GROUP, SECRET, PATH = "counters", "a secret of the tests", "/.regfast/handover"
KINDS, PLACEMENTS = ("", "offer", "transfer", "copy"), ("v2", "crc32")
STATUSES = {"ok": 200, "retry": 503, "gone": 410, "denied": 403, "invalid": 400}
ALL = [(0, 2**64 - 1)]
LONG_LIMIT = "300s"  # of a handover: longer than any wait of a test
END_MARK = 0xFFFFFFFF


@dataclasses.dataclass
class Message:
    kind: str
    sender: tuple  # the id and the instance
    receiver: tuple
    number: int
    ranges: list
    entries: list = dataclasses.field(default_factory=list)
    copy: int = 0
    bitmap: bytes = b""
    placement: str = "v2"
    group: str = GROUP

    def encode(self, secret=SECRET):
        def name(text):
            return bytes([len(text.encode())]) + text.encode()
        ticket = bytes([1, KINDS.index(self.kind), PLACEMENTS.index(self.placement)]) + name(self.group)
        ticket += b"".join(name(member) + struct.pack("<Q", instance) for member, instance in (self.sender, self.receiver))
        ticket += struct.pack("<QQI", self.number, self.copy, len(self.ranges))
        ticket += b"".join(struct.pack("<QQ", *each) for each in self.ranges) + self.bitmap
        entries = b"".join(struct.pack("<II", len(key), len(value)) + key + value for key, value in self.entries)
        return (struct.pack("<I", len(ticket)) + ticket + hmac.digest(secret.encode(), ticket, "sha256") + entries
                + struct.pack("<II", END_MARK, len(self.entries)))

    @classmethod
    def decode(cls, data, secret=SECRET):
        stream = io.BytesIO(data)

        def take(layout):
            return struct.unpack(layout, stream.read(struct.calcsize(layout)))

        def name():
            return stream.read(*take("B")).decode()
        _, _, kind, placement = take("<IBBB")
        group, sender, receiver = name(), (name(), *take("<Q")), (name(), *take("<Q"))
        number, copy, count = take("<QQI")
        message = cls(KINDS[kind], sender, receiver, number, [take("<QQ") for _ in range(count)], [], copy,
                      stream.read(8192 if copy else 0), PLACEMENTS[placement], group)
        stream.read(32)
        while (sizes := take("<II"))[0] != END_MARK:
            message.entries.append((stream.read(sizes[0]), stream.read(sizes[1])))
        assert message.encode(secret) == data, "the message has a wrong size, version, proof or end mark"
        return message


def post(addr, path, body=b""):
    """Returns the response, with its text in `text`."""
    with closing(http.client.HTTPConnection(addr, timeout=TIMEOUT_S)) as connection:
        connection.request("POST", path, body, {"Content-Type": "application/octet-stream"})
        response = connection.getresponse()
        response.text = response.read().decode()
        return response


def send(addr, data):
    """Returns the reply to a message."""
    response = post(addr, PATH, data)
    assert response.status == STATUSES[response.text]
    return response.text


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        while self.headers.get("Transfer-Encoding") == "chunked" and (chunk := self.rfile.read(int(self.rfile.readline() or b"0", 16) + 2)[:-2]):
            body += chunk
        word = self.server.peer.take(self.path, body)
        self.send_response(STATUSES[word])
        self.send_header("Content-Length", len(word))
        self.end_headers()
        self.wfile.write(word.encode())

    def log_message(self, *_):
        pass


class Peer:
    """Collects `messages`, and answers each kind with the word in `replies`. Its instance is 1."""

    def __init__(self, cluster, registry, name="peer"):
        self.registry, self.name, self.messages, self.sequence = registry, name, [], 0
        self.replies = {"offer": "ok", "transfer": "ok", "copy": "ok"}
        server = http.server.ThreadingHTTPServer((cluster.ip, 0), Handler)
        server.peer, self.addr = self, f"{cluster.ip}:{server.server_port}"
        threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.05}, daemon=True).start()
        self.server, self.connection = server, None
        cluster.defer(self.crash)

    def crash(self):
        self.server.shutdown()
        self.server.server_close()
        if self.connection:
            self.connection.close()

    def take(self, path, body):
        assert path == PATH
        try:
            message = Message.decode(body)
        except struct.error:  # it was canceled
            return "retry"
        word = self.replies[message.kind]
        self.messages.append(message)
        return word

    def register(self, status="0", **fields):
        """Registers or changes its lease. A `status` of None is not exclusive."""
        self.sequence += 1
        meta = {"exclusive-handover": status} if status else {}
        self.connection = self.registry.hold(GROUP, self.name, addr=self.addr, sequence=self.sequence, meta=meta, **fields)

    def of_kind(self, kind):
        return [message for message in self.messages if message.kind == kind]

    def await_message(self, kind, count=1):
        """Returns the latest message of a kind, once there have been `count`."""
        until(lambda: len(self.of_kind(kind)) >= count, f"{count} messages of the kind {kind} have arrived")
        return self.of_kind(kind)[-1]
