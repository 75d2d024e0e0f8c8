/* SPDX-License-Identifier: MIT */
#include "gossip/table/recent_senders.h"

#include "core/base/assert.h"

void rf_recent_senders_add(struct rf_recent_senders *recent, const struct rf_node_table *nodes,
                           const struct rf_address *from, uint64_t now_ns)
{
    size_t slot = recent->newest;
    if (!rf_address_equal(&recent->last[slot].address, from)) {
        if (rf_node_table_at(nodes, from, nullptr) == nullptr) {
            return;
        }
        slot = 0;
        for (size_t i = 0; i < RF_RECENT_SENDERS_MAX; i++) {
            if (rf_address_equal(&recent->last[i].address, from)) {
                slot = i;
                break;
            }
            slot = recent->last[i].at_ns < recent->last[slot].at_ns ? i : slot;
        }
    }
    recent->last[slot].address = *from;
    recent->last[slot].at_ns = now_ns;
    recent->newest = slot;
}

size_t rf_recent_senders_pick(const struct rf_recent_senders *recent,
                              const struct rf_node_table *nodes, uint64_t since_ns,
                              bool (*is_wanted)(const struct rf_node *node, const void *context),
                              const void *context, struct rf_node **ret_picks, size_t picks_max)
{
    RF_ASSERT(picks_max <= RF_RECENT_SENDERS_MAX);
    bool is_seen[RF_RECENT_SENDERS_MAX] = {false};
    size_t picks_count = 0;
    while (picks_count < picks_max) {
        size_t newest = RF_RECENT_SENDERS_MAX;
        for (size_t i = 0; i < RF_RECENT_SENDERS_MAX; i++) {
            if (!is_seen[i] && recent->last[i].address.ip_size > 0 &&
                recent->last[i].at_ns >= since_ns &&
                (newest == RF_RECENT_SENDERS_MAX ||
                 recent->last[i].at_ns > recent->last[newest].at_ns)) {
                newest = i;
            }
        }
        if (newest == RF_RECENT_SENDERS_MAX) {
            break;
        }
        is_seen[newest] = true;
        const struct rf_address *address = &recent->last[newest].address;
        struct rf_node *node = rf_node_table_at(nodes, address, nullptr);
        for (int i = 1; i < RF_NODES_AT_MAX && node != nullptr && !is_wanted(node, context); i++) {
            /* skip a dead node with an earlier name */
            node = rf_node_table_at(nodes, address, node);
        }
        if (node != nullptr && is_wanted(node, context)) {
            ret_picks[picks_count++] = node;
        }
    }
    return picks_count;
}
