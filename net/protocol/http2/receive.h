/* SPDX-License-Identifier: MIT
 *
 * receive.h - the frames that a client sends (section 6).
 */
#ifndef RF_NET_PROTOCOL_HTTP2_RECEIVE_H
#define RF_NET_PROTOCOL_HTTP2_RECEIVE_H

#include "net/protocol/http2/session.h"

/* Writes our SETTINGS. Most gRPC clients send no call before they have them. */
void rf_http2_greet(struct rf_http2_session *session);

/* How many bytes rf_http2_receive needs, as far as the first `size` of them tell. */
size_t rf_http2_need(const struct rf_http2_session *session, const uint8_t *in, size_t size);

/* Takes the preface or one frame. There must be room. Returns the stream that it was for, if that
 * is still open. */
struct rf_http2_stream *rf_http2_receive(struct rf_http2_session *session, const uint8_t *in);

#endif
