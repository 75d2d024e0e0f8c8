/* SPDX-License-Identifier: MIT
 *
 * suspect.c - starts and confirms the suspicion of another node.
 */
#include <sys/param.h>

#include "core/base/assert.h"
#include "gossip/swim/private.h"

static uint64_t accuser_hash(const struct rf_swim *swim, struct rf_slice from)
{
    return rf_name_hash(swim->nodes.names.seed, from);
}

static void suspicion_start(struct rf_swim *swim, uint64_t now_ns, struct rf_node *node,
                            struct rf_slice from)
{
    RF_ASSERT(node->state == RF_NODE_ALIVE && node != swim->self);
    struct rf_suspicion suspicion;
    struct rf_suspicion_params params =
        rf_suspicion_params(swim->config.suspicion_mult, swim->config.suspicion_max_timeout_mult,
                            swim->config.probe_interval_ns, swim->nodes.count);
    rf_suspicion_start(&suspicion, &params, now_ns, accuser_hash(swim, from));
    if (!rf_suspects_add(&swim->suspects, node, &suspicion)) {
        swim->stats.dropped_memory++;
        return; /* it stays alive until the next suspect message */
    }
    rf_node_table_set_state(&swim->nodes, node, RF_NODE_SUSPECT, now_ns);
    RF_ASSERT(swim->suspects.count == swim->nodes.state_counts[RF_NODE_SUSPECT]);
    swim->stats.suspicions++;
    rf_swim_notice(swim, RF_NOTICE_SUSPECT, node, nullptr);
}

/* Not in memberlist. A confirmation that would expire the suspicion at once leaves one gossip
 * interval, because the refutation may be queued right behind it. */
static void keep_open(const struct rf_swim *swim, uint64_t now_ns, struct rf_suspicion *suspicion,
                      uint64_t old_deadline_ns)
{
    uint64_t open_ns = now_ns + swim->config.gossip_interval_ns;
    open_ns = MIN(open_ns, old_deadline_ns);
    suspicion->deadline_ns = MAX(suspicion->deadline_ns, open_ns);
}

void rf_swim_apply_suspicion(struct rf_swim *swim, uint64_t now_ns, struct rf_node *node,
                             const struct rf_suspect *suspect)
{
    RF_ASSERT((node->suspicion != nullptr) == (node->state == RF_NODE_SUSPECT));
    struct rf_message message = {.type = RF_MESSAGE_SUSPECT, .suspect = *suspect};
    if (node->suspicion != nullptr) {
        uint64_t deadline_ns = node->suspicion->deadline_ns;
        if (rf_suspicion_confirm(node->suspicion, accuser_hash(swim, suspect->from))) {
            keep_open(swim, now_ns, node->suspicion, deadline_ns);
            rf_suspects_decrease(&swim->suspects, node);
            rf_swim_queue_broadcast(swim, node, &message, RF_BROADCAST_QUIET);
        }
        return;
    }
    if (node->state != RF_NODE_ALIVE) {
        return;
    }
    suspicion_start(swim, now_ns, node, suspect->from);
    if (node->state == RF_NODE_SUSPECT) {
        node->incarnation = suspect->incarnation;
        rf_swim_queue_broadcast(swim, node, &message, RF_BROADCAST_QUIET);
    }
}

void rf_swim_shorten_suspicion(struct rf_swim *swim, struct rf_node *node)
{
    struct rf_suspicion *suspicion = node->suspicion;
    if (suspicion == nullptr) {
        return;
    }
    rf_suspicion_limit(suspicion, suspicion->start_ns + suspicion->params.min_ns);
    rf_suspects_decrease(&swim->suspects, node);
}
