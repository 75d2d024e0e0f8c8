/* SPDX-License-Identifier: MIT
 *
 * points.h - the points of members outside a ring, and their order. Only for this room.
 */
#ifndef RF_CORE_RING_POINTS_H
#define RF_CORE_RING_POINTS_H

#include "core/ring/private.h"

/* In which of so many equal parts of the circle a position lies. */
static inline size_t rf_ring_part_of(uint64_t hash, size_t parts_count)
{
    return (size_t)((unsigned __int128)hash * parts_count >> 64);
}

/* Negative, 0 or positive, as for qsort: by hash, then by the member's id. */
int rf_ring_point_compare(const struct rf_ring_member *members, const struct rf_ring_point *a,
                          const struct rf_ring_point *b);

/* Sorts points. Errors: -EEXIST equal points of two members with one id. */
RF_NODISCARD int rf_ring_points_sort(const struct rf_ring_member *members,
                                     struct rf_ring_point *points, size_t count,
                                     struct rf_error *err);

/* The sum of replicas of the members in `slots`. NULL stands for all slots below slots_count. */
size_t rf_ring_points_sum(const struct rf_ring_member *members, const uint16_t *slots,
                          size_t slots_count);

/*
 * All points of the same members, sorted.
 * Ownership: *ret_points ends by free(), also after a failure. It is NULL if there are none.
 * Errors:    -EEXIST two members with one id have equal points; -ENOMEM.
 */
RF_NODISCARD int rf_ring_points_make(enum rf_placement placement,
                                     const struct rf_ring_member *members, const uint16_t *slots,
                                     size_t slots_count, struct rf_ring_point **ret_points,
                                     struct rf_error *err);

/* Whether the nearest point on either side owns a key. A ring then stores each point in the middle
 * of the gap after it, so that the first point at or after the key is the nearest one. */
static inline bool rf_ring_takes_nearest(enum rf_placement placement)
{
    return placement == RF_PLACEMENT_HAPROXY;
}

/* Moves all the sorted points of such a ring there. The last one may wrap. */
void rf_ring_points_move_to_gaps(enum rf_placement placement, struct rf_ring_point *points,
                                 size_t count);

#endif
