/* SPDX-License-Identifier: MIT
 *
 * reply.c - who is answered, and with how much; and who is called back.
 *
 * A ping may name the address that its ack is to go to, and anyone may send pings: taken at its
 * word, a node would send to whomever somebody names, and more than it was sent. So an answer goes
 * to the sender of the packet, or to a member. And who is not a member gets at most as many bytes
 * as its packet had, whatever was in it: a compressed compound of a thousand pings is one packet.
 */
#include "core/base/assert.h"
#include "gossip/swim/private.h"

bool rf_swim_is_member_address(const struct rf_swim *swim, const struct rf_address *address)
{
    return rf_node_table_at(&swim->nodes, address, NULL) != NULL;
}

bool rf_swim_may_send_to(struct rf_swim *swim, const struct rf_address *address)
{
    bool is_member = rf_swim_is_member_address(swim, address);
    swim->stats.unknown_peers_refused += !is_member;
    return is_member;
}

/* Where to: what the message claims, if that is the packet's source in another form, or a member's;
 * peers before memberlist 0.2 claim nothing, and who is bound to every address may claim that. */
static const struct rf_address *choose(const struct rf_swim *swim, const struct rf_address *from,
                                       const struct rf_address *claimed)
{
    if (claimed->ip_size == 0 || claimed->port == 0 || rf_address_is_wildcard(claimed)) {
        return from;
    }
    struct rf_address addresses[2] = {rf_address_unmapped(from), rf_address_unmapped(claimed)};
    bool is_trusted =
        rf_address_equal(&addresses[0], &addresses[1]) || rf_swim_is_member_address(swim, claimed);
    return is_trusted ? claimed : from;
}

bool rf_swim_take_answer(struct rf_swim *swim)
{
    const bool is_first = !swim->has_acked;
    swim->has_acked = true;
    return is_first;
}

void rf_swim_answer(struct rf_swim *swim, const struct rf_address *from,
                    const struct rf_address *claimed, const struct rf_message *message)
{
    const struct rf_address *to = choose(swim, from, claimed);
    /* Who pings does so once in a packet; thousands of pings fit into a compressed one. */
    if (rf_swim_is_member_address(swim, to) && rf_swim_take_answer(swim)) {
        rf_swim_send(swim, to, message);
        return;
    }
    size_t overhead = swim->config.packet_overhead;
    size_t size_max = swim->packet_left > overhead ? swim->packet_left - overhead : 0;
    size_t size = 0;
    if (rf_swim_send_bounded(swim, to, message, size_max, &size)) {
        RF_ASSERT(size + overhead <= swim->packet_left);
        swim->packet_left -= size + overhead;
    } else {
        swim->stats.unknown_peers_refused++;
    }
}

/*
 * A node that was restarted without its memory answers the probes of members that it does not know
 * any more, so that none of them sees that anything has happened, and nobody tells it of the others
 * until a push/pull comes by chance, half a minute later or more. But who pings us by our name
 * knows us, and is asked for what it knows. Ours, not memberlist's. Only the first few times, and
 * one each probe interval: the sender may be forged, and who has been here for long has been told.
 */
void rf_swim_reverse_sync(struct rf_swim *swim, uint64_t now_ns, const struct rf_address *from)
{
    if (swim->reverse_syncs_left == 0 || now_ns < swim->reverse_sync_at_ns || swim->is_leaving ||
        rf_swim_is_member_address(swim, from) ||
        rf_swim_push_pull(swim, now_ns, from, RF_EXCHANGE_RECONNECT, 0) == 0) {
        return;
    }
    swim->reverse_syncs_left--;
    swim->reverse_sync_at_ns = now_ns + swim->config.probe_interval_ns;
    swim->stats.unknown_peer_syncs++;
}
