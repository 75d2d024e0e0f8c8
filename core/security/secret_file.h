/* SPDX-License-Identifier: MIT
 *
 * secret_file.h - protects and writes small files that hold secrets. All functions block.
 *
 * Messages name neither the file nor its contents: the caller adds the name.
 */
#pragma once

#include <sys/types.h>

#include "core/base/error.h"
#include "core/base/slice.h"

/* Errors: -EACCES if the path is a regular file that other users may access. */
[[nodiscard]] int rf_secret_file_check_mode(const char *path, struct rf_error *err);

/* Creates a file, and syncs it. Errors: -EEXIST; other -errno. No new file remains then. */
[[nodiscard]] int rf_secret_file_create(const char *path, mode_t mode, struct rf_slice contents,
                                        struct rf_error *err);

/*
 * Replaces a file atomically, following a symbolic link, and keeps its mode and owner. A file that
 * does not exist gets mode 0600. Of concurrent writers, the last one wins.
 * Errors: -errno. The file is unchanged, unless only the final sync of its directory failed.
 */
[[nodiscard]] int rf_secret_file_replace(const char *path, struct rf_slice contents,
                                         struct rf_error *err);
