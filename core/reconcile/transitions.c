/* SPDX-License-Identifier: MIT */
#include "core/reconcile/transitions.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/balance/load.h"
#include "core/base/alloc.h"
#include "core/base/assert.h"
#include "core/base/text.h"

struct rf_transitions {
    struct rf_log log;
    struct rf_log_limit warnings;
    struct rf_log_limit others;
    struct rf_log_limit moves;
    struct rf_exits *exits;           /* counts the members that went out of service, by group */
    struct rf_exits *copy;            /* the copy of `exits` that catalogs share; NULL at first */
    bool is_changed;                  /* `exits` has changed since `copy` was made */
    const struct rf_catalog *catalog; /* the new one, during rf_transitions_record */
    uint64_t now_ns;
};

/* ---- counting ---- */

/* Frees a slot in `exits` by dropping the counters of one group. The candidates are the groups that
 * are gone from the catalog, or are not among its first RF_METRICS_GROUPS_MAX groups. The candidate
 * whose counters changed least recently is dropped. Returns false if there is none. */
static bool make_room(struct rf_transitions *self)
{
    struct rf_exits *exits = self->exits;
    struct rf_group_exits *oldest = NULL;
    for (size_t i = 0; i < exits->count; i++) {
        struct rf_group_exits *entry = &exits->groups[i];
        if ((oldest == NULL || entry->changed_ns < oldest->changed_ns) &&
            (rf_catalog_group(self->catalog, entry->group, strlen(entry->group)) == NULL ||
             !rf_catalog_has_metrics_for(self->catalog, entry->group))) {
            oldest = entry;
        }
    }
    if (oldest != NULL) {
        exits->count--;
        memmove(oldest, oldest + 1,
                (size_t)(&exits->groups[exits->count] - oldest) * sizeof(*oldest));
    }
    return oldest != NULL;
}

/* Finds or adds the group's counters of members that went out of service, and marks the counters as
 * changed. Returns NULL if they cannot be added, as when the group is beyond the limit of
 * RF_METRICS_GROUPS_MAX groups. */
static struct rf_group_exits *edit(struct rf_transitions *self, const char *group)
{
    struct rf_exits *exits = self->exits;
    const bool is_new = rf_exits_find(exits, group) == NULL;
    self->is_changed = true;
    if (is_new &&
        (strcmp(group, RF_OTHER_GROUPS) == 0 || !rf_catalog_has_metrics_for(self->catalog, group) ||
         (exits->count == RF_METRICS_GROUPS_MAX && !make_room(self)))) {
        return NULL;
    }
    const size_t at = rf_exits_position(exits, group);
    struct rf_group_exits *entry = &exits->groups[at];
    if (is_new) {
        memmove(entry + 1, entry, (exits->count++ - at) * sizeof(*entry));
        *entry = (struct rf_group_exits){0};
        (void)snprintf(entry->group, sizeof(entry->group), "%s", group); /* never truncates */
    }
    entry->changed_ns = self->now_ns;
    return entry;
}

static void count_exit(struct rf_transitions *self, const struct rf_member *member)
{
    struct rf_group_exits *entry = edit(self, member->group);
    (entry != NULL ? entry->counts : self->exits->others)[member->reason]++;
}

/* ---- logging ---- */

static void log_member(struct rf_transitions *self, enum rf_log_level level, const char *event,
                       const struct rf_member *member)
{
    struct rf_log_limit *limit = level == RF_LOG_WARN ? &self->warnings : &self->others;
    if (!rf_log_admit(limit, self->now_ns, RF_TRANSITION_LINES_MAX, 60)) {
        return;
    }
    rf_log(&self->log, level, "member_%s id=%s group=%s addr=%s%s%s%s", event,
           RF_QUOTED(member->id), RF_QUOTED(member->group), RF_QUOTED(member->addr),
           member->output == NULL ? "" : " output=",
           member->output == NULL ? "" : RF_QUOTED(member->output), limit->suffix);
}

static void log_moves(struct rf_transitions *self, const struct rf_group_diff *group)
{
    double mean = RF_LOAD_UNKNOWN;
    for (size_t i = 0; i < group->members_count; i++) {
        const struct rf_member_diff *member = &group->members[i];
        if (member->after != NULL && rf_load_is_move(member->before, member->after) &&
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
    const bool was_running = before != NULL && rf_member_state_is_running(before->state);
    if (was_running && is_exit(before, after)) {
        const bool is_check = after->reason == RF_REASON_CHECK_FAILED;
        count_exit(self, after);
        log_member(self, is_check || after->state == RF_MEMBER_FAILED ? RF_LOG_WARN : RF_LOG_INFO,
                   is_check ? "unhealthy" : rf_member_reason_name(after->reason), after);
    } else if (rf_member_state_is_active(after->state) && !rf_member_awaits_check(after) &&
               after->is_unhealthy != (was_running && fails_check(before))) {
        log_member(self, RF_LOG_INFO, rf_member_health_name(after->is_unhealthy), after);
    }
}

/* Sets `is_lost` if a removed group still had a failed member, so that the metrics report the group
 * as down. Failed gossip members do not count. They stay listed for a day unless an operator
 * removes them, so their removal does not indicate a recent failure. */
static void record_removal(struct rf_transitions *self, const struct rf_group *group)
{
    bool is_lost = false;
    RF_GROUP_EACH(member, group) {
        is_lost |= member->state == RF_MEMBER_FAILED && member->source != RF_MEMBER_GOSSIP;
    }
    struct rf_group_exits *entry =
        is_lost || rf_exits_find(self->exits, group->name) != NULL ? edit(self, group->name) : NULL;
    if (entry != NULL) {
        entry->is_lost = is_lost;
    }
}

static void record_group(struct rf_transitions *self, const struct rf_group_diff *group)
{
    const struct rf_group *before = group->before;
    const struct rf_group *after = group->after;
    if (after == NULL) {
        RF_ASSERT(before != NULL);
        record_removal(self, before);
        return;
    }
    if (before == NULL && rf_exits_find(self->exits, after->name) != NULL) {
        edit(self, after->name)->is_lost = false;
    }
    for (size_t i = 0; i < group->members_count; i++) {
        if (group->members[i].after != NULL) {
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
    struct rf_exits *copy = transitions->is_changed ? rf_exits_copy(transitions->exits) : NULL;
    if (copy != NULL) {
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
    transitions->exits =
        rf_alloc(sizeof(struct rf_exits) + RF_METRICS_GROUPS_MAX * sizeof(struct rf_group_exits));
    return transitions;
}

void rf_transitions_free(struct rf_transitions *transitions)
{
    if (transitions != NULL) {
        rf_exits_release(transitions->copy);
        free(transitions->exits);
        free(transitions);
    }
}
