/* SPDX-License-Identifier: MIT
 *
 * wildcard.c - nodes that announce "[::]" or "0.0.0.0", as a Serf agent does that is bound to it.
 * Ours, not memberlist's, which sends what is for them to its own machine.
 *
 * Such a node is where its streams and pings come from. Others are still told what it announces:
 * otherwise it would see its name at another address, and might end.
 */
#include "core/base/assert.h"
#include "gossip/swim/private.h"

enum { SCANS_MAX = 8 }; /* through all nodes for one state: anybody can invent nodes */

/* Whether the state that is being merged comes from `node` itself, as far as that can be told: it
 * may come from another node that knows `node`. */
static bool is_sender(struct rf_swim *swim, const struct rf_node *node)
{
    if (swim->outbound_peer.ip_size > 0) {
        return swim->outbound_peer.port == node->address.port;
    }
    if (swim->inbound_peer.ip_size == 0 || swim->inbound_scans++ >= SCANS_MAX) {
        return false; /* its next ping tells where it is */
    }
    struct rf_address from = rf_address_unmapped(&swim->inbound_peer);
    for (size_t i = 0; i < swim->nodes.count; i++) {
        const struct rf_node *other = swim->nodes.list[i];
        struct rf_address real_address = rf_address_unmapped(rf_node_destination(other));
        real_address.port = from.port;
        if (other != swim->self && other != node && rf_address_equal(&real_address, &from)) {
            return false;
        }
    }
    return true;
}

static void set_real_address(struct rf_swim *swim, struct rf_node *node,
                             const struct rf_address *from)
{
    RF_ASSERT(node != swim->self && rf_address_is_wildcard(&node->address));
    bool is_new = node->real_address.ip_size == 0;
    node->real_address = rf_address_unmapped(from);
    node->real_address.port = node->address.port;
    if (is_new) {
        rf_swim_notice(swim, RF_NOTICE_WILDCARD, node, NULL);
    }
}

void rf_swim_wildcard_merged(struct rf_swim *swim, struct rf_slice name, bool was_live)
{
    struct rf_node *node = rf_node_table_find(&swim->nodes, name);
    if (node != NULL && node != swim->self && rf_address_is_wildcard(&node->address) &&
        (node->real_address.ip_size == 0 || !was_live) && is_sender(swim, node)) {
        set_real_address(swim, node,
                         swim->outbound_peer.ip_size > 0 ? &swim->outbound_peer
                                                         : &swim->inbound_peer);
    }
}

void rf_swim_wildcard_pinged(struct rf_swim *swim, const struct rf_address *from,
                             struct rf_slice source_node)
{
    struct rf_node *node = rf_node_table_find(&swim->nodes, source_node);
    if (node != NULL && node != swim->self && rf_address_is_wildcard(&node->address)) {
        set_real_address(swim, node, from);
    }
}
