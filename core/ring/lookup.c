/* SPDX-License-Identifier: MIT
 *
 * lookup.c - maps a hash to its owner. One cache line resolves all but about one lookup in 700.
 *
 * Each form (scalar, SSE2, AVX2) counts the points of a line that are below the key's residue.
 * Points are sorted, so the count is the index of the first lane that is not below. The form is
 * selected by a well-predicted branch on a field of the ring, which is cheaper than an indirect
 * call.
 */

#include <sys/param.h>

#include "core/ring/inline.h"

#if RF_RING_HAS_X86
#include <immintrin.h>
#endif

/* Prefetch distance in lines. Of 8 to 64, 64 was fastest on rings larger than the caches and
 * no slower on others: prefetches beyond the L1 limit queue at the next level. */
constexpr int BATCH_AHEAD = 64;

/* ---- the forms ---- */

#if RF_RING_HAS_X86
#define AVX2 __attribute__((target("avx2")))

AVX2 static inline unsigned rf_ring_before_avx2(const struct rf_ring_line *line, uint16_t residue)
{
    __m256i points = _mm256_load_si256((const void *)line);
    __m256i key = _mm256_set1_epi16((short)residue);
    __m256i is_not_below =
        _mm256_cmpeq_epi16(_mm256_subs_epu16(key, points), _mm256_setzero_si256());
    unsigned mask = (unsigned)_mm256_movemask_epi8(is_not_below); /* two bits a lane */
    return (unsigned)__builtin_ctz(mask | 1U << 2 * RF_RING_LINE_POINTS) / 2;
}
#endif

/* Defines the single and batch lookups for one form, so that its instructions are inlined. */
#define DEFINE_FORM(form, target)                                                         \
    target static inline uint16_t owner_##form(const struct rf_ring *ring, uint64_t hash) \
    {                                                                                     \
        uint16_t residue;                                                                 \
        const struct rf_ring_line *line = rf_ring_hot_line(ring, hash, &residue);         \
        unsigned before_count = rf_ring_before_##form(line, residue);                     \
        if (rf_ring_needs_slow_path(ring, hash, line, residue, before_count)) {           \
            return rf_ring_owner_exact(ring, hash);                                       \
        }                                                                                 \
        return line->slots[before_count];                                                 \
    }                                                                                     \
                                                                                          \
    target static void batch_##form(const struct rf_ring *ring, const uint64_t *hashes,   \
                                    size_t count, uint16_t *ret_slots)                    \
    {                                                                                     \
        size_t ahead = MIN(count, BATCH_AHEAD);                                           \
        for (size_t i = 0; i < ahead; i++) {                                              \
            rf_ring_prefetch(ring, hashes[i]);                                            \
        }                                                                                 \
        for (size_t i = 0; i < count - ahead; i++) {                                      \
            rf_ring_prefetch(ring, hashes[i + ahead]);                                    \
            ret_slots[i] = owner_##form(ring, hashes[i]);                                 \
        }                                                                                 \
        for (size_t i = count - ahead; i < count; i++) {                                  \
            ret_slots[i] = owner_##form(ring, hashes[i]);                                 \
        }                                                                                 \
    }

/* ---- public ---- */

DEFINE_FORM(scalar, )
#if RF_RING_HAS_X86
DEFINE_FORM(sse2, )
DEFINE_FORM(avx2, AVX2)
#endif

uint16_t rf_ring_owner(const struct rf_ring *ring, uint64_t hash)
{
#if RF_RING_HAS_X86
    if (RF_LIKELY(ring->form == RF_RING_AVX2)) {
        return owner_avx2(ring, hash);
    }
    if (ring->form == RF_RING_SSE2) {
        return owner_sse2(ring, hash);
    }
#endif
    return owner_scalar(ring, hash);
}

void rf_ring_owner_batch(const struct rf_ring *ring, const uint64_t *hashes, size_t count,
                         uint16_t *ret_slots)
{
#if RF_RING_HAS_X86
    if (ring->form == RF_RING_AVX2) {
        batch_avx2(ring, hashes, count, ret_slots);
        return;
    }
    if (ring->form == RF_RING_SSE2) {
        batch_sse2(ring, hashes, count, ret_slots);
        return;
    }
#endif
    batch_scalar(ring, hashes, count, ret_slots);
}
