/* SPDX-License-Identifier: MIT
 *
 * gossip.h - replies with the gossip address when a node tries to join on the client port.
 *
 * The two addresses of a registry are easily confused. A joining node begins with a memberlist
 * push/pull. The reply is memberlist's error message, which registries, libregfast and Serf agents
 * all log.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "net/protocol/protocol.h"

constexpr int RF_GOSSIP_FIRST_SIZE_MAX = 7; /* always enough to decide */
constexpr int RF_GOSSIP_REFUSAL_SIZE_MAX = 256;

enum rf_gossip_first {
    RF_GOSSIP_FIRST_MORE,      /* a valid prefix; more bytes are needed */
    RF_GOSSIP_FIRST_PLAIN,     /* an unencrypted push/pull */
    RF_GOSSIP_FIRST_ENCRYPTED, /* encrypted or labelled, so a reply would be rejected */
    RF_GOSSIP_FIRST_OTHER,     /* not gossip */
};

/* Replies to an unencrypted push/pull, and closes the connection in every case. */
extern const struct rf_protocol rf_gossip_protocol;

/* Classifies the first bytes of a connection. Never returns MORE from RF_GOSSIP_FIRST_SIZE_MAX
 * on. */
enum rf_gossip_first rf_gossip_first(const uint8_t *data, size_t size);

/* Encodes the reply to a push/pull, and returns its size. `address` is the gossip address, or NULL
 * if it is not known yet. */
size_t rf_gossip_refusal_encode(uint8_t out[RF_GOSSIP_REFUSAL_SIZE_MAX], const char *address);
