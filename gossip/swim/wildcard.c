/* SPDX-License-Identifier: MIT
 *
 * wildcard.c - finds the real address of nodes that advertise "[::]" or "0.0.0.0", as a Serf agent
 * bound to a wildcard does.
 *
 * Deviation from memberlist, which sends their traffic to the local host. Here it goes to the
 * source address of their streams and pings. The advertised address is gossiped unchanged:
 * otherwise the node would see a name conflict and might exit.
 */
#include "core/base/assert.h"
#include "gossip/swim/private.h"

constexpr int SCANS_MAX = 8; /* table scans per merged state, since a peer can invent nodes */

/* Returns true if the state being merged appears to come from `node` itself, and not from another
 * node that knows it. */
static bool is_sender(struct rf_swim *swim, const struct rf_node *node)
{
    if (swim->outbound_peer.ip_size > 0) {
        return swim->outbound_peer.port == node->address.port;
    }
    if (swim->inbound_peer.ip_size == 0 || swim->inbound_scans++ >= SCANS_MAX) {
        return false; /* its next ping reveals its address */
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
        rf_swim_notice(swim, RF_NOTICE_WILDCARD, node, nullptr);
    }
}

void rf_swim_wildcard_merged(struct rf_swim *swim, struct rf_slice name, bool was_live)
{
    struct rf_node *node = rf_node_table_find(&swim->nodes, name);
    if (node != nullptr && node != swim->self && rf_address_is_wildcard(&node->address) &&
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
    if (node != nullptr && node != swim->self && rf_address_is_wildcard(&node->address)) {
        set_real_address(swim, node, from);
    }
}
