/* SPDX-License-Identifier: MIT
 *
 * digits.h - numbers and bytes as text, several times faster than with snprintf.
 *
 * Each function ends the text with a NUL, and returns a pointer to that NUL.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

constexpr int RF_DECIMAL_SIZE = 21; /* of the largest number, with its NUL */

static inline char *rf_decimal(char *text, uint64_t number)
{
    char *end = text + 1;
    for (uint64_t rest = number; rest >= 10; rest /= 10) {
        end++;
    }
    *end = '\0';
    for (char *at = end; at > text; number /= 10) {
        *--at = (char)('0' + number % 10);
    }
    return end;
}

/* Writes the last `digits_count` digits in lower case, with leading zeros. */
static inline char *rf_hex(char *text, uint64_t number, size_t digits_count)
{
    text[digits_count] = '\0';
    for (size_t i = digits_count; i-- > 0; number >>= 4) {
        text[i] = "0123456789abcdef"[number & 15];
    }
    return text + digits_count;
}

/* Writes two digits for each of at least one byte. */
static inline char *rf_hex_bytes(char *text, const uint8_t *bytes, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        text = rf_hex(text, bytes[i], 2);
    }
    return text;
}
