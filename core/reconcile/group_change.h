/* SPDX-License-Identifier: MIT
 *
 * group_change.h - finds the difference between two reports of a group, if it is small. The
 * reconciler then skips the unchanged members. That is faster, because comparing a member costs a
 * tenth as much as validating and storing it.
 */
#ifndef RF_CORE_RECONCILE_GROUP_CHANGE_H
#define RF_CORE_RECONCILE_GROUP_CHANGE_H

#include "core/reconcile/source.h"

enum { RF_GROUP_CHANGE_SPAN_MAX = 16 };

/* The difference between two reports of a group. It borrows from both reports. */
struct rf_group_change {
    /* The members to store. This is the range of the newer report from the first change to the
     * last, so it can include unchanged members. */
    struct rf_source_group put;
    const char *removed[RF_GROUP_CHANGE_SPAN_MAX];
    size_t removed_count;
};

/* Computes the difference between two reports of a group. Returns false if their drain marks
 * differ, or if the difference is too large. It is too large if the range of `before` from the
 * first change to the last has more than RF_GROUP_CHANGE_SPAN_MAX members. */
bool rf_group_change_find(const struct rf_source_group *before, const struct rf_source_group *after,
                          struct rf_group_change *ret_change);

/* Whether two reports have the same running members, in the same order, and the same drain marks.
 * The fields `group`, `source` and `is_kept` are ignored. */
bool rf_group_has_same_owners(const struct rf_source_group *a, const struct rf_source_group *b);

#endif
