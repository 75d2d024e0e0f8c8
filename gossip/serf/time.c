/* SPDX-License-Identifier: MIT
 *
 * time.c - the Serf layer's timers.
 */
#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/countof.h"
#include "gossip/serf/private.h"

/* Once a minute, reports the drops that limits have caused since the last report. */
static void limits_tick(struct rf_serf *serf)
{
    if (serf->now_ns < serf->limits_at_ns) {
        return;
    }
    serf->limits_at_ns = serf->now_ns + 60 * RF_S;
    struct rf_swim_stats swim;
    rf_swim_get_stats(serf->swim, &swim);
    const struct {
        const char *what;
        uint64_t count;
    } limits[] = {
        {"alive messages of new nodes: the node table is full", swim.dropped_nodes_max},
        {"indirect pings: too many are in flight", swim.dropped_relays_max},
        {"broadcasts: a queue is full, or out of memory", swim.broadcasts_dropped},
        {"members, intents or events: their buffers are full", serf->stats.serf_dropped_limit},
    };
    static_assert(RF_COUNTOF(limits) == RF_COUNTOF(serf->limits_seen),
                  "one counter for each limit");
    for (size_t i = 0; i < RF_COUNTOF(limits); i++) {
        uint64_t dropped = limits[i].count - serf->limits_seen[i];
        serf->limits_seen[i] = limits[i].count;
        if (dropped > 0) {
            struct rf_error text = {};
            (void)rf_error_set(&text, RF_ELIMIT, "dropped %llu %s", (unsigned long long)dropped,
                               limits[i].what);
            rf_output_notice(&serf->out, RF_NOTICE_LIMIT, rf_slice(nullptr, 0), nullptr, text.text);
        }
    }
}

static void members_tick(struct rf_serf *serf)
{
    if (serf->intent_at_ns <= serf->now_ns) {
        rf_serf_broadcast_own_intent(serf);
    }
    if (serf->resync_at_ns <= serf->now_ns) {
        serf->resync_at_ns = UINT64_MAX;
        rf_serf_resync_nodes(serf);
    }
    if (serf->reap_at_ns <= serf->now_ns) {
        serf->reap_at_ns = serf->now_ns + serf->config.reap_interval_ns;
        rf_serf_reap(serf);
        rf_serf_previous_tick(serf);
    }
    if (serf->reconnect_at_ns <= serf->now_ns) {
        serf->reconnect_at_ns = serf->now_ns + serf->config.reconnect_interval_ns;
        rf_serf_reconnect(serf);
    }
}

void rf_serf_tick(struct rf_serf *serf, uint64_t now_ns)
{
    rf_serf_begin(serf, now_ns);
    rf_swim_tick(serf->swim, now_ns);
    rf_serf_drain(serf);
    rf_serf_exchanges_tick(serf);
    rf_serf_conflict_tick(serf);
    rf_serf_waiting_tick(serf);
    rf_serf_own_queries_tick(serf);
    members_tick(serf);
    limits_tick(serf);
    rf_serf_end(serf);
}

uint64_t rf_serf_deadline_ns(const struct rf_serf *serf)
{
    uint64_t deadline_ns = rf_swim_deadline_ns(serf->swim);
    deadline_ns = rf_earlier(deadline_ns, serf->leave_at_ns);
    deadline_ns = rf_earlier(deadline_ns, serf->announce_at_ns);
    deadline_ns = rf_earlier(deadline_ns, serf->force_leave_until_ns);
    deadline_ns = rf_earlier(deadline_ns, serf->intent_at_ns);
    deadline_ns = rf_earlier(deadline_ns, serf->resync_at_ns);
    deadline_ns = rf_earlier(deadline_ns, serf->reap_at_ns);
    deadline_ns = rf_earlier(deadline_ns, serf->reconnect_at_ns);
    deadline_ns = rf_earlier(deadline_ns, rf_serf_own_queries_deadline_ns(serf));
    return rf_earlier(deadline_ns, serf->conflict.deadline_ns);
}
