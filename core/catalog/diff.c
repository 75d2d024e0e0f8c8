/* SPDX-License-Identifier: MIT */
#include "core/catalog/diff.h"

#include "core/base/grow.h"

static const struct rf_tree *members_of(const struct rf_group *group)
{
    return group != nullptr ? group->members : nullptr;
}

/* Returns false if out of memory. */
static bool list_changes(struct rf_catalog_diff *diff)
{
    size_t groups_capacity = 0;
    size_t members_capacity = 0;
    size_t members_count = 0;
    struct rf_tree_diff groups = rf_tree_compare(diff->before->groups, diff->after->groups);
    while (rf_tree_diff_next(&groups)) {
        if (!RF_GROW(diff->groups, diff->groups_count, groups_capacity)) {
            return false;
        }
        struct rf_group_diff *group = &diff->groups[diff->groups_count++];
        *group = (struct rf_group_diff){.before = groups.before, .after = groups.after};
        struct rf_tree_diff members =
            rf_tree_compare(members_of(group->before), members_of(group->after));
        while (rf_tree_diff_next(&members)) {
            if (!RF_GROW(diff->members, members_count, members_capacity)) {
                return false;
            }
            diff->members[members_count++] = (struct rf_member_diff){members.before, members.after};
            group->members_count++;
        }
    }
    /* The array does not move any more. */
    for (size_t i = 0, first = 0; first < members_count; first += diff->groups[i++].members_count) {
        diff->groups[i].members = &diff->members[first];
    }
    return true;
}

struct rf_catalog_diff rf_catalog_compare(const struct rf_catalog *before,
                                          const struct rf_catalog *after)
{
    struct rf_catalog_diff diff = {.before = before, .after = after};
    if (!list_changes(&diff)) {
        rf_catalog_diff_fini(&diff);
        return (struct rf_catalog_diff){.before = before, .after = after, .is_lost = true};
    }
    return diff;
}

void rf_catalog_diff_fini(struct rf_catalog_diff *diff)
{
    free(diff->groups);
    free(diff->members);
}
