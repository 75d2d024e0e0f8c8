/* SPDX-License-Identifier: MIT
 *
 * keys.h - a set of keys, given by ranges of their positions.
 */
#ifndef RF_CLIENT_C_MEMBER_EXCLUSIVE_KEYS_H
#define RF_CLIENT_C_MEMBER_EXCLUSIVE_KEYS_H

#include "core/placement/placement.h"

enum { RF_BITMAP_SIZE = 8192 }; /* bytes that say which keys have changed since a first copy */

/* Both ends are included. */
struct rf_range {
    uint64_t first;
    uint64_t last;
};

/* It borrows its arrays. All zero: no keys. */
struct regfast_keys {
    enum rf_placement placement;
    const struct rf_range *ranges; /* ascending; they neither overlap nor touch */
    size_t count;
    const uint8_t *bitmap; /* if not NULL, only the positions whose bit is set */
};

static inline void rf_bitmap_set(uint8_t bitmap[RF_BITMAP_SIZE], uint64_t position)
{
    const uint16_t bit = (uint16_t)(position >> 32);
    bitmap[bit / 8] |= (uint8_t)(1u << bit % 8);
}

/* Cost: O(log count). */
bool rf_keys_have(const struct regfast_keys *keys, uint64_t position);

#endif
