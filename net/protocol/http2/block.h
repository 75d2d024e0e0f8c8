/* SPDX-License-Identifier: MIT
 *
 * block.h - the headers of a request: decodes them, checks them (8.2, 8.3), and gives them to the
 * call.
 */
#ifndef RF_NET_PROTOCOL_HTTP2_BLOCK_H
#define RF_NET_PROTOCOL_HTTP2_BLOCK_H

#include "net/protocol/http2/session.h"

enum {
    /* Above RF_RPC_HEAD_SIZE_MAX the call fails. Above this size the connection fails, since one
     * byte can stand for 4 KiB of HPACK's table. */
    RF_HTTP2_BLOCK_SIZE_MAX = 4 * RF_RPC_HEAD_SIZE_MAX,
    RF_HTTP2_BLOCK_FRAMES_MAX = RF_HTTP2_BLOCK_SIZE_MAX / RF_HTTP2_PAYLOAD_SIZE_MAX + 1,
};

/* Takes the next fragment of `session->block`. `stream` is NULL if it is closed: its headers change
 * HPACK's table all the same. It may mark the block as malformed, or fail the session. */
void rf_http2_block_take(struct rf_http2_session *session, struct rf_http2_stream *stream,
                         struct rf_wire_bytes fragment, bool is_last);

#endif
