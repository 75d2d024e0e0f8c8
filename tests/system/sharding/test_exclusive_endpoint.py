# SPDX-License-Identifier: MIT
"""Unfinished messages without the secret cost a member no more than unfinished ordinary requests."""

import contextlib
import re
import resource
import select
import struct
import time
from pathlib import Path

import pytest
from harness import until
from harness.counters import GROUP, LANGUAGES, assert_each_write_counts, connect, language_id
from harness.handover import LONG_LIMIT, PATH, Message

pytestmark = [pytest.mark.unsanitized, pytest.mark.full, pytest.mark.timeout(3600)]

COUNT = 1000
SPARE_MIB, SPARE_THREADS = (
    16,
    32,
)  # for the fixed budget of unproven messages, and for garbage that is not collected yet
# Each message ends before its proof.
BEGINNINGS = {
    "other_bytes": struct.pack("<IB", 1 << 20, 1) + bytes(48_000),
    "version_2": b"RFH2" + struct.pack("<I", 2048) + bytes(2000),
}


def http_request(body, is_message):
    head = f"POST {PATH if is_message else '/visitor'} HTTP/1.1\r\nHost: {GROUP}\r\nTransfer-Encoding: chunked\r\n\r\n"
    return head.encode() + b"%x\r\n%s\r\n" % (len(body), body)


def grpc_request(body, is_message):
    """A message lacks its further chunks, and an ordinary call lacks its only argument."""

    def frame(kind, flags, stream, payload):
        return len(payload).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + payload

    data, headers, settings, end_headers = 0, 1, 4, 4
    fields = {
        b":method": b"POST",
        b":scheme": b"http",
        b":path": b"/regfast.v1.Handover/Transfer" if is_message else b"/Counters/Add",
        b":authority": GROUP.encode(),
        b"content-type": b"application/grpc",
        b"te": b"trailers",
    }
    block = b"".join(bytes([0, len(name), *name, len(value), *value]) for name, value in fields.items())
    request = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(settings, 0, 0, b"") + frame(headers, end_headers, 1, block)
    if not is_message:
        return request
    for start in range(0, len(body), 16_000):
        chunk = body[start : start + 16_000]
        value = bytes([0x0A, 0x80 | len(chunk) & 0x7F, len(chunk) >> 7]) + chunk  # a BytesValue
        request += frame(data, 0, 1, struct.pack(">BI", 0, len(value)) + value)
    return request


def usage(member):
    """Its resident MiB and its threads."""
    fields = dict(re.findall(r"(\w+):\s+(\d+)", Path(f"/proc/{member.pid}/status").read_text()))
    return int(fields["RssAnon"]) / 1024, int(fields["Threads"])


def is_idle(member):
    try:
        return not any(
            "State:\tR" in status.read_text() for status in Path(f"/proc/{member.pid}/task").glob("*/status")
        )
    except OSError:  # a thread has just ended
        return False


def cost_of(request, member, cluster):
    """Leaves COUNT requests open. Returns the growth of the member's usage."""
    before = usage(member)
    for number in range(COUNT):
        connection = cluster.enter(connect(member))
        with contextlib.suppress(ConnectionError):  # the member may refuse it at once
            connection.sendall(request)
        time.sleep(0.003)
        if number % 10 == 0:  # on a busy machine, a backlog in the server's own buffers would be measured instead
            until(lambda: is_idle(member), "the member has caught up")
    time.sleep(3)
    return [round(now - earlier) for now, earlier in zip(usage(member), before)]


@pytest.mark.parametrize("version", BEGINNINGS)
@pytest.mark.parametrize(
    "language, protocol",
    [*((language, "http") for language in LANGUAGES), ("go", "grpc"), ("java", "grpc")],
    ids=language_id,
)
def test_unfinished_messages(cluster, new_group, language, protocol, version):
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(limits[0], 3 * COUNT), limits[1]))
    cluster.defer(resource.setrlimit, resource.RLIMIT_NOFILE, limits)
    encode = grpc_request if protocol == "grpc" else http_request
    # No timer ends the messages, and a small young generation keeps a JVM's garbage out of the measurement.
    env = {
        "GRPC": 1 if protocol == "grpc" else None,
        "LIMIT": LONG_LIMIT,
        "JAVA_TOOL_OPTIONS": "-Xmn8m",
    }

    (control,) = new_group(ACTIVE_KEYS=0, **env).start_under_load(1, language=language)
    ordinary_mib, ordinary_threads = cost_of(encode(BEGINNINGS[version], is_message=False), control, cluster)
    control.kill()

    counters = new_group(**env)
    (member,) = counters.start_under_load(1, language=language)
    mib, threads = cost_of(encode(BEGINNINGS[version], is_message=True), member, cluster)
    print(
        f"result: messages took {mib} MiB and {threads} threads, and ordinary requests {ordinary_mib} MiB and {ordinary_threads}"
    )
    assert mib <= ordinary_mib + SPARE_MIB and threads <= ordinary_threads + SPARE_THREADS

    (peer,) = counters.start("peer")
    counters.await_replies(peer)
    counters.stop(peer)
    assert_each_write_counts(counters.finish())


@pytest.mark.parametrize("language", LANGUAGES, ids=language_id)
def test_a_recorded_header_stays_in_the_budget(cluster, new_group, language):
    (member,) = new_group(LIMIT=LONG_LIMIT).start("a", language=language)
    recorded = Message("sample", ("b", 1), ("c", 1), 1).encode()[:-1]
    connections = [cluster.enter(connect(member)) for _ in range(100)]
    for connection in connections:
        connection.sendall(http_request(recorded, is_message=True))
    until(lambda: len(select.select(connections, [], [], 0)[0]) >= 100 - 64, "the oldest messages have ended")
