# SPDX-License-Identifier: MIT
"""Hostile clients of HTTP/1.1 and HTTP/2. tests/harness/hostile.py says what each test checks besides the reply."""

import select
import socket
import struct
import time

import pytest
from harness import hostile_inputs as inputs
from harness import raw, until
from harness.hostile import LARGE, OWNER, Hostile
from harness.hostile_inputs import KIB, MIB
from harness.raw import block, frame, headers, request, streams, u32

pytestmark = [pytest.mark.both_engines, pytest.mark.full_with("epoll")]

BATCHES = 'worker_events_total{event="batch"}'


def cases(names, table):
    return pytest.mark.parametrize(names, table.values(), ids=table.keys())


class TestMalformed(Hostile):
    @cases("data, reply", inputs.HTTP1_FATAL)
    def test_http1_fatal(self, data, reply):
        client = self.http1(data + request())
        self.expect(client, reply)
        self.expect(client, "closed")

    @cases("data, reply", inputs.HTTP1)
    def test_http1(self, data, reply):
        client = self.http1(data)
        self.expect(client, reply)
        self.assert_goes_on(client)

    @cases("data, reply", inputs.HTTP2_PREFACES)
    def test_http2_preface(self, data, reply):
        self.expect(self.connect(raw.Http2, data), reply)

    @cases("data, reply", inputs.HTTP2)
    def test_http2(self, data, reply):
        client = self.http2(data)
        if self.expect(client, reply):
            self.assert_goes_on(client)

    @cases("head, body, reply", inputs.HTTP2_BODIES)
    def test_http2_body(self, head, body, reply):
        client = self.http2(headers(head, flags=0))
        client.upload(1, body)
        self.expect(client, reply)
        self.assert_goes_on(client)


class TestFloods(Hostile):
    def test_http1_pipeline_then_half_close(self):
        client = self.connect(raw.Http1)
        data = (request() + request(target=b"/no")) * 2000
        self.threads.submit(lambda: client.send(data) and client.socket.shutdown(socket.SHUT_WR))
        assert list(iter(client.next, "closed")) == ["200", "404"] * 2000

    def test_http1_much_work_for_small_replies(self):
        before = self.metric(BATCHES)
        client = self.http1(request(method=b"HEAD", target=LARGE) * 100)
        assert {client.next(has_body=False) for _ in range(100)} == {"200"}
        assert self.metric(BATCHES) - before >= 100  # a turn for each

    def test_http2_much_work_for_small_replies(self):
        before = self.metric(BATCHES)
        client = self.http2(b"".join(headers(block(LARGE, b"HEAD"), i) for i in streams(100)))
        assert {client.next() for _ in range(100)} == {"200"}
        assert self.metric(BATCHES) - before >= 100

    def test_http1_flood_behind_long_poll(self):
        self.expect(self.http1(request(target=self.long_poll()) + request() * MIB), "closed")

    def test_http1_tcp_resets_of_long_polls(self):
        clients = [self.http1(request(target=self.long_poll())) for _ in range(100)]
        until(lambda: self.metric("watches_open") == 100, "all wait")
        for client in clients:
            client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))

    @cases("kind, payload", {"ping_flood": (raw.PING, bytes(8)), "settings_flood": (raw.SETTINGS, b"")})
    def test_http2_acknowledged(self, kind, payload):
        client = self.http2()
        before = client.acks[kind]
        self.threads.submit(client.send, frame(kind, 0, 0, payload) * 20000 + inputs.GET)
        self.expect(client, "200")
        assert client.acks[kind] == before + 20000

    def test_http2_flood_beside_own_long_poll(self):
        client = self.http2(headers(block(self.long_poll(b"late"))))
        self.repeat(client, frame(raw.WINDOW_UPDATE, 0, 0, u32(1)) * 5000, pause=0)
        self.registry.service("late", "late-1", "10.0.0.2:80")
        self.expect(client, "200")

    @staticmethod
    def resets(count, first=1):
        return b"".join(
            frame(raw.HEADERS, raw.END_HEADERS, i, inputs.POST) + frame(raw.RST_STREAM, 0, i, u32(8))
            for i in streams(count, first)
        )

    def test_http2_thousands_of_missed_deadlines(self):
        self.assert_goes_on(self.http2(self.resets(5000)))

    def test_http2_rapid_reset(self):
        self.expect(self.http2(self.resets(50000)), inputs.CALM)

    def test_http2_resets_that_the_server_must_send(self):
        client = self.http2()
        self.threads.submit(client.send, b"".join(headers(b"\x82", i) for i in streams(50000)))  # only a method
        assert set(iter(client.next, "closed")) == {"reset PROTOCOL_ERROR", inputs.CALM}

    def test_http2_refusals_that_the_server_must_send(self):
        client = self.connect(raw.Http2)  # it never acknowledges the limit on streams
        self.threads.submit(client.send, b"".join(headers(inputs.POST, i, 0) for i in streams(50000)))
        assert set(iter(client.next, "closed")) == {"reset REFUSED_STREAM", inputs.CALM}

    def test_http2_too_many_streams(self):
        client = self.http2(b"".join(headers(inputs.POST, i, 0) for i in streams(513)))
        self.expect(client, inputs.stream_error("(REFUSED_STREAM|PROTOCOL_ERROR)"))
        assert client.ended <= {1025}

    def test_http2_too_many_watches(self):
        client = self.http2(b"".join(headers(inputs.EVENTS, i) for i in streams(257)))
        self.expect(client, "429")
        assert self.metric("watches_open") == 256
        self.assert_goes_on(client)

    def test_http2_unfinished_messages(self):
        client = self.http2()
        for stream in streams(48):
            client.send(headers(raw.grpc_block(), stream, 0))
            client.upload(stream, raw.message(inputs.BALLAST)[:-1], 0)
        for _ in range(48 - 7):
            self.expect(client, "reset REFUSED_STREAM")
        assert min(client.ended) == 15

    def test_http2_zero_windows_for_large_replies(self):
        data = inputs.NO_WINDOW + b"".join(headers(block(LARGE), i) for i in streams(500))
        for client in [self.http2(data) for _ in range(4)]:  # 40 MB, if all replies were made
            client.send(raw.setting(raw.INITIAL_WINDOW, MIB))
            assert {client.next() for _ in range(500)} == {"200"}

    def test_http2_window_of_one_byte(self):
        client = self.http2(inputs.NO_WINDOW + inputs.GET)
        for size in range(len(OWNER)):
            client.read_frame()
            while 1 not in client.replies:
                client.read_frame()
            assert client.replies[1][1] == OWNER[:size]
            client.send(frame(raw.WINDOW_UPDATE, 0, 1, u32(1)))
        self.expect(client, "200")


class TestSlow(Hostile):
    options = ("-stall-timeout", "200ms")

    @cases("first, more", inputs.HTTP1_SLOW)
    def test_http1(self, first, more):
        client = self.http1(first)
        self.repeat(client, more)
        self.expect(client, "408")
        self.expect(client, "closed")

    @cases("first, more, reply", inputs.HTTP2_SLOW)
    def test_http2(self, first, more, reply):
        client = self.http2(first)
        self.repeat(client, more)
        self.expect(client, reply)

    def test_http1_empty_line_after_body(self):
        client = self.http1(inputs.post_body(inputs.KEYS) + b"\r\n")
        self.expect(client, "200")
        time.sleep(0.3)  # no request has begun, so none is late
        self.assert_goes_on(client)

    @cases(
        "first, more",
        {
            "http1_pipeline": (b"", request(target=LARGE)),
            "http2_pings": (raw.PREFACE, frame(raw.PING, 0, 0, bytes(8))),
            "http2_settings": (raw.PREFACE, frame(raw.SETTINGS, 0, 0)),
        },
    )
    def test_unread(self, first, more):
        client = self.connect(raw.Connection, 4 * KIB)
        client.send(first)
        self.repeat(client, more * 1000, pause=0).result(60)  # the server has closed


class TestFewBuffers(Hostile):
    """The clients ask for several times the buffers that there are."""

    options = (*Hostile.options, "-max-buffer-memory", "8MiB")

    def crowd(self, count, data):
        for _ in range(count):
            self.connect(raw.Http1, 4 * KIB).send(data)
            self.assert_goes_on(self.monitor)

    def assert_some_are_refused(self):
        ready = select.select([client.socket for client in self.clients], [], [], 60)[0]
        assert "503" in {client.next() for client in self.clients if client.socket in ready}

    def test_http1_unfinished_heads(self):
        self.crowd(300, request()[:-2] + b"X: " + b"a" * 30000)
        self.assert_some_are_refused()

    def test_http1_unfinished_bodies(self):
        self.crowd(300, inputs.post_body(bytes(60000))[:-1])
        self.assert_some_are_refused()

    def test_http1_long_polls_with_ballast(self):
        self.crowd(300, request(target=self.long_poll() + b"&" * 30000))
        self.assert_some_are_refused()

    def test_http1_clients_that_do_not_read(self):
        self.crowd(300, request(target=LARGE) * 1000)

    def test_http2_zero_windows(self):
        self.crowd(30, raw.PREFACE + inputs.NO_WINDOW + b"".join(headers(block(LARGE), i) for i in streams(100)))

    def test_grpc_health_watches(self):
        head = raw.grpc_block(b"/grpc.health.v1.Health/Watch")
        end = raw.message(b"")
        self.crowd(
            100,
            raw.PREFACE + b"".join(headers(head, i, 0) + frame(raw.DATA, raw.END_STREAM, i, end) for i in streams(30)),
        )

    def test_http2_open_streams(self):
        self.crowd(30, raw.PREFACE + b"".join(headers(inputs.POST, i, 0) for i in streams(300)))

    def test_grpc_lookup_while_buffers_are_short(self):
        self.crowd(100, inputs.post_body(bytes(60000))[:-1])
        self.crowd(100, b"GET /")
        self.expect(self.http1(request(target=LARGE)), "503")
        client = self.http2(headers(raw.grpc_block(), flags=0))
        client.upload(1, raw.message(inputs.WEB + b"\x12\x7f" + b"k" * 127))
        self.expect(client, "grpc 0")
