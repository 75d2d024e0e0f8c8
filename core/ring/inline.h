/* SPDX-License-Identifier: MIT
 *
 * inline.h - inline versions of rf_placement_hash and rf_ring_owner, for loops over single keys.
 *
 * Lookups in a large ring are bound by memory latency. The CPU overlaps as many of them as fit its
 * reorder window, so removing two calls makes them faster (`regfast bench ring` measures this
 * version). It uses SSE2, which every x86-64 CPU has: AVX2 code cannot be inlined into other
 * functions, and is no faster while waiting for memory.
 */
#ifndef RF_CORE_RING_INLINE_H
#define RF_CORE_RING_INLINE_H

#include "core/placement/v2.h"
#include "core/ring/search.h"

/* rf_placement_hash. */
static inline uint64_t rf_placement_hash_inline(enum rf_placement placement, const void *key,
                                                size_t key_size)
{
    if (RF_LIKELY(placement == RF_PLACEMENT_V2)) {
        return XXH3_64bits(key, key_size);
    }
    return rf_placement_hash(placement, key, key_size);
}

/* rf_placement_spec_hash. */
static inline uint64_t rf_placement_spec_hash_inline(struct rf_placement_spec spec, const void *key,
                                                     size_t key_size)
{
    if (RF_LIKELY(spec.placement == RF_PLACEMENT_V2)) {
        return XXH3_64bits(key, key_size);
    }
    return rf_placement_spec_hash(spec, key, key_size);
}

/* Prefetches `size` bytes at any address. */
static inline void rf_prefetch(const void *start, size_t size)
{
    for (size_t at = 0; at < size + (uintptr_t)start % RF_RING_LINE_SIZE; at += RF_RING_LINE_SIZE) {
        __builtin_prefetch((const void *)((uintptr_t)start + at));
    }
    __asm__ volatile(""); /* gcc drops calls to a function that only prefetches */
}

/* Returns whether a lookup is a short scan, and if so prefetches its layers. NULL is allowed. */
static inline bool rf_ring_prefetch_scan(const struct rf_ring *ring)
{
    enum { WORK_MAX = 64, LAYER_SIZE = sizeof(struct rf_v2_words) + sizeof(struct rf_ring_layer) };
    if (ring == NULL || ring->block != NULL || rf_ring_scan_work(ring) > WORK_MAX) {
        return false;
    }
    for (size_t i = 0, left = ring->members_count; left > 0; i++) { /* assumes one layer each */
        const size_t count = left < RF_RING_PAGE_SLOTS ? left : RF_RING_PAGE_SLOTS;
        rf_prefetch(ring->pages[i], sizeof(struct rf_ring_page) + count * LAYER_SIZE);
        left -= count;
    }
    return true;
}

/* Prefetches the line for `hash`. */
static inline void rf_ring_prefetch(const struct rf_ring *ring, uint64_t hash)
{
    uint16_t residue;
    __builtin_prefetch(rf_ring_hot_line(ring, hash, &residue));
}

/* The fast path of rf_ring_owner. Returns false if the line alone cannot decide. Makes no calls. */
static inline bool rf_ring_owner_of_line(const struct rf_ring *ring, uint64_t hash,
                                         uint16_t *ret_slot)
{
    uint16_t residue;
    const struct rf_ring_line *line = rf_ring_hot_line(ring, hash, &residue);
    unsigned before_count = rf_ring_before(line, residue);
    *ret_slot = line->slots[before_count];
    return !rf_ring_needs_slow_path(ring, hash, line, residue, before_count);
}

/* rf_ring_owner. */
static inline uint16_t rf_ring_owner_inline(const struct rf_ring *ring, uint64_t hash)
{
    uint16_t residue;
    const struct rf_ring_line *line = rf_ring_hot_line(ring, hash, &residue);
    unsigned before_count = rf_ring_before(line, residue);
    if (rf_ring_needs_slow_path(ring, hash, line, residue, before_count)) {
        return rf_ring_owner_exact(ring, hash);
    }
    return line->slots[before_count];
}

#endif
