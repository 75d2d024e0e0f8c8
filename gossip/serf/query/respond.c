/* SPDX-License-Identifier: MIT
 *
 * respond.c - sends and relays this node's query responses.
 */
#include <sys/param.h>

#include "gossip/serf/private.h"

/* caps the amplification that a query can request */
constexpr int RELAYS_MAX = RF_SWIM_GOSSIP_NODES_MAX;

static bool is_relay(const struct rf_node *node, const void *context)
{
    return rf_node_is_alive_other(node, context) && node->vsn[RF_VSN_PMAX] >= 5;
}

static void relay_response(struct rf_serf *serf, const struct rf_serf_query *query,
                           struct rf_slice response)
{
    if (query->relay_factor == 0 || serf->members.table.count < (size_t)query->relay_factor + 1) {
        return;
    }
    uint8_t bytes[RF_QUERY_RESPONSE_SIZE_MAX];
    struct rf_packer packer = rf_packer(bytes, sizeof(bytes));
    struct rf_serf_message message = {
        .type = RF_SERF_RELAY,
        .relay = {.dest = query->address, .dest_name = query->source_node, .message = response}};
    if (rf_serf_message_encode(&message, &packer) < 0) {
        return; /* too large to relay; the direct response was sent */
    }
    size_t wanted = MIN(query->relay_factor, RELAYS_MAX);
    struct rf_node *relays[RELAYS_MAX];
    size_t relays_count = rf_node_table_pick(rf_swim_nodes(serf->swim), rf_swim_random(serf->swim),
                                             is_relay, rf_swim_self(serf->swim), relays, wanted);
    for (size_t i = 0; i < relays_count; i++) {
        rf_swim_send_user(serf->swim, rf_node_destination(relays[i]), rf_packer_slice(&packer));
    }
}

int rf_serf_respond(struct rf_serf *serf, const struct rf_serf_query *query, uint32_t flags,
                    struct rf_slice payload)
{
    if (query->address.ip_size == 0 || query->address.port == 0) {
        serf->stats.serf_dropped_malformed++;
        return 0;
    }
    if (!rf_swim_may_send_to(serf->swim, &query->address)) {
        return 0; /* prevents reflection */
    }
    uint8_t bytes[RF_QUERY_RESPONSE_SIZE_MAX];
    struct rf_packer packer = rf_packer(bytes, sizeof(bytes));
    struct rf_serf_message message = {
        .type = RF_SERF_QUERY_RESPONSE,
        .query_response = {.ltime = query->ltime,
                           .id = query->id,
                           .from = rf_swim_self(serf->swim)->link.name,
                           .flags = flags,
                           .payload = payload}};
    int size = rf_serf_message_encode(&message, &packer);
    if (size < 0) {
        return size;
    }
    /* Deliver the response to our own query locally, where it cannot be lost. */
    if (rf_swim_is_self(serf->swim, query->source_node) &&
        rf_serf_is_own_query(serf, query->ltime, query->id)) {
        rf_serf_on_response(serf, &message.query_response);
        return 0;
    }
    rf_swim_send_user(serf->swim, &query->address, rf_packer_slice(&packer));
    relay_response(serf, query, rf_packer_slice(&packer));
    return 0;
}
