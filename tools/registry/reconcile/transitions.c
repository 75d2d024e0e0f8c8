/* SPDX-License-Identifier: MIT */
#include "tools/registry/reconcile/transitions.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/assert.h"
#include "core/base/text.h"

struct line_limit {
    uint64_t end_ns; /* of the present minute */
    uint32_t count;
    uint64_t suppressed_count; /* since the last line */
};

struct rf_transitions {
    struct rf_log log;
    struct line_limit warnings;
    struct line_limit others;
    struct rf_exits *exits;           /* with room for RF_METRICS_GROUPS_MAX groups */
    struct rf_exits *copy;            /* for catalogs; NULL before the first exit */
    bool is_changed;                  /* since that copy */
    const struct rf_catalog *catalog; /* that is being recorded */
    uint64_t now_ns;
};

/* ---- counting ---- */

/* Drops the oldest entry that has no exported group. Returns false if there is none. */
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

/* Finds or adds the entry of a group, in order to change it. NULL: it has no series of its own. */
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
        (void)snprintf(entry->group, sizeof(entry->group), "%s", group); /* names fit */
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
    struct line_limit *limit = level == RF_LOG_WARN ? &self->warnings : &self->others;
    if (self->now_ns >= limit->end_ns) {
        limit->end_ns = self->now_ns + 60 * RF_S;
        limit->count = 0;
    }
    if (limit->count == RF_TRANSITION_LINES_MAX) {
        limit->suppressed_count++;
        return;
    }
    limit->count++;
    char suppressed[40] = "";
    if (limit->suppressed_count > 0) {
        (void)snprintf(suppressed, sizeof(suppressed), " suppressed=%llu",
                       (unsigned long long)limit->suppressed_count);
        limit->suppressed_count = 0;
    }
    rf_log(&self->log, level, "member_%s id=%s group=%s addr=%s%s%s%s", event,
           RF_QUOTED(member->id), RF_QUOTED(member->group), RF_QUOTED(member->addr),
           member->output == NULL ? "" : " output=",
           member->output == NULL ? "" : RF_QUOTED(member->output), suppressed);
}

/* ---- comparing ---- */

/* A member that starts unhealthy has not failed its check: it has yet to pass one. */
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

/* Failed members that gossip stay listed for a day, unless an operator removes them. */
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

static void record_group(struct rf_transitions *self, const struct rf_group *before,
                         const struct rf_group *after)
{
    if (after == NULL) {
        RF_ASSERT(before != NULL);
        record_removal(self, before);
        return;
    }
    if (before == NULL && rf_exits_find(self->exits, after->name) != NULL) {
        edit(self, after->name)->is_lost = false;
    }
    struct rf_tree_diff members =
        rf_tree_compare(before != NULL ? before->members : NULL, after->members);
    while (rf_tree_diff_next(&members)) {
        if (members.after != NULL) {
            record_member(self, members.before, members.after);
        }
    }
}

void rf_transitions_record(struct rf_transitions *transitions, const struct rf_catalog *before,
                           struct rf_catalog *after, uint64_t now_ns)
{
    transitions->catalog = after;
    transitions->now_ns = now_ns;
    struct rf_tree_diff groups = rf_tree_compare(before->groups, after->groups);
    while (rf_tree_diff_next(&groups)) {
        record_group(transitions, groups.before, groups.after);
    }
    struct rf_exits *copy = transitions->is_changed ? rf_exits_copy(transitions->exits) : NULL;
    if (copy != NULL) {
        rf_exits_release(transitions->copy);
        transitions->copy = copy;
        transitions->is_changed = false;
    }
    after->exits = rf_exits_retain(transitions->copy);
}

struct rf_transitions *rf_transitions_new(const struct rf_log *log)
{
    struct rf_transitions *transitions = malloc(sizeof(*transitions));
    struct rf_exits *exits =
        malloc(sizeof(*exits) + RF_METRICS_GROUPS_MAX * sizeof(exits->groups[0]));
    if (transitions == NULL || exits == NULL) {
        free(transitions);
        free(exits);
        return NULL;
    }
    *exits = (struct rf_exits){0};
    *transitions = (struct rf_transitions){.log = *log, .exits = exits};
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
