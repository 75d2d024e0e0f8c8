/* SPDX-License-Identifier: MIT
 *
 * totals.h - the sums over the members of one group: the vote on its placement, its points and its
 * digest. One member can turn the vote, so the sums are kept for every placement.
 *
 * A tally is a plain value: a copy can try a change. No function here allocates.
 */
#ifndef RF_CORE_CATALOG_TOTALS_H
#define RF_CORE_CATALOG_TOTALS_H

#include "core/catalog/catalog.h"

/* Starts as {.rule = the default}. */
struct rf_totals {
    struct rf_placement_spec spec; /* the winner; without a living member, the last one */
    size_t spec_conflicts_count;   /* living members that want another rule */
    struct rf_ballot {
        struct rf_placement_spec spec;
        uint32_t count; /* 0: the ballot is free */
    } ballots[RF_GROUP_SPECS_MAX];
    uint64_t points[RF_PLACEMENTS_COUNT];
    uint64_t digest_by_id;
    uint64_t digest_by_hash_key;
};

/* A member as a catalog lists it under this rule: see rf_group.members. Borrows its strings. */
struct rf_member rf_member_resolve(struct rf_placement_spec spec, struct rf_member member);

/* Counts a member that wants the rule `vote`. False: no ballot is free, and nothing changes. */
RF_NODISCARD bool rf_totals_add(struct rf_totals *totals, const struct rf_member *member,
                                struct rf_placement_spec vote);

/* Undoes rf_totals_add. */
void rf_totals_subtract(struct rf_totals *totals, const struct rf_member *member,
                        struct rf_placement_spec vote);

/* The points that count for the limits: those of the largest ring that a living member wants. So
 * the number never grows when a member goes, whichever rule wins then. */
uint64_t rf_totals_points(const struct rf_totals *totals);

/* The digest of the group under the winner. */
uint64_t rf_totals_digest(const struct rf_totals *totals);

#endif
