/* SPDX-License-Identifier: MIT */
#include "net/protocol/http2/block.h"

#include "net/api/scan.h"

enum { FIELD_OVERHEAD = 32 }; /* 6.5.2 */

enum {
    METHOD = 1,
    SCHEME = 2,
    PATH = 4,
    AUTHORITY = 8,
    REGULAR = 16,
    REQUIRED = METHOD | SCHEME | PATH
};

/* These two return whether the field is allowed. */
static bool take_pseudo(struct rf_http2_block *block, struct rf_rpc *call,
                        struct rf_wire_bytes name, struct rf_wire_bytes value)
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
    } else if (kind == AUTHORITY) {
        rf_rpc_set_host(call, value);
    }
    return true;
}

static bool take_regular(struct rf_http2_block *block, struct rf_http2_stream *stream,
                         struct rf_wire_bytes name, struct rf_wire_bytes value)
{
    block->seen |= REGULAR;
    if (!nghttp2_check_header_name(name.data, name.size) || rf_scan_is(name, "connection") ||
        rf_scan_is(name, "keep-alive") || rf_scan_is(name, "proxy-connection") ||
        rf_scan_is(name, "transfer-encoding") || rf_scan_is(name, "upgrade") ||
        (rf_scan_is(name, "te") && !rf_scan_is_like(value, "trailers"))) {
        return false;
    }
    if (block->is_trailer) { /* trailers mean nothing to us */
        return true;
    }
    if (rf_scan_is(name, "content-length")) {
        const bool is_first = !stream->has_length;
        stream->has_length = true;
        return is_first && rf_scan_number(&value, 10, &stream->length_left) && value.size == 0;
    }
    rf_rpc_add_header(&stream->call, name, value);
    return true;
}

static void take_field(struct rf_http2_block *block, struct rf_http2_stream *stream,
                       const nghttp2_nv *field)
{
    const struct rf_wire_bytes name = {field->name, field->namelen};
    const struct rf_wire_bytes value = {field->value, field->valuelen};
    block->size += name.size + value.size + FIELD_OVERHEAD;
    if (stream != NULL && !block->is_malformed) {
        block->is_malformed =
            name.size == 0 || rf_scan_has_control(value) ||
            !(field->name[0] == ':' ? take_pseudo(block, &stream->call, name, value)
                                    : take_regular(block, stream, name, value));
    }
}

void rf_http2_block_take(struct rf_http2_session *session, struct rf_http2_stream *stream,
                         struct rf_wire_bytes fragment, bool is_last)
{
    struct rf_http2_block *block = &session->block;
    const uint8_t *in = fragment.data;
    const uint8_t *end = in + fragment.size;
    block->frames_count++;
    for (;;) {
        if (block->size > RF_HTTP2_BLOCK_SIZE_MAX ||
            block->frames_count > RF_HTTP2_BLOCK_FRAMES_MAX) {
            rf_http2_fail(session, NGHTTP2_ENHANCE_YOUR_CALM,
                          "the headers have too many bytes or frames");
            return;
        }
        nghttp2_nv field;
        int flags = 0;
        const ssize_t used = nghttp2_hd_inflate_hd2(session->inflater, &field, &flags, in,
                                                    (size_t)(end - in), is_last);
        if (used < 0) {
            rf_http2_fail(session, NGHTTP2_COMPRESSION_ERROR, nghttp2_strerror((int)used));
            return;
        }
        if ((flags & NGHTTP2_HD_INFLATE_EMIT) == 0) { /* all is used */
            break;
        }
        in += used;
        take_field(block, stream, &field);
    }
    if (is_last) {
        (void)nghttp2_hd_inflate_end_headers(session->inflater); /* cannot fail */
        block->is_malformed |=
            block->is_trailer ? !block->ends_stream : (block->seen & REQUIRED) != REQUIRED;
    }
}
