/* SPDX-License-Identifier: MIT
 *
 * disabled.h - the set of its own v2 points that a member has taken off the ring.
 *
 * The set is a string of lowercase hexadecimal digits, or NULL if it is empty. Bit b of digit i
 * stands for the point with the number 4 * i + b. The last digit is not 0, so each set has one
 * spelling. Point 0 is never in the set, so a member has a point whatever its weight.
 * docs/reference/placements.md has the definition.
 */
#pragma once

#include <stdint.h>
#include <string.h>

#include "core/base/slice.h"

constexpr int RF_DISABLED_SIZE_MAX = 1024;                       /* digits */
constexpr int RF_DISABLED_POINTS_MAX = 4 * RF_DISABLED_SIZE_MAX; /* numbers are below this */
constexpr int RF_DISABLED_WEIGHT_MAX = 4000; /* the weight that has so many points */

#define RF_DISABLED_DIGITS "0123456789abcdef"

static inline unsigned rf_disabled_digit(struct rf_slice set, size_t index)
{
    const unsigned digit = index < set.size ? set.data[index] : '0';
    return digit <= '9' ? digit - '0' : digit - 'a' + 10;
}

/* `set` is rf_slice_text of a valid set. */
static inline bool rf_disabled_has(struct rf_slice set, uint32_t number)
{
    return (rf_disabled_digit(set, number / 4) >> number % 4 & 1) != 0;
}

/* How many of a member's `points_count` points are in the set. */
static inline uint32_t rf_disabled_count(const char *set, uint32_t points_count)
{
    const struct rf_slice digits = rf_slice_text(set);
    uint32_t count = 0;
    for (uint32_t number = 0; number < points_count && number < 4 * digits.size; number++) {
        count += rf_disabled_has(digits, number);
    }
    return count;
}

/* NULL is valid. */
static inline bool rf_disabled_is_valid(const char *set)
{
    const struct rf_slice digits = rf_slice_text(set);
    return set == nullptr || (digits.size >= 1 && digits.size <= RF_DISABLED_SIZE_MAX &&
                              strspn(set, RF_DISABLED_DIGITS) == digits.size &&
                              set[digits.size - 1] != '0' && !rf_disabled_has(digits, 0));
}

/* Adds a point, 1..RF_DISABLED_POINTS_MAX - 1, or removes it. Here the empty set is "". */
static inline void rf_disabled_toggle(char set[RF_DISABLED_SIZE_MAX + 1], uint32_t number)
{
    size_t size = strlen(set);
    while (size <= number / 4) {
        set[size++] = '0';
    }
    const unsigned digit = rf_disabled_digit(rf_slice(set, size), number / 4);
    set[number / 4] = RF_DISABLED_DIGITS[digit ^ 1U << number % 4];
    while (size > 0 && set[size - 1] == '0') {
        size--;
    }
    set[size] = '\0';
}
