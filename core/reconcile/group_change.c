/* SPDX-License-Identifier: MIT */
#include "core/reconcile/group_change.h"

#include <string.h>

#include "core/base/text.h"

static bool has_same_drains(const struct rf_source_group *a, const struct rf_source_group *b)
{
    bool is_same = a->drains_count == b->drains_count;
    for (size_t i = 0; is_same && i < a->drains_count; i++) {
        is_same = strcmp(a->drains[i].id, b->drains[i].id) == 0 &&
                  rf_text_is_equal(a->drains[i].reason, b->drains[i].reason) &&
                  a->drains[i].since_ms == b->drains[i].since_ms;
    }
    return is_same;
}

static bool has_id(const struct rf_source_group *group, const char *id)
{
    for (size_t i = 0; i < group->count; i++) {
        if (strcmp(group->members[i].id, id) == 0) {
            return true;
        }
    }
    return false;
}

bool rf_group_change_find(const struct rf_source_group *before, const struct rf_source_group *after,
                          struct rf_group_change *ret_change)
{
    size_t start = 0;
    size_t before_end = before->count;
    size_t after_end = after->count;
    while (start < before_end && start < after_end &&
           rf_member_is_equal(&before->members[start], &after->members[start])) {
        start++;
    }
    while (start < before_end && start < after_end &&
           rf_member_is_equal(&before->members[before_end - 1], &after->members[after_end - 1])) {
        before_end--;
        after_end--;
    }
    if (before_end - start > RF_GROUP_CHANGE_SPAN_MAX || !has_same_drains(before, after)) {
        return false;
    }
    *ret_change = (struct rf_group_change){
        .put = {.members = after->members + start, .count = after_end - start}};
    for (size_t i = start; i < before_end; i++) {
        if (!has_id(&ret_change->put, before->members[i].id)) {
            ret_change->removed[ret_change->removed_count++] = before->members[i].id;
        }
    }
    return true;
}

/* Returns the first running member from `*index` on, and moves past it. Returns false at the end.
 */
static bool next_running(const struct rf_source_group *group, size_t *index,
                         struct rf_member *ret_member)
{
    while (*index < group->count) {
        *ret_member = group->members[(*index)++];
        ret_member->group = NULL;
        ret_member->source = 0;
        ret_member->is_kept = false;
        if (rf_member_state_is_running(ret_member->state)) {
            return true;
        }
    }
    return false;
}

bool rf_group_has_same_owners(const struct rf_source_group *a, const struct rf_source_group *b)
{
    size_t a_index = 0;
    size_t b_index = 0;
    struct rf_member a_member;
    struct rf_member b_member;
    while (next_running(a, &a_index, &a_member)) {
        if (!next_running(b, &b_index, &b_member) || !rf_member_is_equal(&a_member, &b_member)) {
            return false;
        }
    }
    return !next_running(b, &b_index, &b_member) && has_same_drains(a, b);
}
