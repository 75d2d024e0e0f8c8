/* SPDX-License-Identifier: MIT
 *
 * http2.h - the server's side of HTTP/2 (RFC 9113): a call for each stream.
 */
#ifndef RF_NET_PROTOCOL_HTTP2_HTTP2_H
#define RF_NET_PROTOCOL_HTTP2_HTTP2_H

#include "net/protocol/protocol.h"

extern const struct rf_protocol rf_http2_protocol;

#endif
