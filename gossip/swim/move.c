/* SPDX-License-Identifier: MIT
 *
 * move.c - changes this node's advertised address. Not in memberlist, where the address is fixed.
 *
 * Neither regfast nor Serf lets a live node's name move to another address. So this node first
 * broadcasts that it has left, and a few gossip rounds later that it is alive at the new address.
 * Peers see it as failed in between. The delay counts rounds, not time, because a node that wakes
 * up late would otherwise send only the alive message.
 *
 * A peer that missed this keeps gossiping the old address, which triggers the announcement again.
 * Peers that know the new address ignore it, since they hold a higher incarnation. A series of
 * push/pulls finds the peers that missed it.
 */
#include <sys/param.h>

#include "core/base/assert.h"
#include "gossip/swim/private.h"

/* The last round carries the new address. The earlier ones allow for a lost packet or two. */
constexpr int ROUNDS_MIN = 4;

/* Half of the transmit limit, and at least ROUNDS_MIN. */
static uint32_t rounds_count(const struct rf_swim *swim)
{
    uint32_t rounds =
        rf_broadcast_transmit_limit(swim->config.retransmit_mult, swim->nodes.count) / 2;
    return MAX(rounds, ROUNDS_MIN);
}

struct rf_message rf_swim_move_message(const struct rf_swim *swim)
{
    const struct rf_slice name = swim->self->link.name;
    return (struct rf_message){
        .type = RF_MESSAGE_DEAD,
        .dead = {.incarnation = swim->move.incarnation, .node = name, .from = name}};
}

void rf_swim_move_announce(struct rf_swim *swim)
{
    RF_ASSERT(swim->move.count > 0 && !swim->is_leaving);
    const struct rf_slice name = swim->self->link.name;
    const struct rf_message left = rf_swim_move_message(swim);
    uint8_t bytes[RF_SWIM_MESSAGE_SIZE_MAX];
    struct rf_packer packer = rf_packer(bytes, sizeof(bytes));
    int size = rf_message_encode(&left, &packer);
    RF_ASSERT(size > 0); /* two names always fit */
    (void)rf_broadcast_queue(&swim->queue, name, rf_packer_slice(&packer), RF_BROADCAST_QUIET);
    swim->move.rounds_left = rounds_count(swim); /* even if queueing failed */
}

void rf_swim_move_silently(struct rf_swim *swim)
{
    swim->move.count = 0;
    swim->move.rounds_left = 0;
    rf_swim_queue_alive(swim, swim->self);
}

bool rf_swim_was_at(const struct rf_swim *swim, const struct rf_address *address)
{
    for (uint32_t i = 0; i < swim->move.count && i < RF_SWIM_OLD_ADDRESSES_MAX; i++) {
        if (rf_address_equal(&swim->move.old_addresses[i], address)) {
            return true;
        }
    }
    return false;
}

bool rf_swim_move_is_missed(const struct rf_swim *swim, uint32_t incarnation)
{
    return swim->move.count > 0 && incarnation <= swim->move.incarnation && !swim->is_leaving &&
           swim->move.rounds_left == 0;
}

void rf_swim_move_round(struct rf_swim *swim)
{
    RF_ASSERT(swim->move.rounds_left == 0 || !swim->is_leaving);
    if (swim->move.rounds_left > 0 && --swim->move.rounds_left == 0) {
        swim->needs_own_broadcast = true; /* rf_swim_retry_own_broadcast runs next */
    }
}
