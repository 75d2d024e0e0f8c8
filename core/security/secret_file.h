/* SPDX-License-Identifier: MIT
 *
 * secret_file.h - reads and writes small files that hold secrets. All functions block on the disk.
 *
 * Messages name neither the file nor its contents: the caller adds the name.
 */
#ifndef RF_CORE_SECURITY_SECRET_FILE_H
#define RF_CORE_SECURITY_SECRET_FILE_H

#include <sys/types.h>

#include "core/base/error.h"
#include "core/base/slice.h"

/*
 * Reads a regular file of at most `size_max` bytes. A NUL follows the contents.
 * Ownership: the caller passes *ret_contents to rf_secret_file_free.
 * Errors:    -EINVAL not a regular file, or only white space; RF_ELIMIT too large; other -errno.
 */
RF_NODISCARD int rf_secret_file_read(const char *path, size_t size_max,
                                     struct rf_slice *ret_contents, struct rf_error *err);

/* Errors: -EACCES if the path is a regular file that other users may access. */
RF_NODISCARD int rf_secret_file_check_mode(const char *path, struct rf_error *err);

/* Overwrites and frees what rf_secret_file_read has returned. An absent slice is allowed. */
void rf_secret_file_free(struct rf_slice contents);

/* Creates a file, and syncs it. Errors: -EEXIST; other -errno. No new file remains then. */
RF_NODISCARD int rf_secret_file_create(const char *path, mode_t mode, struct rf_slice contents,
                                       struct rf_error *err);

/*
 * Replaces a file atomically, following a symbolic link, and keeps its mode and owner. A file that
 * does not exist gets mode 0600. Of concurrent writers, the last one wins.
 * Errors: -errno. The file is unchanged, unless only the final sync of its directory failed.
 */
RF_NODISCARD int rf_secret_file_replace(const char *path, struct rf_slice contents,
                                        struct rf_error *err);

#endif
