/* SPDX-License-Identifier: MIT
 *
 * table.h - tabular output for terminals and scripts.
 *
 * On a terminal, a table has a header and colours, and fits the width: the longest texts are elided
 * in the middle, and if that is not enough, the last columns move to a second block. Elsewhere the
 * width is unlimited, and a list is tab-separated without a header.
 */
#pragma once

#include <stddef.h>
#include <stdio.h>

#include "core/base/countof.h"
#include "core/base/error.h"

constexpr int RF_COLUMNS_MAX = 16;

enum rf_column_kind {
    RF_TEXT,     /* elided if the terminal is too narrow */
    RF_MESSAGE,  /* the same, but it loses a leading "kind: " and then its end */
    RF_VERBATIM, /* text that is never elided */
    RF_PROSE,    /* wrapped at spaces; only for the last column */
    RF_STATE,    /* coloured by value: "alive", "failed" and so on */
    RF_NUMBER,   /* right-aligned */
    RF_FAULTS,   /* a number that is red unless it is 0 */
};

struct rf_column {
    const char *title; /* NULL in the first column: the table has no header */
    enum rf_column_kind kind;
};

/*
 * Initialize as {RF_TABLE(columns)}, where `columns` is an array. rf_table_print frees the cells.
 */
struct rf_table {
    const struct rf_column *columns;
    size_t columns_count;
    bool is_list;                  /* tab-separated and without a header, unless on a terminal */
    char **cells;                  /* private: row by row */
    size_t count;                  /* of cells; read only */
    size_t capacity;               /* private */
    bool has_header;               /* private: the header was printed */
    size_t widths[RF_COLUMNS_MAX]; /* private: of the rows printed so far */
};

#define RF_TABLE(array) .columns = (array), .columns_count = RF_COUNTOF(array)

/* Appends a cell, in row-major order. It may be empty. Aborts if memory runs out. */
void rf_table_add(struct rf_table *table, const char *format, ...) RF_PRINTF(2, 3);

/*
 * Prints and frees the rows, which must be complete. Rows added later continue under the same
 * header.
 */
void rf_table_print(struct rf_table *table, FILE *stream);

/* Prints text wrapped at `width`. Continuation lines are indented by `indent`. No final newline. */
void rf_table_print_prose(const char *text, size_t width, size_t indent, FILE *stream);
