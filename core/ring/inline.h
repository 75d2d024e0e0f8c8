/* SPDX-License-Identifier: MIT
 *
 * inline.h - inline versions of rf_placement_hash and rf_ring_owner, for loops over single keys.
 *
 * Lookups in a large ring are bound by memory latency. The CPU overlaps as many of them as fit its
 * reorder window, so removing two calls makes them faster (`regfast bench ring` measures this
 * version). It uses SSE2, which every x86-64 CPU has: AVX2 code cannot be inlined into other
 * functions, and is no faster while waiting for memory.
 */
#pragma once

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

/*
 * The same, but only keys of up to 16 bytes are hashed inline, because the code of XXH3 for longer
 * ones needs too many registers. Callers need the attribute `flatten`.
 */
static inline uint64_t rf_placement_spec_hash_short(const struct rf_placement_spec *spec,
                                                    const void *key, size_t key_size)
{
    return RF_LIKELY(key_size <= 16 && spec->placement == RF_PLACEMENT_V2)
               ? XXH3_64bits(key, key_size)
               : rf_placement_spec_hash(*spec, key, key_size);
}

/* rf_ring_has_table, for a ring that is not NULL. */
static inline bool rf_ring_has_table_inline(const struct rf_ring *ring)
{
    return ring->block != nullptr;
}

/* The mean cost of rf_ring_owner, in units of about 5 ns. */
static inline size_t rf_ring_owner_work(const struct rf_ring *ring)
{
    return ring->block != nullptr ? 2 : ring->scan_work;
}

/* Prefetches the layers that a scan reads. In long arrays, the CPU's own prefetcher takes over. */
static inline void rf_ring_prefetch_layers(const struct rf_ring *ring, bool with_tags)
{
    constexpr int WORDS_MAX = 512;
    constexpr int LINE_WORDS = RF_RING_LINE_SIZE / sizeof(uint32_t);
    const struct rf_ring_layers *layers = &ring->layers;
    const size_t count = (with_tags || layers->needs_tags ? 3 : 2) * rf_ring_layers_stride(layers);
    for (size_t at = 0; at < count && at < WORDS_MAX; at += LINE_WORDS) {
        __builtin_prefetch(layers->lows + at);
    }
    __asm__ volatile(""); /* gcc drops calls to a function that only prefetches */
}

/* The cache line that a lookup of `hash` reads first. It exists even without a table. */
static inline const void *rf_ring_line_address(const struct rf_ring *ring, uint64_t hash)
{
    uint16_t residue;
    return rf_ring_hot_line(ring, hash, &residue);
}

static inline void rf_ring_prefetch(const struct rf_ring *ring, uint64_t hash)
{
    __builtin_prefetch(rf_ring_line_address(ring, hash));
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

/* rf_ring_owner, for a ring that probably has no table. */
static inline uint16_t rf_ring_owner_scanning(const struct rf_ring *ring, uint64_t hash)
{
    return ring->block == nullptr && !rf_ring_may_be_pinned(ring, hash)
               ? rf_ring_scan_owner(ring, &ring->layers, hash)
               : rf_ring_owner_inline(ring, hash);
}
