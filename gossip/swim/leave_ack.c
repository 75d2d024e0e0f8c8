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
    FIRST_CALLS = 16,  /* in the first round: enough where all is well */
    MORE_CALLS = 64,   /* in each other one: 300 members in 1 s */
    TURNS = 3,         /* each member is told so often at most, since packets get lost */
    ANSWERS_LEAST = 12 /* that tell how many members live */
};

void rf_swim_farewell_begin(struct rf_swim *swim, uint64_t now_ns, struct rf_slice words)
{
    struct rf_swim_farewell *farewell = &swim->farewell;
    RF_ASSERT(words.size <= sizeof(farewell->words));
    RF_ASSERT(swim->is_leaving && farewell->calls == 0);
    memcpy(farewell->words, words.data, words.size);
    farewell->words_size = words.size;
    farewell->seq_no = ++swim->seq_no;
    farewell->next = rf_random_below(&swim->random, swim->nodes.count);
    farewell->round_at_ns = now_ns;
    farewell->heard_since_ns = rf_swim_heard_since_ns(swim, now_ns, RF_SWIM_SURELY);
}

void rf_swim_farewell_acked(struct rf_swim *swim, uint32_t seq_no)
{
    struct rf_swim_farewell *farewell = &swim->farewell;
    farewell->answers += farewell->calls > 0 && farewell->seq_no == seq_no;
}

/* The ping names the node, so that nobody else answers who is at its address now. */
static void tell(struct rf_swim *swim, const struct rf_node *node)
{
    RF_ASSERT(swim->self->state == RF_NODE_LEFT);
    struct rf_swim_farewell *farewell = &swim->farewell;
    struct rf_slice self = swim->self->link.name;
    const struct rf_message messages[] = {
        {.type = RF_MESSAGE_PING,
         .ping = rf_swim_make_ping(swim, farewell->seq_no, node->link.name)},
        {.type = RF_MESSAGE_USER, .user = rf_slice(farewell->words, farewell->words_size)},
        {.type = RF_MESSAGE_DEAD,
         .dead = {.incarnation = swim->self->incarnation, .node = self, .from = self}},
    };
    rf_swim_send_together(swim, node, messages, sizeof(messages) / sizeof(messages[0]));
    farewell->calls++;
}

/*
 * Whether all know, or gossip reaches them. Where only a third of its hearers live it misses 2 % of
 * the members; and it goes to those who have just died too.
 */
static bool is_spreading(const struct rf_swim *swim)
{
    const struct rf_swim_farewell *farewell = &swim->farewell;
    return (farewell->turns > 0 && farewell->answers >= farewell->calls) ||
           (farewell->answers >= ANSWERS_LEAST && 4 * farewell->answers >= 3 * farewell->calls &&
            4 * swim->nodes.state_counts[RF_NODE_DEAD] <= swim->nodes.count);
}

bool rf_swim_farewell_is_over(const struct rf_swim *swim, uint64_t now_ns)
{
    const struct rf_swim_farewell *farewell = &swim->farewell;
    return is_spreading(swim) || (farewell->turns == TURNS && farewell->round_at_ns <= now_ns);
}

bool rf_swim_farewell_is_heard(const struct rf_swim *swim)
{
    const struct rf_swim_farewell *farewell = &swim->farewell;
    bool hears_others = farewell->answers > 0 ||
                        swim->heard.last[swim->heard.newest].at_ns > farewell->heard_since_ns;
    return farewell->calls == 0 || is_spreading(swim) || (farewell->turns > 0 && hears_others);
}

void rf_swim_farewell_tick(struct rf_swim *swim, uint64_t now_ns)
{
    struct rf_swim_farewell *farewell = &swim->farewell;
    if (farewell->round_at_ns > now_ns || rf_swim_farewell_is_over(swim, now_ns)) {
        return;
    }
    RF_ASSERT(farewell->turns < TURNS);
    size_t room = farewell->calls == 0 ? FIRST_CALLS : MORE_CALLS;
    for (; room > 0 && farewell->told < swim->nodes.count; farewell->told++) {
        const struct rf_node *node = swim->nodes.list[farewell->next++ % swim->nodes.count];
        if (rf_node_is_there(node)) {
            tell(swim, node);
            room--;
        }
    }
    farewell->round_at_ns = now_ns + swim->config.gossip_interval_ns;
    if (farewell->told >= swim->nodes.count) {
        farewell->told = 0;
        farewell->turns++;
        if (farewell->turns == TURNS) { /* the last answers are on their way */
            farewell->round_at_ns = now_ns + swim->config.probe_timeout_ns;
        }
    }
}
