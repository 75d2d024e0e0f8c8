/* SPDX-License-Identifier: MIT
 *
 * serf_dump.h - decoded messages as text, one path=value a line: the form of the .dec files beside
 * the recorded messages (tests/vectors/serf/README.md). Made from the codec's structs and cursors,
 * so that equal text means that nothing was lost in decoding.
 */
#pragma once

#include <stdio.h>

#include "gossip/codec/serf_message.h"
#include "gossip/envelope/packet.h"
#include "gossip/envelope/stream.h"

/* Each writes to `out` and returns 0, or the codec's error; what was written then is incomplete. */
int serf_dump_message(FILE *out, const char *path, struct rf_slice bytes);
int serf_dump_serf(FILE *out, const char *path, struct rf_slice bytes);
int serf_dump_tags(FILE *out, const char *path, struct rf_slice meta);
int serf_dump_filters(FILE *out, const char *path, const struct rf_slice *filters, size_t count);
int serf_dump_packet(FILE *out, const struct rf_envelope *envelope, struct rf_packet *packet,
                     struct rf_slice bytes);
/* Call after the parser has completed the message. */
int serf_dump_stream(FILE *out, const struct rf_stream_parser *parser);
