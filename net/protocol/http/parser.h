/* SPDX-License-Identifier: MIT
 *
 * parser.h - parses one HTTP/1.1 or HTTP/1.0 request into a call (RFC 9112).
 *
 * It is strict wherever a proxy in front of us could disagree on the end of the request: lines end
 * with CRLF, headers are not folded, a body has one length or is chunked, and chunk extensions are
 * well formed.
 */
#pragma once

#include "net/rpc/call.h"

constexpr int RF_TLS_HANDSHAKE = 0x16; /* the first byte of a TLS ClientHello */

constexpr int RF_HTTP_STEP_SIZE = 1024; /* bytes parsed between checks for the end of the turn */

/* Zeroed: nothing has been parsed. */
struct rf_http_parser {
    bool is_http10;
    bool wants_close;    /* after the reply */
    bool awaits_body;    /* the head has just ended, and a body follows; the caller resets it */
    bool wants_continue; /* the head is valid, and the client waits for "100 Continue" */

    /* private */
    uint8_t step;
    bool has_host, has_length, has_expect, has_close, is_chunked;
    size_t head_size; /* of all lines so far, except chunk sizes */
    uint64_t left;    /* bytes remaining in the body or chunk */
};

/* Returns the bytes consumed: complete lines, and any part of a body. It stops when the request is
 * complete, when the call has failed, before a body, or after RF_HTTP_STEP_SIZE bytes. After a
 * failure the connection must be closed. */
size_t rf_http_parse(struct rf_http_parser *parser, struct rf_rpc *call, const uint8_t *in,
                     size_t in_size);
