/* SPDX-License-Identifier: MIT
 *
 * v2.h - the points of placement v2, and XXH3 as inline functions.
 *
 * The circle has 1024 sectors, and a member's points come in layers of at most one point per
 * sector. The points near a key can therefore be computed without the others.
 * docs/reference/placements.md has the definition.
 */
#pragma once

#include <stdint.h>

#define XXH_INLINE_ALL /* a call costs as much as hashing a short key */
#include <xxhash.h>

/* A position consists of the sector, a 32-bit offset, and 22 bits that are set in every point. */
constexpr int RF_V2_SECTORS = 1024;
constexpr int RF_V2_SECTOR_SHIFT = 54;
constexpr int RF_V2_OFFSET_SHIFT = 22;
#define RF_V2_SECTOR_SPAN (((uint64_t)1 << RF_V2_SECTOR_SHIFT) - 1)

/* The two random words of a layer, or of a sector. */
struct rf_v2_words {
    uint32_t low, high;
};

/*
 * Output `index` of SplitMix64 ("Fast Splittable Pseudorandom Number Generators", OOPSLA 2014). The
 * seed is the hash of the id for a member's layers, and 0 for the sectors.
 */
static inline struct rf_v2_words rf_v2_words(uint64_t seed, uint64_t index)
{
    uint64_t state = seed + (index + 1) * 0x9e3779b97f4a7c15;
    state = (state ^ state >> 30) * 0xbf58476d1ce4e5b9;
    state = (state ^ state >> 27) * 0x94d049bb133111eb;
    state ^= state >> 31;
    return (struct rf_v2_words){(uint32_t)state, (uint32_t)(state >> 32)};
}

/* The position of a layer's point in a sector. */
static inline uint64_t rf_v2_position(struct rf_v2_words layer, uint32_t sector)
{
    const struct rf_v2_words salt = rf_v2_words(0, sector);
    const uint32_t offset = (layer.low + salt.low) * (layer.high + salt.high);
    return (uint64_t)sector << RF_V2_SECTOR_SHIFT | (((offset + 1ULL) << RF_V2_OFFSET_SHIFT) - 1);
}

/* A permutation of the sectors. A layer of n points occupies the sectors with a rank below n. */
static inline uint32_t rf_v2_rank(struct rf_v2_words layer, uint32_t sector)
{
    uint32_t rank = (sector ^ layer.low) * (layer.low >> 10 | 1) % RF_V2_SECTORS;
    rank = (rank ^ rank >> 5 ^ layer.high) * (layer.high >> 10 | 1) % RF_V2_SECTORS;
    return ((rank ^ rank >> 5) + (layer.low >> 20)) % RF_V2_SECTORS;
}

/* The inverse of an odd number modulo 1024: one Newton step from a guess with 5 correct bits. */
static inline uint32_t rf_v2_inverse(uint32_t odd)
{
    const uint32_t guess = (3 * odd) ^ 2;
    return guess * (2 - odd * guess);
}

/* A member's points are numbered by layer, then by rank. This undoes the steps of rf_v2_rank. */
static inline uint64_t rf_v2_point(uint64_t seed, uint32_t number)
{
    const struct rf_v2_words layer = rf_v2_words(seed, number / RF_V2_SECTORS);
    uint32_t x = (number - (layer.low >> 20)) % RF_V2_SECTORS;
    x = ((x ^ x >> 5) * rf_v2_inverse(layer.high >> 10 | 1) ^ layer.high) % RF_V2_SECTORS;
    x = ((x ^ x >> 5) * rf_v2_inverse(layer.low >> 10 | 1) ^ layer.low) % RF_V2_SECTORS;
    return rf_v2_position(layer, x);
}
