/* SPDX-License-Identifier: MIT
 *
 * v1.h - the points of placement v1, and XXH3 as inline functions.
 */
#ifndef RF_CORE_RING_V1_H
#define RF_CORE_RING_V1_H

#include <endian.h>
#include <stdint.h>
#include <string.h>

#define XXH_INLINE_ALL /* a call costs as much as hashing a short key */
#include <xxhash.h>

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

#endif
