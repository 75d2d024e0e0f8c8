/* SPDX-License-Identifier: MIT
 *
 * send.h - answers the call of a stream, and writes its reply as frames.
 */
#ifndef RF_NET_PROTOCOL_HTTP2_SEND_H
#define RF_NET_PROTOCOL_HTTP2_SEND_H

#include "net/protocol/http2/session.h"

/* Unsent replies of a client that opens no window. From this size on, its other calls wait. */
enum { RF_HTTP2_UNSENT_SIZE_MAX = 1024 * 1024 };

/* Goes as far as the request, the room, the turn and the windows allow. A stream that has ended on
 * both sides is freed. */
void rf_http2_serve(struct rf_http2_session *session, struct rf_http2_stream *stream);

#endif
