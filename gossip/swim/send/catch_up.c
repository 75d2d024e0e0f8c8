/* SPDX-License-Identifier: MIT
 *
 * catch_up.c - a series of early push/pulls when this node may have missed updates. Not in
 * memberlist.
 */
#include "core/base/assert.h"
#include "core/base/countof.h"
#include "gossip/swim/private.h"

/*
 * Delays within the series, in thirtieths of the push/pull interval: on a LAN the first push/pulls
 * run after 1, 3 and 7 s. The later ones serve large clusters that start all at once: each
 * push/pull triples the number of fully informed nodes, so thousands need eight or nine. They run
 * only if our node count changed since the previous one, or one of the last two peers reported
 * another count. One agreeing peer is not enough, since it may lack the same nodes.
 */
static const uint64_t catch_up_pauses[] = {0, 1, 2, 4, 4, 3, 3, 3, 3, 3};
constexpr int CATCH_UP_UNIT = 30;
constexpr int CATCH_UP_ALWAYS = 4;
constexpr int CATCH_UP_RECHECKS = 2; /* consecutive push/pulls that must find the same node count */
constexpr int CATCH_UP_STEPS = RF_COUNTOF(catch_up_pauses);

/* Adds 20 % jitter, so that nodes that start together do not synchronize. */
static uint64_t catch_up_at_ns(struct rf_swim *swim, uint64_t now_ns, uint32_t step)
{
    RF_ASSERT(step < CATCH_UP_STEPS);
    uint64_t pause_ns = swim->config.push_pull_interval_ns / CATCH_UP_UNIT * catch_up_pauses[step];
    return now_ns + pause_ns - pause_ns / 5 + rf_random_below(&swim->random, 2 * pause_ns / 5 + 1);
}

void rf_swim_catch_up(struct rf_swim *swim, uint64_t now_ns, bool is_at_once)
{
    if (swim->is_leaving || swim->catch_up_at_ns != UINT64_MAX) {
        return;
    }
    swim->catch_up_step = is_at_once ? 0 : 1;
    swim->catch_up_at_ns = catch_up_at_ns(swim, now_ns, swim->catch_up_step);
}

static bool is_suspect(const struct rf_node *node, const void *)
{
    return node->state == RF_NODE_SUSPECT;
}

/* After a long pause this node may suspect all peers, and they may have purged it and ignore its
 * suspicions. A push/pull with a suspect reintroduces it. */
static struct rf_node *catch_up_partner(struct rf_swim *swim)
{
    struct rf_node *partner = nullptr;
    if (rf_node_table_pick(&swim->nodes, &swim->random, rf_node_is_alive_other, swim->self,
                           &partner, 1) == 0) {
        (void)rf_node_table_pick(&swim->nodes, &swim->random, is_suspect, nullptr, &partner, 1);
    }
    return partner;
}

void rf_swim_catch_up_tick(struct rf_swim *swim, uint64_t now_ns)
{
    if (swim->catch_up_at_ns > now_ns) {
        return;
    }
    if (swim->catch_up_step >= CATCH_UP_ALWAYS && swim->catch_up_nodes == swim->nodes.count &&
        swim->catch_up_rechecks == 0) {
        swim->catch_up_at_ns = UINT64_MAX;
        return;
    }
    swim->catch_up_nodes = swim->nodes.count;
    swim->catch_up_rechecks -= swim->catch_up_rechecks > 0;
    struct rf_node *partner = swim->is_leaving ? nullptr : catch_up_partner(swim);
    if (partner != nullptr && rf_swim_push_pull(swim, now_ns, rf_node_destination(partner),
                                                partner->link.name, RF_EXCHANGE_PERIODIC, 0) != 0) {
        swim->stats.push_pulls_early++; /* if all streams are busy, skip this step */
    }
    RF_ASSERT(swim->catch_up_step < CATCH_UP_STEPS);
    swim->catch_up_step++;
    swim->catch_up_at_ns = swim->catch_up_step == CATCH_UP_STEPS
                               ? UINT64_MAX
                               : catch_up_at_ns(swim, now_ns, swim->catch_up_step);
}

void rf_swim_catch_up_mismatch(struct rf_swim *swim)
{
    swim->catch_up_rechecks = CATCH_UP_RECHECKS;
}
