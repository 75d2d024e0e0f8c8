# SPDX-License-Identifier: MIT
"""Hostile bytes, each with a name and the replies that RFC 9112, RFC 9113 and docs/reference/http-grpc.md allow.

A reply is a regular expression for a text of raw.py.
"""

from .raw import (
    ACK,
    CONTINUATION,
    DATA,
    ENABLE_PUSH,
    END_HEADERS,
    END_STREAM,
    FRAME_MAX,
    FRAME_SIZE,
    GOAWAY,
    HAS_PRIORITY,
    HEADERS,
    INITIAL_WINDOW,
    LOOKUP,
    MAGIC,
    PADDED,
    PING,
    PRIORITY,
    PUSH_PROMISE,
    RST_STREAM,
    SETTINGS,
    TABLE_SIZE,
    WINDOW_MAX,
    WINDOW_UPDATE,
    block,
    field,
    frame,
    grpc_block,
    headers,
    message,
    request,
    setting,
    u32,
)

KIB, MIB = 2**10, 2**20
CHUNKED = b"Transfer-Encoding: chunked"
KEYS = b'{"keys":["alice"]}'


def post(*lines):
    return request(*lines, target=b"/v1/match/web", method=b"POST")


def post_body(body):
    return post(b"Content-Length: %d" % len(body)) + body


# The end of the request is in doubt, or it is the last. The server closes, and must not answer a request behind it.
HTTP1_FATAL = {
    "no_protocol": (b"\xfe" * 64, "closed"),
    "tls_hello": (b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03" + bytes(506), "400"),
    "no_version": (b"GET /livez\r\n", "400"),
    "future_version": (b"GET /livez HTTP/3.0\r\nHost: a\r\n\r\n", "505"),
    "words_after_version": (b"GET /livez HTTP/1.1 x\r\nHost: a\r\n\r\n", "400"),
    "space_in_target": (request(target=b"/a b"), "400"),
    "nul_in_target": (request(target=b"/livez\0"), "400"),
    "huge_method": (request(method=b"A" * 40 * KIB), "414"),
    "huge_target": (request(target=b"/" * 40 * KIB), "414"),
    "huge_header": (request(b"X: " + b"a" * 40 * KIB), "431"),
    "header_of_40_mib": (request()[:-2] + b"a" * 40 * MIB, "431"),
    "many_headers": (request(*[b"X: a"] * 10000), "431"),
    "bare_lf": (request(b"X: a\nContent-Length: 5"), "400"),
    "bare_cr": (request(b"X: a\rContent-Length: 5"), "400"),
    "nul_in_header": (request(b"X: a\0b"), "400"),
    "folded_header": (request(b"X: a", b" Content-Length: 5"), "400"),
    "space_before_colon": (post(b"Content-Length : 5"), "400"),
    "header_without_colon": (request(b"X"), "400"),
    "header_without_name": (request(b": a"), "400"),
    "no_host": (b"GET /livez HTTP/1.1\r\n\r\n", "400"),
    "two_hosts": (request(b"Host: b"), "400"),
    "two_lengths": (post(b"Content-Length: 0", b"Content-Length: 5"), "400"),
    "list_of_lengths": (post(b"Content-Length: 0, 5"), "400"),
    "length_then_chunked": (post(b"Content-Length: 5", CHUNKED) + b"0\r\n\r\n", "400"),
    "chunked_then_length": (post(CHUNKED, b"Content-Length: 5") + b"0\r\n\r\n", "400"),
    "negative_length": (post(b"Content-Length: -1"), "400"),
    "length_with_plus": (post(b"Content-Length: +0"), "400"),
    "hexadecimal_length": (post(b"Content-Length: 0x0"), "400"),
    "empty_length": (post(b"Content-Length:"), "400"),
    "length_overflow": (post(b"Content-Length: %d" % 2**64), "400|413"),
    "huge_length": (post(b"Content-Length: %d" % (2**64 - 1)), "413"),
    "huge_body": (post_body(KEYS.ljust(128 * KIB + 1)), "413"),
    "huge_body_with_expect": (post(b"Expect: 100-continue", b"Content-Length: 9999999"), "413"),
    "unknown_expectation": (post(b"Expect: more"), "417"),
    "unknown_coding": (post(b"Transfer-Encoding: gzip, chunked"), "501"),
    "chunked_not_last": (post(b"Transfer-Encoding: chunked, identity"), "400|501"),
    "chunked_twice": (post(CHUNKED, CHUNKED) + b"0\r\n\r\n", "400"),
    "chunked_in_old_http": (post(CHUNKED, b"Connection: keep-alive").replace(b"1.1", b"1.0") + b"0\r\n\r\n", "400|501"),
    "chunk_overflow": (post(CHUNKED) + b"10000000000000000\r\n\r\n", "400|413"),
    "chunks_whose_sum_overflows": (post(CHUNKED) + b"1\r\na\r\nffffffffffffffff\r\n", "413"),
    "negative_chunk": (post(CHUNKED) + b"-1\r\n", "400"),
    "chunk_longer_than_said": (post(CHUNKED) + b"1\r\nab\r\n0\r\n\r\n", "400"),
    "lf_in_chunk_extension": (post(CHUNKED) + b"1;\na\r\n0\r\n\r\n", "400"),
    "space_after_chunk_size": (post(CHUNKED) + b"0 \r\n\r\n", "400"),
    "chunk_extension_without_name": (post(CHUNKED) + b"0;=a\r\n\r\n", "400"),
    "chunk_extension_that_is_no_token": (post(CHUNKED) + b"0;a=(b)\r\n\r\n", "400"),
    "chunk_extension_with_open_quote": (post(CHUNKED) + b'0;a="b\\"\r\n\r\n', "400"),
    "close_before_keep_alive": (
        request(b"Connection: close", b"Connection: keep-alive").replace(b"1.1", b"1.0"),
        "200",
    ),
    "endless_chunk_extensions": (post(CHUNKED) + (b"1;" + b"x" * KIB + b"\r\na\r\n") * 40, "431"),
    "endless_chunks": (post(CHUNKED) + b"1\r\na\r\n" * 129 * KIB, "413"),
    "endless_trailers": (post(CHUNKED) + b"0\r\n" + b"X: a\r\n" * 10000, "431"),
    "grpc": (post(b"Content-Type: application/grpc"), "505"),
}

# The request has a clear end. It gets one reply, and the connection goes on.
HTTP1 = {
    "unknown_method": (request(method=b"BREW"), "405"),
    "tunnel": (request(method=b"CONNECT", target=b"127.0.0.1:22"), "404"),
    "upgrade": (request(b"Connection: Upgrade", b"Upgrade: h2c"), "200"),
    "path_to_a_file": (request(target=b"/../../etc/passwd"), "404"),
    "cut_percent": (request(target=LOOKUP + b"%4"), "400"),
    "format_in_target": (request(target=b"/v1/%n%s%n%s"), "404"),
    "line_break_in_group": (request(target=b"/v1/groups/%0d%0a%0d%0a%22%ff"), "404"),
    "nul_in_group": (request(target=b"/v1/groups/web%00"), "404"),
    "many_parameters": (request(target=LOOKUP + b"?" + b"a=&" * 10000), "400"),
    "many_empty_parameters": (request(target=LOOKUP + b"?" + b"&" * 30000), "200"),
    "count_overflow": (request(target=b"/v1/owners/web/a?n=%d" % (2**64 + 1)), "400"),
    "wait_overflow": (request(target=LOOKUP + b"?wait=%dm" % 2**63), "400"),
    "stream_of_huge_name": (request(b"Accept: text/event-stream", target=b"/v1/groups/" + b"a" * 30000), "400"),
    "request_inside_body": (request(b"Content-Length: 29") + b"GET /no HTTP/1.1\r\nHost: a\r\n\r\n", "200"),
    "chunk_extensions": (request(CHUNKED) + b'0;a;b=c;d="e;\\" f"\r\n\r\n', "200"),
    "length_in_trailer": (request(CHUNKED) + b"0\r\nContent-Length: 5\r\n\r\n", "200"),
    "largest_body": (post_body(KEYS.ljust(128 * KIB)), "200"),
    "deep_json": (post_body(b"[" * 128 * KIB), "413"),
    "deep_json_within_the_limit": (post_body(b"[" * KIB), "400"),
    "json_of_many_objects": (post_body(b'{"keys":[' + b"{}," * 40000 + b"{}]}"), "413"),
    "json_without_utf8": (post_body(b'{"keys":["\xff"]}'), "400"),
    "too_many_keys": (post_body(b'{"keys":[' + b'"",' * 1024 + b'""]}'), "413"),
}

# The first bytes, and what the client then sends again and again, slowly. The reply is 408.
HTTP1_SLOW = {
    "silence_in_head": (b"GET /livez HT", b""),
    "slow_target": (b"GET /", b"a"),
    "slow_headers": (request()[:-2], b"X: a\r\n"),
    "slow_body": (post(b"Content-Length: 100000"), b" "),
    "slow_chunks": (post(CHUNKED), b"1\r\n \r\n"),
}


def stream_error(code):
    """RFC 9113, 5.4.1: a server may treat it as an error of the connection."""
    return f"(reset|goaway) {code}"


PROTOCOL, SIZE, COMPRESSION = "goaway PROTOCOL_ERROR", "goaway FRAME_SIZE_ERROR", "goaway COMPRESSION_ERROR"
CALM, MALFORMED = "goaway ENHANCE_YOUR_CALM", stream_error("PROTOCOL_ERROR")
POST = block(b"/v1/match/web", b"POST")
OPEN = headers(POST, flags=0)
HALF_HEAD = frame(HEADERS, END_STREAM, 1, block())
EVENTS = block(b"/v1/groups/web") + field(b"accept", b"text/event-stream")
GET = headers(block())

HTTP2_PREFACES = {
    "wrong_magic": (MAGIC.replace(b"SM", b"XX") + frame(SETTINGS, 0, 0), PROTOCOL),
    "no_settings": (MAGIC + GET, PROTOCOL),
}

# After a good preface. The connection goes on unless the reply is GOAWAY.
HTTP2 = {
    "huge_frame": (frame(HEADERS, END_HEADERS, 1, bytes(FRAME_MAX + 1)), SIZE),
    "unknown_frames": (frame(0xEE, 0xFF, 0, b"a") * 100 + GET, "200"),
    "reserved_bit": (headers(block(), 2**31 + 1), "200"),
    "data_on_stream_0": (frame(DATA, 0, 0, b"a"), PROTOCOL),
    "data_on_idle_stream": (frame(DATA, 0, 1, b"a"), PROTOCOL),
    "data_after_end": (headers(EVENTS) + frame(DATA, END_STREAM, 1, b"a"), stream_error("STREAM_CLOSED")),
    "data_with_too_much_padding": (OPEN + frame(DATA, PADDED, 1, b"\x02a"), PROTOCOL),
    "headers_on_stream_0": (headers(block(), 0), PROTOCOL),
    "headers_on_even_stream": (headers(block(), 2), PROTOCOL),
    "headers_after_end": (headers(EVENTS) + headers(field(b"x", b"a")), stream_error("STREAM_CLOSED")),
    "headers_with_too_much_padding": (headers(b"\xff" + block(), flags=PADDED), PROTOCOL),
    "headers_with_cut_priority": (headers(b"\0\0", flags=HAS_PRIORITY), SIZE),
    "continuation_alone": (frame(CONTINUATION, END_HEADERS, 1, block()), PROTOCOL),
    "continuation_on_other_stream": (HALF_HEAD + frame(CONTINUATION, END_HEADERS, 3), PROTOCOL),
    "ping_inside_headers": (HALF_HEAD + frame(PING, 0, 0, bytes(8)), PROTOCOL),
    "flood_of_empty_continuations": (HALF_HEAD + frame(CONTINUATION, 0, 1) * 100000, CALM),
    "flood_of_full_continuations": (HALF_HEAD + frame(CONTINUATION, 0, 1, field(b"x", b"a" * 16000)) * 2500, CALM),
    "huge_header": (headers(block() + field(b"x", b"a" * 40 * KIB)), "431"),
    "huge_path": (headers(block(b"/" * 40 * KIB)), "414|431"),
    "many_headers": (headers(block() + field(b"x", b"") * 2000), "431"),
    "hpack_bomb": (headers(block() + field(b"x", b"a" * 4000, b"\x40") + b"\xbe" * 12000), CALM),
    "hpack_index_0": (headers(b"\x80"), COMPRESSION),
    "hpack_index_beyond_table": (headers(b"\xfe"), COMPRESSION),
    "hpack_number_overflow": (headers(b"\xff" * 12 + b"\x01"), COMPRESSION),
    "hpack_huge_table": (headers(b"\x3f\xff\xff\xff\x07" + block()), COMPRESSION),
    "hpack_huge_string": (headers(block() + b"\0\x01x\x7f\xff\xff\xff\x07"), COMPRESSION),
    "hpack_wrong_huffman": (headers(block() + b"\0\x01x\x84\xff\xff\xff\xff"), COMPRESSION),
    "hpack_cut": (headers(block()[:-1]), COMPRESSION),
    "no_path": (headers(block().replace(field(b":path", LOOKUP), b"")), MALFORMED),
    "no_method": (headers(block().replace(field(b":method", b"GET"), b"")), MALFORMED),
    "empty_path": (headers(block(b"")), MALFORMED),
    "two_paths": (headers(block() + field(b":path", b"/livez")), MALFORMED),
    "status_in_request": (headers(block() + field(b":status", b"200")), MALFORMED),
    "pseudo_header_too_late": (headers(field(b"x", b"a") + block()), MALFORMED),
    "capital_in_name": (headers(block() + field(b"X", b"a")), MALFORMED),
    "line_break_in_path": (headers(block(b"/livez\r\nx: a")), MALFORMED),
    "transfer_encoding": (headers(block() + field(b"transfer-encoding", b"chunked")), MALFORMED),
    "two_lengths": (headers(POST + field(b"content-length", b"5") + field(b"content-length", b"0")), MALFORMED),
    "body_shorter_than_said": (headers(POST + field(b"content-length", b"5")), MALFORMED),
    "body_longer_than_said": (
        headers(POST + field(b"content-length", b"1"), flags=0) + frame(DATA, END_STREAM, 1, KEYS),
        MALFORMED,
    ),
    "path_in_trailers": (OPEN + headers(field(b":path", b"/livez")), MALFORMED),
    "trailers_without_end": (OPEN + headers(field(b"x", b"a"), flags=0), MALFORMED),
    "push_promise": (OPEN + frame(PUSH_PROMISE, END_HEADERS, 1, u32(2) + block()), PROTOCOL),
    "priority_on_stream_0": (frame(PRIORITY, 0, 0, u32(1) + b"\0"), PROTOCOL),
    "priority_cut": (OPEN + frame(PRIORITY, 0, 1, u32(0)), stream_error("FRAME_SIZE_ERROR")),
    "reset_of_stream_0": (frame(RST_STREAM, 0, 0, u32(8)), PROTOCOL),
    "reset_of_idle_stream": (frame(RST_STREAM, 0, 1, u32(8)), PROTOCOL),
    "reset_cut": (OPEN + frame(RST_STREAM, 0, 1, b"\0"), SIZE),
    "settings_on_stream": (frame(SETTINGS, 0, 1), PROTOCOL),
    "settings_cut": (frame(SETTINGS, 0, 0, bytes(5)), SIZE),
    "settings_ack_with_payload": (frame(SETTINGS, ACK, 0, bytes(6)), SIZE),
    "settings_wrong_push": (setting(ENABLE_PUSH, 2), PROTOCOL),
    "settings_huge_window": (setting(INITIAL_WINDOW, 2**31), "goaway FLOW_CONTROL_ERROR"),
    "settings_tiny_frames": (setting(FRAME_SIZE, 0), PROTOCOL),
    "settings_huge_table": (setting(TABLE_SIZE, 2**32 - 1) + GET, "200"),
    "ping_on_stream": (frame(PING, 0, 1, bytes(8)), PROTOCOL),
    "ping_cut": (frame(PING, 0, 0, bytes(7)), SIZE),
    "goaway_on_stream": (frame(GOAWAY, 0, 1, bytes(8)), PROTOCOL),
    "window_update_of_0": (frame(WINDOW_UPDATE, 0, 0, u32(0)), PROTOCOL),
    "window_update_cut": (frame(WINDOW_UPDATE, 0, 0, b"\1"), SIZE),
    "window_overflow": (frame(WINDOW_UPDATE, 0, 0, u32(WINDOW_MAX)), "goaway FLOW_CONTROL_ERROR"),
    "stream_window_overflow": (OPEN + frame(WINDOW_UPDATE, 0, 1, u32(WINDOW_MAX)), stream_error("FLOW_CONTROL_ERROR")),
    "flood_of_empty_data": (OPEN + frame(DATA, 0, 1) * 50000 + frame(DATA, END_STREAM, 1, KEYS), "200"),
    "flood_of_window_updates": (frame(WINDOW_UPDATE, 0, 0, u32(1)) * 50000 + GET, "200"),
    "flood_of_priorities": (
        b"".join(frame(PRIORITY, 0, i, u32(i + 2) + b"\0") for i in range(3, 100000, 2)) + GET,
        "200",
    ),
}

WEB = b"\x0a\x03web"
WATCH = grpc_block(b"/regfast.v1.Registry/Watch")
REFLECTION = grpc_block(b"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo")
BALLAST = b"\x7a\x80\x80\x40" + bytes(MIB)  # a field that no message has

# A head and a body. The connection goes on.
HTTP2_BODIES = {
    "huge_body": (POST, bytes(MIB), "413"),
    "grpc_cut_prefix": (grpc_block(), b"\0\0", "grpc 13"),
    "grpc_cut_message": (grpc_block(), message(WEB)[:-1], "grpc 13"),
    "grpc_huge_length": (grpc_block(), b"\0\xff\xff\xff\xff", "grpc 8"),
    "grpc_compressed": (grpc_block(), b"\1" + message(WEB)[1:], "grpc 12"),
    "grpc_two_messages": (grpc_block(), message(WEB) * 2, "grpc 12"),
    "grpc_field_overflow": (grpc_block(), message(b"\x0a\xff\xff\xff\xff\x0f"), "grpc 13"),
    "grpc_million_keys": (grpc_block(b"/regfast.v1.Registry/MatchMany"), message(WEB + b"\x12\0" * MIB), "grpc 8"),
    "grpc_million_unknown_fields": (grpc_block(), message(WEB + b"\x78\0" * MIB), "grpc 8"),
    "grpc_huge_method": (grpc_block(b"/R/" + b"%" * 30000), message(WEB), "grpc 12"),
    "grpc_lookup_with_ballast": (grpc_block(), message(WEB + BALLAST), "grpc 0"),
    "grpc_watch_with_ballast": (WATCH, message(WEB + BALLAST), "grpc 8"),
    "grpc_health_watch_with_ballast": (grpc_block(b"/grpc.health.v1.Health/Watch"), message(BALLAST), "grpc 8"),
    "grpc_reflection_with_ballast": (REFLECTION, message(BALLAST), "grpc 8"),
}

# The first bytes, what the client then sends slowly, and the reply.
NO_WINDOW = setting(INITIAL_WINDOW, 0)
HTTP2_SLOW = {
    "silence_in_head": (HALF_HEAD, b"", CALM),
    "slow_head": (headers(block() + field(b"x", b"a" * 9000))[:200], b"a", CALM),
    "silence_in_frame": (frame(0xEE, 0, 0, bytes(FRAME_MAX))[:-1], b"", CALM),
    "slow_body": (OPEN, frame(DATA, 0, 1, b" "), "408"),
    "slow_grpc_message": (
        headers(grpc_block(), flags=0) + frame(DATA, 0, 1, b"\0" + u32(MIB)),
        frame(DATA, 0, 1, b"a"),
        "grpc 4",
    ),
    "zero_window": (NO_WINDOW + GET, b"", "reset CANCEL"),
    "zero_window_with_pings": (NO_WINDOW + GET, frame(PING, 0, 0, bytes(8)), "reset CANCEL"),
    "zero_window_of_a_stream_of_events": (NO_WINDOW + headers(EVENTS), b"", "reset CANCEL"),
}
