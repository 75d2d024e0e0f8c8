/* SPDX-License-Identifier: MIT
 *
 * find_gossip.h - finds a registry's gossip address from its client address.
 */
#pragma once

#include "core/base/error.h"
#include "core/encoding/address.h"

/*
 * Queries `registry` for its gossip address, and returns the number of resolved addresses. The
 * request is in plaintext and has no token, since a gossiping node has neither a CA nor a token.
 * Implements rf_gossip_config.find_gossip.
 * Errors: RF_ENOTFOUND no registry serves clients there; for other codes see the message.
 * Threads: any. Blocks for up to the default call timeout.
 */
[[nodiscard]] int rf_client_find_gossip(const struct rf_host_port *registry,
                                        struct rf_address *addresses, int addresses_max,
                                        struct rf_error *err);
