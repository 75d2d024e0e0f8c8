/* SPDX-License-Identifier: MIT
 *
 * keys.h - a set of keys as the application's callbacks get it.
 */
#pragma once

#include "client/c/member/exclusive/values/set.h"

struct regfast_keys {
    struct rf_keys keys;
    bool is_copy;
    bool *has_failed;    /* regfast_keys_fail sets this flag. It is NULL in `pack`. */
    struct rf_heap heap; /* The heap owns the ranges of an allocated set. */
};

/* Waits for memory if necessary. Pass the result to regfast_keys_free. */
struct regfast_keys *rf_keys_copy(struct rf_keys keys);
