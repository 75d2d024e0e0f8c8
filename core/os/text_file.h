/* SPDX-License-Identifier: MIT
 *
 * text_file.h - reads the text files that users supply, whole or line by line. Both block.
 *
 * Both drop the UTF-8 byte order mark of the file, and of each file that was appended to it. Both
 * return -EILSEQ for a NUL byte, which UTF-16 has, and for lines that end with CR alone. They do
 * not check or convert any other byte.
 *
 * Messages name neither the file nor its contents: the caller adds the name.
 */
#pragma once

#include <stdio.h>

#include "core/base/error.h"
#include "core/base/slice.h"

/*
 * Reads a regular file of at most `size_max` bytes. A NUL follows the contents.
 * Ownership: the caller passes *ret_contents to rf_text_file_free.
 * Errors:    -EINVAL not a regular file, or only white space; RF_ELIMIT too large; other -errno.
 */
[[nodiscard]] int rf_text_file_read(const char *path, size_t size_max,
                                    struct rf_slice *ret_contents, struct rf_error *err);

/* Overwrites and frees the contents, which may be a secret. An absent slice is allowed. */
void rf_text_file_free(struct rf_slice contents);

/* What a line's buffer needs besides the text: a byte order mark, CR, LF and NUL. */
constexpr int RF_LINE_EXTRA_SIZE = 6;

/* The caller sets the first three fields, and zeroes the others. */
struct rf_lines {
    FILE *file;      /* of any length, and it may be a pipe */
    char *text;      /* [size_max + RF_LINE_EXTRA_SIZE]: the line, without its LF or CRLF */
    size_t size_max; /* of a line */
    size_t size;     /* of `text`, which a NUL follows */
    size_t number;   /* of the line that was read or refused last, from 1 */
};

/*
 * Reads the next line, and nothing after it. The last line may lack its line end.
 * Returns 1, or 0 at the end of the file. Errors: RF_ELIMIT the line is too long; other -errno.
 */
[[nodiscard]] int rf_lines_next(struct rf_lines *lines, struct rf_error *err);
