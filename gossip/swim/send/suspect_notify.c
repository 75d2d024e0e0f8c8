/* SPDX-License-Identifier: MIT
 *
 * suspect_notify.c - accusations reach the accused, and its answer the accuser. Ours, not
 * memberlist's, which leaves both to gossip.
 *
 * A node whose network loses most of what it sends suspects others all the time, nobody hears of
 * it, so nobody refutes, and the death that it declares in the end may get through. And who missed
 * the one refutation by gossip waits for a push/pull, while the suspect, asked again, ignores an
 * accusation that it has refuted. So an accuser tells the suspect once in each probe interval, and
 * whoever is accused answers the accuser alone, also if it has answered before.
 */
#include "gossip/swim/private.h"

enum {
    NOTIFICATIONS_MAX = 4
}; /* in each interval: of a node that suspects everybody it is the fault */

void rf_swim_notify_suspects(struct rf_swim *swim)
{
    const struct rf_suspects *suspects = &swim->suspects;
    if (suspects->count == 0) {
        return;
    }
    size_t first = rf_random_below(&swim->random, suspects->count);
    int sent = 0;
    for (size_t i = 0; i < suspects->count && sent < NOTIFICATIONS_MAX; i++) {
        const struct rf_node *node = suspects->list[(first + i) % suspects->count];
        if (!rf_swim_is_accuser(swim, node)) {
            continue;
        }
        const struct rf_message message = rf_swim_accusation(swim, node);
        rf_swim_send_direct(swim, rf_node_destination(node), &message);
        swim->stats.suspect_notifications++;
        sent++;
    }
}

void rf_swim_answer_accuser(struct rf_swim *swim, uint64_t now_ns, struct rf_slice accuser)
{
    struct rf_node *node = rf_node_table_find(&swim->nodes, accuser);
    if (node != NULL && node != swim->self && !swim->is_leaving &&
        rf_swim_is_first(&node->notified_ns, now_ns)) {
        rf_swim_send_alive(swim, rf_node_destination(node));
    }
}
