/* SPDX-License-Identifier: MIT
 *
 * minimum_form.h - the algorithm of minimum.h, for vectors of any width.
 *
 * The file of each form includes it once. That file may first define RF_MINIMUM_AVX2; otherwise the
 * vectors have 128 bits.
 */
#pragma once

#include <sys/param.h>

#include "core/ring/minimum.h"

#if defined(RF_MINIMUM_AVX2)
#include <immintrin.h>
#define VECTOR_INLINE __attribute__((target("avx2"), always_inline)) static inline
#define LANES 8
#else
#if defined(__aarch64__)
#include <arm_neon.h>
#endif
#define VECTOR_INLINE __attribute__((always_inline)) static inline
#define LANES 4
#endif

typedef uint32_t lanes __attribute__((vector_size(4 * LANES), may_alias));
typedef int32_t signed_lanes __attribute__((vector_size(4 * LANES)));

constexpr int INDEX_MASK = RF_RING_CHUNK_LAYERS - 1;

VECTOR_INLINE lanes load(const uint32_t *aligned)
{
    return *(const lanes *)(const void *)aligned;
}

VECTOR_INLINE lanes lane_indexes(void)
{
    alignas(lanes) static const uint32_t indexes[] = {0, 1, 2, 3, 4, 5, 6, 7};
    return load(indexes);
}

VECTOR_INLINE lanes lesser(lanes a, lanes b)
{
#if defined(RF_MINIMUM_AVX2)
    return (lanes)_mm256_min_epu32((__m256i)a, (__m256i)b);
#elif defined(__aarch64__)
    return vminq_u32(a, b);
#else
    return b ^ ((a ^ b) & (lanes)(a < b));
#endif
}

VECTOR_INLINE uint32_t least_lane(lanes x)
{
#if defined(RF_MINIMUM_AVX2)
    x = lesser(x, (lanes)_mm256_permute4x64_epi64((__m256i)x, _MM_SHUFFLE(1, 0, 3, 2)));
    x = lesser(x, (lanes)_mm256_shuffle_epi32((__m256i)x, _MM_SHUFFLE(1, 0, 3, 2)));
    return lesser(x, (lanes)_mm256_shuffle_epi32((__m256i)x, _MM_SHUFFLE(2, 3, 0, 1)))[0];
#else
    return MIN(MIN(x[0], x[1]), MIN(x[2], x[3]));
#endif
}

/* A position, and the layers in which to find the next point of its sector. */
struct probe {
    const struct rf_ring_layers *layers;
    bool has_gaps; /* a constant after inlining */
    uint32_t sector;
    uint32_t offset;
    struct rf_v2_words salt;
};

/*
 * The distances from the position to the points of the layers from `at` on, modulo 2^32. A partial
 * layer without a point in the sector gets UINT32_MAX. Masks are ignored.
 */
VECTOR_INLINE lanes distances(const struct probe *probe, size_t at)
{
    const lanes low = load(probe->layers->lows + at);
    const lanes high = load(rf_ring_highs(probe->layers) + at);
    const lanes distance = (low + probe->salt.low) * (high + probe->salt.high) - probe->offset;
    if (!probe->has_gaps) {
        return distance;
    }
    /* These are the steps of rf_v2_rank. */
    lanes rank = (probe->sector ^ low) * (low >> 10 | 1) % RF_V2_SECTORS;
    rank = (rank ^ rank >> 5 ^ high) * (high >> 10 | 1) % RF_V2_SECTORS;
    rank = ((rank ^ rank >> 5) + (low >> 20)) % RF_V2_SECTORS;
    const lanes points = load(rf_ring_tags(probe->layers) + at) >> RF_RING_TAG_SHIFT;
    const lanes is_absent = (lanes)((signed_lanes)rank >= (signed_lanes)points);
    /* The limit keeps real points apart from absent ones, even without their lowest bits. */
    return lesser(distance, ~(lanes){} - RF_RING_CHUNK_LAYERS) | is_absent;
}

/* Like `distances`, for a vector that may reach beyond `end`. Those lanes get UINT32_MAX. */
VECTOR_INLINE lanes last_distances(const struct probe *probe, size_t at, size_t end)
{
    return distances(probe, at) | (lanes)((signed_lanes)lane_indexes() >= (int32_t)(end - at));
}

/* Finds the first layer of the chunk that has the nearest point. False: two chunks are tied. */
VECTOR_INLINE bool find_chunk(const struct probe *probe, size_t *ret_start)
{
    uint64_t first = UINT64_MAX; /* the least distance, and then the first chunk that has it */
    uint64_t last = UINT64_MAX;  /* the same with the complement of the last such chunk */
    for (uint32_t start = 0; start < probe->layers->count; start += RF_RING_CHUNK_LAYERS) {
        const size_t end = MIN(start + RF_RING_CHUNK_LAYERS, probe->layers->count);
        const size_t tail = (end - 1) / LANES * LANES;
        lanes nearest = last_distances(probe, tail, end);
#pragma GCC unroll 4
        for (size_t at = start; at < tail; at += LANES) {
            nearest = lesser(nearest, distances(probe, at));
        }
        const uint64_t distance = (uint64_t)least_lane(nearest) << 32;
        first = MIN(first, distance | start);
        last = MIN(last, distance | ~start);
    }
    *ret_start = (uint32_t)first;
    return (uint32_t)first == ~(uint32_t)last;
}

struct minimum {
    size_t layer;
    bool is_absent; /* no layer has a point in the sector */
    bool is_tied;   /* another layer has the same distance, apart from the bits of INDEX_MASK */
};

/* One minimum prefers the first of equal layers and another the last, which reveals a tie. */
VECTOR_INLINE struct minimum minimum_of_chunk(const struct probe *probe, size_t start)
{
    const size_t end = MIN(start + RF_RING_CHUNK_LAYERS, probe->layers->count);
    const size_t tail = (end - 1) / LANES * LANES;
    lanes indexes = lane_indexes();
    lanes lasts =
        (last_distances(probe, tail, end) | INDEX_MASK) ^ (indexes + (uint32_t)(tail - start));
    lanes firsts = lasts ^ INDEX_MASK;
    for (size_t at = start; at < tail; at += LANES) {
        const lanes keys = (distances(probe, at) | INDEX_MASK) ^ indexes;
        lasts = lesser(lasts, keys);
        firsts = lesser(firsts, keys ^ INDEX_MASK);
        indexes += LANES;
    }
    const uint32_t first = least_lane(firsts);
    return (struct minimum){.layer = start + (first & INDEX_MASK),
                            .is_absent = probe->has_gaps && (first | INDEX_MASK) == UINT32_MAX,
                            .is_tied = (first ^ INDEX_MASK) != least_lane(lasts)};
}

VECTOR_INLINE int search_sectors(const struct rf_ring *ring, const struct rf_ring_layers *layers,
                                 bool has_gaps, uint64_t hash)
{
    for (;; hash = (hash | RF_V2_SECTOR_SPAN) + 1) {
        const uint32_t sector = (uint32_t)(hash >> RF_V2_SECTOR_SHIFT);
        const struct probe probe = {layers, has_gaps, sector,
                                    (uint32_t)(hash >> RF_V2_OFFSET_SHIFT), rf_v2_words(0, sector)};
        size_t start = 0;
        if (!has_gaps && layers->count > RF_RING_CHUNK_LAYERS && !find_chunk(&probe, &start)) {
            return -1;
        }
        const struct minimum minimum = minimum_of_chunk(&probe, start);
        if (minimum.is_absent) {
            continue;
        }
        if (RF_UNLIKELY(minimum.is_tied)) {
            return -1;
        }
        const size_t at = minimum.layer;
        const struct rf_v2_words words = {layers->lows[at], rf_ring_highs(layers)[at]};
        if (RF_UNLIKELY(rf_v2_position(words, sector) < hash)) {
            continue; /* All points of the sector lie before the position. */
        }
        if (!layers->needs_tags) {
            return (int)at;
        }
        const uint32_t tag = rf_ring_tags(layers)[at];
        return has_gaps && rf_ring_is_masked(ring, tag, sector) ? -1 : (uint16_t)tag;
    }
}

VECTOR_INLINE int find_minimum(const struct rf_ring *ring, const struct rf_ring_layers *layers,
                               uint64_t hash)
{
    return layers->has_gaps ? search_sectors(ring, layers, true, hash)
                            : search_sectors(ring, layers, false, hash);
}
