/* SPDX-License-Identifier: MIT
 *
 * group_change.h - finds a small change between two reports of a group. Comparing a member costs a
 * tenth of validating and storing it.
 */
#ifndef RF_TOOLS_REGISTRY_RECONCILE_GROUP_CHANGE_H
#define RF_TOOLS_REGISTRY_RECONCILE_GROUP_CHANGE_H

#include "tools/registry/source/source.h"

enum { RF_GROUP_CHANGE_SPAN_MAX = 16 };

/* Borrows from both reports. */
struct rf_group_change {
    struct rf_source_event put; /* includes all members that are new or have changed */
    const char *removed[RF_GROUP_CHANGE_SPAN_MAX];
    size_t removed_count;
};

/* Returns false if the drain marks differ, or the changed members are not close together. */
bool rf_group_change_find(const struct rf_source_group *before, const struct rf_source_group *after,
                          struct rf_group_change *ret_change);

#endif
