/* SPDX-License-Identifier: MIT */
#include "client/c/member/exclusive/keys.h"

#include "client/c/regfast.h"

int regfast_keys_include(const struct regfast_keys *keys, const void *key, size_t key_size)
{
    return keys != NULL && (key != NULL || key_size == 0) &&
           rf_keys_have(&keys->keys, rf_placement_hash(keys->keys.placement, key, key_size));
}

double regfast_keys_share(const struct regfast_keys *keys)
{
    return keys != NULL ? rf_set_share(keys->keys.ranges) : 0;
}

int regfast_keys_is_copy(const struct regfast_keys *keys)
{
    return keys != NULL && keys->is_copy;
}

void regfast_keys_fail(const struct regfast_keys *keys)
{
    if (keys != NULL && keys->has_failed != NULL) {
        *keys->has_failed = true;
    }
}
