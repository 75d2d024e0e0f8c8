/* SPDX-License-Identifier: MIT
 *
 * terminal.h - detects whether a stream is a terminal, and its width and colour support.
 */
#pragma once

#include <stddef.h>
#include <stdio.h>

struct rf_terminal {
    bool is_tty;      /* false for a file, a pipe or memory, which get no colours */
    bool has_colours; /* false if TERM=dumb or NO_COLOR is set: https://no-color.org */
    size_t columns;   /* 80 if unknown */
};

struct rf_terminal rf_terminal(FILE *stream);

/* The size in bytes of the first `characters` characters of UTF-8 text. */
size_t rf_terminal_bytes(const char *text, size_t characters);
