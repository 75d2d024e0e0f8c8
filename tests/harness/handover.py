# SPDX-License-Identifier: MIT
"""The messages of docs/reference/handover-messages.md, and a member whose part a test plays."""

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
KINDS, PLACEMENTS = ("", "offer", "transfer", "reserved", "answer", "sample"), ("v2", "crc32")
STATUSES = {"ok": 200, "retry": 503, "gone": 410, "denied": 403, "invalid": 400}
ALL = [(0, 2**64 - 1)]
LONG_LIMIT = "300s"  # of a handover: longer than any wait of a test
END_MARK, OVERSIZED_MARK, INFINITE = 0xFFFFFFFF, 0xFFFFFFFE, 2**64 - 1
MAGIC, FRAME_SIZE = b"RFH2", 65536
FLAGS = ("leaving", "ended", "fallback", "sample", "accepted", "standby", "large")
# The fields of an envelope's body, and the layout of the elements of those that are lists.
BODIES = {
    "offer": ("transfer", "ranges", "asked"),
    "answer": ("transfer", "arriving", "coverage", "ranges", "claimed", "awaited"),
    "transfer": ("reserved", "labels"),
    "reserved": ("ranges",),
    "sample": ("ranges",),
}
LISTS = {"ranges": "<QQ", "asked": "<QQ", "claimed": "<QQ", "awaited": "<QQ", "labels": "<QQQQB"}


def sized(data, layout="<I"):
    return struct.pack(layout, len(data)) + data


def chain(frames, secret):
    key, mac, data = hmac.digest(secret.encode(), b"regfast handover 2", "sha256"), bytes(32), bytearray(MAGIC)
    for frame in frames:
        mac = hmac.digest(key, mac + sized(frame), "sha256")
        data += sized(frame) + mac
    return bytes(data)


class Input(io.BytesIO):
    """Raises struct.error at a premature end."""

    def take(self, layout):
        return struct.unpack(layout, self.read(struct.calcsize(layout)))

    def sized(self, layout="<I"):
        return self.take("%ds" % self.take(layout))[0]

    def name(self):
        return self.sized("B").decode()


@dataclasses.dataclass
class Message:
    kind: str
    sender: tuple  # the id and the instance
    receiver: tuple
    number: int
    ranges: list = ()
    entries: list = ()  # pairs of a key and a value; None and a position mark an oversized entry
    reserved: int = 0
    placement: str = "v2"
    group: str = GROUP
    version: int = 2
    suffix: bytes = b""  # further bytes of the envelope
    addr: str = ""
    nonce: int = 0
    echo: int = 0
    time: int = 0
    flags: set = frozenset()
    transfer: int = 0
    arriving: int = 0
    coverage: int = 0
    labels: list = ()  # the first and last position, generation, unused_since, and whether the keys are authoritative
    asked: list = ()
    claimed: list = ()
    awaited: list = ()

    def encode_field(self, field):
        value = getattr(self, field)
        if field not in LISTS:
            return struct.pack("<Q", value)
        return struct.pack("<I", len(value)) + b"".join(struct.pack(LISTS[field], *each) for each in value)

    def encode(self, secret=SECRET, frame_size=FRAME_SIZE):
        header = bytes([self.version, KINDS.index(self.kind), PLACEMENTS.index(self.placement)]) + sized(
            self.group.encode(), "B"
        )
        header += b"".join(
            sized(member.encode(), "B") + struct.pack("<Q", instance)
            for member, instance in (self.sender, self.receiver)
        )
        header += struct.pack("<Q", self.number)
        body = b"".join(map(self.encode_field, BODIES[self.kind])) + self.suffix
        entries = b"".join(
            struct.pack("<IIQ", OVERSIZED_MARK, 8, value)
            if key is None
            else struct.pack("<II", len(key), len(value)) + key + value
            for key, value in self.entries
        ) + struct.pack("<II", END_MARK, len(self.entries))
        flags = sum(1 << FLAGS.index(flag) for flag in self.flags)
        header += sized(self.addr.encode(), "B") + struct.pack("<QQQB", self.nonce, self.echo, self.time, flags)
        rest = sized(body) + entries
        return chain([header, *(rest[at : at + frame_size] for at in range(0, len(rest), frame_size))], secret)

    @classmethod
    def decode(cls, data, secret=SECRET):
        envelope, stream = authenticate(data, secret)
        version, kind, placement = envelope.take("BBB")
        group, sender, receiver = (
            envelope.name(),
            (envelope.name(), *envelope.take("<Q")),
            (envelope.name(), *envelope.take("<Q")),
        )
        message = cls(
            KINDS[kind],
            sender,
            receiver,
            *envelope.take("<Q"),
            entries=[],
            placement=PLACEMENTS[placement],
            group=group,
            version=version,
        )
        message.addr, message.nonce, message.echo, message.time, flags = envelope.name(), *envelope.take("<QQQB")
        message.flags = {flag for bit, flag in enumerate(FLAGS) if flags >> bit & 1}
        for field in BODIES[message.kind]:
            value = (
                [envelope.take(LISTS[field]) for _ in range(*envelope.take("<I"))]
                if field in LISTS
                else envelope.take("<Q")[0]
            )
            setattr(message, field, value)
        message.suffix = envelope.read()
        while (sizes := stream.take("<II"))[0] != END_MARK:
            message.entries.append(
                (None, *stream.take("<Q")) if sizes[0] == OVERSIZED_MARK else stream.take("%ds%ds" % sizes)
            )
        assert (sizes[1], stream.read()) == (len(message.entries), b""), "the message has a wrong end mark"
        return message


def authenticate(data, secret):
    """Returns the envelope, and what follows it."""
    stream, frames = Input(data), []
    stream.seek(len(MAGIC))
    while not frames or stream.tell() < len(data):
        frames.append(stream.sized())
        stream.take("32s")
    assert chain(frames, secret) == data and all(0 < len(frame) <= FRAME_SIZE for frame in frames), (
        "the message has a wrong frame"
    )
    stream = Input(b"".join(frames[1:]))
    return Input(frames[0] + stream.sized()), stream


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
        while self.headers.get("Transfer-Encoding") == "chunked" and (
            chunk := self.rfile.read(int(self.rfile.readline() or b"0", 16) + 2)[:-2]
        ):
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

    def __init__(self, cluster, registry, name="peer", states_version=True):
        self.states_version = states_version
        self.registry, self.name, self.messages, self.sequence = registry, name, [], 0
        self.replies = dict.fromkeys(KINDS, "ok")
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
        if status and self.states_version:
            meta["exclusive-version"] = "2"
        self.connection = self.registry.hold(
            GROUP, self.name, addr=self.addr, sequence=self.sequence, meta=meta, **fields
        )

    def of_kind(self, kind):
        return [message for message in self.messages if message.kind == kind]

    def await_message(self, kind, count=1):
        """Returns the latest message of a kind, once there have been `count`."""
        until(lambda: len(self.of_kind(kind)) >= count, f"{count} messages of the kind {kind} have arrived")
        return self.of_kind(kind)[-1]
