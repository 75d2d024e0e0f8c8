/* SPDX-License-Identifier: MIT */
#include "client/c/member/lifecycle/lifecycle.h"

#include <errno.h>
#include <sys/param.h>

#include "core/base/clock.h"

/* The time until refused weights are tried again. */
constexpr int REFUSAL_DELAY_MS = 2000;
/* The least time between changes of the status, each of which reaches every watch. */
constexpr int STATUS_INTERVAL_MS = 1000;
constexpr int RAMP_STEPS = 10;
/* After reads have failed for this long, the member takes its full weight. */
constexpr int FIRST_READ_TIMEOUT_MS = 5000;
constexpr int DRAIN_INTERVAL_MS_MIN = 5000;
/* Limits a whole group to ten reads a second that look for a drain. */
constexpr int INTERVAL_MS_PER_MEMBER = 100;

void rf_lifecycle_init(struct rf_lifecycle *life, struct rf_lifecycle_options options)
{
    *life = (struct rf_lifecycle){.options = options,
                                  .fields.weights.next_weight = RF_NO_NEXT_WEIGHT,
                                  .target = options.weight,
                                  .wanted.next_weight = RF_NO_NEXT_WEIGHT,
                                  .ramp.is_on = options.slow_start_ns > 0,
                                  .ramp.default_weight = RF_REPLICAS_DEFAULT};
    if (options.starts_unhealthy) {
        life->health.is_unhealthy = true;
        life->health.failure = RF_FAILURE_NEVER_PASSED;
    }
}

bool rf_weights_equal(struct rf_weights a, struct rf_weights b)
{
    return a.weight == b.weight && a.next_weight == b.next_weight &&
           a.slow_start_percent == b.slow_start_percent;
}

bool rf_lifecycle_is_ready(const struct rf_lifecycle *life)
{
    return life->lease == RF_OWN_LEASE_JOINED && !life->health.is_unhealthy;
}

bool rf_lifecycle_is_starting(const struct rf_lifecycle *life)
{
    return life->phase <= RF_PHASE_JOINING && life->wanted.next_weight == RF_NO_NEXT_WEIGHT;
}

/* Starts a timer unless it is running, and returns whether it has run for a duration. If it has
 * not, the next step is scheduled for that time. */
static bool has_elapsed(struct rf_lifecycle *life, uint64_t *since_ns, uint64_t duration_ns)
{
    if (*since_ns == 0) {
        *since_ns = life->now_ns;
    }
    if (life->now_ns < *since_ns + duration_ns) {
        life->wake_ns = rf_earlier(life->wake_ns, *since_ns + duration_ns);
        return false;
    }
    return true;
}

static struct rf_weights target_weights(const struct rf_lifecycle *life)
{
    return (struct rf_weights){.weight = life->target, .next_weight = RF_NO_NEXT_WEIGHT};
}

static void serve(struct rf_lifecycle *life)
{
    life->phase = RF_PHASE_SERVING;
    life->wanted = target_weights(life);
}

/* ---- slow start ---- */

/* An unhealthy member reads too, so that it knows its weight when its check passes. One at its
 * full weight reads now and then, because nothing else tells it of a drain. */
bool rf_lifecycle_needs_reads(const struct rf_lifecycle *life)
{
    return life->ramp.is_on &&
           (life->ramp.step < RAMP_STEPS || life->health.is_unhealthy || life->ramp.is_read_due);
}

uint32_t rf_lifecycle_step_weight(const struct rf_lifecycle *life)
{
    const uint32_t full =
        life->target == RF_WEIGHT_BY_DEFAULT ? life->ramp.default_weight : (uint32_t)life->target;
    return (full * life->ramp.step + RAMP_STEPS - 1) / RAMP_STEPS;
}

static void take_ramp_step(struct rf_ramp *ramp, uint32_t step)
{
    ramp->step = step;
    ramp->served_ns = 0;
    ramp->step_since_ns = 0;
}

/* Applies a read that has not shown the group. */
static void handle_failed_read(struct rf_ramp *ramp, enum rf_read_peers peers)
{
    if (ramp->has_read) {
        /* A registry that is down or has restarted changes nothing. */
        return;
    }
    if (peers == RF_READ_UNAVAILABLE) {
        ramp->has_read_failed = true;
        return;
    }
    if (peers == RF_READ_DENIED && ramp->step == 0) {
        /* An error in the configuration keeps a new member out of the group. */
        return;
    }
    ramp->step = RAMP_STEPS;
}

void rf_lifecycle_set_read(struct rf_lifecycle *life, struct rf_lifecycle_read read)
{
    struct rf_ramp *ramp = &life->ramp;
    ramp->is_drained = read.is_drained;
    ramp->is_cold &= read.is_drained;
    ramp->is_read_due = false;
    ramp->idle_since_ns = 0;
    ramp->members_count = read.members_count;
    ramp->default_weight = read.default_weight > 0 ? read.default_weight : ramp->default_weight;
    ramp->has_read_failed = false;
    ramp->has_read |= read.peers == RF_READ_ESTABLISHED;
    if (life->health.is_unhealthy && ramp->step > 0) {
        ramp->recovers_at_once = read.peers != RF_READ_ESTABLISHED || read.is_kept;
    } else if (read.peers == RF_READ_ESTABLISHED && ramp->is_cold) {
        take_ramp_step(ramp, 1);
    } else if (read.peers == RF_READ_ESTABLISHED) {
        ramp->step = MAX(ramp->step, 1);
    } else if (read.peers == RF_READ_NEW) {
        ramp->step = RAMP_STEPS;
    } else {
        handle_failed_read(ramp, read.peers);
    }
}

static void change_ramp_health(struct rf_ramp *ramp, bool is_unhealthy)
{
    if (is_unhealthy) {
        ramp->has_read = false;
        ramp->has_read_failed = false;
    } else if (ramp->step > 0 && !ramp->recovers_at_once) {
        take_ramp_step(ramp, 1);
    }
    ramp->recovers_at_once = false;
}

static struct rf_weights ramp_weights(const struct rf_lifecycle *life)
{
    if (life->ramp.step == RAMP_STEPS) {
        return target_weights(life);
    }
    return (struct rf_weights){(int32_t)rf_lifecycle_step_weight(life), RF_NO_NEXT_WEIGHT,
                               100 * life->ramp.step / RAMP_STEPS};
}

/* Measures how long a drain has lasted, and schedules the reads that detect one at the full
 * weight. */
static void watch_for_drain(struct rf_lifecycle *life)
{
    struct rf_ramp *ramp = &life->ramp;
    const uint64_t min_ms =
        MAX(ramp->members_count * INTERVAL_MS_PER_MEMBER, (size_t)DRAIN_INTERVAL_MS_MIN);
    const uint64_t interval_ns = MAX(life->options.slow_start_ns / 2, min_ms * RF_MS);
    if (!ramp->is_drained) {
        ramp->drained_since_ns = 0;
    }
    ramp->is_cold = ramp->is_drained && has_elapsed(life, &ramp->drained_since_ns, interval_ns);
    ramp->is_read_due =
        ramp->step == RAMP_STEPS && has_elapsed(life, &ramp->idle_since_ns, interval_ns);
}

/* Advances the slow start, and sets the weights of its present step. */
static void step_ramp(struct rf_lifecycle *life)
{
    struct rf_ramp *ramp = &life->ramp;
    if (!ramp->has_read_failed) {
        ramp->read_failed_since_ns = 0;
    } else if (has_elapsed(life, &ramp->read_failed_since_ns, FIRST_READ_TIMEOUT_MS * RF_MS)) {
        ramp->step = RAMP_STEPS;
    }
    if (ramp->step == 0) {
        return;
    }
    /* A step counts only once it is stored, so a process that was paused takes just one. */
    const bool is_serving = ramp->step < RAMP_STEPS && rf_lifecycle_is_ready(life) &&
                            !ramp->is_drained && rf_weights_equal(life->stored, ramp_weights(life));
    const uint64_t step_ns = life->options.slow_start_ns / (RAMP_STEPS - 1);
    if (is_serving && has_elapsed(life, &ramp->step_since_ns, step_ns - ramp->served_ns)) {
        take_ramp_step(ramp, ramp->step + 1);
    } else if (!is_serving && ramp->step_since_ns != 0) {
        ramp->served_ns = MIN(ramp->served_ns + life->now_ns - ramp->step_since_ns, step_ns);
        ramp->step_since_ns = 0;
    }
    life->phase = RF_PHASE_SERVING;
    life->wanted = ramp_weights(life);
    watch_for_drain(life);
}

/* ---- joining, and changing the weight ---- */

void rf_lifecycle_group_add(struct rf_lifecycle_group *group, const struct rf_member *member,
                            bool has_own_id, bool is_self)
{
    const int32_t next_weight = rf_member_next_weight(member);
    if (is_self) {
        group->self.is_listed = true;
        group->self.is_in_ring = rf_member_is_in_ring(member);
        group->self.is_drained = member->reason == RF_REASON_DRAINED;
        group->self.next_weight = next_weight;
    } else if (has_own_id) {
        group->has_other_instance = rf_member_state_is_running(member->state);
    } else if (rf_member_is_in_ring(member)) {
        group->has_others = true;
        group->has_healthy_owner |= !member->is_unhealthy;
        group->has_lasting_owner |= next_weight != 0;
    } else {
        group->has_others = true;
        group->has_joiner |= !member->is_unhealthy && next_weight > 0;
    }
}

/* Whether entries should be copied before the member takes its target weight. */
static bool wants_copies(const struct rf_lifecycle *life)
{
    return life->options.has_cache_handover && life->target != life->wanted.weight;
}

static bool can_announce(const struct rf_lifecycle *life)
{
    return rf_lifecycle_is_ready(life) && wants_copies(life);
}

/* Publishes the target as the next weight. */
static void announce(struct rf_lifecycle *life)
{
    life->announcements_count++;
    life->wanted.next_weight =
        life->target == RF_WEIGHT_BY_DEFAULT ? (int32_t)life->group.default_weight : life->target;
}

/* Whether no more copies are to be expected for the announced weight. */
static bool has_copies(const struct rf_lifecycle *life)
{
    const struct rf_lifecycle_group *group = &life->group;
    const bool is_complete = group->self.is_listed &&
                             group->self.next_weight == life->wanted.next_weight &&
                             life->transfers.missing_copies_count == 0;
    /* After a restart of the registry, the other members may not have registered again yet. */
    if (!group->has_copy ||
        (group->registry != life->announcement_registry && !group->has_others)) {
        return false;
    }
    if (life->wanted.weight == 0 && !group->has_healthy_owner) {
        /* No member has entries to send. */
        return true;
    }
    /* The last owner stays until the next one has its weight, or the keys would have no owner. */
    const bool awaits_owner = life->target == 0 && group->self.is_in_ring && group->has_joiner &&
                              !group->has_lasting_owner;
    return is_complete && !awaits_owner;
}

/* Returns whether the member may take its target weight. */
static bool await_copies(struct rf_lifecycle *life)
{
    if (life->announcement_registry == 0) {
        life->announcement_registry = life->group.registry;
    }
    const bool has_no_effect = life->lease == RF_OWN_LEASE_STANDBY ||
                               life->lease == RF_OWN_LEASE_DELETED || life->group.self.is_drained;
    if (has_no_effect || !wants_copies(life) || has_copies(life)) {
        return true;
    }
    if (life->is_refused) {
        /* No other member has seen the announcement. */
        life->copies_since_ns = 0;
        return false;
    }
    if (life->group.is_unusable ||
        has_elapsed(life, &life->copies_since_ns, life->options.limit_ns)) {
        life->incomplete_count++;
        return true;
    }
    return false;
}

/* Returns whether the member may take its first weight. */
static bool join(struct rf_lifecycle *life)
{
    if (life->options.is_exclusive &&
        (!life->transfers.is_founded || life->transfers.is_on_trial)) {
        return false;
    }
    if (!wants_copies(life)) {
        return true;
    }
    if (!rf_lifecycle_is_ready(life)) {
        /* The member is not in the next ring, so no copies are sent. */
        life->copies_since_ns = 0;
        /* The successor of the only owner must have its weight when it gets the id. */
        return life->lease == RF_OWN_LEASE_STANDBY && life->group.has_copy &&
               !life->group.has_healthy_owner;
    }
    if (life->wanted.next_weight == RF_NO_NEXT_WEIGHT && life->group.has_copy) {
        announce(life);
    }
    return await_copies(life);
}

/* ---- leaving ---- */

/* Returns whether the drain delay has passed. It also waits after a lost lease and as a standby,
 * because clients' copies may still list the member. */
static bool drain(struct rf_lifecycle *life)
{
    if (life->drain_since_ns == 0 && life->stored.weight != 0) {
        if (!has_elapsed(life, &life->leave_since_ns, life->store_timeout_ns)) {
            return false;
        }
        life->outcome = RF_LEFT_UNCONFIRMED;
    }
    return has_elapsed(life, &life->drain_since_ns, life->drain_delay_ns);
}

/* Returns whether an exclusive member has handed over its keys, or has given up. It ignores the
 * lease, because such a member may hold keys whatever the state of its lease. */
static bool hand_over(struct rf_lifecycle *life)
{
    if (life->group.self.is_in_ring) {
        life->drain_since_ns = 0;
    } else if (has_elapsed(life, &life->drain_since_ns, life->drain_delay_ns) &&
               !life->transfers.has_keys) {
        return true;
    }
    if (!has_elapsed(life, &life->leave_since_ns,
                     life->drain_delay_ns + 2 * life->options.limit_ns) ||
        life->transfers.is_trying) {
        return false;
    }
    if (life->group.self.is_in_ring) {
        life->outcome = RF_LEFT_UNCONFIRMED;
    }
    return true;
}

/* Returns whether the member may deregister. */
static bool leave(struct rf_lifecycle *life)
{
    if (!life->has_joined && !life->transfers.has_keys) {
        return true;
    }
    if (life->wanted.next_weight != RF_NO_NEXT_WEIGHT) {
        if (!await_copies(life)) {
            return false;
        }
        life->wanted = target_weights(life);
    }
    if (life->options.is_exclusive) {
        return hand_over(life);
    }
    return life->lease == RF_OWN_LEASE_NONE || drain(life);
}

/* ---- a step ---- */

/* Moves the member to the phase that its inputs allow, which may be several phases ahead. */
static void advance(struct rf_lifecycle *life)
{
    /* A deleted exclusive member goes on, because it has yet to hand over its keys. */
    if (life->is_closing || (life->lease == RF_OWN_LEASE_DELETED && !life->options.is_exclusive) ||
        (life->phase == RF_PHASE_LEAVING && leave(life))) {
        life->phase = RF_PHASE_LEFT;
        life->ramp.is_on = false;
        life->is_refused = false;
        life->outcome = life->transfers.has_keys ? RF_LEFT_CRASHED : life->outcome;
        return;
    }
    if (life->ramp.is_on) {
        step_ramp(life);
        return;
    }
    if (life->phase == RF_PHASE_READING &&
        (!life->options.is_exclusive || life->group.has_copy || life->group.is_unknown)) {
        life->phase = RF_PHASE_JOINING;
    }
    if ((life->phase == RF_PHASE_JOINING && join(life)) ||
        (life->phase == RF_PHASE_ANNOUNCING && await_copies(life))) {
        serve(life);
    }
}

struct rf_weights rf_weights_fallback(struct rf_weights weights, struct rf_weights stored)
{
    if (weights.weight == RF_WEIGHT_BY_DEFAULT || weights.weight > MAX(stored.weight, 0)) {
        weights.weight = stored.weight;
        weights.slow_start_percent = stored.slow_start_percent;
    }
    if (weights.next_weight > 0) {
        weights.next_weight = RF_NO_NEXT_WEIGHT;
    }
    return weights;
}

/* This is the one place that decides the published weights. */
static struct rf_weights choose_weights(struct rf_lifecycle *life)
{
    life->is_refused &= rf_weights_equal(life->refused, life->wanted);
    if (life->is_refused && !has_elapsed(life, &life->refused_since_ns, REFUSAL_DELAY_MS * RF_MS)) {
        return rf_weights_fallback(life->wanted, life->stored);
    }
    return life->wanted;
}

/* A member that is on trial must not hide a running instance with its id. */
static struct rf_own_health choose_health(const struct rf_lifecycle *life)
{
    struct rf_own_health health = life->health;
    if (!life->transfers.is_on_trial) {
        return health;
    }
    if (!health.is_unhealthy) {
        strcpy(health.output, "it has not received entries from another member yet");
    }
    health.is_unhealthy = true;
    health.failure = RF_FAILURE_NEVER_PASSED;
    return health;
}

/* The status and the problem change together, so that nobody sees an empty member without the
 * report of its loss. */
static void update_status(struct rf_lifecycle *life)
{
    struct rf_lifecycle_fields *fields = &life->fields;
    const struct rf_lifecycle_transfers *transfers = &life->transfers;
    if (life->phase == RF_PHASE_JOINING) {
        strcpy(fields->status, RF_HANDOVER_JOINING);
        memcpy(fields->problem, transfers->problem, sizeof(fields->problem));
        return;
    }
    const bool has_changed = strcmp(fields->status, transfers->status) != 0 ||
                             strcmp(fields->problem, transfers->problem) != 0;
    if (has_changed && (life->status_since_ns == 0 ||
                        has_elapsed(life, &life->status_since_ns, STATUS_INTERVAL_MS * RF_MS))) {
        life->status_since_ns = life->now_ns;
        memcpy(fields->status, transfers->status, sizeof(fields->status));
        memcpy(fields->problem, transfers->problem, sizeof(fields->problem));
    }
}

uint64_t rf_lifecycle_step(struct rf_lifecycle *life, uint64_t now_ns)
{
    if (life->phase == RF_PHASE_LEFT) {
        return UINT64_MAX;
    }
    life->now_ns = now_ns;
    life->wake_ns = UINT64_MAX;
    advance(life);
    if (life->phase == RF_PHASE_READING || life->phase == RF_PHASE_LEFT) {
        return life->wake_ns;
    }
    life->fields.weights = choose_weights(life);
    life->fields.health = choose_health(life);
    life->fields.report = life->report;
    if (life->options.is_exclusive) {
        update_status(life);
    }
    return life->wake_ns;
}

/* ---- requests ---- */

static int check_open(const struct rf_lifecycle *life, struct rf_error *err)
{
    if (life->phase >= RF_PHASE_LEAVING || life->lease == RF_OWN_LEASE_DELETED) {
        return rf_error_set(err, -ESHUTDOWN,
                            "the member is leaving or was deleted; register again to rejoin");
    }
    return 0;
}

/* Abandons the slow start or the announcement that led to the previous target. */
static void set_target(struct rf_lifecycle *life, int32_t weight)
{
    if (life->is_refused) {
        life->wanted = rf_weights_fallback(life->wanted, life->stored);
    }
    life->target = weight;
    life->wanted.next_weight = RF_NO_NEXT_WEIGHT;
    life->ramp.is_on = false;
    life->is_refused = false;
    life->copies_since_ns = 0;
    life->announcement_registry = 0;
}

int rf_lifecycle_set_weight(struct rf_lifecycle *life, int32_t weight, bool may_announce,
                            struct rf_error *err)
{
    if (check_open(life, err) < 0) {
        return -ESHUTDOWN;
    }
    set_target(life, weight);
    if (life->options.is_exclusive && life->phase <= RF_PHASE_JOINING) {
        /* The join goes on with the new target. */
        return 0;
    }
    if (may_announce && can_announce(life)) {
        life->phase = RF_PHASE_ANNOUNCING;
        announce(life);
    } else {
        serve(life);
    }
    return 0;
}

int rf_lifecycle_set_next_weight(struct rf_lifecycle *life, int32_t next_weight,
                                 struct rf_error *err)
{
    if (check_open(life, err) < 0) {
        return -ESHUTDOWN;
    }
    if (life->options.is_exclusive) {
        return rf_error_set(err, -EINVAL,
                            "an exclusive member announces no weights: call regfast_set_weight");
    }
    set_target(life, life->ramp.is_on ? life->target : life->wanted.weight);
    serve(life);
    life->wanted.next_weight = next_weight;
    return 0;
}

void rf_lifecycle_set_health(struct rf_lifecycle *life, struct rf_own_health health)
{
    if (health.is_unhealthy && life->health.failure == RF_FAILURE_NEVER_PASSED) {
        health.failure = RF_FAILURE_NEVER_PASSED;
    }
    if (health.is_unhealthy != life->health.is_unhealthy) {
        change_ramp_health(&life->ramp, health.is_unhealthy);
    }
    life->health = health;
}

void rf_lifecycle_leave(struct rf_lifecycle *life, uint64_t drain_delay_ns,
                        uint64_t store_timeout_ns)
{
    if (life->phase >= RF_PHASE_LEAVING) {
        return;
    }
    life->has_joined = life->phase > RF_PHASE_JOINING;
    life->phase = RF_PHASE_LEAVING;
    life->drain_delay_ns = drain_delay_ns;
    life->store_timeout_ns = store_timeout_ns;
    set_target(life, 0);
    if (can_announce(life)) {
        announce(life);
    } else {
        life->wanted = target_weights(life);
    }
}

void rf_lifecycle_close(struct rf_lifecycle *life)
{
    life->is_closing = true;
}

/* ---- the lease ---- */

void rf_lifecycle_stored(struct rf_lifecycle *life, struct rf_weights weights, bool is_standby)
{
    if (life->lease != RF_OWN_LEASE_DELETED) {
        life->lease = is_standby ? RF_OWN_LEASE_STANDBY : RF_OWN_LEASE_JOINED;
        life->stored = weights;
        life->is_refused &= !rf_weights_equal(weights, life->refused);
    }
}

void rf_lifecycle_refused(struct rf_lifecycle *life, struct rf_weights weights)
{
    const struct rf_weights fallback = rf_weights_fallback(life->wanted, life->stored);
    if (life->lease == RF_OWN_LEASE_NONE || !rf_weights_equal(weights, life->wanted) ||
        rf_weights_equal(fallback, life->wanted)) {
        return;
    }
    if (life->phase != RF_PHASE_SERVING && fallback.weight != life->wanted.weight) {
        /* The announced weight has superseded the refused one. */
        life->wanted.weight = fallback.weight;
        return;
    }
    life->refused = weights;
    life->is_refused = true;
    life->refused_since_ns = 0;
}

void rf_lifecycle_lost(struct rf_lifecycle *life)
{
    if (life->lease == RF_OWN_LEASE_JOINED || life->lease == RF_OWN_LEASE_STANDBY) {
        life->lease = RF_OWN_LEASE_LOST;
    }
}

void rf_lifecycle_deleted(struct rf_lifecycle *life)
{
    life->lease = RF_OWN_LEASE_DELETED;
}
