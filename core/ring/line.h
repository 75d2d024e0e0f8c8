/* SPDX-License-Identifier: MIT
 *
 * line.h - access to the points of a ring's lines. Private to core/ring.
 */
#pragma once

#include "core/placement/v2.h"
#include "core/ring/search.h"

/* The bucket of the overlay's index that has line k, or the free one where it belongs. */
static inline uint32_t *rf_ring_overlay_bucket(const struct rf_ring_overlay *overlay, uint64_t k)
{
    const size_t count = 2 * overlay->capacity;
    size_t at = (size_t)((unsigned __int128)(k * 0x9e3779b97f4a7c15) * count >> 64);
    while (overlay->index[at] != 0 && overlay->line_numbers[overlay->index[at] - 1] != k) {
        at = at + 1 < count ? at + 1 : 0;
    }
    return &overlay->index[at];
}

/* Both parts of a line. */
struct rf_ring_row {
    struct rf_ring_line *line;
    union rf_ring_cold *cold;
};

/* Line k of this version, from its overlay or its block. */
static inline struct rf_ring_row rf_ring_row(const struct rf_ring *ring, uint64_t k)
{
    struct rf_ring_overlay *overlay = ring->overlay;
    const uint32_t found = RF_LIKELY(overlay == nullptr) ? 0 : *rf_ring_overlay_bucket(overlay, k);
    return found == 0 ? (struct rf_ring_row){&ring->lines[k], &ring->cold[k]}
                      : (struct rf_ring_row){&overlay->lines[found - 1], &overlay->cold[found - 1]};
}

static inline size_t rf_ring_row_count(struct rf_ring_row row)
{
    const size_t count = row.line->points_count;
    return RF_LIKELY(count < UINT16_MAX) ? count : row.cold->overflow.count;
}

static inline size_t rf_ring_line_count(const struct rf_ring *ring, uint64_t k)
{
    return rf_ring_row_count(rf_ring_row(ring, k));
}

/* The slot of the first point at or after the start of line k. */
static inline uint16_t rf_ring_line_first(const struct rf_ring *ring, uint64_t k)
{
    return rf_ring_row(ring, k).line->slots[0];
}

static inline uint16_t rf_ring_line_follower(const struct rf_ring *ring, uint64_t k)
{
    return rf_ring_row(ring, k).line->slots[RF_RING_LINE_POINTS];
}

/* The first line after line k that has points, wrapping around. */
static inline uint32_t rf_ring_line_next(const struct rf_ring *ring, uint64_t k)
{
    k = k + 1 < ring->lines_count ? k + 1 : 0;
    const struct rf_ring_row row = rf_ring_row(ring, k);
    return RF_LIKELY(row.line->points_count > 0) ? (uint32_t)k : row.cold->next_line;
}

/* The hash of a member's point. */
static inline uint64_t rf_ring_hash_of_number(const struct rf_ring *ring, uint16_t slot,
                                              uint32_t number)
{
    if (RF_LIKELY(ring->placement == RF_PLACEMENT_V2)) {
        return rf_v2_point(rf_ring_slot(ring, slot)->seed, number);
    }
    uint64_t hash;
    rf_placement_points(ring->placement, rf_ring_member_hash_key(&rf_ring_slot(ring, slot)->member),
                        number, 1, &hash);
    return hash;
}

/* Copies out the points of line k, and returns their number. */
size_t rf_ring_line_read(const struct rf_ring *ring, uint64_t k, struct rf_ring_point *ret_points);

/*
 * Stores sorted points as line k, and adds them to the shares. `next_line` is used if there are
 * none. Returns false if the overlay or the overflow array is full; the ring must then be freed.
 */
bool rf_ring_line_write(struct rf_ring *ring, uint64_t k, const struct rf_ring_point *points,
                        size_t count, uint16_t follower, uint32_t next_line);

/* Subtracts from the shares what rf_ring_line_write added for the same points and follower. */
void rf_ring_line_unshare(struct rf_ring *ring, const struct rf_ring_point *points, size_t count,
                          uint16_t follower);

/*
 * Updates `follower` and `next_line` in the lines before line k, and the shares. It wraps around,
 * so all lines must have been written. Returns as rf_ring_line_write.
 */
bool rf_ring_line_update_followers(struct rf_ring *ring, uint64_t k);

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
