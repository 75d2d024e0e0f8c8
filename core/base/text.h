/* SPDX-License-Identifier: MIT
 *
 * text.h - strings that others sent: whether they may be kept, and how to show those that may not.
 */
#ifndef RF_CORE_BASE_TEXT_H
#define RF_CORE_BASE_TEXT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    RF_QUOTE_SIZE = 64, /* enough to recognise a text by; an error text holds three of them */
};

/* Whether there are no bytes below 0x20 and no 0x7f: nothing that could forge a line of a log. */
bool rf_text_is_clean(const char *text);

/* For many texts in one allocation: the room that a text needs, and its copy at *at, which moves
 * on. NULL needs no room, and its copy is NULL. */
size_t rf_text_size(const char *text);
const char *rf_text_put(char **at, const char *text);

/* Whether two texts are equal. NULL is equal only to NULL. */
bool rf_text_is_equal(const char *a, const char *b);

/* Decodes the first character of `text`. Returns its size, 1..4 bytes; 0 if it is no UTF-8. */
size_t rf_text_character(const char *text, uint32_t *ret_character);

/*
 * These functions keep away from a terminal or a log what it would obey: control characters, also
 * U+0080 to U+009F; ends of lines; what turns the direction of writing, as U+202E; and bytes that
 * are no UTF-8.
 */

/* Whether the text has none of them. */
bool rf_text_is_printable(const char *text);

/* Replaces each of their bytes by '?'. */
void rf_text_clean(char *text);

/* A copy in which each of their bytes is \xNN, but for the characters in `kept`. The caller frees
 * it. NULL: out of memory. */
char *rf_text_escape(const char *text, const char *kept);

/*
 * Puts `text` between single quotes into `quoted`: those bytes, the quote and the backslash
 * become \xNN, and what does not fit becomes "...". Returns `quoted`. NULL gives "(none)".
 */
const char *rf_text_quote(const char *text, char quoted[RF_QUOTE_SIZE]);

/* The same in memory of its own, which lasts until the end of the block around it. */
#define RF_QUOTED(text) rf_text_quote((text), (char[RF_QUOTE_SIZE]){""})

#endif
