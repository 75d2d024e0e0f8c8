/* SPDX-License-Identifier: MIT */
#include "client/c/member/exclusive/keys.h"

#include <stdlib.h>

#include "client/c/regfast.h"
#include "core/ring/arcs.h"

static int compare_position(const void *position, const void *item)
{
    const struct rf_range *range = item;
    const uint64_t value = *(const uint64_t *)position;
    return value < range->first ? -1 : value > range->last;
}

bool rf_keys_have(const struct regfast_keys *keys, uint64_t position)
{
    const uint16_t bit = (uint16_t)(position >> 32);
    if (keys->count == 0 || (keys->bitmap != NULL && (keys->bitmap[bit / 8] >> bit % 8 & 1) == 0)) {
        return false;
    }
    return bsearch(&position, keys->ranges, keys->count, sizeof(keys->ranges[0]),
                   compare_position) != NULL;
}

int regfast_keys_include(const struct regfast_keys *keys, const void *key, size_t key_size)
{
    return keys != NULL && (key != NULL || key_size == 0) &&
           rf_keys_have(keys, rf_placement_hash(keys->placement, key, key_size));
}

double regfast_keys_share(const struct regfast_keys *keys)
{
    unsigned __int128 positions = 0;
    for (size_t i = 0; keys != NULL && i < keys->count; i++) {
        positions += (unsigned __int128)(keys->ranges[i].last - keys->ranges[i].first) + 1;
    }
    return (double)positions / (double)RF_RING_POSITIONS;
}
