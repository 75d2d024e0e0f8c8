/* SPDX-License-Identifier: MIT
 *
 * suspect_notify.c - sends suspicions directly to the suspect, and refutations to the accuser.
 *
 * Deviation from memberlist, which leaves both to gossip. There a node with heavy outbound loss
 * suspects others without their noticing, and its eventual dead message may get through. And a node
 * that misses the refutation must wait for a push/pull, since the suspect ignores a suspicion that
 * it has already refuted.
 *
 * Here an accuser notifies the suspect once per probe interval, and the suspect replies directly
 * each time.
 */
#include "gossip/swim/private.h"

/* per interval; a node that suspects everyone is itself at fault */
constexpr int NOTIFICATIONS_MAX = 4;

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
    if (node != nullptr && node != swim->self && !swim->is_leaving &&
        rf_swim_is_first(&node->notified_ns, now_ns)) {
        rf_swim_send_alive(swim, rf_node_destination(node));
    }
}
