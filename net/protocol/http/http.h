/* SPDX-License-Identifier: MIT
 *
 * http.h - the server side of HTTP/1.1, one call at a time. An idle connection has no state.
 */
#pragma once

#include "net/protocol/http/parser.h"
#include "net/protocol/protocol.h"

extern const struct rf_protocol rf_http_protocol;

/* `notify` of both versions of HTTP: it wakes the calls, and leaves the writing to `feed`. */
enum rf_protocol_status rf_http_notify(struct rf_peer *peer,
                                       const struct rf_service_context *context, uint8_t *out,
                                       size_t out_size, struct rf_protocol_result *ret_result);
