/* SPDX-License-Identifier: MIT */
#include "core/os/file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

int rf_file_write(int fd, struct rf_slice contents)
{
    while (contents.size > 0) {
        const ssize_t size = write(fd, contents.data, contents.size);
        if (size == 0 || (size < 0 && errno != EINTR)) {
            return size < 0 ? -errno : -EIO;
        }
        contents = rf_slice_after(contents, size > 0 ? (size_t)size : 0);
    }
    return 0;
}

int rf_file_commit(int dir_fd, int fd, const char *temporary, const char *name,
                   struct rf_slice contents)
{
    int code = rf_file_write(fd, contents);
    if (code == 0 && (fsync(fd) < 0 || renameat(dir_fd, temporary, dir_fd, name) < 0)) {
        code = -errno;
    }
    if (code < 0) {
        (void)unlinkat(dir_fd, temporary, 0); /* best effort */
        return code;
    }
    return fsync(dir_fd) < 0 ? -errno : 0;
}

int rf_file_open_temporary(int dir_fd, const char *name, char ret_temporary[NAME_MAX + 1])
{
    snprintf(ret_temporary, NAME_MAX + 1, "%s.new", name);
    /* O_NONBLOCK keeps a FIFO of that name from blocking the open. */
    const int flags = O_WRONLY | O_APPEND | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK;
    const int fd = openat(dir_fd, ret_temporary, flags, 0600);
    return fd < 0 ? -errno : fd;
}

int rf_file_replace(int dir_fd, const char *name, struct rf_slice contents)
{
    char temporary[NAME_MAX + 1];
    const int fd = rf_file_open_temporary(dir_fd, name, temporary);
    if (fd < 0) {
        return fd;
    }
    const int code = rf_file_commit(dir_fd, fd, temporary, name, contents);
    if (code < 0) {
        (void)close(fd);
    }
    return code < 0 ? code : fd;
}
