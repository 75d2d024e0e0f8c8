/* SPDX-License-Identifier: MIT
 *
 * member_list.h - the members that a list of a group shows: those that match a filter, without the
 * older ones of those that departed. A watch does not use it, because a replica needs all members.
 */
#pragma once

#include "core/catalog/catalog.h"
#include "core/value/member_filter.h"

/* The matching members of one departed state. */
struct rf_departed {
    size_t omitted_count;
    size_t count;                                           /* private */
    const struct rf_member *newest[RF_DEPARTED_LISTED_MAX]; /* private: the newest first */
};

struct rf_member_list {
    struct rf_departed failed, left;
    struct rf_member_filter filter; /* private */
    struct rf_tree_cursor cursor;   /* private */
};

/* Cost: O(members), so call it only to encode a body (encode/body.h). */
void rf_member_list_init(struct rf_member_list *list, const struct rf_group *group,
                         const struct rf_member_filter *filter);

/* Returns the members in the order of ids, and then NULL. */
const struct rf_member *rf_member_list_next(struct rf_member_list *list);

/* The version in which the member that was returned last has changed. */
static inline uint64_t rf_member_list_version(const struct rf_member_list *list)
{
    return list->cursor.value;
}

/* Whether any member matches. Cost: O(members) if the filter is set. */
bool rf_group_has_match(const struct rf_group *group, const struct rf_member_filter *filter);
