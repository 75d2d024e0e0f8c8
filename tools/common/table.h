/* SPDX-License-Identifier: MIT
 *
 * table.h - a table as it is printed, for people and for scripts. All lists of regfast are such
 * tables.
 *
 * On a terminal a table has a header and colours and keeps to the terminal's width: its longest
 * texts are cut in the middle, where three dots stand, or, if that is not enough, the last columns
 * stand below the others. Elsewhere it is as wide as it is, and a list has tabs between its cells
 * and no header.
 */
#ifndef RF_TOOLS_COMMON_TABLE_H
#define RF_TOOLS_COMMON_TABLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>

#include "core/base/error.h"

enum { RF_COLUMNS_MAX = 16 };

enum rf_column_kind {
    RF_TEXT,   /* is cut where the terminal is too narrow */
    RF_WHOLE,  /* a text that is never cut */
    RF_PROSE,  /* is broken at spaces; the last column only */
    RF_STATE,  /* "alive", "failed" and the like, in a colour of its own */
    RF_NUMBER, /* flush right */
    RF_FAULTS, /* a number that should be 0 */
};

struct rf_column {
    const char *title; /* NULL in the first column: the table has no header */
    enum rf_column_kind kind;
};

/* Begins as {RF_TABLE(columns)}, where `columns` is an array. Ends by rf_table_print. */
struct rf_table {
    const struct rf_column *columns;
    size_t columns_count;
    bool is_list;                  /* tabs and no header where it is not printed on a terminal */
    bool is_plain;                 /* as wide as it is, and without colours, also on a terminal */
    char **cells;                  /* private: row by row */
    size_t count;                  /* of cells; read only */
    size_t capacity;               /* private */
    bool has_failed;               /* private: there was no memory for a cell */
    bool has_header;               /* private: it has been printed */
    size_t widths[RF_COLUMNS_MAX]; /* private: of what has been printed */
};

#define RF_TABLE(array) .columns = (array), .columns_count = sizeof(array) / sizeof((array)[0])

/* Adds the next cell: those of the first row, then those of the second. A cell may be empty. */
void rf_table_add(struct rf_table *table, const char *format, ...) RF_PRINTF(2, 3);

/* Prints whole rows and forgets them. Rows that are added and printed later stand below the same
 * header. Returns false if there was no memory; then nothing is printed. */
RF_NODISCARD bool rf_table_print(struct rf_table *table, FILE *stream);

/* Prints a text in lines of at most `width`, broken at spaces. Those after the first begin at
 * `indent`; the last one is not ended. */
void rf_table_print_prose(const char *text, size_t width, size_t indent, FILE *stream);

#endif
