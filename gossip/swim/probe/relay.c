/* SPDX-License-Identifier: MIT
 *
 * relay.c - serves the probes of other nodes: acknowledges pings and relays indirect pings.
 */
#include <stdlib.h>

#include "core/base/assert.h"
#include "core/base/search.h"
#include "gossip/swim/private.h"

static struct rf_swim_relay *relay_at(const struct rf_swim *swim, size_t position)
{
    RF_ASSERT(position < swim->relays_count && swim->relays_count <= RF_SWIM_RELAYS_MAX);
    return &swim->relays[(swim->relays_first + position) % RF_SWIM_RELAYS_MAX];
}

/* Binary search by sequence number, which ascends in the ring and may wrap. */
static struct rf_swim_relay *relay_find(const struct rf_swim *swim, uint32_t seq_no)
{
    if (swim->relays_count == 0) {
        return nullptr;
    }
    uint32_t oldest = relay_at(swim, 0)->seq_no;
    size_t low = 0;
    RF_LOWER_BOUND(low, swim->relays_count, i,
                   relay_at(swim, i)->seq_no - oldest < seq_no - oldest);
    struct rf_swim_relay *relay = low < swim->relays_count ? relay_at(swim, low) : nullptr;
    return relay != nullptr && relay->seq_no == seq_no && relay->awaits_ack ? relay : nullptr;
}

bool rf_swim_relay_acked(struct rf_swim *swim, uint32_t seq_no)
{
    struct rf_swim_relay *relay = relay_find(swim, seq_no);
    if (relay == nullptr) {
        return false;
    }
    relay->awaits_ack = false;
    const struct rf_message ack = {.type = RF_MESSAGE_ACK,
                                   .ack = {.seq_no = relay->requester_seq_no}};
    rf_swim_send(swim, &relay->requester, &ack);
    return true;
}

void rf_swim_relays_tick(struct rf_swim *swim, uint64_t now_ns)
{
    while (swim->relays_count > 0 && relay_at(swim, 0)->deadline_ns <= now_ns) {
        struct rf_swim_relay relay = *relay_at(swim, 0);
        swim->relays_first = (swim->relays_first + 1) % RF_SWIM_RELAYS_MAX;
        swim->relays_count--;
        if (relay.awaits_ack && relay.wants_nack) {
            struct rf_message nack = {.type = RF_MESSAGE_NACK,
                                      .nack = {.seq_no = relay.requester_seq_no}};
            rf_swim_send(swim, &relay.requester, &nack);
        }
    }
}

uint64_t rf_swim_relays_deadline_ns(const struct rf_swim *swim)
{
    return swim->relays_count > 0 ? relay_at(swim, 0)->deadline_ns : UINT64_MAX;
}

static bool has_address(const struct rf_address *address)
{
    return address->ip_size > 0 && address->port > 0;
}

void rf_swim_on_ping(struct rf_swim *swim, uint64_t now_ns, const struct rf_address *from,
                     const struct rf_ping *ping)
{
    if (!rf_swim_answers_to(swim, ping->node)) {
        swim->is_misdirected = swim->has_packet; /* meant for a previous owner of this address */
        return;
    }
    if (ping->successor_meta.size > 0) {
        rf_swim_on_successor(swim, now_ns, ping);
        return;
    }
    struct rf_message ack = {.type = RF_MESSAGE_ACK, .ack = {.seq_no = ping->seq_no}};
    rf_swim_answer(swim, from, &ping->source, &ack);
    rf_swim_wildcard_pinged(swim, from, ping->source_node);
    if (ping->node.size == 0) {
        return;
    }
    swim->pinged_by_name_ns = now_ns;
    /* A Serf member that has restarted at a new address would find its old one in our state. */
    const struct rf_node *namesake = rf_node_table_find(&swim->nodes, ping->source_node);
    if (namesake == nullptr || !rf_node_is_live(namesake)) {
        rf_swim_reverse_sync(swim, now_ns, from);
    }
}

void rf_swim_on_indirect_ping(struct rf_swim *swim, uint64_t now_ns, const struct rf_address *from,
                              const struct rf_indirect_ping *indirect_ping)
{
    struct rf_address requester =
        has_address(&indirect_ping->source) ? indirect_ping->source : *from;
    if (!rf_swim_may_send_to(swim, &requester)) {
        return; /* a delayed reply cannot be charged to its packet's budget */
    }
    if (swim->relays == nullptr) {
        swim->relays = calloc(RF_SWIM_RELAYS_MAX, sizeof(swim->relays[0]));
    }
    if (swim->relays == nullptr || swim->relays_count == RF_SWIM_RELAYS_MAX) {
        swim->stats.dropped_relays_max++;
        return;
    }
    if (indirect_ping->target.ip_size == 0) {
        swim->stats.dropped_malformed++;
        return;
    }
    struct rf_swim_relay *relay = relay_at(swim, swim->relays_count++);
    *relay = (struct rf_swim_relay){.seq_no = ++swim->seq_no,
                                    .requester_seq_no = indirect_ping->seq_no,
                                    .requester = requester,
                                    .deadline_ns = now_ns + swim->config.probe_timeout_ns,
                                    .wants_nack = indirect_ping->nack,
                                    .awaits_ack = true};
    struct rf_address target = indirect_ping->target;
    if (target.port == 0) {
        target.port = swim->config.address.port;
    }
    if (!rf_swim_may_send_to(swim, &target)) {
        return; /* the requester still gets its nack */
    }
    struct rf_message ping = {.type = RF_MESSAGE_PING,
                              .ping = rf_swim_make_ping(swim, relay->seq_no, indirect_ping->node)};
    const struct rf_node *node = rf_node_table_find(&swim->nodes, indirect_ping->node);
    bool is_wildcard = rf_address_is_wildcard(&target) && node != nullptr;
    rf_swim_send(swim, is_wildcard ? rf_node_destination(node) : &target, &ping);
}
