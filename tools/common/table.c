/* SPDX-License-Identifier: MIT */
#include "tools/common/table.h"

#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/alloc.h"
#include "core/base/assert.h"
#include "core/base/countof.h"
#include "core/base/text.h"
#include "tools/common/terminal.h"

constexpr int GAP = 2;            /* spaces between columns */
constexpr int TEXT_WIDTH_MIN = 9; /* shorter abbreviations are unrecognizable */
constexpr int PROSE_WIDTH_MIN = 20;

static const char ellipsis[] = "\xe2\x80\xa6"; /* U+2026 */

/* ---- filling ---- */

void rf_table_add(struct rf_table *table, const char *format, ...)
{
    va_list args;
    char *text = nullptr;
    va_start(args, format);
    RF_MUST_GROW(table->cells, table->count, table->capacity);
    /* Escape control characters: names and keys are untrusted. */
    table->cells[table->count++] =
        RF_MUST(vasprintf(&text, format, args) < 0 ? nullptr : rf_text_escape(text, ""));
    va_end(args);
    free(text);
}

/* ---- widths ---- */

/* In code points, which is inexact for wide and combining characters. */
static size_t width_of(const char *text)
{
    size_t width = 0;
    for (; *text != '\0'; text++) {
        width += ((unsigned char)*text & 0xc0) != 0x80 ? 1 : 0;
    }
    return width;
}

static void widen(size_t *width, const char *cell)
{
    size_t needed = width_of(cell);
    *width = MAX(needed, *width);
}

/* Widens each column to its widest cell. Columns never shrink here. */
static void measure(struct rf_table *table)
{
    for (size_t i = 0; i < table->columns_count && table->columns[0].title != nullptr; i++) {
        widen(&table->widths[i], table->columns[i].title);
    }
    for (size_t i = 0; i < table->count; i++) {
        widen(&table->widths[i % table->columns_count], table->cells[i]);
    }
}

static bool may_shrink(const struct rf_table *table, size_t column)
{
    const enum rf_column_kind kind = table->columns[column].kind;
    return (kind == RF_TEXT || kind == RF_MESSAGE) && table->widths[column] > TEXT_WIDTH_MIN;
}

/* The width of the widest column that can be shortened, or NULL. */
static size_t *find_widest(struct rf_table *table)
{
    size_t *widest = nullptr;
    for (size_t i = 0; i < table->columns_count; i++) {
        if (may_shrink(table, i) && (widest == nullptr || table->widths[i] > *widest)) {
            widest = &table->widths[i];
        }
    }
    return widest;
}

/*
 * Shortens the widest text columns until the table fits, or none if it cannot fit. A prose column
 * wraps in the remaining width.
 */
static void fit(struct rf_table *table, size_t available)
{
    size_t last = table->columns_count - 1;
    size_t total = GAP * last;
    size_t spare = 0;
    for (size_t i = 0; i <= last; i++) {
        size_t width = table->widths[i];
        total += width;
        spare += may_shrink(table, i) ? width - TEXT_WIDTH_MIN : 0;
    }
    if (table->columns[last].kind == RF_PROSE) {
        size_t others = total - table->widths[last];
        table->widths[last] =
            available > others + PROSE_WIDTH_MIN ? available - others : (size_t)PROSE_WIDTH_MIN;
        return;
    }
    size_t excess = total > available ? total - available : 0;
    size_t *widest = excess <= spare ? find_widest(table) : nullptr;
    for (; excess > 0 && widest != nullptr; excess--) {
        --*widest;
        widest = find_widest(table);
    }
}

/* ---- printing ---- */

static const char *colour_of(enum rf_column_kind kind, const char *cell)
{
    static const char red[] = "\x1b[31m";
    static const char yellow[] = "\x1b[33m";
    static const struct {
        const char *state;
        const char *colour;
    } states[] = {{"alive", "\x1b[32m"}, {"agrees", "\x1b[32m"}, {"left", "\x1b[2m"},
                  {"failed", red},       {"differs", red},       {"no answer", red},
                  {"leaving", yellow},   {"draining", yellow},   {"joining", yellow},
                  {"unhealthy", red}};
    if (kind == RF_FAULTS) {
        return strcmp(cell, "0") != 0 ? red : nullptr;
    }
    for (size_t i = 0; kind == RF_STATE && i < RF_COUNTOF(states); i++) {
        if (strcmp(states[i].state, cell) == 0) {
            return states[i].colour;
        }
    }
    return nullptr;
}

static void print_spaces(size_t count, FILE *stream)
{
    while (count-- > 0) {
        fputc(' ', stream); /* the caller checks ferror */
    }
}

/*
 * `keeps_end` elides the middle, because names often differ only at the end, and addresses have
 * their port there.
 */
static void print_cut(const char *text, size_t width, bool keeps_end, FILE *stream)
{
    size_t all = width_of(text);
    if (all <= width) {
        fputs(text, stream);
        return;
    }
    size_t tail = keeps_end ? (width - 1) / 2 : 0;
    fprintf(stream, "%.*s%s%s", (int)rf_terminal_bytes(text, width - 1 - tail), text, ellipsis,
            text + rf_terminal_bytes(text, all - tail));
}

/* What a column shows of a cell, before it is cut. */
static const char *shown_text(const struct rf_table *table, size_t column, const char *cell)
{
    const char *details = table->columns[column].kind == RF_MESSAGE ? strstr(cell, ": ") : nullptr;
    return details != nullptr && width_of(cell) > table->widths[column] ? details + 2 : cell;
}

void rf_table_print_prose(const char *text, size_t width, size_t indent, FILE *stream)
{
    size_t column = 0;
    while (*text != '\0') {
        size_t size = strcspn(text, " ");
        if (column != 0 && column + 1 + size > width) {
            fputc('\n', stream);
            print_spaces(indent, stream);
            column = 0;
        }
        fprintf(stream, "%s%.*s", column != 0 ? " " : "", (int)size, text);
        column += size + (column != 0 ? 1 : 0);
        text += size;
        text += strspn(text, " ");
    }
}

static void print_cell(const struct rf_table *table, size_t column, const char *cell, size_t indent,
                       bool has_colours, FILE *stream)
{
    enum rf_column_kind kind = table->columns[column].kind;
    const char *colour = has_colours ? colour_of(kind, cell) : nullptr;
    fputs(colour != nullptr ? colour : "", stream);
    if (kind == RF_PROSE) {
        rf_table_print_prose(cell, table->widths[column], indent, stream);
    } else {
        print_cut(cell, table->widths[column], kind != RF_MESSAGE, stream);
    }
    fputs(colour != nullptr ? "\x1b[0m" : "", stream);
}

static bool is_right(enum rf_column_kind kind)
{
    return kind == RF_NUMBER || kind == RF_FAULTS;
}

/* Prints the first column and the columns [begin, end). */
static void print_row(const struct rf_table *table, size_t begin, size_t end, char *const *cells,
                      bool has_colours, FILE *stream)
{
    size_t owed = 0; /* pending spaces; deferred to avoid trailing whitespace */
    size_t indent = 0;
    for (size_t i = 0; i < end; i = i == 0 ? begin : i + 1) {
        const char *cell = shown_text(table, i, cells[i]);
        size_t width = width_of(cell);
        size_t gap = table->widths[i] > width ? table->widths[i] - width : 0;
        owed += is_right(table->columns[i].kind) ? gap : 0;
        if (cell[0] != '\0') {
            print_spaces(owed, stream);
            print_cell(table, i, cell, indent, has_colours, stream);
            owed = 0;
        }
        owed += is_right(table->columns[i].kind) ? (size_t)GAP : gap + GAP;
        indent += table->widths[i] + GAP;
    }
    fputc('\n', stream);
}

static void print_header(const struct rf_table *table, size_t begin, size_t end, bool has_colours,
                         FILE *stream)
{
    char *titles[RF_COLUMNS_MAX];
    for (size_t i = 0; i < table->columns_count; i++) {
        titles[i] = (char *)table->columns[i].title; /* not modified */
    }
    fputs(has_colours ? "\x1b[1m" : "", stream);
    print_row(table, begin, end, titles, false, stream);
    fputs(has_colours ? "\x1b[0m" : "", stream);
}

/* The end of the range of columns from `begin` that fits beside the first column. */
static size_t find_end(const struct rf_table *table, size_t begin, size_t available)
{
    size_t width = table->widths[0];
    size_t end = begin;
    while (end < table->columns_count) {
        width += GAP + table->widths[end];
        if (width > available && end > begin) {
            break;
        }
        end++;
    }
    return end;
}

/* Columns that do not fit continue in a further block, which repeats the first column. */
static void print_aligned(struct rf_table *table, const struct rf_terminal *terminal, FILE *stream)
{
    bool is_prose = table->columns[table->columns_count - 1].kind == RF_PROSE;
    size_t available = terminal->is_tty || is_prose ? terminal->columns : SIZE_MAX;
    measure(table);
    fit(table, available);
    size_t begin = 1;
    do {
        size_t end = find_end(table, begin, available);
        bool is_one_block = begin == 1 && end == table->columns_count;
        if (begin > 1) {
            fputc('\n', stream);
        }
        if (table->columns[0].title != nullptr && !(is_one_block && table->has_header)) {
            print_header(table, begin, end, terminal->has_colours, stream);
        }
        table->has_header = is_one_block;
        for (size_t i = 0; i < table->count; i += table->columns_count) {
            print_row(table, begin, end, table->cells + i, terminal->has_colours, stream);
        }
        begin = end;
    } while (begin < table->columns_count);
}

static void print_tab_separated(const struct rf_table *table, FILE *stream)
{
    for (size_t i = 0; i < table->count; i++) {
        bool is_last = (i + 1) % table->columns_count == 0;
        fprintf(stream, "%s%c", table->cells[i], is_last ? '\n' : '\t');
    }
}

void rf_table_print(struct rf_table *table, FILE *stream)
{
    RF_ASSERT(table->columns_count >= 1 && table->columns_count <= RF_COLUMNS_MAX);
    RF_ASSERT(table->count % table->columns_count == 0);
    const struct rf_terminal terminal = rf_terminal(stream);
    if (table->is_list && !terminal.is_tty) {
        print_tab_separated(table, stream);
    } else {
        print_aligned(table, &terminal, stream);
    }
    for (size_t i = 0; i < table->count; i++) {
        free(table->cells[i]);
    }
    free(table->cells);
    table->cells = nullptr;
    table->count = 0;
    table->capacity = 0;
}
