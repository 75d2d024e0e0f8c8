/* SPDX-License-Identifier: MIT
 *
 * leave_ack.c - whether the others have heard that this node leaves. Ours, not memberlist's.
 *
 * Gossip picks its hearers at random and waits for no answer. Where most members have died at once,
 * nearly all of them are dead, and a leave is heard by nobody. So it also goes to some members
 * alone, with a ping, and their acks are counted. If most of them answer, gossip does the rest. If
 * not, all members are told one after the other. If none answers, either all of them are gone, as
 * when a whole cluster is stopped, or this node is cut off: then it has heard nobody lately either,
 * and the leave counts as unheard.
 */
#include "core/base/assert.h"
#include "gossip/swim/private.h"

enum {
    FIRST_PINGS = 16, /* in the first round: enough where all is well */
    MORE_PINGS = 64,  /* in each other one: 300 members in 1 s */
    PASSES = 3,       /* each member is told so often at most, since packets get lost */
    ACKS_MIN = 12     /* that tell how many members live */
};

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

/* The ping names the node, so that nobody else answers who is at its address now. */
static void notify(struct rf_swim *swim, const struct rf_node *node)
{
    RF_ASSERT(swim->self->state == RF_NODE_LEFT);
    struct rf_swim_leave_ack *leave_ack = &swim->leave_ack;
    struct rf_slice self = swim->self->link.name;
    const struct rf_message messages[] = {
        {.type = RF_MESSAGE_PING,
         .ping = rf_swim_make_ping(swim, leave_ack->seq_no, node->link.name)},
        {.type = RF_MESSAGE_USER, .user = rf_slice(leave_ack->intent, leave_ack->intent_size)},
        {.type = RF_MESSAGE_DEAD,
         .dead = {.incarnation = swim->self->incarnation, .node = self, .from = self}},
    };
    rf_swim_send_together(swim, node, messages, sizeof(messages) / sizeof(messages[0]));
    leave_ack->pings++;
}

/*
 * Whether all know, or gossip reaches them. Where only a third of its hearers live it misses 2 % of
 * the members; and it goes to those who have just died too.
 */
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
        if (leave_ack->passes == PASSES) { /* the last answers are on their way */
            leave_ack->round_at_ns = now_ns + swim->config.probe_timeout_ns;
        }
    }
}
