/* SPDX-License-Identifier: MIT
 *
 * catch_up.c - a series of push/pulls before the periodic one, when this node may have missed
 * something. Ours, not memberlist's.
 */
#include "core/base/assert.h"
#include "gossip/swim/private.h"

/*
 * Pauses of the series, in thirtieths of the push/pull interval: 1, 3 and 7 s from its beginning in
 * a LAN. The later ones are for large clusters that all start at once: each push/pull triples the
 * number of those that know everybody, so thousands need eight or nine of them. They come only if
 * the number of nodes has changed since the one before, or one of the last two met another number:
 * who lacks a node that few know of yet hears nothing new from others that lack it too, and there
 * are some that lack the very same ones.
 */
static const uint64_t catch_up_pauses[] = {0, 1, 2, 4, 4, 3, 3, 3, 3, 3};
enum {
    CATCH_UP_UNIT = 30,
    CATCH_UP_ALWAYS = 4,
    CATCH_UP_RECHECKS = 2, /* push/pulls in a row that must find the same number of nodes */
    CATCH_UP_STEPS = sizeof(catch_up_pauses) / sizeof(catch_up_pauses[0])
};

/* A fifth more or less, at random: nodes that start together shall not all call together. */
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

static bool is_suspect(const struct rf_node *node, const void *context)
{
    (void)context;
    return node->state == RF_NODE_SUSPECT;
}

/*
 * A node that was stopped for long may suspect all others, and they may have forgotten it: then
 * they answer no accusation. A push/pull with a suspect makes it known to them again.
 */
static struct rf_node *catch_up_partner(struct rf_swim *swim)
{
    struct rf_node *partner = NULL;
    if (rf_node_table_pick(&swim->nodes, &swim->random, rf_node_is_alive_other, swim->self,
                           &partner, 1) == 0) {
        (void)rf_node_table_pick(&swim->nodes, &swim->random, is_suspect, NULL, &partner, 1);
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
    struct rf_node *partner = swim->is_leaving ? NULL : catch_up_partner(swim);
    if (partner != NULL && rf_swim_push_pull(swim, now_ns, rf_node_destination(partner),
                                             RF_EXCHANGE_PERIODIC, 0) != 0) {
        swim->stats.push_pulls_early++; /* with all streams in use the next one will do */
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

uint64_t rf_swim_catch_up_deadline_ns(const struct rf_swim *swim)
{
    return swim->catch_up_at_ns;
}

void rf_swim_push_pull_done(struct rf_swim *swim, uint64_t now_ns,
                            const struct rf_swim_exchange *exchange, int code)
{
    swim->stats.push_pulls_failed += code < 0;
    if (code == 0 && exchange->purpose != RF_EXCHANGE_PERIODIC) {
        rf_swim_catch_up(swim, now_ns, false); /* we have joined, or a cut may have healed */
    }
}
