/* SPDX-License-Identifier: MIT
 *
 * recent_senders.h - the members whose packets came last: they are alive most probably. After many
 * have died at once, members picked at random are mostly dead, and these are not.
 */
#ifndef RF_GOSSIP_TABLE_RECENT_SENDERS_H
#define RF_GOSSIP_TABLE_RECENT_SENDERS_H

#include "gossip/table/nodes.h"

enum { RF_RECENT_SENDERS_MAX = 16 };

/* Zeroed: none was heard. */
struct rf_recent_senders {
    struct {
        struct rf_address address;
        uint64_t at_ns;
    } last[RF_RECENT_SENDERS_MAX];
    size_t newest;
};

/* A packet came from there. Ignored if no member has that address. */
void rf_recent_senders_add(struct rf_recent_senders *recent, const struct rf_node_table *nodes,
                           const struct rf_address *from, uint64_t now_ns);

/*
 * Members that were heard at `since_ns` or later and for which `is_wanted` holds, the newest first:
 * at most `picks_max`, which is at most RF_RECENT_SENDERS_MAX. Returns how many.
 */
size_t rf_recent_senders_pick(const struct rf_recent_senders *recent,
                              const struct rf_node_table *nodes, uint64_t since_ns,
                              bool (*is_wanted)(const struct rf_node *node, const void *context),
                              const void *context, struct rf_node **ret_picks, size_t picks_max);

#endif
