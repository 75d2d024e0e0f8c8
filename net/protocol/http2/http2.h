/* SPDX-License-Identifier: MIT
 *
 * http2.h - the server's side of HTTP/2 (RFC 9113): a call for each stream.
 */
#pragma once

#include "net/protocol/protocol.h"

extern const struct rf_protocol rf_http2_protocol;
