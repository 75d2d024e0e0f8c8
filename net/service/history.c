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

/* Both groups list their members by id. */
static void compare_members(struct burst burst, const struct rf_group *before,
                            const struct rf_group *after)
{
    size_t old = 0;
    for (size_t i = 0; i < after->members_count; i++) {
        const struct rf_member *member = &after->members[i];
        int order = 1;
        while (old < before->members_count &&
               (order = strcmp(before->members[old].id, member->id)) < 0) {
            add_change(&burst, &before->members[old++], NULL);
        }
        const struct rf_member *earlier = order == 0 ? &before->members[old++] : NULL;
        if (earlier == NULL || !is_same(earlier, member)) {
            add_change(&burst, earlier, member);
        }
    }
    while (old < before->members_count) {
        add_change(&burst, &before->members[old++], NULL);
    }
}

/* Catalogs share the groups that have not changed, so most names need not be read. */
static int order_groups(const struct rf_group *a, const struct rf_group *b)
{
    return a == b ? 0 : strcmp(a->name, b->name);
}

void rf_history_add(struct rf_history *history, const struct rf_catalog *before,
                    const struct rf_catalog *after, uint64_t now_ns)
{
    static const struct rf_group empty;
    const struct burst burst = {.history = history, .at_ns = now_ns};
    size_t old = 0;
    for (size_t i = 0; i < after->groups_count; i++) {
        const struct rf_group *group = after->groups[i];
        int order = 1;
        while (old < before->groups_count &&
               (order = order_groups(before->groups[old], group)) < 0) {
            compare_members(burst, before->groups[old++], &empty);
        }
        const struct rf_group *earlier = order == 0 ? before->groups[old++] : &empty;
        if (earlier != group) {
            compare_members(burst, earlier, group);
        }
    }
    while (old < before->groups_count) {
        compare_members(burst, before->groups[old++], &empty);
    }
}

const struct rf_change *rf_history_change(const struct rf_history *history, size_t index)
{
    if (index >= history->added_count || index >= RF_HISTORY_CHANGES_MAX) {
        return NULL;
    }
    return &history->changes[(history->added_count - 1 - index) % RF_HISTORY_CHANGES_MAX];
}
