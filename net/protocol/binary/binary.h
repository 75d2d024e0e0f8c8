/* SPDX-License-Identifier: MIT
 *
 * binary.h - the server's side of the binary protocol (docs/reference/binary-protocol.md).
 */
#ifndef RF_NET_PROTOCOL_BINARY_BINARY_H
#define RF_NET_PROTOCOL_BINARY_BINARY_H

#include "core/wire/wire.h"
#include "net/protocol/protocol.h"

enum {
    /* Free output that is always enough for the next answer. */
    RF_BINARY_ROOM_MAX = RF_WIRE_REPLY_SIZE_MAX,
    /* Input that always holds a whole request. */
    RF_BINARY_NEED_MAX = RF_WIRE_REQUEST_SIZE_MAX,
    /* MATCH requests parsed, hashed and prefetched before the first of them is answered: enough
     * to hide the latency of memory, few enough to stay in registers' reach. */
    RF_BINARY_MATCHES_MAX = 64,
};

/* Only a WATCH allocates memory, and the first pages for those who watch one group. */
extern const struct rf_protocol rf_binary_protocol;

#endif
