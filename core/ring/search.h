/* SPDX-License-Identifier: MIT
 *
 * search.h - the search within one line. Private to core/ring.
 */
#pragma once

#include "core/ring/private.h"

#if defined(__x86_64__)
#include <emmintrin.h>
#define RF_RING_HAS_X86 1
#else
#define RF_RING_HAS_X86 0
#endif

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

static inline bool rf_ring_needs_slow_path(const struct rf_ring *ring, uint64_t hash,
                                           const struct rf_ring_line *line, uint16_t residue,
                                           unsigned before_count)
{
    return rf_ring_line_is_ambiguous(line, residue, before_count) ||
           rf_ring_may_be_pinned(ring, hash);
}
