/* SPDX-License-Identifier: MIT
 *
 * recent_senders.h - the members that most recently sent us a packet.
 *
 * After a mass failure most randomly chosen members are dead, whereas these are probably alive.
 */
#pragma once

#include "gossip/table/nodes.h"

constexpr int RF_RECENT_SENDERS_MAX = 16;

/* A zeroed struct is empty. */
struct rf_recent_senders {
    struct {
        struct rf_address address;
        uint64_t at_ns;
    } last[RF_RECENT_SENDERS_MAX];
    size_t newest;
};

/* Records a packet from `from`. Ignores addresses that belong to no member. */
void rf_recent_senders_add(struct rf_recent_senders *recent, const struct rf_node_table *nodes,
                           const struct rf_address *from, uint64_t now_ns);

/* Picks up to `picks_max` (at most RF_RECENT_SENDERS_MAX) members that satisfy `is_wanted` and sent
 * a packet at or after `since_ns`, newest first. Returns their number. */
size_t rf_recent_senders_pick(const struct rf_recent_senders *recent,
                              const struct rf_node_table *nodes, uint64_t since_ns,
                              bool (*is_wanted)(const struct rf_node *node, const void *context),
                              const void *context, struct rf_node **ret_picks, size_t picks_max);
