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
#include <sys/param.h>

/* ---- one point ---- */

static inline struct rf_ring_entry entry_at(const struct rf_ring *ring, struct rf_ring_row row,
                                            size_t at)
{
    if (RF_UNLIKELY(row.line->points_count > RF_RING_LINE_POINTS)) {
        return ring->overflow[row.cold->overflow.first + at];
    }
    return (struct rf_ring_entry){row.line->residues[at], row.line->slots[at], row.cold->marks[at]};
}

/* Avoids the cold part where it can. */
static inline uint16_t slot_at(const struct rf_ring *ring, struct rf_ring_row row, size_t at)
{
    return at < RF_RING_LINE_POINTS ? row.line->slots[at]
                                    : ring->overflow[row.cold->overflow.first + at].slot;
}

static inline uint64_t hash_of(const struct rf_ring *ring, uint64_t k, struct rf_ring_entry entry)
{
    if (RF_LIKELY(ring->placement == RF_PLACEMENT_V2)) {
        const bool is_upper_half = (k << 16 | entry.residue) >= ring->lines_count << 15;
        return rf_v2_position(rf_v2_words(rf_ring_slot(ring, entry.slot)->seed, entry.mark >> 9),
                              (uint32_t)is_upper_half << 9 | (entry.mark & 511U));
    }
    if (ring->position_bits == 64) {
        return rf_ring_hash_of_number(ring, entry.slot, entry.mark);
    }
    /* At most 2^16 positions have this line and residue. The mark distinguishes them. */
    const uint64_t product = k << 32 | (uint64_t)entry.residue << 16;
    const uint64_t lowest = (product + ring->lines_count - 1) / ring->lines_count;
    return (lowest + (uint16_t)(entry.mark - lowest)) << 32;
}

/* ---- one line ---- */

size_t rf_ring_line_read(const struct rf_ring *ring, uint64_t k, struct rf_ring_point *ret_points)
{
    const struct rf_ring_row row = rf_ring_row(ring, k);
    const size_t count = rf_ring_row_count(row);
    for (size_t i = 0; i < count; i++) {
        const struct rf_ring_entry entry = entry_at(ring, row, i);
        ret_points[i] = (struct rf_ring_point){hash_of(ring, k, entry), entry.slot, entry.mark};
    }
    return count;
}

/* Copies line k into the ring's overlay, if it has one. Returns false if that is full. */
static inline bool make_writable(struct rf_ring *ring, uint64_t k)
{
    struct rf_ring_overlay *overlay = ring->overlay;
    uint32_t *bucket = overlay == nullptr ? nullptr : rf_ring_overlay_bucket(overlay, k);
    if (bucket == nullptr || *bucket != 0) {
        return true;
    }
    if (overlay->count == overlay->capacity) {
        return false;
    }
    overlay->lines[overlay->count] = ring->lines[k];
    overlay->cold[overlay->count] = ring->cold[k];
    overlay->line_numbers[overlay->count] = (uint32_t)k;
    *bucket = (uint32_t)++overlay->count;
    return true;
}

static bool write_overflow(struct rf_ring *ring, union rf_ring_cold *cold,
                           const struct rf_ring_point *points, size_t count)
{
    struct rf_ring_block *block = ring->block;
    if (count > block->overflow_capacity - block->overflow_count) {
        return false;
    }
    cold->overflow.first = (uint32_t)block->overflow_count;
    cold->overflow.count = (uint32_t)count;
    for (size_t i = 0; i < count; i++) {
        struct rf_ring_entry *entry = &ring->overflow[block->overflow_count++];
        *entry = (struct rf_ring_entry){.slot = points[i].slot, .mark = points[i].mark};
        (void)rf_ring_line_of(ring, points[i].hash, &entry->residue);
    }
    return true;
}

bool rf_ring_line_write(struct rf_ring *restrict ring, uint64_t k,
                        const struct rf_ring_point *points, size_t count, uint16_t follower,
                        uint32_t next_line)
{
    if (!make_writable(ring, k)) {
        return false;
    }
    const struct rf_ring_row row = rf_ring_row(ring, k);
    struct rf_ring_line *line = row.line;
    memset(line->residues, 0xff, sizeof(line->residues));
    line->points_count = (uint16_t)MIN(count, UINT16_MAX);
    for (size_t i = 0; i <= RF_RING_LINE_POINTS; i++) {
        line->slots[i] = follower;
    }
    row.cold->next_line = next_line; /* points overwrite it */
    uint64_t previous = 0;
    for (size_t i = 0; i < count; i++) {
        const struct rf_ring_point point = points[i];
        if (RF_LIKELY(i < RF_RING_LINE_POINTS)) {
            (void)rf_ring_line_of(ring, point.hash, &line->residues[i]);
            line->slots[i] = point.slot;
            row.cold->marks[i] = point.mark;
        }
        ring->shares[point.slot] += point.hash - previous;
        previous = point.hash;
    }
    ring->shares[follower] -= previous;
    return count <= RF_RING_LINE_POINTS || write_overflow(ring, row.cold, points, count);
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

bool rf_ring_line_update_followers(struct rf_ring *ring, uint64_t k)
{
    const uint16_t follower = rf_ring_line_first(ring, k);
    const uint32_t next_line = rf_ring_line_next(ring, (k > 0 ? k : ring->lines_count) - 1);
    size_t count = 0;
    while (count == 0) {
        k = (k > 0 ? k : ring->lines_count) - 1;
        struct rf_ring_row row = rf_ring_row(ring, k);
        const uint16_t was = row.line->slots[RF_RING_LINE_POINTS];
        count = rf_ring_row_count(row);
        if (was == follower && (count > 0 || row.cold->next_line == next_line)) {
            return true;
        }
        if (!make_writable(ring, k)) {
            return false;
        }
        row = rf_ring_row(ring, k);
        if (count == 0) {
            row.cold->next_line = next_line;
        } else {
            const uint64_t last = hash_of(ring, k, entry_at(ring, row, count - 1));
            ring->shares[was] += last;
            ring->shares[follower] -= last;
        }
        for (size_t i = count; i < RF_RING_LINE_POINTS; i++) {
            row.line->slots[i] = follower;
        }
        row.line->slots[RF_RING_LINE_POINTS] = follower;
    }
    return true;
}

/* ---- searching ---- */

/*
 * Counts the points of the line of `hash` that are before `hash`. A line may have any number of
 * points, so an ambiguous one needs a binary search.
 */
static inline size_t count_before(const struct rf_ring *ring, struct rf_ring_row row, uint64_t hash)
{
    uint16_t residue;
    const uint64_t k = rf_ring_line_of(ring, hash, &residue);
    size_t first = rf_ring_before(row.line, residue);
    if (!rf_ring_line_is_ambiguous(row.line, residue, (unsigned)first)) {
        return first;
    }
    size_t count = rf_ring_row_count(row) - first;
    if (count > 1 && first + 1 < RF_RING_LINE_POINTS && row.line->residues[first + 1] != residue) {
        count = 1;
    }
    while (count > 0) {
        const size_t half = count / 2;
        const struct rf_ring_entry entry = entry_at(ring, row, first + half);
        const size_t is_before =
            entry.residue != residue ? entry.residue < residue : hash_of(ring, k, entry) < hash;
        first += is_before * (count - half);
        count = half;
    }
    return first;
}

__attribute__((flatten)) uint16_t rf_ring_owner_exact(const struct rf_ring *ring, uint64_t hash)
{
    uint16_t pinned;
    if (rf_ring_may_be_pinned(ring, hash) && rf_ring_find_pin(ring, hash, &pinned)) {
        return pinned;
    }
    if (ring->block == nullptr) {
        return rf_ring_scan_owner(ring, &ring->layers, hash);
    }
    uint16_t residue;
    const struct rf_ring_row row = rf_ring_row(ring, rf_ring_line_of(ring, hash, &residue));
    const size_t at = count_before(ring, row, hash);
    return at < rf_ring_row_count(row) ? slot_at(ring, row, at)
                                       : row.line->slots[RF_RING_LINE_POINTS];
}

/* ---- walking ---- */

static inline struct rf_ring_cursor cursor_from(const struct rf_ring *ring, uint64_t k, size_t at)
{
    return at < rf_ring_line_count(ring, k)
               ? (struct rf_ring_cursor){k, at}
               : (struct rf_ring_cursor){rf_ring_line_next(ring, k), 0};
}

struct rf_ring_cursor rf_ring_cursor_find(const struct rf_ring *ring, uint64_t hash)
{
    uint16_t residue;
    const uint64_t k = rf_ring_line_of(ring, hash, &residue);
    return cursor_from(ring, k, count_before(ring, rf_ring_row(ring, k), hash));
}

struct rf_ring_cursor rf_ring_cursor_next(const struct rf_ring *ring, struct rf_ring_cursor cursor)
{
    return cursor_from(ring, cursor.line, cursor.at + 1);
}

uint16_t rf_ring_cursor_slot(const struct rf_ring *ring, struct rf_ring_cursor cursor)
{
    return slot_at(ring, rf_ring_row(ring, cursor.line), cursor.at);
}

uint64_t rf_ring_cursor_hash(const struct rf_ring *ring, struct rf_ring_cursor cursor)
{
    return hash_of(ring, cursor.line, entry_at(ring, rf_ring_row(ring, cursor.line), cursor.at));
}
