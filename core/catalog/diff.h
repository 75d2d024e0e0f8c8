/* SPDX-License-Identifier: MIT
 *
 * diff.h - the differences between two catalogs. The reconciler thread finds them once for each
 * catalog, and passes the list to the metrics, the logs, the history and the saved file.
 */
#pragma once

#include "core/catalog/catalog.h"

/* Two different records of a member. One is NULL if the member is new or gone. */
struct rf_member_diff {
    const struct rf_member *before;
    const struct rf_member *after;
};

/* The same for a group. It may have no changed members, for example if only its ring is new. */
struct rf_group_diff {
    const struct rf_group *before;
    const struct rf_group *after;
    const struct rf_member_diff *members; /* in the order of ids */
    size_t members_count;
};

/* Borrows from both catalogs. */
struct rf_catalog_diff {
    const struct rf_catalog *before;
    const struct rf_catalog *after;
    struct rf_group_diff *groups; /* in the order of names */
    size_t groups_count;
    bool is_lost;                   /* memory ran out, so the list is empty */
    struct rf_member_diff *members; /* private: those of all groups */
};

/* Cost: O(log members) for each changed member. Equal catalogs need no memory. */
struct rf_catalog_diff rf_catalog_compare(const struct rf_catalog *before,
                                          const struct rf_catalog *after);
void rf_catalog_diff_fini(struct rf_catalog_diff *diff);
