/* SPDX-License-Identifier: MIT */
#pragma once

#include <stddef.h>

/* Binary search. Advances the size_t variable `low` to the first index before `end` for which
 * `is_before` is false, or to `end`. `is_before` is an expression of the new variable `index`. */
#define RF_LOWER_BOUND(low, end, index, is_before)        \
    for (size_t high_ = (end); (low) < high_;) {          \
        const size_t index = (low) + (high_ - (low)) / 2; \
        if (is_before) {                                  \
            (low) = (index) + 1;                          \
        } else {                                          \
            high_ = (index);                              \
        }                                                 \
    }
