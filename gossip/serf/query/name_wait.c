/* SPDX-License-Identifier: MIT
 *
 * name_wait.c - waits until another node releases our name. Deviation from Serf, where the newcomer
 * exits.
 *
 * A crashed service may return at a new address while the old one still counts as alive, as when a
 * container is replaced. So a registration waits instead, and announces its address to the
 * registries once per probe interval. They verify the claim, and move the name once the other node
 * is gone (gossip/swim/claim.c). A ping for our name shows that this has happened.
 *
 * That ping speaks for only one member, which may never have known the other node. A registry that
 * still has the old address verifies each announcement with a TCP ping, so announcements continue
 * until those pings stop.
 */
#include "core/base/assert.h"
#include "gossip/serf/private.h"

constexpr int ANNOUNCE_MAX = 8; /* registries notified per probe interval */
/* probe intervals without a TCP ping, after which all registries agree */
constexpr int QUIET_INTERVALS = 5;

/* Without a registry, notifies any member: a Serf agent accepts the name once it has purged the old
 * node. */
static void notify(struct rf_serf *serf)
{
    const struct rf_node_table *table = rf_swim_nodes(serf->swim);
    const struct rf_node *self = rf_swim_self(serf->swim);
    struct rf_random *random = rf_swim_random(serf->swim);
    size_t start = rf_random_below(random, table->count);
    size_t sent_count = 0;
    for (size_t i = 0; i < table->count && sent_count < ANNOUNCE_MAX; i++) {
        const struct rf_node *node = table->list[(start + i) % table->count];
        if (rf_node_is_alive_other(node, self) && node->is_registry) {
            rf_swim_send_alive(serf->swim, rf_node_destination(node));
            sent_count++;
        }
    }
    struct rf_node *other;
    if (sent_count == 0 &&
        rf_node_table_pick(table, random, rf_node_is_alive_other, self, &other, 1) == 1) {
        rf_swim_send_alive(serf->swim, rf_node_destination(other));
    }
}

void rf_serf_wait_for_name(struct rf_serf *serf)
{
    RF_ASSERT(serf->config.waits_for_name);
    if (!serf->is_waiting) {
        serf->is_waiting = true;
        serf->waiting_since_ns = serf->now_ns;
        serf->announce_at_ns = serf->now_ns;
    }
}

void rf_serf_keep_announcing(struct rf_serf *serf)
{
    serf->announce_until_ns = serf->now_ns + QUIET_INTERVALS * serf->config.swim.probe_interval_ns;
}

void rf_serf_waiting_tick(struct rf_serf *serf)
{
    if (serf->now_ns < serf->announce_at_ns) {
        return;
    }
    if (serf->is_waiting && rf_swim_pinged_by_name_ns(serf->swim) > serf->waiting_since_ns) {
        serf->is_waiting = false;
        rf_serf_keep_announcing(serf);
    }
    if (serf->leave_step != RF_LEAVE_NOT ||
        (!serf->is_waiting && serf->now_ns >= serf->announce_until_ns)) {
        serf->announce_at_ns = UINT64_MAX;
        return;
    }
    notify(serf);
    if (serf->is_waiting) {
        rf_swim_ask_for_name(serf->swim, &serf->name_holder);
    }
    serf->announce_at_ns = serf->now_ns + serf->config.swim.probe_interval_ns;
}

bool rf_serf_has_successor(const struct rf_serf *serf)
{
    return rf_swim_has_successor(serf->swim);
}

bool rf_serf_should_hand_over(const struct rf_serf *serf)
{
    const struct rf_node *self = rf_swim_self(serf->swim);
    return rf_swim_has_successor(serf->swim) && !serf->is_waiting &&
           rf_slice_equal_text(rf_tags_value(rf_slice(self->meta, self->meta_size), "replicas"),
                               "0");
}

bool rf_serf_is_waiting(const struct rf_serf *serf)
{
    return serf->is_waiting;
}
