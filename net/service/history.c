/* SPDX-License-Identifier: MIT */
#include "net/service/history.h"

#include <stdio.h>
#include <string.h>

#include "core/base/assert.h"
#include "core/base/text.h"

/* The changes of one group in one catalog. */
struct burst {
    struct rf_history *history;
    uint64_t at_ns;
    size_t count;
};

static struct rf_member_summary summary_of(const struct rf_member *member)
{
    return member == NULL ? (struct rf_member_summary){0}
                          : (struct rf_member_summary){true,
                                                       member->state,
                                                       member->replicas,
                                                       member->is_unhealthy,
                                                       rf_member_is_in_ring(member),
                                                       member->reason};
}

/* Either `before` or `after` may be NULL. */
static void add_change(struct burst *burst, const struct rf_member *before,
                       const struct rf_member *after)
{
    struct rf_history *history = burst->history;
    if (++burst->count > RF_HISTORY_BURST_MAX) {
        history->changes[(history->added_count - 1) % RF_HISTORY_CHANGES_MAX].more_count++;
        return;
    }
    const struct rf_member *member = after != NULL ? after : before;
    RF_ASSERT(member != NULL);
    struct rf_change *change = &history->changes[history->added_count++ % RF_HISTORY_CHANGES_MAX];
    *change = (struct rf_change){
        .at_ns = burst->at_ns, .before = summary_of(before), .after = summary_of(after)};
    (void)snprintf(change->group, sizeof(change->group), "%s", member->group); /* names fit */
    (void)snprintf(change->id, sizeof(change->id), "%s", member->id);
}

static bool is_same(const struct rf_member *a, const struct rf_member *b)
{
    return a->state == b->state && a->is_unhealthy == b->is_unhealthy &&
           a->in_panic == b->in_panic && a->replicas == b->replicas && a->reason == b->reason &&
           a->instance == b->instance && strcmp(a->addr, b->addr) == 0 &&
           rf_text_is_equal(a->meta, b->meta);
}

static const struct rf_tree *members_of(const struct rf_group *group)
{
    return group != NULL ? group->members : NULL;
}

void rf_history_add(struct rf_history *history, const struct rf_catalog *before,
                    const struct rf_catalog *after, uint64_t now_ns)
{
    struct rf_tree_diff groups = rf_tree_compare(before->groups, after->groups);
    while (rf_tree_diff_next(&groups)) {
        struct burst burst = {.history = history, .at_ns = now_ns};
        struct rf_tree_diff members =
            rf_tree_compare(members_of(groups.before), members_of(groups.after));
        while (rf_tree_diff_next(&members)) {
            if (members.before == NULL || members.after == NULL ||
                !is_same(members.before, members.after)) {
                add_change(&burst, members.before, members.after);
            }
        }
    }
}

const struct rf_change *rf_history_change(const struct rf_history *history, size_t index)
{
    if (index >= history->added_count || index >= RF_HISTORY_CHANGES_MAX) {
        return NULL;
    }
    return &history->changes[(history->added_count - 1 - index) % RF_HISTORY_CHANGES_MAX];
}
