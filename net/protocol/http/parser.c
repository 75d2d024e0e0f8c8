/* SPDX-License-Identifier: MIT */
#include "net/protocol/http/parser.h"

#include <sys/param.h>

#include "core/base/assert.h"
#include "net/base/scan.h"

enum step { REQUEST_LINE, HEADER, DATA, CHUNK_SIZE, CHUNK_END, TRAILER };

constexpr int SHOWN_NAME_SIZE_MAX = 20; /* less than half of a token */

/* Removes a token from the beginning of `text`. False: there is none. */
static bool skip_token(struct rf_slice *text)
{
    const char *chars = (const char *)text->data;
    size_t size = 0;
    for (; size < text->size; size++) {
        const char c = chars[size];
        const bool is_letter = (c | 0x20) >= 'a' && (c | 0x20) <= 'z';
        if (!is_letter && strchr("-0123456789!#$%&'*+.^_`|~", c) == nullptr) {
            break;
        }
    }
    *text = rf_slice(chars + size, text->size - size);
    return size > 0;
}

static bool is_token(struct rf_slice text)
{
    return skip_token(&text) && text.size == 0;
}

/* Removes the rest of a quoted string, with the closing quote. False: that is missing. */
static bool skip_quoted(struct rf_slice *text)
{
    const char *chars = (const char *)text->data;
    for (size_t i = 0; i < text->size; i += chars[i] == '\\' ? 2 : 1) {
        if (chars[i] == '"') {
            *text = rf_slice(chars + i + 1, text->size - i - 1);
            return true;
        }
    }
    return false;
}

/* Any number of ;NAME or ;NAME=VALUE (7.1.1), without whitespace. */
static bool are_extensions(struct rf_slice text)
{
    while (rf_scan_skip(&text, ";")) {
        if (!skip_token(&text) ||
            (rf_scan_skip(&text, "=") &&
             !(rf_scan_skip(&text, "\"") ? skip_quoted(&text) : skip_token(&text)))) {
            return false;
        }
    }
    return text.size == 0;
}

/* Reduces the absolute form "http://host/path" to "/path" (RFC 9112, 3.2.2). */
static struct rf_slice without_host(struct rf_slice target)
{
    if (!rf_scan_skip(&target, "http://")) {
        return target;
    }
    (void)rf_scan_until(&target, '/');
    return rf_slice(target.size == 0 ? "/" : (const char *)target.data - 1, target.size + 1);
}

static void take_request_line(struct rf_http_parser *parser, struct rf_rpc *call,
                              struct rf_slice line)
{
    struct rf_slice version = line;
    const struct rf_slice method = rf_scan_until(&version, ' ');
    const struct rf_slice target = rf_scan_until(&version, ' ');
    if (!is_token(method) || target.size == 0 || !rf_scan_skip(&version, "HTTP/") ||
        version.size > strlen("1.1")) {
        rf_rpc_fail(call, RF_CODE_INVALID_ARGUMENT,
                    "%s is not METHOD TARGET HTTP/1.1; write a space in the target as %%20",
                    RF_SCAN_QUOTED(line));
        return;
    }
    parser->is_http10 = parser->wants_close = rf_scan_is(version, "1.0");
    if (!parser->is_http10 && !rf_scan_is(version, "1.1")) {
        rf_rpc_fail_http(call, 505, "HTTP version %s: allowed are 1.1 and 1.0",
                         RF_SCAN_QUOTED(version));
        return;
    }
    rf_rpc_set_method(call, method);
    rf_rpc_set_target(call, without_host(target));
    parser->step = HEADER;
}

static void take_length(struct rf_http_parser *parser, struct rf_rpc *call, struct rf_slice value,
                        bool is_coding)
{
    struct rf_slice rest = value;
    if (parser->has_length) {
        rf_rpc_fail(call, RF_CODE_INVALID_ARGUMENT,
                    "the body has two lengths; send one Content-Length or one Transfer-Encoding");
    } else if (is_coding && (parser->is_http10 || !rf_scan_is_nocase(value, "chunked"))) {
        rf_rpc_fail(call, RF_CODE_UNIMPLEMENTED,
                    "Transfer-Encoding %s: allowed is chunked, in HTTP/1.1", RF_SCAN_QUOTED(value));
    } else if (!is_coding && (!rf_scan_number(&rest, 10, &parser->left) || rest.size > 0)) {
        rf_rpc_fail(call, RF_CODE_INVALID_ARGUMENT, "Content-Length %s is not a number",
                    RF_SCAN_QUOTED(value));
    }
    parser->has_length = true;
    parser->is_chunked = is_coding;
}

static void take_header(struct rf_http_parser *parser, struct rf_rpc *call, struct rf_slice name,
                        struct rf_slice value)
{
    if (rf_scan_is_nocase(name, "host")) {
        if (parser->has_host) {
            rf_rpc_fail(call, RF_CODE_INVALID_ARGUMENT, "the Host header appears twice");
        }
        parser->has_host = true;
        rf_rpc_add_header(call, name, value);
    } else if (rf_scan_is_nocase(name, "content-length")) {
        take_length(parser, call, value, false);
    } else if (rf_scan_is_nocase(name, "transfer-encoding")) {
        take_length(parser, call, value, true);
    } else if (rf_scan_is_nocase(name, "connection")) {
        parser->has_close |= rf_scan_has_item(value, "close");
        parser->wants_close =
            parser->has_close || (parser->wants_close && !rf_scan_has_item(value, "keep-alive"));
    } else if (rf_scan_is_nocase(name, "expect")) {
        if (!rf_scan_is_nocase(value, "100-continue")) {
            rf_rpc_fail_http(call, 417, "Expect %s: allowed is 100-continue",
                             RF_SCAN_QUOTED(value));
        }
        parser->has_expect = !parser->is_http10;
    } else {
        rf_rpc_add_header(call, name, value);
    }
    if (rf_rpc_is_grpc(call)) {
        call->request.content = RF_CONTENT_OTHER; /* so that the error is JSON */
        rf_rpc_fail_http(call, 505,
                         "gRPC needs HTTP/2; a proxy on the way may speak HTTP/1.1 only");
    }
}

/* The start of a line for a message: a header's value may be a token. */
static struct rf_slice shown_part(const struct rf_http_parser *parser, struct rf_slice line)
{
    if (parser->step != HEADER && parser->step != TRAILER) {
        return line;
    }
    struct rf_slice name = rf_scan_until(&line, ':');
    name = rf_scan_until(&name, ' ');
    return rf_slice(name.data, rf_size_min(name.size, SHOWN_NAME_SIZE_MAX));
}

static void take_field(struct rf_http_parser *parser, struct rf_rpc *call, struct rf_slice line)
{
    struct rf_slice value = line;
    const struct rf_slice name = rf_scan_until(&value, ':');
    if (name.size == line.size || !is_token(name)) {
        rf_rpc_fail(call, RF_CODE_INVALID_ARGUMENT, "the header %s is not NAME: VALUE",
                    RF_SCAN_QUOTED(shown_part(parser, line)));
    } else if (parser->step == HEADER) { /* trailers are ignored */
        take_header(parser, call, name, rf_scan_trim(value));
    }
}

static void end_head(struct rf_http_parser *parser, struct rf_rpc *call)
{
    if (!parser->has_host && !parser->is_http10) {
        rf_rpc_fail(call, RF_CODE_INVALID_ARGUMENT, "the Host header is missing");
    } else if (!parser->is_chunked && parser->left == 0) {
        rf_rpc_end_request(call);
    } else if (rf_rpc_admit_body(call, parser->left)) {
        parser->step = parser->is_chunked ? CHUNK_SIZE : DATA;
        parser->awaits_body = true;
        parser->wants_continue = parser->has_expect;
    }
}

static void take_chunk_size(struct rf_http_parser *parser, struct rf_rpc *call,
                            struct rf_slice line)
{
    struct rf_slice rest = line;
    if (!rf_scan_number(&rest, 16, &parser->left) || !are_extensions(rest)) {
        rf_rpc_fail(call, RF_CODE_INVALID_ARGUMENT,
                    "the chunk header %s is not a hexadecimal size with optional ;NAME=VALUE",
                    RF_SCAN_QUOTED(line));
    } else if (rf_rpc_admit_body(call, parser->left)) {
        parser->head_size += rest.size; /* extensions */
        parser->step = parser->left == 0 ? TRAILER : DATA;
    }
}

static void take_line(struct rf_http_parser *parser, struct rf_rpc *call, struct rf_slice line)
{
    if (parser->step == CHUNK_SIZE) {
        take_chunk_size(parser, call, line);
    } else if (parser->step == CHUNK_END) {
        if (line.size > 0) {
            rf_rpc_fail(call, RF_CODE_INVALID_ARGUMENT, "a chunk is longer than its declared size");
        }
        parser->step = CHUNK_SIZE;
    } else if (line.size > 0) {
        parser->head_size += line.size + 2;
        if (parser->step == REQUEST_LINE) {
            take_request_line(parser, call, line);
        } else {
            take_field(parser, call, line);
        }
    } else if (parser->step == HEADER) {
        end_head(parser, call);
    } else if (parser->step == TRAILER) {
        rf_rpc_end_request(call);
    }
}

/* Returns the size of the first line, or 0 if it is incomplete. */
static size_t read_line(struct rf_http_parser *parser, struct rf_rpc *call, const uint8_t *in,
                        size_t in_size)
{
    RF_ASSERT(parser->head_size <= RF_RPC_HEAD_SIZE_MAX);
    const size_t size_max = RF_RPC_HEAD_SIZE_MAX - parser->head_size;
    const uint8_t *end = memchr(in, '\n', MIN(in_size, size_max));
    if (end == nullptr) {
        if (in_size >= size_max) {
            rf_rpc_refuse_head(call, parser->step == REQUEST_LINE ? 414 : 431);
        }
        return 0;
    }
    const bool has_return = end > in && end[-1] == '\r';
    const struct rf_slice line = {in, (size_t)(end - in) - has_return};
    if (!has_return || rf_scan_has_control(line)) {
        rf_rpc_fail(call, RF_CODE_INVALID_ARGUMENT, "the line %s %s",
                    RF_SCAN_QUOTED(shown_part(parser, line)),
                    has_return ? "has a control character" : "must end with CR and LF");
    } else {
        take_line(parser, call, line);
    }
    return (size_t)(end - in) + 1;
}

static size_t read_data(struct rf_http_parser *parser, struct rf_rpc *call, const uint8_t *in,
                        size_t in_size)
{
    RF_ASSERT(parser->left > 0);
    const size_t size = MIN(parser->left, in_size);
    rf_rpc_add_body(call, in, size);
    parser->left -= size;
    if (parser->left == 0 && parser->is_chunked) {
        parser->step = CHUNK_END;
    } else if (parser->left == 0) {
        rf_rpc_end_request(call);
    }
    return size;
}

size_t rf_http_parse(struct rf_http_parser *parser, struct rf_rpc *call, const uint8_t *in,
                     size_t in_size)
{
    size_t used = 0;
    for (size_t size = 1;
         size > 0 && used < in_size && used < RF_HTTP_STEP_SIZE && !call->request.is_complete &&
         !call->reply.is_complete && !parser->awaits_body;
         used += size) {
        if (parser->step == REQUEST_LINE && in[used] == RF_TLS_HANDSHAKE) {
            rf_rpc_fail(call, RF_CODE_INVALID_ARGUMENT, "this port has no TLS; use http://");
            break;
        }
        if (parser->step == DATA) {
            size = read_data(parser, call, in + used, in_size - used);
        } else {
            size = read_line(parser, call, in + used, in_size - used);
        }
    }
    return used;
}
