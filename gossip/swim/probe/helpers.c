/* SPDX-License-Identifier: MIT
 *
 * helpers.c - chooses the helpers of an indirect probe.
 *
 * Deviation from memberlist, which picks them at random: after a mass failure those are dead too.
 * Recent senders are preferred here. A registry also uses another registry, because the registries
 * are often the only survivors.
 */
#include <sys/param.h>

#include "gossip/swim/private.h"

/* probe intervals within which any live peer sends us a packet */
constexpr int SILENCE_INTERVALS = 10;

struct helper_context {
    const struct rf_node *self;
    const struct rf_node *target;
};

static bool is_helper(const struct rf_node *node, const void *context)
{
    const struct helper_context *helper = context;
    return node->state == RF_NODE_ALIVE && node != helper->self && node != helper->target;
}

bool rf_swim_all_peers_silent(const struct rf_swim *swim, uint64_t now_ns)
{
    return swim->recent_senders.last[swim->recent_senders.newest].at_ns <
           rf_swim_intervals_ago_ns(swim, now_ns, SILENCE_INTERVALS);
}

/* Returns another live registry, chosen once per interval. NULL if there is none or we are not
 * one. */
static struct rf_node *find_peer_registry(struct rf_swim *swim, uint64_t now_ns)
{
    const struct rf_node_table *table = &swim->nodes;
    if (!swim->self->is_registry) {
        return nullptr;
    }
    if (swim->peer_registry_at_ns <= now_ns) {
        swim->peer_registry_at_ns = now_ns + swim->config.probe_interval_ns;
        swim->peer_registry = (struct rf_address){};
        size_t start = rf_random_below(&swim->random, table->count);
        for (size_t i = 0; i < table->count && swim->peer_registry.ip_size == 0; i++) {
            const struct rf_node *node = table->list[(start + i) % table->count];
            if (rf_node_is_alive_other(node, swim->self) && node->is_registry) {
                swim->peer_registry = node->address;
            }
        }
    }
    return swim->peer_registry.ip_size == 0
               ? nullptr
               : rf_node_table_at(table, &swim->peer_registry, nullptr);
}

static bool is_among(struct rf_node *const *nodes, size_t count, const struct rf_node *node)
{
    for (size_t i = 0; i < count; i++) {
        if (nodes[i] == node) {
            return true;
        }
    }
    return false;
}

/* Appends distinct nodes from `more` until `helpers` has `wanted` entries. */
static size_t add_helpers(struct rf_node **helpers, size_t count, size_t wanted,
                          struct rf_node *const *more, size_t more_count)
{
    for (size_t i = 0; i < more_count && count < wanted; i++) {
        if (!is_among(helpers, count, more[i])) {
            helpers[count++] = more[i];
        }
    }
    return count;
}

size_t rf_swim_choose_helpers(struct rf_swim *swim, uint64_t now_ns, const struct rf_node *target,
                              struct rf_node *helpers[RF_SWIM_GOSSIP_NODES_MAX + 1],
                              uint32_t *ret_recent)
{
    struct helper_context context = {swim->self, target};
    const size_t wanted = swim->config.indirect_checks;
    size_t count =
        rf_recent_senders_pick(&swim->recent_senders, &swim->nodes,
                               rf_swim_intervals_ago_ns(swim, now_ns, RF_SWIM_RECENT_INTERVALS),
                               is_helper, &context, helpers, MIN(wanted, RF_RECENT_SENDERS_MAX));
    *ret_recent = (uint32_t)count;
    struct rf_node *more[RF_SWIM_GOSSIP_NODES_MAX];
    size_t more_count = rf_node_table_pick(&swim->nodes, &swim->random, is_helper, &context, more,
                                           count < wanted ? wanted : 0);
    count = add_helpers(helpers, count, wanted, more, more_count);
    struct rf_node *peer_registry = find_peer_registry(swim, now_ns);
    if (peer_registry != nullptr && is_helper(peer_registry, &context)) {
        count = add_helpers(helpers, count, count + 1, &peer_registry, 1);
    }
    return count;
}
