/* SPDX-License-Identifier: MIT
 *
 * line.h - access to the points of a ring's lines. Private to core/ring.
 */
#ifndef RF_CORE_RING_LINE_H
#define RF_CORE_RING_LINE_H

#include "core/ring/search.h"
#include "core/ring/v1.h"

enum { RF_RING_ENTRY_WORDS = sizeof(struct rf_ring_entry) / sizeof(uint16_t) };

/* The number of words in the cold array for a line with `points_count` points. */
static inline size_t rf_ring_cold_count(size_t points_count)
{
    return points_count <= RF_RING_LINE_POINTS
               ? points_count
               : RF_RING_LINE_POINTS + (points_count - RF_RING_LINE_POINTS) * RF_RING_ENTRY_WORDS;
}

/* The number of points of line k, from the offsets alone. */
static inline size_t rf_ring_line_count(const struct rf_ring *ring, uint64_t k)
{
    const size_t cold_count = ring->offsets[k + 1] - ring->offsets[k];
    return cold_count <= RF_RING_LINE_POINTS
               ? cold_count
               : RF_RING_LINE_POINTS + (cold_count - RF_RING_LINE_POINTS) / RF_RING_ENTRY_WORDS;
}

static inline uint16_t rf_ring_line_follower(const struct rf_ring *ring, uint64_t k)
{
    return ring->lines[k].slots[RF_RING_LINE_POINTS];
}

/* The hash of a member's point. */
static inline uint64_t rf_ring_hash_of_number(const struct rf_ring *ring, uint16_t slot,
                                              uint32_t number)
{
    if (RF_LIKELY(ring->placement == RF_PLACEMENT_V1)) {
        return rf_placement_v1_point(ring->seeds[slot], number);
    }
    uint64_t hash;
    rf_placement_points(ring->placement, rf_ring_member_hash_key(&ring->members[slot]), number, 1,
                        &hash);
    return hash;
}

/* Copies out the points of line k, and returns their number. */
size_t rf_ring_line_read(const struct rf_ring *ring, uint64_t k, struct rf_ring_point *ret_points);

/* Stores sorted points as line k, whose offsets must be set, and adds them to the shares. */
void rf_ring_line_write(struct rf_ring *ring, uint64_t k, const struct rf_ring_point *points,
                        size_t count, uint16_t follower);

/* Subtracts from the shares what rf_ring_line_write added for the same points and follower. */
void rf_ring_line_unshare(struct rf_ring *ring, const struct rf_ring_point *points, size_t count,
                          uint16_t follower);

/*
 * Updates the followers of the lines before line k, and the shares accordingly. It wraps around, so
 * all lines must have been written.
 */
void rf_ring_line_update_followers(struct rf_ring *ring, uint64_t k);

/* ---- walking ---- */

/* One point of a ring. */
struct rf_ring_cursor {
    uint64_t line;
    size_t at;
};

/* The first point at or after `hash`, wrapping. */
struct rf_ring_cursor rf_ring_cursor_find(const struct rf_ring *ring, uint64_t hash);

/* The next point, wrapping. */
struct rf_ring_cursor rf_ring_cursor_next(const struct rf_ring *ring, struct rf_ring_cursor cursor);

uint16_t rf_ring_cursor_slot(const struct rf_ring *ring, struct rf_ring_cursor cursor);
uint64_t rf_ring_cursor_hash(const struct rf_ring *ring, struct rf_ring_cursor cursor);

#endif
