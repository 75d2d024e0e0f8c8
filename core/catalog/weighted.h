/* SPDX-License-Identifier: MIT
 *
 * weighted.h - builds the ring for a list of weighted members, without a member table.
 */
#ifndef RF_CORE_CATALOG_WEIGHTED_H
#define RF_CORE_CATALOG_WEIGHTED_H

#include "core/ring/ring.h"

struct rf_weighted_ring {
    struct rf_ring *ring; /* NULL: no member has a weight */
    size_t *indexes;      /* slot -> index in the member list; ascending */
};

/*
 * Computes the members' point counts for `spec` and builds their ring. A member gets no slot if its
 * weight is 0 or too small relative to the others.
 *
 * Ownership: strings are copied. Free *ret_ring with rf_weighted_ring_fini; it is unchanged on
 * failure.
 * Errors: as for rf_ring_build.
 */
RF_NODISCARD int rf_weighted_ring_init(struct rf_placement_spec spec,
                                       const struct rf_weighted_member *members,
                                       size_t members_count, struct rf_weighted_ring *ret_ring,
                                       struct rf_error *err);

/* Accepts a zeroed struct. */
void rf_weighted_ring_fini(struct rf_weighted_ring *weighted);

/* The positions (core/ring/arcs.h) that members[index] owns. */
unsigned __int128 rf_weighted_ring_share(const struct rf_weighted_ring *weighted, size_t index);

/*
 * Whether removing a member moves its keys to the next member on the ring, and no other keys. If
 * not, the new owners can only be found by building the ring without it.
 */
static inline bool rf_placement_passes_to_next(enum rf_placement placement)
{
    return !rf_placement_counts_by_group(placement) && !rf_placement_is_haproxy(placement);
}

#endif
