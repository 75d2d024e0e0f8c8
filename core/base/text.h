/* SPDX-License-Identifier: MIT
 *
 * text.h - validation, escaping and copying of untrusted strings.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* long enough to recognize a string; three fit in an error message */
constexpr int RF_QUOTE_SIZE = 64;

/* Whether `text` has no ASCII control characters (below 0x20, and 0x7f). */
bool rf_text_is_clean(const char *text);

/*
 * For packing strings into one allocation. rf_text_size returns the size including the NUL.
 * rf_text_put copies the string to *at, advances *at and returns the copy. NULL has size 0, and its
 * copy is NULL.
 */
size_t rf_text_size(const char *text);
const char *rf_text_put(char **at, const char *text);

/* Compares two strings. NULL equals only NULL. */
bool rf_text_is_equal(const char *a, const char *b);

/* Decodes the first character of `text`. Returns its size, 1..4 bytes, or 0 for invalid UTF-8. */
size_t rf_text_character(const char *text, uint32_t *ret_character);

/* Whether `text` begins or ends with a space, or with a character that looks like one or like
 * nothing, such as a byte order mark. */
bool rf_text_is_padded(const char *text);

/*
 * The functions below keep unsafe characters out of terminals and logs: control characters
 * (including U+0080 to U+009F), line separators, bidirectional formatting characters such as
 * U+202E, and invalid UTF-8.
 */

/* Whether `text` has no unsafe characters. */
bool rf_text_is_printable(const char *text);

/* Replaces each byte of an unsafe character with '?'. */
void rf_text_clean(char *text);

/*
 * Returns a copy with unsafe bytes escaped as \xNN, except for the characters in `kept`. The caller
 * frees it. Returns NULL if out of memory.
 */
char *rf_text_escape(const char *text, const char *kept);

/*
 * Writes `text` in single quotes to `quoted`, and returns `quoted`. Unsafe bytes, invisible
 * characters such as a no-break space, quotes and backslashes are escaped as \xNN. Long strings are
 * truncated with "...". NULL becomes "(none)".
 */
const char *rf_text_quote(const char *text, char quoted[RF_QUOTE_SIZE]);

/* rf_text_quote into a buffer that lives until the end of the enclosing block. */
#define RF_QUOTED(text) rf_text_quote((text), (char[RF_QUOTE_SIZE]){""})
