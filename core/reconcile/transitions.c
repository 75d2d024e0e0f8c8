/* SPDX-License-Identifier: MIT */
#include "core/reconcile/transitions.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/balance/load.h"
#include "core/base/alloc.h"
#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/text.h"

struct rf_transitions {
    struct rf_log log;
    struct rf_log_limit warnings;
    struct rf_log_limit registrations;
    struct rf_log_limit others;
    struct rf_log_limit moves;
    struct rf_exits *exits;           /* counts the members that went out of service, by group */
    struct rf_exits *copy;            /* the copy of `exits` that catalogs share; NULL at first */
    bool is_changed;                  /* `exits` has changed since `copy` was made */
    const struct rf_catalog *catalog; /* the new one, during rf_transitions_record */
    uint64_t now_ns;
    uint64_t started_ms; /* Unix time */
};

/* ---- counting ---- */

/* Frees a slot in `exits` by dropping the counters of one group. The candidates are the groups that
 * are gone from the catalog, or are not among its first RF_METRICS_GROUPS_MAX groups. The candidate
 * whose counters changed least recently is dropped. Returns false if there is none. */
static bool make_room(struct rf_transitions *self)
{
    struct rf_exits *exits = self->exits;
    struct rf_group_exits *oldest = nullptr;
    for (size_t i = 0; i < exits->count; i++) {
        struct rf_group_exits *entry = &exits->groups[i];
        if ((oldest == nullptr || entry->changed_ns < oldest->changed_ns) &&
            (rf_catalog_group(self->catalog, entry->group, strlen(entry->group)) == nullptr ||
             !rf_catalog_has_metrics_for(self->catalog, entry->group))) {
            oldest = entry;
        }
    }
    if (oldest != nullptr) {
        exits->count--;
        memmove(oldest, oldest + 1,
                (size_t)(&exits->groups[exits->count] - oldest) * sizeof(*oldest));
    }
    return oldest != nullptr;
}

/* Finds or adds the group's counters of members that went out of service, and marks the counters as
 * changed. Returns NULL if they cannot be added, as when the group is beyond the limit of
 * RF_METRICS_GROUPS_MAX groups. */
static struct rf_group_exits *edit(struct rf_transitions *self, const char *group)
{
    struct rf_exits *exits = self->exits;
    const bool is_new = rf_exits_find(exits, group) == nullptr;
    self->is_changed = true;
    if (is_new &&
        (strcmp(group, RF_OTHER_GROUPS) == 0 || !rf_catalog_has_metrics_for(self->catalog, group) ||
         (exits->count == RF_METRICS_GROUPS_MAX && !make_room(self)))) {
        return nullptr;
    }
    const size_t at = rf_exits_position(exits, group);
    struct rf_group_exits *entry = &exits->groups[at];
    if (is_new) {
        memmove(entry + 1, entry, (exits->count++ - at) * sizeof(*entry));
        *entry = (struct rf_group_exits){};
        snprintf(entry->group, sizeof(entry->group), "%s", group); /* never truncates */
    }
    entry->changed_ns = self->now_ns;
    return entry;
}

static void count_exit(struct rf_transitions *self, const struct rf_member *member)
{
    struct rf_group_exits *entry = edit(self, member->group);
    (entry != nullptr ? entry->counts : self->exits->others)[member->reason]++;
}

/* ---- logging ---- */

static void log_member(struct rf_transitions *self, struct rf_log_limit *limit, const char *event,
                       const struct rf_member *member)
{
    const enum rf_log_level level = limit == &self->warnings ? RF_LOG_WARN : RF_LOG_INFO;
    if (!rf_log_admit(limit, self->now_ns, RF_TRANSITION_LINES_MAX, 60)) {
        return;
    }
    rf_log(&self->log, level, "member_%s id=%s group=%s addr=%s%s%s%s", event,
           RF_QUOTED(member->id), RF_QUOTED(member->group), RF_QUOTED(member->addr),
           member->output == nullptr ? "" : " output=",
           member->output == nullptr ? "" : RF_QUOTED(member->output), limit->suffix);
}

static void log_moves(struct rf_transitions *self, const struct rf_group_diff *group)
{
    double mean = RF_LOAD_UNKNOWN;
    for (size_t i = 0; i < group->members_count; i++) {
        const struct rf_member_diff *member = &group->members[i];
        if (member->after != nullptr && rf_load_is_move(member->before, member->after) &&
            rf_log_admit(&self->moves, self->now_ns, RF_TRANSITION_LINES_MAX, 60)) {
            char text[RF_LOAD_MOVE_TEXT_SIZE];
            rf_log(&self->log, RF_LOG_INFO, "member_rebalanced id=%s group=%s text=\"%s\"%s",
                   RF_QUOTED(member->after->id), RF_QUOTED(member->after->group),
                   rf_load_describe_move(group->before, member->before, member->after, &mean, text),
                   self->moves.suffix);
        }
    }
}

/* ---- comparing ---- */

/* Whether the change takes the member out of service. A member that is unhealthy only because it
 * has not passed its first check does not count. */
static bool is_exit(const struct rf_member *before, const struct rf_member *after)
{
    if (!rf_reason_is_exit(after->reason) || after->reason == before->reason) {
        return false;
    }
    return after->reason != RF_REASON_CHECK_FAILED ||
           (!before->is_unhealthy && after->failure != RF_FAILURE_NEVER_PASSED);
}

static bool fails_check(const struct rf_member *member)
{
    return member->is_unhealthy && !rf_member_awaits_check(member);
}

static void record_member(struct rf_transitions *self, const struct rf_member *before,
                          const struct rf_member *after)
{
    const bool was_running = before != nullptr && rf_member_state_is_running(before->state);
    /* Only a lease has an instance. Its `since_ms` travels with it, so a lease that was restored
     * from disk, a peer or etcd is older than this process. */
    if (rf_member_state_is_running(after->state) &&
        after->instance > (was_running ? before->instance : 0) &&
        after->since_ms >= self->started_ms) {
        log_member(self, &self->registrations, "registered", after);
    }
    if (was_running && is_exit(before, after)) {
        const bool is_check = after->reason == RF_REASON_CHECK_FAILED;
        const bool is_failure = is_check || after->state == RF_MEMBER_FAILED;
        count_exit(self, after);
        log_member(self, is_failure ? &self->warnings : &self->others,
                   is_check ? "unhealthy" : rf_member_reason_name(after->reason), after);
    } else if (rf_member_state_is_active(after->state) && !rf_member_awaits_check(after) &&
               after->is_unhealthy != (was_running && fails_check(before))) {
        log_member(self, &self->others, rf_member_health_name(after->is_unhealthy), after);
    }
}

/* ---- lost groups ---- */

/* Whether the group is missing, or lists only members that have left. */
static bool is_vacant(const struct rf_group *group)
{
    return group == nullptr || group->members_count == group->state_counts[RF_MEMBER_LEFT];
}

/* Whether a member that has gone may have failed. `member` is its last version in a catalog. */
static bool may_have_failed(const struct rf_member *member)
{
    switch (member->source) {
    case RF_MEMBER_GOSSIP:
        /* A failed one stays listed for a day, unless an operator removes it. */
        return false;
    case RF_MEMBER_ETCD:
        /* A key without an instance is a service's own, and etcd does not tell whether it was
         * deleted or has expired. A kept lease has vanished without a tombstone. */
        return member->instance == 0 || member->is_kept || member->state == RF_MEMBER_FAILED;
    case RF_MEMBER_ETCD_IMPORT:
        return true;
    case RF_MEMBER_KUBERNETES:
        /* A pod that vanishes while it is ready was scaled away, or its Service was deleted. */
        return member->in_panic ||
               (member->state == RF_MEMBER_DRAINING && member->reason == RF_REASON_CHECK_FAILED);
    default:
        return member->state == RF_MEMBER_FAILED;
    }
}

/* For a group that has just become vacant: whether a member may have failed, and no other one has
 * stopped as planned after that. */
static bool is_loss(const struct rf_group_diff *group)
{
    bool has_failure = false;
    uint64_t failed_ms = 0;
    uint64_t stopped_ms = 0;
    RF_GROUP_EACH(before, group->before) {
        const struct rf_member *after =
            group->after != nullptr ? rf_group_member(group->after, rf_slice_text(before->id))
                                    : nullptr;
        const struct rf_member *last =
            after != nullptr && after->source == before->source ? after : before;
        const uint64_t gone_ms =
            rf_member_state_is_running(last->state) ? UINT64_MAX : last->since_ms;
        if (may_have_failed(last)) {
            has_failure = true;
            failed_ms = MAX(failed_ms, gone_ms);
        } else if (last->state == RF_MEMBER_LEFT) {
            stopped_ms = MAX(stopped_ms, gone_ms);
        }
    }
    return has_failure && failed_ms >= stopped_ms;
}

/* Maintains `is_lost`, by which a vacant group is still reported as down. */
static void record_loss(struct rf_transitions *self, const struct rf_group_diff *group)
{
    const char *name = (group->after != nullptr ? group->after : group->before)->name;
    const struct rf_group_exits *known = rf_exits_find(self->exits, name);
    const bool was_lost = known != nullptr && known->is_lost;
    if (!is_vacant(group->after)) {
        if (was_lost) {
            edit(self, name)->is_lost = false;
        }
    } else if (!is_vacant(group->before) && is_loss(group)) {
        struct rf_group_exits *entry = edit(self, name);
        if (entry != nullptr) {
            entry->is_lost = true;
        }
    } else if (group->after == nullptr && known != nullptr && !was_lost) {
        (void)edit(self, name); /* its counts are exported for RF_EXITS_KEPT_S from now */
    }
}

/* ---- catalogs ---- */

static void record_group(struct rf_transitions *self, const struct rf_group_diff *group)
{
    RF_ASSERT(group->before != nullptr || group->after != nullptr);
    record_loss(self, group);
    if (group->after == nullptr) {
        return;
    }
    for (size_t i = 0; i < group->members_count; i++) {
        if (group->members[i].after != nullptr) {
            record_member(self, group->members[i].before, group->members[i].after);
        }
    }
    log_moves(self, group);
}

struct rf_exits *rf_transitions_record(struct rf_transitions *transitions,
                                       const struct rf_catalog_diff *diff, uint64_t now_ns)
{
    transitions->catalog = diff->after;
    transitions->now_ns = now_ns;
    for (size_t i = 0; i < diff->groups_count; i++) {
        record_group(transitions, &diff->groups[i]);
    }
    struct rf_exits *copy = transitions->is_changed ? rf_exits_copy(transitions->exits) : nullptr;
    if (copy != nullptr) {
        rf_exits_release(transitions->copy);
        transitions->copy = copy;
        transitions->is_changed = false;
    }
    return rf_exits_retain(transitions->copy);
}

struct rf_transitions *rf_transitions_new(const struct rf_log *log)
{
    struct rf_transitions *transitions = rf_alloc(sizeof(*transitions));
    transitions->log = *log;
    transitions->started_ms = rf_clock_wall_ns() / RF_MS;
    transitions->exits =
        rf_alloc(sizeof(struct rf_exits) + RF_METRICS_GROUPS_MAX * sizeof(struct rf_group_exits));
    return transitions;
}

void rf_transitions_free(struct rf_transitions *transitions)
{
    if (transitions != nullptr) {
        rf_exits_release(transitions->copy);
        free(transitions->exits);
        free(transitions);
    }
}
