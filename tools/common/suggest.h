/* SPDX-License-Identifier: MIT
 *
 * suggest.h - "did you mean": which of some names a mistyped one is most like.
 */
#ifndef RF_TOOLS_COMMON_SUGGEST_H
#define RF_TOOLS_COMMON_SUGGEST_H

#include <stddef.h>

/*
 * `items` is an array of `count` structs of `size` bytes, each of which begins with its name, a
 * const char *. Letters that are missing, added, wrong or swapped are counted.
 * Returns the name with the fewest of them; NULL: `wanted` can mean none.
 */
const char *rf_suggest(const char *wanted, const void *items, size_t count, size_t size);

#endif
