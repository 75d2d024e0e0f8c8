/* SPDX-License-Identifier: MIT
 *
 * leave_ack.c - confirms that peers have received this node's leave. Not in memberlist.
 *
 * Gossip picks random targets and expects no reply, so after a mass failure a leave may reach no
 * live node. The leave is therefore also sent directly to some members, together with a ping, and
 * the acks are counted. If most respond, gossip does the rest. Otherwise every member is notified
 * in turn. If none responds, either all are gone, as when a cluster is shut down, or this node is
 * isolated. In the latter case it has no recent senders either, and the leave is reported as
 * unacknowledged.
 */
#include "core/base/assert.h"
#include "core/base/countof.h"
#include "gossip/swim/private.h"

constexpr int FIRST_PINGS = 16; /* pings in the first round; enough in a healthy cluster */
constexpr int MORE_PINGS = 64;  /* pings in each later round: 300 members in 1 s */
constexpr int PASSES = 3;       /* notifications per member at most, against packet loss */
constexpr int ACKS_MIN = 12;    /* acks needed to estimate the share of live members */

void rf_swim_leave_ack_begin(struct rf_swim *swim, uint64_t now_ns, struct rf_slice intent)
{
    struct rf_swim_leave_ack *leave_ack = &swim->leave_ack;
    RF_ASSERT(intent.size <= sizeof(leave_ack->intent));
    RF_ASSERT(swim->is_leaving && leave_ack->pings == 0);
    memcpy(leave_ack->intent, intent.data, intent.size);
    leave_ack->intent_size = intent.size;
    leave_ack->seq_no = ++swim->seq_no;
    leave_ack->next = rf_random_below(&swim->random, swim->nodes.count);
    leave_ack->round_at_ns = now_ns;
    leave_ack->recent_since_ns = rf_swim_intervals_ago_ns(swim, now_ns, RF_SWIM_RECENT_INTERVALS);
}

void rf_swim_leave_ack_received(struct rf_swim *swim, uint32_t seq_no)
{
    struct rf_swim_leave_ack *leave_ack = &swim->leave_ack;
    leave_ack->acks += leave_ack->pings > 0 && leave_ack->seq_no == seq_no;
}

/* The ping names the node, so that another process at its address does not acknowledge it. */
static void notify(struct rf_swim *swim, const struct rf_node *node)
{
    RF_ASSERT(swim->self->state == RF_NODE_LEFT);
    struct rf_swim_leave_ack *leave_ack = &swim->leave_ack;
    const struct rf_message messages[] = {
        {.type = RF_MESSAGE_PING,
         .ping = rf_swim_make_ping(swim, leave_ack->seq_no, node->link.name)},
        {.type = RF_MESSAGE_USER, .user = rf_slice(leave_ack->intent, leave_ack->intent_size)},
        rf_swim_dead_message(swim->self, swim->self->link.name),
    };
    rf_swim_send_together(swim, node, messages, RF_COUNTOF(messages));
    leave_ack->pings++;
}

/* Returns true if all members have the leave, or gossip will reach them. Gossip misses 2 % of the
 * members if only a third of its targets are alive, and its targets include recently dead nodes. */
static bool is_propagating(const struct rf_swim *swim)
{
    const struct rf_swim_leave_ack *leave_ack = &swim->leave_ack;
    return (leave_ack->passes > 0 && leave_ack->acks >= leave_ack->pings) ||
           (leave_ack->acks >= ACKS_MIN && 4 * leave_ack->acks >= 3 * leave_ack->pings &&
            4 * swim->nodes.state_counts[RF_NODE_DEAD] <= swim->nodes.count);
}

bool rf_swim_leave_ack_is_over(const struct rf_swim *swim, uint64_t now_ns)
{
    const struct rf_swim_leave_ack *leave_ack = &swim->leave_ack;
    return is_propagating(swim) ||
           (leave_ack->passes == PASSES && leave_ack->round_at_ns <= now_ns);
}

bool rf_swim_leave_ack_is_confirmed(const struct rf_swim *swim)
{
    const struct rf_swim_leave_ack *leave_ack = &swim->leave_ack;
    bool has_live_peer =
        leave_ack->acks > 0 ||
        swim->recent_senders.last[swim->recent_senders.newest].at_ns > leave_ack->recent_since_ns;
    return leave_ack->pings == 0 || is_propagating(swim) ||
           (leave_ack->passes > 0 && has_live_peer);
}

void rf_swim_leave_ack_tick(struct rf_swim *swim, uint64_t now_ns)
{
    struct rf_swim_leave_ack *leave_ack = &swim->leave_ack;
    if (leave_ack->round_at_ns > now_ns || rf_swim_leave_ack_is_over(swim, now_ns)) {
        return;
    }
    RF_ASSERT(leave_ack->passes < PASSES);
    size_t available = leave_ack->pings == 0 ? FIRST_PINGS : MORE_PINGS;
    for (; available > 0 && leave_ack->visited < swim->nodes.count; leave_ack->visited++) {
        const struct rf_node *node = swim->nodes.list[leave_ack->next++ % swim->nodes.count];
        if (rf_node_is_live(node)) {
            notify(swim, node);
            available--;
        }
    }
    leave_ack->round_at_ns = now_ns + swim->config.gossip_interval_ns;
    if (leave_ack->visited >= swim->nodes.count) {
        leave_ack->visited = 0;
        leave_ack->passes++;
        if (leave_ack->passes == PASSES) { /* wait for the last acks */
            leave_ack->round_at_ns = now_ns + swim->config.probe_timeout_ns;
        }
    }
}
