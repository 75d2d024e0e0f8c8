/* SPDX-License-Identifier: MIT
 *
 * data_dir.h - the directory for a node's persistent state, locked by one process at a time.
 */
#ifndef RF_GOSSIP_BASE_DATA_DIR_H
#define RF_GOSSIP_BASE_DATA_DIR_H

#include "core/base/error.h"
#include "core/base/log.h"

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
RF_NODISCARD int rf_data_dir_open(const char *path, struct rf_data_dir *ret_dir,
                                  struct rf_error *err);
void rf_data_dir_close(struct rf_data_dir *dir);

/* Describes the error `code` in reading the file `name`, with the remedy. Returns `code`. */
int rf_data_dir_fail_read(const char *name, int code, struct rf_error *err);

enum { RF_KEPT_FILES_MAX = 3 }; /* for each name, so that repeated damage cannot fill the disk */

/*
 * Preserves a file that is about to be replaced although it was not used in full, and logs that.
 * It gets the first free name NAME.kept.N. If none is free, it takes the last of them.
 * Errors: -errno; the file must then not be replaced.
 */
RF_NODISCARD int rf_data_dir_keep(int dir_fd, const char *name, const struct rf_log *log,
                                  struct rf_error *err);

/* Returns the number of such files, or -errno. It blocks on the disk. */
int rf_data_dir_count_kept(int dir_fd);

#endif
