/* SPDX-License-Identifier: MIT
 *
 * send.h - answers the call of a stream, and submits its reply to libnghttp2.
 */
#pragma once

#include "net/protocol/http2/session.h"

/* Limit on a connection's unsent replies. Above it, its other calls wait. */
constexpr int RF_HTTP2_UNSENT_SIZE_MAX = 1024 * 1024;

void rf_http2_set_send_callbacks(nghttp2_session_callbacks *callbacks);

/* Advances a stream as far as its request, the output, the turn and flow control allow. Returns
 * false if the stream was freed or the session has failed. */
bool rf_http2_serve(struct rf_http2_session *session, struct rf_http2_stream *stream);
