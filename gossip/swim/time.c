/* SPDX-License-Identifier: MIT
 *
 * time.c - what is due, and what happens when this node itself was late.
 *
 * The second is ours, not memberlist's. A process that was stopped for 20 s finds all of its timers
 * due at once, and would declare everybody dead that it happened to suspect, though it was not
 * there to hear their refutation. Time in which this node did not run tells nothing about others.
 * So it is noticed, at the first input after it, and all that waits for others waits that much
 * longer.
 */
#include <inttypes.h>
#include <stdio.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "gossip/swim/private.h"

/* What counts for lateness: all but the call rounds of cutoff.c. */
static uint64_t due_ns(const struct rf_swim *swim)
{
    uint64_t deadline_ns = rf_swim_probe_deadline_ns(swim);
    deadline_ns = rf_earlier(deadline_ns, rf_swim_sync_deadline_ns(swim));
    deadline_ns = rf_earlier(deadline_ns, rf_swim_catch_up_deadline_ns(swim));
    deadline_ns = rf_earlier(deadline_ns, rf_swim_suspicions_deadline_ns(swim));
    deadline_ns = rf_earlier(deadline_ns, rf_swim_claims_deadline_ns(swim));
    return rf_earlier(deadline_ns, rf_swim_gossip_deadline_ns(swim));
}

uint64_t rf_swim_deadline_ns(const struct rf_swim *swim)
{
    return rf_earlier(due_ns(swim), rf_swim_isolation_deadline_ns(swim));
}

/* ---- lateness ---- */

/* The time since something was due, of that in which there was no input either. */
static uint64_t pause_length_ns(const struct rf_swim *swim, uint64_t now_ns)
{
    uint64_t since_ns = due_ns(swim);
    since_ns = since_ns > swim->seen_ns ? since_ns : swim->seen_ns;
    return now_ns > since_ns ? now_ns - since_ns : 0;
}

static void log_pause(struct rf_swim *swim, uint64_t pause_ns)
{
    char text[64];
    (void)snprintf(text, sizeof(text), "nothing was done for %" PRIu64 " ms", pause_ns / RF_MS);
    rf_swim_notice(swim, RF_NOTICE_PAUSED, swim->self, text);
}

/*
 * The probe goes on with the time that it had left, suspects likewise. After a long pause suspects
 * get the shortest time that a suspicion takes, even if theirs was about to end: their refutation
 * may have been dropped by a full socket, and the push/pull that follows tells it.
 */
static void compensate(struct rf_swim *swim, uint64_t now_ns, uint64_t pause_ns)
{
    RF_ASSERT(pause_ns <= now_ns - swim->seen_ns); /* no pause counts twice */
    struct rf_suspicion_params params =
        rf_suspicion_params(swim->config.suspicion_mult, swim->config.suspicion_max_timeout_mult,
                            swim->config.probe_interval_ns, swim->nodes.count);
    uint64_t grace_ns = pause_ns < params.min_ns ? pause_ns : params.min_ns;
    rf_suspects_shift(&swim->suspects, pause_ns, now_ns + grace_ns);
    rf_swim_probe_shift(swim, pause_ns);
    rf_swim_claims_shift(swim, pause_ns);
    rf_swim_isolation_shift(swim, pause_ns);
    rf_swim_exchanges_shift(swim, pause_ns);
    rf_swim_sync_shift(swim, pause_ns);
    rf_swim_awareness_add(swim, 1 + (int64_t)(pause_ns / swim->config.probe_interval_ns));
    swim->stats.pauses++;
    swim->stats.pauses_ms += pause_ns / RF_MS;
    if (pause_ns >= swim->config.probe_interval_ns) {
        log_pause(swim, pause_ns);
    }
    /* In less nobody can have died, ourselves included, and what was said waits in the socket. */
    if (pause_ns >= params.min_ns) {
        rf_swim_catch_up(swim, now_ns, true);
    }
}

uint64_t rf_swim_time(struct rf_swim *swim, uint64_t now_ns)
{
    RF_ASSERT(now_ns >= swim->seen_ns);
    uint64_t bound_ns = swim->config.pause_threshold_ns;
    uint64_t pause_ns = 0;
    if (bound_ns > 0 && now_ns - swim->seen_ns > bound_ns) {
        pause_ns = pause_length_ns(swim, now_ns);
        pause_ns = pause_ns > bound_ns ? pause_ns : 0;
    }
    if (pause_ns > 0) {
        compensate(swim, now_ns, pause_ns);
    }
    swim->seen_ns = now_ns;
    return pause_ns;
}

void rf_swim_tick(struct rf_swim *swim, uint64_t now_ns)
{
    (void)rf_swim_time(swim, now_ns);
    rf_swim_isolation_tick(swim, now_ns);
    rf_swim_probe_tick(swim, now_ns);
    rf_swim_claims_tick(swim, now_ns);
    rf_swim_suspicions_tick(swim, now_ns);
    const bool was_moving = swim->move.rounds_left > 0;
    rf_swim_gossip_tick(swim, now_ns);
    if (was_moving && swim->move.rounds_left == 0) {
        rf_swim_catch_up(swim, now_ns, true); /* finds the nodes that missed it */
    }
    rf_swim_sync_tick(swim, now_ns);
    rf_swim_catch_up_tick(swim, now_ns);
}
