/* SPDX-License-Identifier: MIT
 *
 * reply.c - limits the destination and size of replies, and contacts unknown peers that know us.
 *
 * A ping names the address for its ack, and anyone can send pings. To prevent reflection and
 * amplification, a reply goes only to the packet's source or to a member, and an unknown peer gets
 * at most as many bytes as its packet had.
 */
#include "core/base/assert.h"
#include "gossip/swim/private.h"

bool rf_swim_is_member_address(const struct rf_swim *swim, const struct rf_address *address)
{
    return rf_node_table_at(&swim->nodes, address, nullptr) != nullptr;
}

bool rf_swim_may_send_to(struct rf_swim *swim, const struct rf_address *address)
{
    bool is_member = rf_swim_is_member_address(swim, address);
    swim->stats.unknown_peers_refused += !is_member;
    return is_member;
}

/* Returns the reply address: the claimed one if it is the packet's source or a member, otherwise
 * the source. Peers before memberlist 0.2 claim no address, and others may claim a wildcard. */
static const struct rf_address *choose(const struct rf_swim *swim, const struct rf_address *from,
                                       const struct rf_address *claimed)
{
    if (claimed->ip_size == 0 || claimed->port == 0 || rf_address_is_wildcard(claimed)) {
        return from;
    }
    bool is_trusted = rf_address_is_same(from, claimed) || rf_swim_is_member_address(swim, claimed);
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
    /* A legitimate packet contains one ping, so only the first gets a full reply. */
    if (rf_swim_is_member_address(swim, to) && rf_swim_take_answer(swim)) {
        rf_swim_send(swim, to, message);
        return;
    }
    size_t overhead = swim->config.packet_overhead;
    size_t size_max = swim->reply_bytes_left > overhead ? swim->reply_bytes_left - overhead : 0;
    size_t size = 0;
    if (rf_swim_send_bounded(swim, to, message, size_max, &size)) {
        RF_ASSERT(size + overhead <= swim->reply_bytes_left);
        swim->reply_bytes_left -= size + overhead;
    } else {
        swim->stats.unknown_peers_refused++;
    }
}

/*
 * Not in memberlist. A node restarted without a snapshot still acknowledges probes, so its peers
 * notice nothing, and it learns of them only from a random push/pull, 30 s or more later. A peer
 * that pings us by name knows us, so start a push/pull with it. The source address may be forged,
 * so this happens only a few times, at most once per probe interval.
 */
void rf_swim_reverse_sync(struct rf_swim *swim, uint64_t now_ns, const struct rf_address *from)
{
    if (swim->reverse_syncs_left == 0 || now_ns < swim->reverse_sync_at_ns || swim->is_leaving ||
        rf_swim_is_member_address(swim, from) ||
        rf_swim_push_pull(swim, now_ns, from, rf_slice(nullptr, 0), RF_EXCHANGE_RECONNECT, 0) ==
            0) {
        return;
    }
    swim->reverse_syncs_left--;
    swim->reverse_sync_at_ns = now_ns + swim->config.probe_interval_ns;
    swim->stats.unknown_peer_syncs++;
}
