/* SPDX-License-Identifier: MIT
 *
 * scan.h - parsing helpers for slices of a request, which are not NUL-terminated.
 */
#pragma once

#include <stdint.h>
#include <string.h>
#include <strings.h>

#include "core/base/text.h"
#include "core/wire/wire.h"

static inline bool rf_scan_is(struct rf_slice text, const char *word)
{
    return text.size == strlen(word) && memcmp(text.data, word, strlen(word)) == 0;
}

/* Case-insensitive comparison. */
static inline bool rf_scan_is_nocase(struct rf_slice text, const char *word)
{
    return text.size == strlen(word) &&
           (rf_scan_is(text, word) || strncasecmp((const char *)text.data, word, text.size) == 0);
}

/* If `text` begins with `word`, removes that prefix and returns true. */
static inline bool rf_scan_skip(struct rf_slice *text, const char *word)
{
    const size_t size = strlen(word);
    if (text->size < size || memcmp(text->data, word, size) != 0) {
        return false;
    }
    *text = rf_slice((const char *)text->data + size, text->size - size);
    return true;
}

/* Returns the part before the first `separator`, or everything. `text` keeps the part after it. */
struct rf_slice rf_scan_until(struct rf_slice *text, char separator);

/* Removes leading and trailing spaces and tabs. */
struct rf_slice rf_scan_trim(struct rf_slice text);

/* Whether it has a control character other than a tab. */
bool rf_scan_has_control(struct rf_slice text);

/* Whether a list such as "a, b" has the item `word`, in any case. */
bool rf_scan_has_item(struct rf_slice list, const char *word);

/* Removes a number in base 10 or 16 from the start of `text`. False: there is no digit, or the
 * number exceeds 64 bits. */
bool rf_scan_number(struct rf_slice *text, unsigned base, uint64_t *ret_number);

/* Percent-decodes into `out`, which has `text.size` bytes, and replaces '+' by `plus`. False: a '%'
 * is not followed by two hexadecimal digits. */
bool rf_scan_unescape(struct rf_slice text, char plus, uint8_t *out, struct rf_slice *ret_decoded);

/* RF_QUOTED for a slice, up to its first NUL. */
#define RF_SCAN_QUOTED(text) rf_scan_quote((text), (char[RF_QUOTE_SIZE]){""})
const char *rf_scan_quote(struct rf_slice text, char quoted[RF_QUOTE_SIZE]);
