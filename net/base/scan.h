/* SPDX-License-Identifier: MIT
 *
 * scan.h - takes apart the texts of a request. They are borrowed, have a size, and no NUL at the
 * end.
 */
#ifndef RF_NET_BASE_SCAN_H
#define RF_NET_BASE_SCAN_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#include <strings.h>

#include "core/base/text.h"
#include "core/wire/wire.h"

static inline bool rf_scan_is(struct rf_slice text, const char *word)
{
    return text.size == strlen(word) && memcmp(text.data, word, strlen(word)) == 0;
}

/* Compares without regard to case. */
static inline bool rf_scan_is_like(struct rf_slice text, const char *word)
{
    return text.size == strlen(word) &&
           (rf_scan_is(text, word) || strncasecmp((const char *)text.data, word, text.size) == 0);
}

/* If `text` begins with `word`, takes it away and returns true. */
static inline bool rf_scan_skip(struct rf_slice *text, const char *word)
{
    const size_t size = strlen(word);
    if (text->size < size || memcmp(text->data, word, size) != 0) {
        return false;
    }
    *text = rf_slice((const char *)text->data + size, text->size - size);
    return true;
}

/* Returns what stands before the first `separator`, or all. `text` keeps what stands behind it. */
struct rf_slice rf_scan_until(struct rf_slice *text, char separator);

/* Without spaces and tabs at both ends. */
struct rf_slice rf_scan_trim(struct rf_slice text);

/* Whether it has a control character other than a tab. */
bool rf_scan_has_control(struct rf_slice text);

/* Whether a list such as "a, b;q=1" has the item `word`, in any case. */
bool rf_scan_has_item(struct rf_slice list, const char *word);

/* Takes the digits, of base 10 or 16, from the beginning of `text`. False: there is none, or the
 * number has more than 64 bits. */
bool rf_scan_number(struct rf_slice *text, unsigned base, uint64_t *ret_number);

/* RF_QUOTED for such a text, up to its first NUL. */
#define RF_SCAN_QUOTED(text) rf_scan_quote((text), (char[RF_QUOTE_SIZE]){""})
const char *rf_scan_quote(struct rf_slice text, char quoted[RF_QUOTE_SIZE]);

#endif
