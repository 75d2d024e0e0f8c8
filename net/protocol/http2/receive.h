/* SPDX-License-Identifier: MIT
 *
 * receive.h - passes a client's frames to libnghttp2, whose callbacks fill in the calls.
 */
#pragma once

#include "net/protocol/http2/session.h"

void rf_http2_set_receive_callbacks(nghttp2_session_callbacks *callbacks);

/* The size of the preface or of the next frame, as far as the first `size` bytes reveal it. */
size_t rf_http2_need(const struct rf_http2_session *session, const uint8_t *in, size_t size);

/* Processes the preface or one frame, of the size from rf_http2_need. rf_http2_can_continue must be
 * true. Returns the frame's stream if it is still open. */
struct rf_http2_stream *rf_http2_receive(struct rf_http2_session *session, const uint8_t *in,
                                         size_t size);
