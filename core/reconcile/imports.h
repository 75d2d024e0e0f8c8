/* SPDX-License-Identifier: MIT
 *
 * imports.h - decides which members of -etcd-import are listed beside gossiping and leased ones.
 *
 * All three share a group. An imported member is left out in two cases:
 * - It is a "duplicate": a running member of gossip or leases has its address or its id. So a
 *   process that registers in both ways gets one share of the keys, and can be drained.
 * - The group has the exclusive handover, in which imported members cannot take part, and no
 *   imported member has a better standing (claims.h) than all others.
 *
 * The imported records are retained, so that one returns in the catalog in which its lease ends.
 */
#pragma once

#include "core/base/list.h"
#include "core/base/map.h"
#include "core/reconcile/claims.h"
#include "core/reconcile/source.h"

/* Where imported members go. A function that returns false has run out of memory. */
struct rf_imports_target {
    struct rf_member_table *table;
    const struct rf_claims *claims;
    void *context;
    /* Stores the member, unless it is invalid, or another source keeps its group or its id. */
    bool (*put)(void *context, const struct rf_member *record);
    void (*remove)(void *context, const struct rf_member *record);
    /* Removes the member, and records it as displaced. */
    bool (*leave_out)(void *context, const struct rf_member *record, bool is_duplicate);
    enum rf_standing (*standing)(void *context, const struct rf_member *record);
};

/* All zero: no imports. */
struct rf_imports {
    struct rf_map groups;
    struct rf_list changed; /* the groups that wait for rf_imports_review */
    uint8_t source;         /* of its members in the table; set it before an event */
};

void rf_imports_fini(struct rf_imports *imports);

/* Applies an event of the import, and reads all its members if an earlier one was lost. Returns
 * false if out of memory. */
[[nodiscard]] bool rf_imports_apply(struct rf_imports *imports,
                                    const struct rf_imports_target *target,
                                    const struct rf_group_event *event, bool has_lost_event);

/* Notes that the owner, a mark or another source's member has changed in `group`. NULL stands for
 * all groups. */
void rf_imports_touch(struct rf_imports *imports, const char *group);

/* Lists or leaves out the imported members of the changed groups. Returns false if out of memory;
 * call it again later. Cost: O(members) for a changed group with several sources, otherwise O(1).
 */
bool rf_imports_review(struct rf_imports *imports, const struct rf_imports_target *target);
