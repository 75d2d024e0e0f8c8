# SPDX-License-Identifier: MIT
"""Clients of HTTP/1.1 and HTTP/2 that send any bytes, and read strictly.

Both describe what comes in short texts: "200", "grpc 8", "reset CANCEL", "goaway PROTOCOL_ERROR", "closed".
"""

import ctypes
import json
import re
import socket
import struct

DATA, HEADERS, PRIORITY, RST_STREAM, SETTINGS, PUSH_PROMISE, PING, GOAWAY, WINDOW_UPDATE, CONTINUATION = range(10)
END_STREAM, ACK, END_HEADERS, PADDED, HAS_PRIORITY = 1, 1, 4, 8, 32
TABLE_SIZE, ENABLE_PUSH, INITIAL_WINDOW, FRAME_SIZE = 1, 2, 4, 5
CODES = """NO_ERROR PROTOCOL_ERROR INTERNAL_ERROR FLOW_CONTROL_ERROR SETTINGS_TIMEOUT STREAM_CLOSED FRAME_SIZE_ERROR
    REFUSED_STREAM CANCEL COMPRESSION_ERROR CONNECT_ERROR ENHANCE_YOUR_CALM""".split()
MAGIC = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
FRAME_MAX, WINDOW_FIRST, WINDOW_MAX = 16384, 65535, 2**31 - 1
LOOKUP = b"/v1/match/web/alice"


def connect(port, receive_size=None):
    connection = socket.socket()
    if receive_size:
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_size)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    connection.settimeout(60)
    connection.connect(("127.0.0.1", port))
    return connection


class Connection:
    def __init__(self, port, receive_size=None):
        """`port` may also be a connected socket, such as one with TLS."""
        self.socket = connect(port, receive_size) if isinstance(port, int) else port
        self.file = self.socket.makefile("rb")
        self.fields, self.body = {}, b""  # of the last reply

    def send(self, data):
        """False: the server has closed."""
        try:
            self.socket.sendall(data)
            return True
        except ConnectionError:
            return False

    def is_at_end(self):
        try:
            return not self.file.peek(1)
        except ConnectionResetError:
            return True

    def close(self):
        self.file.close()
        self.socket.close()


# ---- HTTP/1.1 ----


def request(*lines, target=LOOKUP, method=b"GET"):
    return b"\r\n".join([b"%s %s HTTP/1.1" % (method, target), b"Host: a", *lines, b"", b""])


class Http1(Connection):
    def next(self, has_body=True):
        if self.is_at_end():
            return "closed"
        status = re.fullmatch(rb"HTTP/1\.1 (\d{3}) [A-Za-z ]+\r\n", self.file.readline())[1].decode()
        lines = iter(self.file.readline, b"\r\n")
        self.fields = dict(re.fullmatch(r"([\w-]+): ([ -~]+)\r\n", line.decode().lower()).groups() for line in lines)
        self.body = self.file.read(int(self.fields.get("content-length", 0)) if has_body else 0)
        if has_body and status >= "400" and self.fields["content-type"] == "application/json":
            assert json.loads(self.body).keys() == {"code", "message"}, self.body
        return status

    def look_up(self):
        self.send(request())
        return self.next()


# ---- HTTP/2 ----


def u32(number):
    return struct.pack(">I", number)


def frame(kind, flags, stream, payload=b""):
    return u32(len(payload))[1:] + bytes([kind, flags]) + u32(stream) + payload


def setting(name, value):
    return frame(SETTINGS, 0, 0, struct.pack(">HI", name, value))


def string(text):
    """RFC 7541, 5.2, without Huffman's code."""
    size, rest = [min(len(text), 127)], len(text) - 127
    while rest >= 128:
        size.append(rest % 128 + 128)
        rest //= 128
    return bytes(size + [rest] if rest >= 0 else size) + text


def field(name, value, first=b"\0"):
    """With `first` 0x40 it enters the table."""
    return first + b"".join(string(text) for text in (name, value))


def block(target=LOOKUP, method=b"GET"):
    return field(b":method", method) + field(b":scheme", b"http") + field(b":authority", b"a") + field(b":path", target)


def grpc_block(target=b"/R/Match"):
    return block(target, b"POST") + field(b"content-type", b"application/grpc") + field(b"te", b"trailers")


def headers(fields, stream=1, flags=END_STREAM):
    """HEADERS, and as many CONTINUATION frames as it takes."""
    return b"".join(
        frame(
            CONTINUATION if at else HEADERS,
            (0 if at else flags) | (END_HEADERS if at + FRAME_MAX >= len(fields) else 0),
            stream,
            fields[at : at + FRAME_MAX],
        )
        for at in range(0, len(fields), FRAME_MAX)
    )


def message(data):
    return b"\0" + u32(len(data)) + data


def streams(count, first=1):
    return range(first, first + 2 * count, 2)


PREFACE = MAGIC + setting(INITIAL_WINDOW, 2**30) + frame(WINDOW_UPDATE, 0, 0, u32(2**30))


class Decoder:
    """HPACK, by libnghttp2."""

    nghttp2 = ctypes.CDLL("libnghttp2.so.14")
    IS_LAST, HAS_FIELD = 1, 2

    def __init__(self):
        self.table = ctypes.c_void_p()
        assert self.nghttp2.nghttp2_hd_inflate_new(ctypes.byref(self.table)) == 0

    def decode(self, data):
        pair = (ctypes.c_char_p * 5)()  # struct nghttp2_nv begins with the name and the value
        flags = ctypes.c_int()
        while not flags.value & self.IS_LAST:
            used = self.nghttp2.nghttp2_hd_inflate_hd2(
                self.table, pair, ctypes.byref(flags), data, ctypes.c_size_t(len(data)), 1
            )
            assert used >= 0, data
            data = data[used:]
            if flags.value & self.HAS_FIELD:
                yield pair[0].decode(), pair[1].decode()
        self.nghttp2.nghttp2_hd_inflate_end_headers(self.table)


class Http2(Connection):
    def __init__(self, port, preface=PREFACE):
        super().__init__(port)
        self.decoder = Decoder()
        self.replies = {}  # stream: its fields and its body so far
        self.ended = set()
        self.resets = {}  # stream: the code of the server's RST_STREAM, also after a complete reply
        self.events = []
        self.initial_window = WINDOW_FIRST
        self.credit = {}  # stream: how its window differs from the first one
        self.acks = {PING: 0, SETTINGS: 0}
        self.lookups = iter(streams(2**29, 2**24 + 1))
        self.send(preface)

    def read_frame(self):
        """False: the server has closed."""
        if self.is_at_end():
            self.events.append("closed")
            return False
        size, kind, flags, stream = struct.unpack(">IBBI", b"\0" + self.file.read(9))
        payload = self.file.read(size)
        assert len(payload) == size <= FRAME_MAX
        if kind in (HEADERS, DATA):
            self.take_part(kind, flags, stream, payload)
        elif kind == RST_STREAM:
            self.resets[stream] = CODES[payload[3]]
            if stream not in self.ended:
                self.ended.add(stream)
                self.events.append("reset " + self.resets[stream])
        elif kind == GOAWAY:
            self.events.append("goaway " + CODES[payload[7]])
        elif kind == WINDOW_UPDATE:
            self.add_credit(stream, int.from_bytes(payload, "big"))
        elif kind in self.acks and flags & ACK:
            self.acks[kind] += 1
        elif kind == SETTINGS:
            self.initial_window = dict(struct.iter_unpack(">HI", payload)).get(INITIAL_WINDOW, self.initial_window)
        return True

    def take_part(self, kind, flags, stream, payload):
        assert stream not in self.ended and (kind == HEADERS or stream in self.replies)
        fields, body = self.replies.setdefault(stream, ({}, bytearray()))
        if kind == HEADERS:
            fields.update(self.decoder.decode(payload))
        else:
            body += payload
        if flags & END_STREAM:
            self.ended.add(stream)
            self.fields, self.body = self.replies.pop(stream)
            self.events.append("grpc " + fields["grpc-status"] if "grpc-status" in fields else fields[":status"])

    def add_credit(self, stream, size):
        self.credit[stream] = self.credit.get(stream, 0) + size

    def next(self):
        while not self.events:
            self.read_frame()
        return self.events.pop(0)

    def read_until(self, condition):
        while not condition():
            assert self.read_frame(), self.events

    def ping(self):
        """Waits until the server has read all earlier frames, and the DATA that they released has arrived.

        An acknowledgement may overtake that DATA, so this takes two round trips.
        """
        for _ in range(2):
            count = self.acks[PING]
            self.send(frame(PING, 0, 0, bytes(8)))
            self.read_until(lambda: self.acks[PING] > count)

    def settle(self):
        """Waits for the server's settings, and acknowledges them. Call it first, or never."""
        self.ping()
        self.send(frame(SETTINGS, ACK, 0))
        return self

    def received(self, stream):
        """The body so far of a reply that has not ended."""
        return self.replies.get(stream, ({}, b""))[1]

    def upload(self, stream, data, flags=END_STREAM):
        """Sends a body as the windows allow, until the stream ends."""
        rest = memoryview(data)
        while rest and stream not in self.ended:
            size = min(
                len(rest),
                FRAME_MAX,
                WINDOW_FIRST + self.credit.get(0, 0),
                self.initial_window + self.credit.get(stream, 0),
            )
            if size == 0:
                assert self.read_frame(), self.events
                continue
            self.send(frame(DATA, flags if size == len(rest) else 0, stream, rest[:size]))
            self.add_credit(0, -size)
            self.add_credit(stream, -size)
            rest = rest[size:]

    def look_up(self):
        self.send(headers(block(), next(self.lookups)))
        return self.next()
