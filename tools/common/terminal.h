/* SPDX-License-Identifier: MIT
 *
 * terminal.h - what a stream is printed on: a terminal with a size and colours, or something else.
 */
#ifndef RF_TOOLS_COMMON_TERMINAL_H
#define RF_TOOLS_COMMON_TERMINAL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>

struct rf_terminal {
    bool is_there;    /* false: a file, a pipe or memory; there are no colours then */
    bool has_colours; /* no for TERM=dumb, and if NO_COLOR is set: https://no-color.org */
    size_t columns;   /* 80 if it is not known */
};

struct rf_terminal rf_terminal(FILE *stream);

/* How many bytes the first `characters` characters of a UTF-8 text have. */
size_t rf_terminal_bytes(const char *text, size_t characters);

#endif
