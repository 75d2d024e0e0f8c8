# SPDX-License-Identifier: MIT
"""What a server must add to libnghttp2's sessions. docs/internals/server.md lists the rules."""

import ctypes
import resource

import pytest
from harness import hostile_inputs as inputs
from harness import raw, until
from harness.hostile import LARGE, Hostile, memory_mib, start_registry
from harness.hostile_inputs import CALM, EVENTS, MIB, NO_WINDOW, WEB
from harness.raw import (
    DATA,
    END_STREAM,
    RST_STREAM,
    WINDOW_UPDATE,
    block,
    field,
    frame,
    grpc_block,
    headers,
    message,
    streams,
    u32,
)

NO_ERROR, CANCEL = u32(0), u32(8)
STREAMS_MAX = 512
PR_SET_THP_DISABLE = 41


def start_watch(client, group=b"web"):
    """A gRPC Watch on stream 1. Waits for its first message."""
    client.send(headers(inputs.WATCH, flags=0) + frame(DATA, END_STREAM, 1, message(b"\x0a" + raw.string(group))))
    client.read_until(lambda: client.received(1))
    return client


def look_up_many(client, ids):
    for at in range(0, len(ids), 250):
        batch = ids[at : at + 250]
        client.send(b"".join(headers(block(method=b"HEAD"), stream) for stream in batch))
        assert {client.next() for _ in batch} == {"200"}


class TestPatient(Hostile):
    """No time limit is reached."""

    def test_closed_streams_are_not_kept(self):
        client = self.connect(raw.Http2)  # it never acknowledges the limit on streams
        ids = streams(50000)
        look_up_many(client, ids[:10000])
        before_mib = memory_mib(self.registry, "VmRSS")
        look_up_many(client, ids[10000:])
        assert memory_mib(self.registry, "VmRSS") - before_mib < 6  # they would take 10

    @pytest.mark.parametrize("code, count", [(CANCEL, 5000), (NO_ERROR, 20000)], ids=["cancel", "no_error"])
    def test_resets_of_finished_streams_leave_the_connection_usable(self, code, count):
        client = start_watch(self.http2())
        look_up_many(client, streams(count, 3))
        client.send(b"".join(frame(RST_STREAM, 0, stream, code) for stream in streams(count, 3)))
        self.assert_goes_on(client)
        assert self.metric("watches_open") == 1

    def test_the_reset_limit_closes_a_connection_with_a_watch(self):
        client = start_watch(self.http2())
        look_up_many(client, [3])
        client.send(frame(RST_STREAM, 0, 3, CANCEL) * 100000)
        self.expect(client, CALM)
        until(lambda: self.metric("watches_open") == 0, "the watch has ended")

    def test_a_large_message_is_refused_by_trailers_only_and_its_rest_is_ignored(self):
        client = start_watch(self.http2())
        client.send(headers(grpc_block(), 3, 0) + frame(DATA, 0, 3, b"\0" + u32(5 * MIB)))
        self.expect(client, "grpc 8")
        client.send(frame(DATA, 0, 3, b"a") * 20000)
        self.assert_goes_on(client)
        assert (client.resets, self.metric("watches_open")) == ({}, 1)

    @pytest.mark.parametrize(
        "wrong", [field(b"connection", b"close"), field(b"content-length", b"5")], ids=["connection", "content_length"]
    )
    def test_a_malformed_request_ends_only_its_stream(self, wrong):
        client = start_watch(self.http2())
        client.send(headers(block() + wrong, 3))
        self.expect(client, "reset PROTOCOL_ERROR")
        self.assert_goes_on(client)
        assert self.metric("watches_open") == 1

    def test_a_request_needs_no_authority(self):
        """HAProxy's default health check has none."""
        self.expect(self.http2(headers(block().replace(field(b":authority", b"a"), b""))), "200")

    def test_a_refusal_that_waits_for_a_window_is_not_discarded(self):
        client = self.http2(NO_WINDOW + headers(inputs.POST, flags=0))
        client.upload(1, bytes(MIB), 0)
        client.ping()
        client.send(frame(WINDOW_UPDATE, 0, 1, u32(MIB)))
        self.expect(client, "413")
        assert b"resource_exhausted" in client.body

    def test_input_is_read_before_queued_data_is_sent(self):
        ids = streams(8)
        client = self.http2(NO_WINDOW + b"".join(headers(block(LARGE), stream) for stream in ids))
        client.read_until(lambda: len(client.replies) == len(ids))
        client.send(
            raw.setting(raw.INITIAL_WINDOW, MIB) + b"".join(frame(RST_STREAM, 0, stream, CANCEL) for stream in ids)
        )
        client.ping()
        assert (client.events, {bytes(client.received(stream)) for stream in ids}) == ([], {b""})

    def test_trailers_follow_the_last_byte(self):
        client = self.http2(NO_WINDOW + headers(grpc_block(), flags=0) + frame(DATA, END_STREAM, 1, message(WEB)))
        expected = message(b"\x0a\x05web-1\x12\x03web\x1a\x0b10.0.0.1:80")
        for size in range(len(expected)):
            client.ping()
            assert (client.received(1), client.events) == (expected[:size], [])
            client.send(frame(WINDOW_UPDATE, 0, 1, u32(1)))
        self.expect(client, "grpc 0")
        assert client.body == expected

    def test_a_watch_resumes_after_changes_during_a_zero_window(self):
        client = start_watch(self.http2(), b"resumed")
        client.send(NO_WINDOW)
        client.ping()
        first = bytes(client.received(1))
        for name in "resumed-1", "resumed-2":
            self.registry.service("resumed", name, "10.0.0.2:80")
        client.ping()
        assert client.received(1) == first
        client.send(raw.setting(raw.INITIAL_WINDOW, MIB))
        client.read_until(lambda: b"resumed-1" in client.received(1) and b"resumed-2" in client.received(1))

    def test_a_closed_connection_frees_its_open_streams(self):
        client = self.http2(NO_WINDOW + headers(EVENTS) + headers(block(LARGE), 3) + headers(inputs.POST, 5, 0))
        until(lambda: self.metric("watches_open") == 1, "the watch has begun")
        client.close()
        until(lambda: self.metric("watches_open") == 0, "the watch has ended")

    def test_after_the_goaway_of_a_client_its_calls_are_finished(self):
        client = self.http2(inputs.OPEN + frame(raw.GOAWAY, 0, 0, bytes(8)) + frame(DATA, END_STREAM, 1, inputs.KEYS))
        self.expect(client, "200")
        self.expect(client, "goaway NO_ERROR")


class TestImpatient(Hostile):
    """The registry resets a stream whose client does not finish its request."""

    options = ("-stall-timeout", "1s")

    def test_streams_that_stay_open_after_their_trailers_are_released(self):
        client = self.http2(b"".join(headers(grpc_block(), stream, 0) for stream in streams(STREAMS_MAX)))
        assert {client.next() for _ in range(STREAMS_MAX)} == {"grpc 4"}  # each before its reset
        client.read_until(lambda: len(client.resets) == STREAMS_MAX)
        assert set(client.resets.values()) == {"NO_ERROR"}
        self.assert_goes_on(client)

    def test_data_in_flight_to_a_reset_stream_does_not_end_the_connection(self):
        client = start_watch(self.http2())
        client.send(headers(grpc_block(), 3, 0))
        self.expect(client, "grpc 4")
        client.read_until(lambda: client.resets)
        client.send(frame(DATA, 0, 3, b"a") * 20000)
        self.assert_goes_on(client)
        assert self.metric("watches_open") == 1


@pytest.mark.both_engines
@pytest.mark.parametrize("stall_ms", [1000, 300000])
def test_a_registry_stops_although_a_zero_window_holds_back_trailers(cluster, stall_ms):
    registry = start_registry(cluster, "-stall-timeout", f"{stall_ms}ms")
    client = start_watch(raw.Http2(registry.port).settle())
    cluster.defer(client.close)
    client.send(NO_WINDOW)
    client.ping()
    registry.stop()
    events = list(iter(client.next, "closed"))
    assert events[0] == "goaway NO_ERROR" and set(events) <= {"goaway NO_ERROR", "reset CANCEL"}


@pytest.mark.quick
@pytest.mark.unsanitized
@pytest.mark.parametrize("target", [raw.LOOKUP, LARGE], ids=["small_reply", "large_reply"])
def test_an_idle_connection_takes_at_most_16_kib(cluster, target):
    """Without transparent huge pages, which make untouched memory resident too."""
    count = 3500  # so that the worker's buffers do not count
    prctl = ctypes.CDLL(None).prctl
    arguments = [ctypes.c_ulong(number) for number in (PR_SET_THP_DISABLE, 1, 0, 0, 0)]
    resource.setrlimit(resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2)
    registry = start_registry(cluster, preexec_fn=lambda: prctl(*arguments))
    before_mib = memory_mib(registry, "VmRSS")
    clients = []
    for _ in range(count):
        clients.append(client := raw.Http2(registry.port).settle())
        client.send(headers(block(target)))
        assert client.next() == "200"
    each_kib = (memory_mib(registry, "VmRSS") - before_mib) * 1024 / count
    for client in clients:
        client.close()
    print(f"{each_kib:.1f} KiB for each connection")
    assert each_kib <= 16
