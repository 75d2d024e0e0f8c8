/* SPDX-License-Identifier: MIT
 *
 * line.c - reads and writes the points of a line, with their full hashes.
 *
 * A member's share is the sum of the arcs that end at its points, and an arc is its end minus its
 * start. So each point adds its hash to its own member's share, and subtracts it from that of the
 * next point's member. A line stores both members for all its points, so it can be changed on its
 * own.
 */
#include "core/ring/line.h"

#include <string.h>

/* ---- one point ---- */

/* `at` is RF_RING_LINE_POINTS or more. */
static inline struct rf_ring_entry *spilled(const struct rf_ring *ring, uint64_t k, size_t at)
{
    struct rf_ring_entry *entries = (void *)&ring->cold[ring->offsets[k] + RF_RING_LINE_POINTS];
    return &entries[at - RF_RING_LINE_POINTS];
}

static inline struct rf_ring_entry entry_at(const struct rf_ring *ring, uint64_t k, size_t at)
{
    if (at >= RF_RING_LINE_POINTS) {
        return *spilled(ring, k, at);
    }
    const struct rf_ring_line *line = &ring->lines[k];
    return (struct rf_ring_entry){line->residues[at], line->slots[at],
                                  ring->cold[ring->offsets[k] + at]};
}

static inline uint64_t hash_of(const struct rf_ring *ring, uint64_t k, struct rf_ring_entry entry)
{
    if (ring->position_bits == 64) {
        return rf_ring_hash_of_number(ring, entry.slot, entry.mark);
    }
    /* At most 2^16 positions have this line and residue. The mark distinguishes them. */
    const uint64_t product = k << 32 | (uint64_t)entry.residue << 16;
    const uint64_t lowest = (product + ring->lines_count - 1) / ring->lines_count;
    return (lowest + (uint16_t)(entry.mark - lowest)) << 32;
}

static inline struct rf_ring_point point_at(const struct rf_ring *ring, uint64_t k, size_t at)
{
    const struct rf_ring_entry entry = entry_at(ring, k, at);
    return (struct rf_ring_point){hash_of(ring, k, entry), entry.slot, entry.mark};
}

/* Equivalent to rf_ring_line_count, but almost never loads a second cache line. */
static inline size_t count_of(const struct rf_ring *ring, uint64_t k)
{
    const size_t count = ring->lines[k].points_count;
    return RF_LIKELY(count < UINT16_MAX) ? count : rf_ring_line_count(ring, k);
}

/* ---- one line ---- */

size_t rf_ring_line_read(const struct rf_ring *ring, uint64_t k, struct rf_ring_point *ret_points)
{
    const size_t count = count_of(ring, k);
    for (size_t i = 0; i < count; i++) {
        ret_points[i] = point_at(ring, k, i);
    }
    return count;
}

void rf_ring_line_write(struct rf_ring *restrict ring, uint64_t k,
                        const struct rf_ring_point *points, size_t count, uint16_t follower)
{
    RF_ASSERT(count == rf_ring_line_count(ring, k));
    struct rf_ring_line *line = &ring->lines[k];
    uint16_t *marks = &ring->cold[ring->offsets[k]];
    memset(line->residues, 0xff, sizeof(line->residues));
    line->points_count = (uint16_t)(count < UINT16_MAX ? count : UINT16_MAX);
    for (size_t i = 0; i <= RF_RING_LINE_POINTS; i++) {
        line->slots[i] = follower;
    }
    uint64_t previous = 0;
    for (size_t i = 0; i < count; i++) {
        const struct rf_ring_point point = points[i];
        uint16_t residue;
        (void)rf_ring_line_of(ring, point.hash, &residue);
        if (RF_LIKELY(i < RF_RING_LINE_POINTS)) {
            line->residues[i] = residue;
            line->slots[i] = point.slot;
            marks[i] = point.mark;
        } else {
            *spilled(ring, k, i) = (struct rf_ring_entry){residue, point.slot, point.mark};
        }
        ring->shares[point.slot] += point.hash - previous;
        previous = point.hash;
    }
    ring->shares[follower] -= previous;
}

void rf_ring_line_unshare(struct rf_ring *ring, const struct rf_ring_point *points, size_t count,
                          uint16_t follower)
{
    uint64_t previous = 0;
    for (size_t i = 0; i < count; i++) {
        ring->shares[points[i].slot] -= points[i].hash - previous;
        previous = points[i].hash;
    }
    ring->shares[follower] += previous;
}

void rf_ring_line_update_followers(struct rf_ring *ring, uint64_t k)
{
    const uint16_t follower = ring->lines[k].slots[0];
    size_t count = 0;
    while (count == 0) {
        k = (k > 0 ? k : ring->lines_count) - 1;
        const uint16_t was = rf_ring_line_follower(ring, k);
        if (was == follower) {
            return;
        }
        count = count_of(ring, k);
        const uint64_t last = count == 0 ? 0 : point_at(ring, k, count - 1).hash;
        ring->shares[was] += last;
        ring->shares[follower] -= last;
        for (size_t i = count; i < RF_RING_LINE_POINTS; i++) {
            ring->lines[k].slots[i] = follower;
        }
        ring->lines[k].slots[RF_RING_LINE_POINTS] = follower;
    }
}

/* ---- searching ---- */

static inline bool is_before(const struct rf_ring *ring, uint64_t k, size_t at, uint16_t residue,
                             uint64_t hash)
{
    const struct rf_ring_entry entry = entry_at(ring, k, at);
    return entry.residue != residue ? entry.residue < residue : hash_of(ring, k, entry) < hash;
}

/*
 * Counts the points of an ambiguous line that are before `hash`, given that the first `first` are.
 * A line may have any number of points, so this is a binary search.
 */
static inline size_t count_before(const struct rf_ring *ring, uint64_t hash, size_t first)
{
    uint16_t residue;
    const uint64_t k = rf_ring_line_of(ring, hash, &residue);
    size_t count = count_of(ring, k) - first;
    if (count > 1 && first + 1 < RF_RING_LINE_POINTS &&
        ring->lines[k].residues[first + 1] != residue) {
        count = 1;
    }
    while (count > 0) {
        const size_t half = count / 2;
        const size_t step = is_before(ring, k, first + half, residue, hash);
        first += step * (count - half);
        count = half;
    }
    return first;
}

__attribute__((flatten)) uint16_t rf_ring_owner_exact(const struct rf_ring *ring, uint64_t hash,
                                                      unsigned before_count)
{
    uint16_t residue;
    const uint64_t k = rf_ring_line_of(ring, hash, &residue);
    const size_t at = count_before(ring, hash, before_count);
    return at < RF_RING_LINE_POINTS ? ring->lines[k].slots[at]
           : at < count_of(ring, k) ? spilled(ring, k, at)->slot
                                    : rf_ring_line_follower(ring, k);
}

/* ---- walking ---- */

/* The first non-empty line after line k, wrapping around. */
static uint64_t next_line(const struct rf_ring *ring, uint64_t k)
{
    if (RF_LIKELY(k + 1 < ring->lines_count && ring->lines[k + 1].points_count > 0)) {
        return k + 1;
    }
    const uint32_t offset = ring->offsets[k + 1] % ring->offsets[ring->lines_count];
    uint64_t low = 0;
    uint64_t high = ring->lines_count;
    while (high - low > 1) { /* find the last line that starts at this offset */
        const uint64_t middle = low + (high - low) / 2;
        if (ring->offsets[middle] <= offset) {
            low = middle;
        } else {
            high = middle;
        }
    }
    return low;
}

static inline struct rf_ring_cursor cursor_from(const struct rf_ring *ring, uint64_t k, size_t at)
{
    return at < count_of(ring, k) ? (struct rf_ring_cursor){k, at}
                                  : (struct rf_ring_cursor){next_line(ring, k), 0};
}

struct rf_ring_cursor rf_ring_cursor_find(const struct rf_ring *ring, uint64_t hash)
{
    uint16_t residue;
    const uint64_t k = rf_ring_line_of(ring, hash, &residue);
    const unsigned at = rf_ring_before(&ring->lines[k], residue);
    const bool is_ambiguous = rf_ring_line_is_ambiguous(&ring->lines[k], residue, at);
    return cursor_from(ring, k, is_ambiguous ? count_before(ring, hash, at) : at);
}

struct rf_ring_cursor rf_ring_cursor_next(const struct rf_ring *ring, struct rf_ring_cursor cursor)
{
    return cursor_from(ring, cursor.line, cursor.at + 1);
}

uint16_t rf_ring_cursor_slot(const struct rf_ring *ring, struct rf_ring_cursor cursor)
{
    return entry_at(ring, cursor.line, cursor.at).slot;
}

uint64_t rf_ring_cursor_hash(const struct rf_ring *ring, struct rf_ring_cursor cursor)
{
    return point_at(ring, cursor.line, cursor.at).hash;
}
