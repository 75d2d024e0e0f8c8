/* SPDX-License-Identifier: MIT
 *
 * parser.h - reads one request of HTTP/1.1 or 1.0 into a call (RFC 9112).
 *
 * It is strict wherever a proxy before us might find another end of the request: lines end with
 * CRLF, headers are not folded, a body has one length or is chunked, and chunk extensions are well
 * formed.
 */
#ifndef RF_NET_PROTOCOL_HTTP_PARSER_H
#define RF_NET_PROTOCOL_HTTP_PARSER_H

#include "net/rpc/call.h"

enum { RF_TLS_HANDSHAKE = 0x16 }; /* the first byte of a client that wants TLS */

enum { RF_HTTP_STEP_SIZE = 1024 }; /* parsed between two looks whether the turn is over */

/* Zeroed: nothing has come. */
struct rf_http_parser {
    bool is_old;         /* HTTP/1.0 */
    bool wants_close;    /* after the reply */
    bool wants_continue; /* the head is good, and the client waits for "100 Continue" */

    /* private */
    uint8_t step;
    bool has_host, has_length, has_expect, has_close, is_chunked;
    size_t head_size; /* of all lines so far, but the sizes of chunks */
    uint64_t left;    /* of the body or the chunk */
};

/*
 * Returns how many bytes it has used: whole lines, and any part of a body. It stops when the
 * request is whole, when the call has failed, or when it has used RF_HTTP_STEP_SIZE. After a
 * failure the next request cannot be found.
 */
size_t rf_http_parse(struct rf_http_parser *parser, struct rf_rpc *call, const uint8_t *in,
                     size_t in_size);

#endif
