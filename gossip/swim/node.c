/* SPDX-License-Identifier: MIT
 *
 * node.c - applies changes to a node, or to this one, once rules.c has decided them.
 */
#include <sys/param.h>

#include "core/base/assert.h"
#include "core/value/member.h"
#include "gossip/codec/tags.h"
#include "gossip/swim/private.h"

bool rf_node_is_peer(const struct rf_node *node)
{
    return rf_tags_value(rf_slice(node->meta, node->meta_size), RF_PEER_TAG).size > 0;
}

bool rf_swim_is_self(const struct rf_swim *swim, struct rf_slice name)
{
    return rf_slice_equal(swim->self->link.name, name);
}

bool rf_swim_answers_to(const struct rf_swim *swim, struct rf_slice name)
{
    return name.size == 0 || rf_swim_is_self(swim, name);
}

void rf_swim_awareness_add(struct rf_swim *swim, int64_t add)
{
    int64_t score = (int64_t)swim->awareness + add;
    int64_t highest = (int64_t)swim->config.awareness_max - 1;
    swim->awareness = (uint32_t)(score < 0 ? 0 : MIN(highest, score));
    RF_ASSERT(swim->awareness < swim->config.awareness_max);
}

/* The incarnation saturates at UINT32_MAX instead of wrapping. */
void rf_swim_raise_incarnation(struct rf_swim *swim, uint32_t accused)
{
    uint32_t incarnation = swim->incarnation == UINT32_MAX ? UINT32_MAX : swim->incarnation + 1;
    if (incarnation <= accused) {
        incarnation = accused == UINT32_MAX ? UINT32_MAX : accused + 1;
    }
    RF_ASSERT(incarnation >= swim->incarnation && !swim->is_leaving);
    swim->incarnation = incarnation;
    swim->self->incarnation = incarnation;
    rf_swim_queue_alive(swim, swim->self);
}

void rf_swim_refute(struct rf_swim *swim, uint32_t accused)
{
    rf_swim_raise_incarnation(swim, accused);
    swim->stats.refutations++;
    rf_swim_awareness_add(swim, 1);
    rf_swim_notice(swim, RF_NOTICE_REFUTE, swim->self, nullptr);
}

/* Counts the other alive and suspect nodes. */
static size_t others_count(const struct rf_swim *swim)
{
    return rf_node_table_live_count(&swim->nodes) - rf_node_is_live(swim->self);
}

void rf_swim_accept(struct rf_swim *swim, uint64_t now_ns, struct rf_node *node,
                    const struct rf_alive *alive)
{
    RF_ASSERT(node != swim->self || !swim->is_leaving);
    RF_ASSERT(rf_slice_equal(node->link.name, alive->node));
    const bool is_moved = !rf_address_equal(&node->address, &alive->address);
    bool is_updated =
        is_moved || !rf_slice_equal(rf_slice(node->meta, node->meta_size), alive->meta);
    if (!rf_node_set_meta(node, alive->meta)) {
        swim->stats.dropped_memory++;
        return;
    }
    rf_node_table_set_registry(
        &swim->nodes, node,
        rf_slice_equal_text(rf_tags_value(alive->meta, "group"), RF_REGISTRY_GROUP));
    swim->has_listed_service |= !node->is_registry;
    if (is_moved || !rf_node_is_live(node)) {
        node->is_unverified = now_ns < swim->verification.doubts_until_ns;
    }
    rf_suspects_remove(&swim->suspects, node);
    node->incarnation = alive->incarnation;
    rf_node_table_set_address(&swim->nodes, node, &alive->address);
    memcpy(node->vsn, alive->vsn, RF_VSN_SIZE);
    enum rf_node_state_type old_state = node->state;
    if (node != swim->self && others_count(swim) == 0) {
        rf_swim_catch_up(swim, now_ns, false); /* first peer after being alone */
    }
    if (old_state != RF_NODE_ALIVE) {
        rf_node_table_set_state(&swim->nodes, node, RF_NODE_ALIVE, now_ns);
    }
    RF_ASSERT(swim->suspects.count == swim->nodes.state_counts[RF_NODE_SUSPECT]);
    rf_swim_queue_alive(swim, node);
    if (old_state == RF_NODE_DEAD || old_state == RF_NODE_LEFT) {
        rf_swim_emit_node(swim, RF_SWIM_EVENT_JOIN, node);
    } else if (is_updated) {
        rf_swim_emit_node(swim, RF_SWIM_EVENT_UPDATE, node);
    }
}

void rf_swim_purge(struct rf_swim *swim, uint64_t now_ns)
{
    for (size_t i = swim->nodes.count; i-- > 0;) {
        struct rf_node *node = swim->nodes.list[i];
        if (!rf_node_is_live(node) && node != swim->self && node->claims == nullptr &&
            now_ns - node->state_change_ns > swim->config.gossip_to_the_dead_ns) {
            rf_swim_probe_abandon(swim, node);
            rf_node_table_remove(&swim->nodes, node);
        }
    }
}
