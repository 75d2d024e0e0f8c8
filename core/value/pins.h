/* SPDX-License-Identifier: MIT
 *
 * pins.h - the positions of the keys that an operator has pinned to a member.
 *
 * A position is the 64-bit hash of a key in the placement v2. A member's pins are one string, so
 * that they are copied and compared like its other fields: 16 lowercase hexadecimal digits for each
 * position, in ascending order, or NULL if there is none. Only this program writes such strings.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "core/encoding/digits.h"

constexpr int RF_PINS_MAX = 1000; /* in a group */
constexpr int RF_PIN_DIGITS = 16;
constexpr int RF_PINS_TEXT_SIZE = RF_PINS_MAX * RF_PIN_DIGITS + 1;

static inline size_t rf_pins_count(const char *pins)
{
    return pins != nullptr ? strlen(pins) / RF_PIN_DIGITS : 0;
}

/* `index` is below the count. */
static inline uint64_t rf_pins_at(const char *pins, size_t index)
{
    uint64_t position = 0;
    for (size_t i = 0; i < RF_PIN_DIGITS; i++) {
        const char digit = pins[index * RF_PIN_DIGITS + i];
        position = position << 4 | (uint64_t)(digit <= '9' ? digit - '0' : digit - 'a' + 10);
    }
    return position;
}

/* Cost: O(pins). */
static inline bool rf_pins_contain(const char *pins, uint64_t position)
{
    const size_t count = rf_pins_count(pins);
    for (size_t i = 0; i < count; i++) {
        if (rf_pins_at(pins, i) == position) {
            return true;
        }
    }
    return false;
}

/* Writes the position with this index, and ends the string after it. Returns `pins`. */
static inline char *rf_pins_set_last(char *pins, size_t index, uint64_t position)
{
    rf_hex(pins + index * RF_PIN_DIGITS, position, RF_PIN_DIGITS);
    return pins;
}
