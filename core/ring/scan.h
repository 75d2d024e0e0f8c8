/* SPDX-License-Identifier: MIT
 *
 * scan.h - finds the points of a v2 ring without a table. Private to core/ring.
 */
#pragma once

#include "core/ring/private.h"

typedef void rf_ring_visit_fn(void *user, struct rf_ring_point point);

/*
 * Visits the points at the positions first..last, which lie in one sector, in any order. It may
 * also visit those that share the offset of `last`. Returns its cost, in units of about 5 ns.
 */
size_t rf_ring_scan(const struct rf_ring *ring, uint64_t first, uint64_t last,
                    rf_ring_visit_fn *visit, void *user);

/* The first point at or after `hash`, and the position of the last point before it. Both wrap. */
struct rf_ring_point rf_ring_scan_next(const struct rf_ring *ring, uint64_t hash);
uint64_t rf_ring_scan_previous(const struct rf_ring *ring, uint64_t hash);

/* The width in which a scan probably finds `count` points. It is at most RF_V2_SECTOR_SPAN. */
static inline uint64_t rf_ring_scan_span(const struct rf_ring_layers *layers, size_t count)
{
    const unsigned __int128 span = (unsigned __int128)layers->mean_gap * (count + count / 2 + 2);
    return span < RF_V2_SECTOR_SPAN ? (uint64_t)span : RF_V2_SECTOR_SPAN;
}

/* The last position of a scan from `first` that is meant to find `count` points. */
static inline uint64_t rf_ring_scan_end(const struct rf_ring_layers *layers, uint64_t first,
                                        size_t count)
{
    const uint64_t span = rf_ring_scan_span(layers, count);
    return span < (~first & RF_V2_SECTOR_SPAN) ? first + span : first | RF_V2_SECTOR_SPAN;
}

/* The `count` for the next scan, after one has found too little. */
static inline size_t rf_ring_scan_widen(const struct rf_ring *ring, size_t count)
{
    return count < ring->points_count ? 2 * count : count;
}
