/* SPDX-License-Identifier: MIT */
#include "net/source/group.h"

#include <stdlib.h>

#include "core/base/grow.h"
#include "core/base/text.h"
#include "core/value/record.h"

/* ---- reports ---- */

void rf_group_builder_put(struct rf_group_builder *builder, const struct rf_member *member)
{
    if (!RF_GROW(builder->members, builder->group.count, builder->members_capacity)) {
        builder->has_failed = true;
        return;
    }
    builder->members[builder->group.count++] = *member;
    builder->group.members = builder->members;
}

void rf_group_builder_remove(struct rf_group_builder *builder, const char *id)
{
    if (!RF_GROW(builder->removed, builder->group.removed_count, builder->removed_capacity)) {
        builder->has_failed = true;
        return;
    }
    builder->removed[builder->group.removed_count++] = id;
    builder->group.removed = builder->removed;
}

void rf_group_builder_mark(struct rf_group_builder *builder, const struct rf_mark *mark)
{
    if (!RF_GROW(builder->marks, builder->group.marks_count, builder->marks_capacity)) {
        builder->has_failed = true;
        return;
    }
    builder->marks[builder->group.marks_count++] = *mark;
    builder->group.marks = builder->marks;
}

void rf_group_builder_fini(struct rf_group_builder *builder)
{
    free(builder->members);
    free((void *)builder->removed);
    free(builder->marks);
    *builder = (struct rf_group_builder){};
}

/* ---- states ---- */

struct rf_group_state rf_group_state_retain(const struct rf_group_state *state)
{
    (void)rf_tree_retain(state->members);
    (void)rf_tree_retain(state->marks);
    return *state;
}

void rf_group_state_release(struct rf_group_state *state)
{
    rf_tree_release(state->members, &rf_record_owner);
    rf_tree_release(state->marks, &rf_mark_owner);
    *state = (struct rf_group_state){};
}

static bool is_running(const struct rf_member *member)
{
    return member != nullptr && rf_member_state_is_running(member->state);
}

static bool has_same_owners(const struct rf_group_state *before, const struct rf_group_state *after)
{
    struct rf_tree_diff diff = rf_tree_compare(before->members, after->members);
    while (rf_tree_diff_next(&diff)) {
        if (is_running(diff.before) && is_running(diff.after)) {
            struct rf_member member = *(const struct rf_member *)diff.before;
            member.is_kept = ((const struct rf_member *)diff.after)->is_kept;
            member.load = ((const struct rf_member *)diff.after)->load;
            if (!rf_member_is_equal(&member, diff.after)) {
                return false;
            }
        } else if (is_running(diff.before) || is_running(diff.after)) {
            return false;
        }
    }
    diff = rf_tree_compare(before->marks, after->marks);
    while (rf_tree_diff_next(&diff)) {
        const struct rf_mark_item *a = diff.before;
        const struct rf_mark_item *b = diff.after;
        if (a == nullptr || b == nullptr || a->mark.since_ms != b->mark.since_ms ||
            rf_mark_compare(&a->mark, &b->mark) != 0) {
            return false;
        }
    }
    return true;
}

/* Returns false if out of memory. */
static bool put_member(const struct rf_group_state *before, struct rf_group_state *after,
                       const struct rf_member *member)
{
    const struct rf_member *known =
        rf_tree_find(before->members, rf_slice_text(member->id), nullptr);
    const bool is_same = known != nullptr && rf_member_is_equal(known, member);
    const struct rf_member *record = is_same ? rf_record_retain(known) : rf_record_new(member);
    const bool is_put =
        record != nullptr && rf_tree_put(&after->members, &rf_record_owner, record, 1) == 0;
    rf_record_release(record);
    return is_put;
}

/* Returns false if out of memory. */
static bool apply_items(const struct rf_group_state *before, struct rf_group_state *after,
                        const struct rf_source_group *report, enum rf_member_source source)
{
    for (size_t i = 0; i < report->removed_count; i++) {
        if (rf_tree_remove(&after->members, &rf_record_owner, report->removed[i]) < 0) {
            return false;
        }
    }
    for (size_t i = 0; i < report->count; i++) {
        struct rf_member member = report->members[i];
        member.group = report->name;
        member.source = source;
        if (!put_member(before, after, &member)) {
            return false;
        }
    }
    for (size_t i = 0; i < report->marks_count; i++) {
        struct rf_mark mark = report->marks[i];
        mark.group = report->name;
        if (!rf_marks_put(&after->marks, &mark, true)) {
            return false;
        }
    }
    return true;
}

bool rf_group_state_apply(struct rf_group_state *state, const struct rf_source_group *report,
                          enum rf_member_source source)
{
    struct rf_group_state after = {};
    if (report->is_difference) {
        after = rf_group_state_retain(state);
    }
    if (!apply_items(state, &after, report, source)) {
        rf_group_state_release(&after);
        return false;
    }
    const bool has_members = rf_tree_count(after.members) > 0;
    after.is_claimed = report->is_claimed || has_members;
    after.can_expire = report->can_expire;
    if (!has_members || (report->keeps_token && !has_same_owners(state, &after))) {
        after.fencing_token = 0;
    } else {
        after.fencing_token = report->keeps_token ? state->fencing_token : report->fencing_token;
    }
    rf_group_state_release(state);
    *state = after;
    return true;
}
