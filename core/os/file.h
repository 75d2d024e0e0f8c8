/* SPDX-License-Identifier: MIT
 *
 * file.h - closing files, and writing them so that a crash leaves their old or their new contents.
 *
 * All functions block, and return a negative errno on failure.
 */
#pragma once

#include <limits.h>
#include <unistd.h>

#include "core/base/error.h"
#include "core/base/slice.h"

/* Closes *fd unless it is negative, and sets it to -1. */
static inline void rf_close(int *fd)
{
    if (*fd >= 0) {
        (void)close(*fd);
    }
    *fd = -1;
}

/* Writes all of `contents`. */
[[nodiscard]] int rf_file_write(int fd, struct rf_slice contents);

/*
 * Creates or empties "NAME.new", with mode 0600, for a file that has only one writer. Returns a
 * descriptor that appends to it, which the caller closes, and its name in `ret_temporary`.
 */
[[nodiscard]] int rf_file_open_temporary(int dir_fd, const char *name,
                                         char ret_temporary[NAME_MAX + 1]);

/*
 * Appends `contents` to `fd`, which is the file `temporary`, and renames that to `name`. Both
 * names are relative to the directory `dir_fd`. File and directory are synchronized to the disk.
 * After a failure, the temporary file is removed. `fd` stays open.
 */
[[nodiscard]] int rf_file_commit(int dir_fd, int fd, const char *temporary, const char *name,
                                 struct rf_slice contents);

/*
 * Replaces the file `name` atomically, by rf_file_open_temporary and rf_file_commit. Returns a
 * descriptor that appends to the new file, which the caller closes.
 */
[[nodiscard]] int rf_file_replace(int dir_fd, const char *name, struct rf_slice contents);
