/* SPDX-License-Identifier: MIT
 *
 * data_dir.h - the directory for a node's persistent state, locked by one process at a time.
 */
#pragma once

#include "core/base/error.h"

struct rf_data_dir {
    int fd;      /* the directory, for openat and fsync */
    int lock_fd; /* holds the lock while open */
};

/*
 * Opens and locks the directory, and creates it (mode 0700) if only the last path component is
 * missing. The file "lock" in it holds the process id. The lock is released when the process exits
 * for any reason.
 * Ownership: release it with rf_data_dir_close.
 * Errors: -EBUSY another process holds the lock; other -errno. The text names the directory.
 */
[[nodiscard]] int rf_data_dir_open(const char *path, struct rf_data_dir *ret_dir,
                                   struct rf_error *err);
void rf_data_dir_close(struct rf_data_dir *dir);
