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

#include <endian.h>
#include <string.h>

#define XXH_INLINE_ALL /* a call costs as much as hashing a short key */
#include <xxhash.h>

#include "core/ring/private.h"

#if defined(__x86_64__)
#include <emmintrin.h>
#define RF_RING_HAS_X86 1
#else
#define RF_RING_HAS_X86 0
#endif

/* rf_placement_hash. */
static inline uint64_t rf_placement_hash_inline(enum rf_placement placement, const void *key,
                                                size_t key_size)
{
    if (RF_LIKELY(placement == RF_PLACEMENT_V1)) {
        return XXH3_64bits(key, key_size);
    }
    return rf_placement_hash(placement, key, key_size);
}

/* rf_placement_spec_hash. */
static inline uint64_t rf_placement_spec_hash_inline(struct rf_placement_spec spec, const void *key,
                                                     size_t key_size)
{
    if (RF_LIKELY(spec.placement == RF_PLACEMENT_V1)) {
        return XXH3_64bits(key, key_size);
    }
    return rf_placement_spec_hash(spec, key, key_size);
}

/* A v1 point is computed from its member's seed and its number. */
static inline uint64_t rf_placement_v1_seed(const char *id)
{
    return XXH3_64bits(id, strlen(id));
}

__attribute__((flatten)) static inline uint64_t rf_placement_v1_point(uint64_t seed,
                                                                      uint64_t number)
{
    const uint64_t input[2] = {htole64(seed), htole64(number)};
    return XXH3_64bits(input, sizeof(input));
}

/* Counts the residues below `residue` with a branch-free binary search: four steps for 15. */
static inline unsigned rf_ring_before_scalar(const struct rf_ring_line *line, uint16_t residue)
{
    unsigned count = line->residues[7] < residue ? 8 : 0;
    count += line->residues[count + 3] < residue ? 4 : 0;
    count += line->residues[count + 1] < residue ? 2 : 0;
    count += line->residues[count] < residue ? 1 : 0;
    return count;
}

#if RF_RING_HAS_X86
/*
 * The SSE2 version. A saturating subtraction gives zero where the point is not below the key. The
 * extra mask bit covers the sixteenth lane, which is not a point.
 */
static inline unsigned rf_ring_before_sse2(const struct rf_ring_line *line, uint16_t residue)
{
    const __m128i *halves = (const void *)line;
    __m128i key = _mm_set1_epi16((short)residue);
    __m128i low = _mm_cmpeq_epi16(_mm_subs_epu16(key, halves[0]), _mm_setzero_si128());
    __m128i high = _mm_cmpeq_epi16(_mm_subs_epu16(key, halves[1]), _mm_setzero_si128());
    unsigned mask = (unsigned)_mm_movemask_epi8(_mm_packs_epi16(low, high));
    return (unsigned)__builtin_ctz(mask | 1U << RF_RING_LINE_POINTS);
}
#endif

/* The fastest version that any caller can inline. */
static inline unsigned rf_ring_before(const struct rf_ring_line *line, uint16_t residue)
{
#if RF_RING_HAS_X86
    return rf_ring_before_sse2(line, residue);
#else
    return rf_ring_before_scalar(line, residue);
#endif
}

/*
 * Whether the line alone cannot determine the owner: the key's residue equals that of a point, or
 * lies after the fifteenth point. `before_count` is the result of rf_ring_before.
 */
static inline bool rf_ring_line_is_ambiguous(const struct rf_ring_line *line, uint16_t residue,
                                             unsigned before_count)
{
    return RF_UNLIKELY(before_count == RF_RING_LINE_POINTS ||
                       line->residues[before_count] == residue);
}

/* The fast path of rf_ring_owner. Returns false if the line alone cannot decide. Makes no calls. */
static inline bool rf_ring_owner_of_line(const struct rf_ring *ring, uint64_t hash,
                                         uint16_t *ret_slot)
{
    uint16_t residue;
    const struct rf_ring_line *line = &ring->lines[rf_ring_line_of(ring, hash, &residue)];
    unsigned before_count = rf_ring_before(line, residue);
    *ret_slot = line->slots[before_count];
    return !rf_ring_line_is_ambiguous(line, residue, before_count);
}

/* rf_ring_owner. */
static inline uint16_t rf_ring_owner_inline(const struct rf_ring *ring, uint64_t hash)
{
    uint16_t residue;
    const struct rf_ring_line *line = &ring->lines[rf_ring_line_of(ring, hash, &residue)];
    unsigned before_count = rf_ring_before(line, residue);
    if (rf_ring_line_is_ambiguous(line, residue, before_count)) {
        return rf_ring_owner_exact(ring, hash, before_count);
    }
    return line->slots[before_count];
}

#endif
