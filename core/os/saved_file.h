/* SPDX-License-Identifier: MIT
 *
 * saved_file.h - what becomes of a file in the data directory that a start cannot use.
 */
#pragma once

#include "core/base/error.h"
#include "core/base/log.h"

/* Describes the error `code` in reading the file `name`, with the remedy. Returns `code`. */
int rf_saved_file_fail_read(const char *name, int code, struct rf_error *err);

/* for each name, so that repeated damage cannot fill the disk */
constexpr int RF_KEPT_FILES_MAX = 3;

/*
 * Preserves a file that is about to be replaced although it was not used in full, and logs that.
 * It gets the first free name NAME.kept.N. If none is free, it takes the last of them.
 * Errors: -errno; the file must then not be replaced.
 */
[[nodiscard]] int rf_saved_file_keep(int dir_fd, const char *name, const struct rf_log *log,
                                     struct rf_error *err);

/* Returns the number of such files, or -errno. It blocks on the disk. */
int rf_saved_file_count_kept(int dir_fd);
