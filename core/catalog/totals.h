/* SPDX-License-Identifier: MIT
 *
 * totals.h - running totals over a group's members: the placement vote, the points and the digest.
 * One member can change the vote's outcome, so totals are kept for every placement.
 *
 * Totals are a plain value, so a change can be tried on a copy. No function allocates.
 */
#ifndef RF_CORE_CATALOG_TOTALS_H
#define RF_CORE_CATALOG_TOTALS_H

#include "core/catalog/catalog.h"

/* Initialize with {.spec = the default}. */
struct rf_totals {
    struct rf_placement_spec spec; /* the winner; unchanged while no member is running */
    size_t spec_conflicts_count;   /* running members that request another placement */
    struct rf_ballot {
        struct rf_placement_spec spec;
        uint32_t count; /* 0: the ballot is free */
    } ballots[RF_GROUP_SPECS_MAX];
    uint64_t points[RF_PLACEMENTS_COUNT];
    uint64_t digest_by_id;
    uint64_t digest_by_hash_key;
};

/* Resolves a member's tags for `spec`, as described at rf_group.members. Borrows its strings. */
struct rf_member rf_member_resolve(struct rf_placement_spec spec, struct rf_member member);

/* Adds a member that requests `vote`. Returns false and changes nothing if no ballot is free. */
RF_NODISCARD bool rf_totals_add(struct rf_totals *totals, const struct rf_member *member,
                                struct rf_placement_spec vote);

/* Undoes rf_totals_add. */
void rf_totals_subtract(struct rf_totals *totals, const struct rf_member *member,
                        struct rf_placement_spec vote);

/*
 * The points that count toward the limits: those of the largest ring that any running member
 * requests. Removing a member therefore never increases it, whichever placement then wins.
 */
uint64_t rf_totals_points(const struct rf_totals *totals);

/* The group's digest under the winning placement. */
uint64_t rf_totals_digest(const struct rf_totals *totals);

#endif
