/* SPDX-License-Identifier: MIT */
#include "core/os/saved_file.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define KEPT_INFIX ".kept."

int rf_saved_file_fail_read(const char *name, int code, struct rf_error *err)
{
    return rf_error_set(err, code,
                        "cannot read %s in -data-dir: %s; repair its owner, its mode or the host, "
                        "or move the file away to start without it",
                        name, rf_strerror(code));
}

/* Returns true if an earlier start has already kept this very file as `ret_kept`. */
static bool choose_kept_name(int dir_fd, const char *name, char ret_kept[NAME_MAX + 1])
{
    struct stat original = {};
    (void)fstatat(dir_fd, name, &original, 0); /* after a failure it equals no file */
    for (int number = 1; number <= RF_KEPT_FILES_MAX; number++) {
        snprintf(ret_kept, NAME_MAX + 1, "%s" KEPT_INFIX "%d", name, number);
        struct stat kept;
        if (fstatat(dir_fd, ret_kept, &kept, 0) < 0) {
            return false;
        }
        if (kept.st_ino == original.st_ino) {
            return true;
        }
    }
    return false;
}

int rf_saved_file_keep(int dir_fd, const char *name, const struct rf_log *log, struct rf_error *err)
{
    char kept[NAME_MAX + 1];
    if (!choose_kept_name(dir_fd, name, kept)) {
        (void)unlinkat(dir_fd, kept, 0); /* it need not exist */
        /* A link leaves the usable part in place, in case this start fails. Not every file system
         * has links. */
        if (linkat(dir_fd, name, dir_fd, kept, 0) < 0 && renameat(dir_fd, name, dir_fd, kept) < 0) {
            const int code = -errno;
            return rf_error_set(err, code,
                                "%s in -data-dir cannot be used in full, and cannot be kept as %s: "
                                "%s; repair the directory, or move the file away",
                                name, kept, rf_strerror(code));
        }
    }
    rf_log(log, RF_LOG_WARN,
           "file_kept file=%s as=%s text=\"it was not used in full; check what is missing, and "
           "then delete the kept file\"",
           name, kept);
    return 0;
}

int rf_saved_file_count_kept(int dir_fd)
{
    const int fd = openat(dir_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return -errno;
    }
    DIR *directory = fdopendir(fd);
    if (directory == nullptr) {
        close(fd);
        return -ENOMEM;
    }
    int count = 0;
    for (const struct dirent *entry; (entry = readdir(directory)) != nullptr;) {
        count += strstr(entry->d_name, KEPT_INFIX) != nullptr;
    }
    (void)closedir(directory);
    return count;
}
