/* SPDX-License-Identifier: MIT */
#include "gossip/table/recent_senders.h"

#include "core/base/assert.h"

void rf_heard_add(struct rf_heard *heard, const struct rf_node_table *nodes,
                  const struct rf_address *from, uint64_t now_ns)
{
    size_t place = heard->newest;
    if (!rf_address_equal(&heard->last[place].address, from)) {
        if (rf_node_table_at(nodes, from, NULL) == NULL) {
            return;
        }
        place = 0;
        for (size_t i = 0; i < RF_HEARD_MAX; i++) {
            if (rf_address_equal(&heard->last[i].address, from)) {
                place = i;
                break;
            }
            place = heard->last[i].at_ns < heard->last[place].at_ns ? i : place;
        }
    }
    heard->last[place].address = *from;
    heard->last[place].at_ns = now_ns;
    heard->newest = place;
}

size_t rf_heard_pick(const struct rf_heard *heard, const struct rf_node_table *nodes,
                     uint64_t since_ns,
                     bool (*is_wanted)(const struct rf_node *node, const void *context),
                     const void *context, struct rf_node **ret_picks, size_t picks_max)
{
    RF_ASSERT(picks_max <= RF_HEARD_MAX);
    bool is_seen[RF_HEARD_MAX] = {false};
    size_t picks_count = 0;
    while (picks_count < picks_max) {
        size_t newest = RF_HEARD_MAX;
        for (size_t i = 0; i < RF_HEARD_MAX; i++) {
            if (!is_seen[i] && heard->last[i].address.ip_size > 0 &&
                heard->last[i].at_ns >= since_ns &&
                (newest == RF_HEARD_MAX || heard->last[i].at_ns > heard->last[newest].at_ns)) {
                newest = i;
            }
        }
        if (newest == RF_HEARD_MAX) {
            break;
        }
        is_seen[newest] = true;
        const struct rf_address *address = &heard->last[newest].address;
        struct rf_node *node = rf_node_table_at(nodes, address, NULL);
        for (int i = 1; i < RF_NODES_AT_MAX && node != NULL && !is_wanted(node, context); i++) {
            node = rf_node_table_at(nodes, address, node); /* one of an earlier name is dead */
        }
        if (node != NULL && is_wanted(node, context)) {
            ret_picks[picks_count++] = node;
        }
    }
    return picks_count;
}
