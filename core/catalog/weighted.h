/* SPDX-License-Identifier: MIT
 *
 * weighted.h - the ring that a list of members would have as a group, without a member table.
 */
#ifndef RF_CORE_CATALOG_WEIGHTED_H
#define RF_CORE_CATALOG_WEIGHTED_H

#include "core/ring/ring.h"

struct rf_weighted_ring {
    struct rf_ring *ring; /* NULL: no member has a weight */
    size_t *indexes;      /* slot -> the member's place in the list; ascending */
};

/*
 * Counts the points of `members` by the rule, and builds their ring. A member without points gets
 * no slot: its weight is 0, or too small beside the others.
 *
 * Ownership: texts are copied. End *ret_ring by rf_weighted_ring_fini; untouched on failure.
 * Errors:    those of rf_ring_build.
 */
RF_NODISCARD int rf_weighted_ring_init(struct rf_placement_spec spec,
                                       const struct rf_weighted_member *members,
                                       size_t members_count, struct rf_weighted_ring *ret_ring,
                                       struct rf_error *err);

/* A zeroed one is allowed. */
void rf_weighted_ring_fini(struct rf_weighted_ring *weighted);

/* The positions (core/ring/arcs.h) that members[index] owns. */
unsigned __int128 rf_weighted_ring_share(const struct rf_weighted_ring *weighted, size_t index);

/* Whether the keys of a member that goes pass to the next in line, and all others stay. If not,
 * only the ring of the other members tells the new owners. */
static inline bool rf_placement_passes_to_next(enum rf_placement placement)
{
    return !rf_placement_counts_by_group(placement) && placement != RF_PLACEMENT_HAPROXY;
}

#endif
