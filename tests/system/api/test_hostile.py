# SPDX-License-Identifier: MIT
"""Hostile clients of HTTP/1.1 and HTTP/2 against a real registry with one worker.

Each case checks the reply, the peak of the registry's memory, and that no connection and no watch is left. Meanwhile a
good client asks by both protocols, and checks each answer. measure_hostile.py measures how long such a client waits.
"""
import os
import re
import select
import socket
import struct
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import cluster
import hostile_inputs as inputs
import raw
from hostile_inputs import KIB, MIB
from raw import block, frame, headers, request, streams, u32

OWNER = b'{"id":"web-1","addr":"10.0.0.1:80"}\n'
GROWTH_MAX_MIB = 32
LARGE = b"/openapi.json"  # some 20 KB


def memory_mib(registry, name):
    return int(re.search(rf"{name}:\s*(\d+)", Path(f"/proc/{registry.process.pid}/status").read_text())[1]) / KIB


def cases(prefix, table):
    """Makes a test of a method for each row of the table."""
    class Cases:
        def __init__(self, method):
            self.method = method

        def __set_name__(self, owner, _):
            for name, row in table.items():
                assert not hasattr(owner, f"test_{prefix}_{name}"), name
                setattr(owner, f"test_{prefix}_{name}", lambda test, row=row: self.method(test, *row))
    return Cases


class Hostile(unittest.TestCase):
    options = ("-stall-timeout-ms", "300000")

    @classmethod
    def setUpClass(cls):
        cls.registry = cluster.Registry(cls.addClassCleanup, "-workers", "1", "-leave-propagate-ms", "1", *cls.options)
        cls.registry.service("web", "web-1", "10.0.0.1:80")
        cls.monitor = raw.Http1(cls.registry.port)
        cls.good = [raw.Http1(cls.registry.port), raw.Http2(cls.registry.port).settle()]
        for client in cls.monitor, *cls.good:
            cls.addClassCleanup(client.close)

    def setUp(self):
        Path(f"/proc/{self.registry.process.pid}/clear_refs").write_text("5")  # forgets the peak
        self.before_mib = memory_mib(self.registry, "VmRSS")
        self.clients = []
        self.is_over = threading.Event()
        self.threads = ThreadPoolExecutor()
        self.asking = self.threads.submit(self.ask_until_over)

    def tearDown(self):
        self.is_over.set()
        try:
            self.threads.shutdown()
            self.asking.result()
            self.ask()
        finally:
            for client in self.clients:
                client.close()
        cluster.until(lambda: self.metric("connections_open") == 1 + len(self.good), "the connections are gone")
        self.assertEqual(self.metric("watches_open"), 0)
        self.assertLess(memory_mib(self.registry, "VmHWM") - self.before_mib, GROWTH_MAX_MIB)

    def ask(self):
        for client in self.good:
            self.assert_goes_on(client)

    def ask_until_over(self):
        self.ask()
        while not self.is_over.wait(0.01):
            self.ask()

    def metric(self, name):
        """None while buffers are short."""
        self.monitor.send(request(target=b"/metrics"))
        if self.monitor.next() == "503":
            return None
        return int(re.search(rf"\nregfast_{name} (\d+)", self.monitor.body.decode())[1])

    def connect(self, kind, *arguments):
        self.clients.append(kind(self.registry.port, *arguments))
        return self.clients[-1]

    def http1(self, data):
        client = self.connect(raw.Http1)
        client.send(data)
        return client

    def http2(self, data=b""):
        client = self.connect(raw.Http2).settle()
        client.send(data)
        return client

    def expect(self, client, reply):
        """Returns whether the connection may go on."""
        got = client.next()
        self.assertRegex(got, f"^({reply})$", client.body[:200])
        if got.startswith("goaway"):
            self.assertEqual(client.next(), "closed")
        return not got.startswith("goaway")

    def assert_goes_on(self, client):
        self.assertEqual((client.look_up(), client.body), ("200", OWNER))

    def long_poll(self, group=b"web"):
        target = b"/v1/groups/" + group
        self.monitor.send(request(target=target))
        self.monitor.next()
        return target + b"?wait=10m&since=" + self.monitor.fields["etag"].strip('"').encode()

    def repeat(self, client, data, pause=0.02):
        """Sends the bytes again and again, in the background."""
        def run():
            while not self.is_over.wait(pause) and client.send(data):
                pass
        return self.threads.submit(run)


class Malformed(Hostile):
    @cases("http1", inputs.HTTP1_FATAL)
    def fatal(self, data, reply):
        client = self.http1(data + request())
        self.expect(client, reply)
        self.expect(client, "closed")

    @cases("http1", inputs.HTTP1)
    def harmless(self, data, reply):
        client = self.http1(data)
        self.expect(client, reply)
        self.assert_goes_on(client)

    @cases("http2", inputs.HTTP2_PREFACES)
    def preface(self, data, reply):
        self.expect(self.connect(raw.Http2, data), reply)

    @cases("http2", inputs.HTTP2)
    def frames(self, data, reply):
        client = self.http2(data)
        if self.expect(client, reply):
            self.assert_goes_on(client)

    @cases("http2", inputs.HTTP2_BODIES)
    def body(self, head, body, reply):
        client = self.http2(headers(head, flags=0))
        client.upload(1, body)
        self.expect(client, reply)
        self.assert_goes_on(client)


class Floods(Hostile):
    def test_http1_pipeline_then_half_close(self):
        client = self.connect(raw.Http1)
        data = (request() + request(target=b"/no")) * 2000
        self.threads.submit(lambda: client.send(data) and client.socket.shutdown(socket.SHUT_WR))
        self.assertEqual(list(iter(client.next, "closed")), ["200", "404"] * 2000)

    def test_http1_much_work_for_small_replies(self):
        before = self.metric("batches_total")
        client = self.http1(request(method=b"HEAD", target=LARGE) * 100)
        self.assertEqual({client.next(has_body=False) for _ in range(100)}, {"200"})
        self.assertGreaterEqual(self.metric("batches_total") - before, 100)  # a turn for each

    def test_http2_much_work_for_small_replies(self):
        before = self.metric("batches_total")
        client = self.http2(b"".join(headers(block(LARGE, b"HEAD"), i) for i in streams(100)))
        self.assertEqual({client.next() for _ in range(100)}, {"200"})
        self.assertGreaterEqual(self.metric("batches_total") - before, 100)

    def test_http1_flood_behind_long_poll(self):
        self.expect(self.http1(request(target=self.long_poll()) + request() * MIB), "closed")

    def test_http1_tcp_resets_of_long_polls(self):
        clients = [self.http1(request(target=self.long_poll())) for _ in range(100)]
        cluster.until(lambda: self.metric("watches_open") == 100, "all wait")
        for client in clients:
            client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))

    @cases("http2", {"ping_flood": (raw.PING, bytes(8)), "settings_flood": (raw.SETTINGS, b"")})
    def acknowledged(self, kind, payload):
        client = self.http2()
        self.threads.submit(client.send, frame(kind, 0, 0, payload) * 20000 + inputs.GET)
        self.expect(client, "200")
        self.assertEqual(client.acks[kind], 1 + 20000)

    def test_http2_flood_beside_own_long_poll(self):
        client = self.http2(headers(block(self.long_poll(b"late"))))
        self.repeat(client, frame(raw.WINDOW_UPDATE, 0, 0, u32(1)) * 5000, pause=0)
        self.registry.service("late", "late-1", "10.0.0.2:80")
        self.expect(client, "200")

    @staticmethod
    def resets(count, first=1):
        return b"".join(frame(raw.HEADERS, raw.END_HEADERS, i, inputs.POST) + frame(raw.RST_STREAM, 0, i, u32(8))
                        for i in streams(count, first))

    def test_http2_thousands_of_missed_deadlines(self):
        self.assert_goes_on(self.http2(self.resets(5000)))

    def test_http2_rapid_reset(self):
        self.expect(self.http2(self.resets(50000)), inputs.CALM)

    def test_http2_resets_that_the_server_must_send(self):
        client = self.http2()
        self.threads.submit(client.send, b"".join(headers(b"\x82", i) for i in streams(50000)))  # only a method
        self.assertEqual(set(iter(client.next, "closed")), {"reset PROTOCOL_ERROR", inputs.CALM})

    def test_http2_too_many_streams(self):
        client = self.http2(b"".join(headers(inputs.POST, i, 0) for i in streams(513)))
        self.expect(client, inputs.stream_error("(REFUSED_STREAM|PROTOCOL_ERROR)"))
        self.assertLessEqual(client.ended, {1025})

    def test_http2_too_many_watches(self):
        client = self.http2(b"".join(headers(inputs.EVENTS, i) for i in streams(257)))
        self.expect(client, "429")
        self.assertEqual(self.metric("watches_open"), 256)
        self.assert_goes_on(client)

    def test_http2_unfinished_messages(self):
        client = self.http2()
        for stream in streams(48):
            client.send(headers(raw.grpc_block(), stream, 0))
            client.upload(stream, raw.message(inputs.BALLAST)[:-1], 0)
        for _ in range(48 - 7):
            self.expect(client, "reset REFUSED_STREAM")
        self.assertEqual(min(client.ended), 15)

    def test_http2_zero_windows_for_large_replies(self):
        data = inputs.NO_WINDOW + b"".join(headers(block(LARGE), i) for i in streams(500))
        for client in [self.http2(data) for _ in range(4)]:  # 40 MB, if all replies were made
            client.send(raw.setting(raw.INITIAL_WINDOW, MIB))
            self.assertEqual({client.next() for _ in range(500)}, {"200"})

    def test_http2_window_of_one_byte(self):
        client = self.http2(inputs.NO_WINDOW + inputs.GET)
        for size in range(len(OWNER)):
            client.read_frame()
            while 1 not in client.replies:
                client.read_frame()
            self.assertEqual(client.replies[1][1], OWNER[:size])
            client.send(frame(raw.WINDOW_UPDATE, 0, 1, u32(1)))
        self.expect(client, "200")


class Slow(Hostile):
    options = ("-stall-timeout-ms", "200")

    @cases("http1", inputs.HTTP1_SLOW)
    def slow1(self, first, more):
        client = self.http1(first)
        self.repeat(client, more)
        self.expect(client, "408")
        self.expect(client, "closed")

    @cases("http2", inputs.HTTP2_SLOW)
    def slow2(self, first, more, reply):
        client = self.http2(first)
        self.repeat(client, more)
        self.expect(client, reply)

    def test_http1_empty_line_after_body(self):
        client = self.http1(inputs.post_body(inputs.KEYS) + b"\r\n")
        self.expect(client, "200")
        time.sleep(0.3)  # no request has begun, so none is late
        self.assert_goes_on(client)

    @cases("unread", {"http1_pipeline": (b"", request(target=LARGE)),
                      "http2_pings": (raw.PREFACE, frame(raw.PING, 0, 0, bytes(8))),
                      "http2_settings": (raw.PREFACE, frame(raw.SETTINGS, 0, 0))})
    def unread(self, first, more):
        client = self.connect(raw.Connection, 4 * KIB)
        client.send(first)
        self.repeat(client, more * 1000, pause=0).result(60)  # the server has closed


class FewBuffers(Hostile):
    """The clients ask for several times the buffers that there are."""
    options = (*Hostile.options, "-buffers-mib", "8")

    def crowd(self, count, data):
        for _ in range(count):
            self.connect(raw.Http1, 4 * KIB).send(data)
            self.assert_goes_on(self.monitor)

    def assert_some_are_refused(self):
        ready = select.select([client.socket for client in self.clients], [], [], 60)[0]
        self.assertIn("503", {client.next() for client in self.clients if client.socket in ready})

    def test_http1_unfinished_heads(self):
        self.crowd(300, request()[:-2] + b"X: " + b"a" * 30000)
        self.assert_some_are_refused()

    def test_http1_unfinished_bodies(self):
        self.crowd(300, inputs.post_body(bytes(60000))[:-1])
        self.assert_some_are_refused()

    def test_http1_long_polls_with_ballast(self):
        self.crowd(300, request(target=self.long_poll() + b"&" + b"a" * 30000))
        self.assert_some_are_refused()

    def test_http1_clients_that_do_not_read(self):
        self.crowd(300, request(target=LARGE) * 1000)

    def test_http2_zero_windows(self):
        self.crowd(30, raw.PREFACE + inputs.NO_WINDOW + b"".join(headers(block(LARGE), i) for i in streams(100)))

    def test_grpc_health_watches(self):
        head = raw.grpc_block(b"/grpc.health.v1.Health/Watch")
        end = raw.message(b"")
        self.crowd(100, raw.PREFACE + b"".join(headers(head, i, 0) + frame(raw.DATA, raw.END_STREAM, i, end)
                                               for i in streams(30)))

    def test_http2_open_streams(self):
        self.crowd(30, raw.PREFACE + b"".join(headers(inputs.POST, i, 0) for i in streams(300)))

    def test_grpc_lookup_while_buffers_are_short(self):
        self.crowd(100, inputs.post_body(bytes(60000))[:-1])
        self.crowd(100, b"GET /")
        self.assertIsNone(self.metric("connections_open"))
        client = self.http2(headers(raw.grpc_block(), flags=0))
        client.upload(1, raw.message(inputs.WEB + b"\x12\x7f" + b"k" * 127))
        self.expect(client, "grpc 0")


if __name__ == "__main__":
    # The address sanitizer would keep 256 MiB of freed memory.
    os.environ["ASAN_OPTIONS"] = os.environ.get("ASAN_OPTIONS", "") + ":quarantine_size_mb=2"
    cluster.main()
