/* SPDX-License-Identifier: MIT
 *
 * points.h - generation and sorting of points outside a ring. Private to core/ring.
 */
#pragma once

#include "core/ring/private.h"

/* The index of the part that contains `hash`, if the circle has `parts_count` equal parts. */
static inline size_t rf_ring_part_of(uint64_t hash, size_t parts_count)
{
    return (size_t)((unsigned __int128)hash * parts_count >> 64);
}

/* Orders points by hash, then by member id, like a qsort comparator. */
int rf_ring_point_compare(const struct rf_ring *ring, const struct rf_ring_point *a,
                          const struct rf_ring_point *b);

/*
 * Sorts points.
 * Errors: -EEXIST two members with the same id have equal points.
 */
[[nodiscard]] int rf_ring_points_sort(const struct rf_ring *ring, struct rf_ring_point *points,
                                      size_t count, struct rf_error *err);

/* The total number of points of the members in `slots`. NULL means slots 0..slots_count - 1. */
size_t rf_ring_points_sum(const struct rf_ring *ring, const uint16_t *slots, size_t slots_count);

/*
 * Generates the sorted points of the members in `slots`.
 * Ownership: free *ret_points with free(), also on failure. It is NULL if there are no points.
 * Errors: -EEXIST two members with the same id have equal points; -ENOMEM.
 */
[[nodiscard]] int rf_ring_points_make(const struct rf_ring *ring, const uint16_t *slots,
                                      size_t slots_count, struct rf_ring_point **ret_points,
                                      struct rf_error *err);

/*
 * Whether the nearest point on either side owns a key. The ring then stores each point at the
 * middle of the gap that follows it, so that the usual search finds the nearest point.
 */
static inline bool rf_ring_takes_nearest(enum rf_placement placement)
{
    return rf_placement_is_haproxy(placement);
}

/* Moves each of the sorted points to the middle of the following gap. The last one may wrap. */
void rf_ring_points_move_to_gaps(enum rf_placement placement, struct rf_ring_point *points,
                                 size_t count);
