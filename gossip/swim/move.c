/* SPDX-License-Identifier: MIT
 *
 * move.c - this node gets another address. Ours: memberlist's nodes keep the address of their
 * start.
 *
 * Other nodes, of ours and of Serf's, let no living node's name move to another address. So they
 * are told first that this node has left where it was, and some rounds of gossip later that it is
 * alive at the new address. Meanwhile they see it as failed. Rounds are counted, not time: a node
 * that wakes late would tell the new address only.
 *
 * One that missed this goes on telling of the old address. Then all are told again: a node that
 * knows the new one ignores that, since its incarnation is higher. A series of push/pulls finds
 * the nodes that missed it.
 */
#include "core/base/assert.h"
#include "gossip/swim/private.h"

/* The last round tells the new address. In those before it a packet or two may be lost. */
enum { ROUNDS_MIN = 4 };

/* Half of the rounds of gossip in which this node sends its news as often as it has to. */
static uint32_t rounds_count(const struct rf_swim *swim)
{
    uint32_t rounds =
        rf_broadcast_transmit_limit(swim->config.retransmit_mult, swim->nodes.count) / 2;
    return rounds > ROUNDS_MIN ? rounds : ROUNDS_MIN;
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
    RF_ASSERT(size > 0); /* it has two names */
    (void)rf_broadcast_queue(&swim->queue, name, rf_packer_slice(&packer), RF_BROADCAST_QUIET);
    swim->move.rounds_left = rounds_count(swim); /* also if memory was short: it says more */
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
        swim->needs_own_broadcast = true; /* rf_swim_retry_own_broadcast is next */
    }
}
