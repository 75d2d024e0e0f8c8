/* SPDX-License-Identifier: MIT
 *
 * check.c - invariants checked after every event, at a cost independent of the cluster size.
 *
 * A node's view of one incarnation of another goes from alive to gone and never back, and
 * incarnations never decrease. Each input triggers a check of the entries that its message or a
 * member output names, and a push/pull of all entries. Other entries are checked round-robin.
 */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/assert.h"
#include "tests/sim/cluster/private.h"
#include "tests/support/gossip_check.h"

/* events per round-robin check, which costs two cache misses */
constexpr int ROUND_ROBIN_EVERY = 8;
/* events between full checks of a node, which are O(members) */
constexpr int FULL_CHECK_EVERY = 4096;

/* One node's view of another. */
struct rf_sim_belief {
    uint32_t incarnation;
    bool is_known;
    bool is_gone; /* dead or left in that incarnation */
};

void rf_sim_beliefs_reset(struct rf_sim_node *node)
{
    free(node->beliefs); /* reallocated on demand */
    node->beliefs = nullptr;
    node->beliefs_next = 0;
    node->own_incarnation = 0;
    node->transmit_limit = 0;
    node->nodes_seen = 0;
    node->table_count = 0;
}

static bool reserve(struct rf_sim *sim, struct rf_sim_node *node)
{
    if (sim->checks_beliefs && node->beliefs == nullptr) {
        node->beliefs = calloc(sim->nodes_capacity, sizeof(struct rf_sim_belief));
        RF_ASSERT(node->beliefs != nullptr);
    }
    return sim->checks_beliefs;
}

static void check_entry(const struct rf_sim *sim, struct rf_sim_node *node,
                        const struct rf_node *other)
{
    size_t subject = rf_sim_index(sim, other->name, other->link.name.size);
    if (subject == RF_SIM_NODES_MAX) {
        return; /* not a simulated node */
    }
    struct rf_sim_belief *belief = &node->beliefs[subject];
    bool is_gone = other->state == RF_NODE_DEAD || other->state == RF_NODE_LEFT;
    bool is_where_it_was = rf_address_equal(&other->address, &sim->nodes[subject].address);
    if (belief->is_known && is_where_it_was) { /* otherwise its name was taken over */
        RF_ASSERT(other->incarnation >= belief->incarnation);
        RF_ASSERT(!belief->is_gone || is_gone || other->incarnation > belief->incarnation);
    }
    belief->is_known = is_where_it_was;
    belief->incarnation = other->incarnation;
    belief->is_gone = is_gone;
}

void rf_sim_check_name(struct rf_sim *sim, uint32_t index, struct rf_slice name)
{
    struct rf_sim_node *node = &sim->nodes[index];
    if (!reserve(sim, node) || node->serf == nullptr) {
        return;
    }
    const struct rf_node *other = rf_node_table_find(rf_swim_nodes(node->serf->swim), name);
    if (other != nullptr) {
        check_entry(sim, node, other);
        return;
    }
    size_t subject = rf_sim_index(sim, (const char *)name.data, name.size);
    if (subject < sim->nodes_count) {
        /* purged: it may return with the same incarnation */
        node->beliefs[subject].is_known = false;
    }
}

bool rf_sim_subject(struct rf_slice bytes, struct rf_slice *ret_name)
{
    struct rf_message message;
    if (bytes.size == 0 || bytes.data[0] < RF_MESSAGE_SUSPECT || bytes.data[0] > RF_MESSAGE_DEAD ||
        rf_message_decode(bytes, &message) < 0) {
        return false;
    }
    *ret_name = message.type == RF_MESSAGE_SUSPECT ? message.suspect.node
                : message.type == RF_MESSAGE_ALIVE ? message.alive.node
                                                   : message.dead.node;
    return true;
}

void rf_sim_check_all(struct rf_sim *sim, uint32_t index)
{
    struct rf_sim_node *node = &sim->nodes[index];
    const struct rf_node_table *table = rf_swim_nodes(node->serf->swim);
    for (size_t i = 0; i < table->count && reserve(sim, node); i++) {
        check_entry(sim, node, table->list[i]);
    }
    size_t registries_count = 0;
    for (size_t i = 0; i < table->count; i++) {
        registries_count += table->list[i]->is_registry;
    }
    RF_LIST_EACH(registry, &table->registries, struct rf_node, registry_link) {
        RF_ASSERT(registry->is_registry);
        registries_count--;
    }
    RF_ASSERT(registries_count == 0);
}

/* The transmit limit grows with the cluster, so compare with the highest one so far. */
static void check_queues(struct rf_sim_node *node)
{
    const struct rf_swim *swim = node->serf->swim;
    if (swim->nodes.count > node->nodes_seen || swim->user_members_count > node->nodes_seen) {
        node->nodes_seen = MAX(swim->nodes.count, swim->user_members_count);
        node->transmit_limit =
            rf_broadcast_transmit_limit(swim->config.retransmit_mult, node->nodes_seen);
        if (node->transmit_limit < RF_SWIM_TRANSMITS_MIN) {
            node->transmit_limit = RF_SWIM_TRANSMITS_MIN;
        }
    }
    RF_ASSERT(swim->queue.count <= swim->queue.count_max);
    RF_ASSERT(rf_broadcast_transmits_max(&swim->queue) < node->transmit_limit);
    for (size_t i = 0; i < RF_SWIM_USER_QUEUES; i++) {
        const struct rf_broadcast_queue *queue = &swim->user_queues[i];
        RF_ASSERT(queue->count <= queue->count_max);
        RF_ASSERT(rf_broadcast_transmits_max(queue) < node->transmit_limit);
    }
    RF_ASSERT(swim->nodes.count <= swim->config.nodes_max);
    RF_ASSERT(swim->relays_count <= RF_SWIM_RELAYS_MAX);
    RF_ASSERT(swim->exchanges_count <= RF_SWIM_EXCHANGES_MAX);
    RF_ASSERT(swim->events.count == 0 && !swim->out->is_lost);
}

void rf_sim_check_node(struct rf_sim *sim, uint32_t index)
{
    struct rf_sim_node *node = &sim->nodes[index];
    const struct rf_swim *swim = node->serf->swim;
    RF_ASSERT(swim->incarnation >= node->own_incarnation);
    node->own_incarnation = swim->incarnation;
    check_queues(node);
    if (swim->nodes.count < node->table_count && node->beliefs != nullptr) {
        memset(node->beliefs, 0, sim->nodes_capacity * sizeof(struct rf_sim_belief));
        rf_sim_check_all(sim, index); /* purged nodes may return with the same incarnation */
    }
    node->table_count = swim->nodes.count;
    if (sim->events % ROUND_ROBIN_EVERY == 0 && reserve(sim, node)) {
        node->beliefs_next =
            node->beliefs_next + 1 < swim->nodes.count ? node->beliefs_next + 1 : 0;
        check_entry(sim, node, swim->nodes.list[node->beliefs_next]);
    }
    if (sim->events % FULL_CHECK_EVERY == 0) {
        rf_serf_check(node->serf);
    }
}
