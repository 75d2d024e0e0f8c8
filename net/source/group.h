/* SPDX-License-Identifier: MIT
 *
 * group.h - what an external source reports about a group, and the state that its reports add up
 * to.
 */
#pragma once

#include "core/catalog/catalog.h"
#include "core/catalog/marks.h"

/* A report takes effect as a whole. It borrows all strings. */
struct rf_source_group {
    const char *name;
    /* The members and marks that the report does not name stay as they are. Otherwise they
     * are removed. A source starts with a whole group, which replaces a restored one. */
    bool is_difference;
    bool is_claimed;                 /* the source claims the group even while it has no members */
    const struct rf_member *members; /* new or changed; `group` and `source` need not be set */
    size_t count;
    const char *const *removed; /* ids; they may be unknown */
    size_t removed_count;
    const struct rf_mark *marks; /* new, changed or lifted; `group` need not be set */
    size_t marks_count;
    uint64_t fencing_token; /* 0: none; at most RF_FENCING_TOKEN_MAX */
    /* Instead of `fencing_token`: the group keeps its token unless the report changes a mark
     * or a running member, apart from `is_kept`. */
    bool keeps_token;
    bool can_expire; /* imported keys with etcd leases; only the source reads this again */
};

/* Collects a report of unknown size. Zero it, and set the scalar fields of `group`. */
struct rf_group_builder {
    struct rf_source_group group;
    bool has_failed; /* memory was short, so `group` is incomplete and must not be used */
    struct rf_member *members;
    const char **removed;
    struct rf_mark *marks;
    size_t members_capacity, removed_capacity, marks_capacity;
};

void rf_group_builder_put(struct rf_group_builder *builder, const struct rf_member *member);
void rf_group_builder_remove(struct rf_group_builder *builder, const char *id);
void rf_group_builder_mark(struct rf_group_builder *builder, const struct rf_mark *mark);
void rf_group_builder_fini(struct rf_group_builder *builder);

/* One version of a group. Zeroed, it is the empty group. Versions share what has not changed, so
 * one thread at a time may apply a report to, retain or release them. Any thread may read. */
struct rf_group_state {
    struct rf_tree *members; /* records (core/value/record.h) */
    struct rf_tree *marks;   /* struct rf_mark_item */
    bool is_claimed;         /* always set if there are members */
    bool can_expire;
    uint64_t fencing_token; /* 0 without members */
};

/* Returns false if out of memory, and then changes nothing. Members that equal their previous
 * version keep their record. Cost: O(log members) for each item of the report. */
[[nodiscard]] bool rf_group_state_apply(struct rf_group_state *state,
                                        const struct rf_source_group *report,
                                        enum rf_member_source source);

/* Returns a copy that later reports do not affect. Cost: O(1). The caller releases it. */
struct rf_group_state rf_group_state_retain(const struct rf_group_state *state);

/* Leaves the state zeroed. */
void rf_group_state_release(struct rf_group_state *state);

static inline bool rf_group_state_is_empty(const struct rf_group_state *state)
{
    return !state->is_claimed && rf_tree_count(state->marks) == 0;
}
