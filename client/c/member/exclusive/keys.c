/* SPDX-License-Identifier: MIT */
#include "client/c/member/exclusive/keys.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "client/c/regfast.h"
#include "core/base/cancellation.h"

static enum rf_placement placement_of(const char *name)
{
    return name != nullptr && strcmp(name, "crc32") == 0 ? RF_PLACEMENT_CRC32 : RF_PLACEMENT_V2;
}

uint64_t regfast_position(const char *placement, const void *key, size_t key_size)
{
    return rf_placement_hash(placement_of(placement), key, key != nullptr ? key_size : 0);
}

const char *regfast_keys_placement(const struct regfast_keys *keys)
{
    return rf_placement_name(keys != nullptr ? keys->keys.placement : RF_PLACEMENT_V2);
}

int regfast_keys_range(const struct regfast_keys *keys, const char *placement, size_t index,
                       uint64_t *ret_first, uint64_t *ret_last)
{
    if (keys == nullptr || ret_first == nullptr || ret_last == nullptr ||
        index >= rf_set_count(keys->keys.ranges)) {
        return 0;
    }
    if (placement_of(placement) != keys->keys.placement) {
        *ret_first = 0;
        *ret_last = UINT64_MAX;
        return index == 0;
    }
    *ret_first = keys->keys.ranges->ranges[index].first;
    *ret_last = keys->keys.ranges->ranges[index].last;
    return 1;
}

int regfast_keys_include(const struct regfast_keys *keys, const void *key, size_t key_size)
{
    return keys != nullptr && (key != nullptr || key_size == 0) &&
           rf_set_contains(keys->keys.ranges,
                           rf_placement_hash(keys->keys.placement, key, key_size));
}

double regfast_keys_share(const struct regfast_keys *keys)
{
    return keys != nullptr ? rf_set_share(keys->keys.ranges) : 0;
}

int regfast_keys_is_copy(const struct regfast_keys *keys)
{
    return keys != nullptr && keys->is_copy;
}

void regfast_keys_fail(const struct regfast_keys *keys)
{
    if (keys != nullptr && keys->has_failed != nullptr) {
        *keys->has_failed = true;
    }
}

int regfast_keys_new(const struct regfast_key *keys, size_t keys_count,
                     struct regfast_keys **ret_keys)
{
    RF_DEFER_CANCELLATION();
    if (ret_keys == nullptr || (keys == nullptr && keys_count > 0)) {
        return -EINVAL;
    }
    uint64_t *positions = rf_calloc_waiting((keys_count + 1) * sizeof(positions[0]));
    for (size_t i = 0; i < keys_count; i++) {
        positions[i] = regfast_position("v2", keys[i].data, keys[i].size);
    }
    struct regfast_keys *result = rf_calloc_waiting(sizeof(*result));
    result->keys.placement = RF_PLACEMENT_V2;
    result->keys.ranges = rf_set_of(&result->heap, positions, keys_count);
    free(positions);
    *ret_keys = result;
    return 0;
}

struct regfast_keys *rf_keys_copy(struct rf_keys keys)
{
    struct regfast_keys *copy = rf_calloc_waiting(sizeof(*copy));
    copy->keys.placement = keys.placement;
    copy->keys.ranges = rf_set_copy(&copy->heap, keys.ranges);
    return copy;
}

void regfast_keys_free(struct regfast_keys *keys)
{
    if (keys != nullptr) {
        rf_heap_sweep(&keys->heap);
        free(keys);
    }
}
