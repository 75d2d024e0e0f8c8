/* SPDX-License-Identifier: MIT
 *
 * block.h - validates the decoded fields of a request (RFC 9113, 8.2 and 8.3), and copies them into
 * its call. docs/internals/server.md explains why libnghttp2's own validation is turned off.
 */
#pragma once

#include "net/protocol/http2/session.h"

/* Takes the next field. After a malformed one, the others are ignored. */
void rf_http2_block_add(struct rf_http2_block *block, struct rf_http2_stream *stream,
                        struct rf_slice name, struct rf_slice value);

/* Call it after the last field. `ends_stream` is the flag END_STREAM of its HEADERS frame. */
bool rf_http2_block_is_valid(const struct rf_http2_block *block, bool ends_stream);
