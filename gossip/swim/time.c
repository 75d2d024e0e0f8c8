/* SPDX-License-Identifier: MIT
 *
 * time.c - timers, and compensation for local pauses.
 *
 * The compensation is not in memberlist. A process that was stopped for 20 s finds all timers
 * expired, and would declare its suspects dead although it could not receive their refutations. So
 * a pause is detected at the first input after it, and every timeout that waits for a peer is
 * extended by its length.
 */
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "gossip/swim/private.h"

/* The next deadline for pause detection: all but isolation checks and verifications. */
static uint64_t due_ns(const struct rf_swim *swim)
{
    uint64_t deadline_ns = rf_swim_probe_deadline_ns(swim);
    deadline_ns = rf_earlier(deadline_ns, rf_swim_sync_deadline_ns(swim));
    deadline_ns = rf_earlier(deadline_ns, swim->catch_up_at_ns);
    deadline_ns = rf_earlier(deadline_ns, rf_swim_suspicions_deadline_ns(swim));
    deadline_ns = rf_earlier(deadline_ns, swim->claims_at_ns);
    return rf_earlier(deadline_ns, rf_swim_gossip_deadline_ns(swim));
}

uint64_t rf_swim_deadline_ns(const struct rf_swim *swim)
{
    return rf_earlier(due_ns(swim), rf_earlier(rf_swim_isolation_deadline_ns(swim),
                                               rf_swim_verify_deadline_ns(swim)));
}

/* ---- pauses ---- */

/* Returns the time since the later of the next deadline and the last input. */
static uint64_t pause_length_ns(const struct rf_swim *swim, uint64_t now_ns)
{
    uint64_t since_ns = due_ns(swim);
    since_ns = MAX(since_ns, swim->last_input_ns);
    return now_ns > since_ns ? now_ns - since_ns : 0;
}

static void log_pause(struct rf_swim *swim, uint64_t pause_ns)
{
    char text[64];
    snprintf(text, sizeof(text), "no progress for %" PRIu64 " ms", pause_ns / RF_MS);
    rf_swim_notice(swim, RF_NOTICE_PAUSED, swim->self, text);
}

/* Probes and suspicions keep their remaining time. After a long pause each suspect also gets the
 * minimum suspicion timeout: a full socket buffer may have dropped its refutation, which the
 * following push/pull recovers. */
static void compensate(struct rf_swim *swim, uint64_t now_ns, uint64_t pause_ns)
{
    RF_ASSERT(pause_ns <= now_ns - swim->last_input_ns); /* no pause counts twice */
    struct rf_suspicion_params params =
        rf_suspicion_params(swim->config.suspicion_mult, swim->config.suspicion_max_timeout_mult,
                            swim->config.probe_interval_ns, swim->nodes.count);
    uint64_t grace_ns = MIN(pause_ns, params.min_ns);
    rf_suspects_shift(&swim->suspects, pause_ns, now_ns + grace_ns);
    rf_swim_probe_shift(swim, pause_ns);
    rf_swim_claims_shift(swim, pause_ns);
    rf_swim_isolation_shift(swim, pause_ns);
    rf_swim_exchanges_shift(swim, pause_ns);
    swim->leave_deadline_ns += swim->leave_deadline_ns == UINT64_MAX ? 0 : pause_ns;
    rf_swim_awareness_add(swim, 1 + (int64_t)(pause_ns / swim->config.probe_interval_ns));
    swim->stats.pauses++;
    swim->stats.pauses_ms += pause_ns / RF_MS;
    if (pause_ns >= swim->config.probe_interval_ns) {
        log_pause(swim, pause_ns);
    }
    /* During a shorter pause no node can have been declared dead, and messages are still
     * buffered. */
    if (pause_ns >= params.min_ns) {
        rf_swim_catch_up(swim, now_ns, true);
    }
}

uint64_t rf_swim_time(struct rf_swim *swim, uint64_t now_ns)
{
    RF_ASSERT(now_ns >= swim->last_input_ns);
    uint64_t bound_ns = swim->config.pause_threshold_ns;
    uint64_t pause_ns = 0;
    if (bound_ns > 0 && now_ns - swim->last_input_ns > bound_ns) {
        pause_ns = pause_length_ns(swim, now_ns);
        pause_ns = pause_ns > bound_ns ? pause_ns : 0;
    }
    if (pause_ns > 0) {
        compensate(swim, now_ns, pause_ns);
    }
    swim->last_input_ns = now_ns;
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
        rf_swim_catch_up(swim, now_ns, true); /* finds the nodes that missed the move */
    }
    rf_swim_sync_tick(swim, now_ns);
    rf_swim_catch_up_tick(swim, now_ns);
    rf_swim_verify_tick(swim, now_ns);
}
