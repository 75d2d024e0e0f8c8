/* SPDX-License-Identifier: MIT */
#include "core/security/secret_file.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/os/file.h"

static int fail(int code, struct rf_error *err)
{
    return rf_error_set(err, code, "%s", rf_strerror(code));
}

/* Root may give its file to another user through the group, as Kubernetes does with a Secret. */
static mode_t forbidden_bits(const struct stat *status)
{
    return status->st_uid == 0 && geteuid() != 0 ? 037 : 077;
}

int rf_secret_file_check_mode(const char *path, struct rf_error *err)
{
    struct stat status;
    if (stat(path, &status) == 0 && S_ISREG(status.st_mode) &&
        (status.st_mode & forbidden_bits(&status)) != 0) {
        return rf_error_set(err, -EACCES,
                            "mode %04o lets other users read it, expected 0600: run chmod 600",
                            (unsigned)status.st_mode & 07777);
    }
    return 0;
}

/* Opens the directory that `path` is in. Returns the descriptor, or a negative errno. */
static int open_directory(const char *path)
{
    char copy[PATH_MAX];
    snprintf(copy, sizeof(copy), "%s", path);
    const int fd = open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return fd < 0 ? -errno : fd;
}

int rf_secret_file_create(const char *path, mode_t mode, struct rf_slice contents,
                          struct rf_error *err)
{
    const int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
    if (fd < 0) {
        return fail(-errno, err);
    }
    const int dir_fd = open_directory(path);
    int code = dir_fd < 0 ? dir_fd : rf_file_write(fd, contents);
    if (code == 0 && (fsync(fd) < 0 || fsync(dir_fd) < 0)) { /* the name must be durable too */
        code = -errno;
    }
    (void)close(fd);     /* fsync has reported any error */
    (void)close(dir_fd); /* it may be negative */
    if (code < 0) {
        (void)unlink(path); /* best effort */
        return fail(code, err);
    }
    return 0;
}

static int replace(int dir_fd, const char *path, struct rf_slice contents)
{
    char temporary[PATH_MAX];
    if ((size_t)snprintf(temporary, sizeof(temporary), "%s.XXXXXX", path) >= sizeof(temporary)) {
        return -ENAMETOOLONG;
    }
    const int fd = mkostemp(temporary, O_CLOEXEC);
    if (fd < 0) {
        return -errno;
    }
    struct stat old;
    /* Only root may change the owner. Another user keeps the file to itself. */
    if (stat(path, &old) == 0 && fchown(fd, old.st_uid, old.st_gid) == 0) {
        (void)fchmod(fd, old.st_mode & ACCESSPERMS);
    }
    const char *slash = strrchr(path, '/');
    const size_t start = slash != nullptr ? (size_t)(slash + 1 - path) : 0; /* of the file name */
    const int code = rf_file_commit(dir_fd, fd, temporary + start, path + start, contents);
    (void)close(fd); /* fsync has reported any error */
    return code;
}

int rf_secret_file_replace(const char *path, struct rf_slice contents, struct rf_error *err)
{
    char *target = realpath(path, nullptr); /* a rename would replace a link, not its target */
    if (target == nullptr && errno != ENOENT) {
        return fail(-errno, err);
    }
    path = target != nullptr ? target : path;
    const int dir_fd = open_directory(path);
    const int code = dir_fd < 0 ? dir_fd : replace(dir_fd, path, contents);
    (void)close(dir_fd); /* it may be negative */
    free(target);
    return code < 0 ? fail(code, err) : 0;
}
