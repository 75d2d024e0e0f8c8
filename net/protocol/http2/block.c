/* SPDX-License-Identifier: MIT */
#include "net/protocol/http2/block.h"

#include "net/base/scan.h"

constexpr int METHOD = 1;
constexpr int SCHEME = 2;
constexpr int PATH = 4;
constexpr int AUTHORITY = 8;
constexpr int REGULAR = 16;
constexpr int REQUIRED = METHOD | SCHEME | PATH;

/* These two return whether the field is allowed. */
static bool take_pseudo(struct rf_http2_block *block, struct rf_rpc *call, struct rf_slice name,
                        struct rf_slice value)
{
    const unsigned kind = rf_scan_is(name, ":method")      ? METHOD
                          : rf_scan_is(name, ":path")      ? PATH
                          : rf_scan_is(name, ":scheme")    ? SCHEME
                          : rf_scan_is(name, ":authority") ? AUTHORITY
                                                           : 0;
    if (kind == 0 || block->is_trailer || (block->seen & (kind | REGULAR)) != 0 ||
        (value.size == 0 && kind != AUTHORITY)) {
        return false;
    }
    block->seen |= kind;
    if (kind == METHOD) {
        rf_rpc_set_method(call, value);
    } else if (kind == PATH) {
        rf_rpc_set_target(call, value);
    } else if (kind == AUTHORITY && value.size > 0) {
        rf_rpc_add_header(call, rf_slice_text("host"), value);
    }
    return true;
}

static bool take_regular(struct rf_http2_block *block, struct rf_http2_stream *stream,
                         struct rf_slice name, struct rf_slice value)
{
    block->seen |= REGULAR;
    if (!nghttp2_check_header_name(name.data, name.size) || rf_scan_is(name, "connection") ||
        rf_scan_is(name, "keep-alive") || rf_scan_is(name, "proxy-connection") ||
        rf_scan_is(name, "transfer-encoding") || rf_scan_is(name, "upgrade") ||
        (rf_scan_is(name, "te") && !rf_scan_is_nocase(value, "trailers"))) {
        return false;
    }
    if (block->is_trailer) { /* trailers are ignored */
        return true;
    }
    if (rf_scan_is(name, "content-length")) {
        const bool is_first = !stream->has_content_length;
        stream->has_content_length = true;
        return is_first && rf_scan_number(&value, 10, &stream->content_length) && value.size == 0;
    }
    rf_rpc_add_header(&stream->call, name, value);
    return true;
}

void rf_http2_block_add(struct rf_http2_block *block, struct rf_http2_stream *stream,
                        struct rf_slice name, struct rf_slice value)
{
    block->is_malformed =
        block->is_malformed || name.size == 0 || rf_scan_has_control(value) ||
        !(*(const char *)name.data == ':' ? take_pseudo(block, &stream->call, name, value)
                                          : take_regular(block, stream, name, value));
}

bool rf_http2_block_is_valid(const struct rf_http2_block *block, bool ends_stream)
{
    return !block->is_malformed &&
           (block->is_trailer ? ends_stream : (block->seen & REQUIRED) == REQUIRED);
}
