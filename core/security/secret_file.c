/* SPDX-License-Identifier: MIT */
#include "core/security/secret_file.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <openssl/crypto.h>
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

static int read_open(int fd, size_t size_max, struct rf_slice *ret_contents, struct rf_error *err)
{
    struct stat status;
    if (fstat(fd, &status) < 0) {
        return fail(-errno, err);
    }
    if (!S_ISREG(status.st_mode)) {
        return rf_error_set(err, -EINVAL, "not a regular file");
    }
    if ((uint64_t)status.st_size > size_max) {
        return rf_error_set(err, RF_ELIMIT, "%lld bytes, allowed %zu", (long long)status.st_size,
                            size_max);
    }
    char *text = calloc(1, (size_t)status.st_size + 1);
    if (text == NULL) {
        return fail(-ENOMEM, err);
    }
    size_t size = 0;
    ssize_t got;
    do {
        got = read(fd, text + size, (size_t)status.st_size - size);
        size += got > 0 ? (size_t)got : 0;
    } while (got > 0 || (got < 0 && errno == EINTR));
    int code = got < 0 ? fail(-errno, err) : 0;
    if (code == 0 && strspn(text, " \t\r\n") == size) {
        code = rf_error_set(err, -EINVAL, "the file is empty");
    }
    if (code < 0) {
        rf_secret_file_free(rf_slice(text, size));
        return code;
    }
    *ret_contents = rf_slice(text, size);
    return 0;
}

int rf_secret_file_read(const char *path, size_t size_max, struct rf_slice *ret_contents,
                        struct rf_error *err)
{
    /* O_NONBLOCK: opening a FIFO would wait for a writer. */
    const int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK);
    if (fd < 0) {
        return fail(-errno, err);
    }
    const int code = read_open(fd, size_max, ret_contents, err);
    (void)close(fd);
    return code;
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

void rf_secret_file_free(struct rf_slice contents)
{
    if (contents.data != NULL) {
        OPENSSL_cleanse((void *)contents.data, contents.size);
        free((void *)contents.data);
    }
}

/* Opens the directory that `path` is in. Returns the descriptor, or a negative errno. */
static int open_directory(const char *path)
{
    char copy[PATH_MAX];
    (void)snprintf(copy, sizeof(copy), "%s", path);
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
    const size_t start = slash != NULL ? (size_t)(slash + 1 - path) : 0; /* of the file name */
    const int code = rf_file_commit(dir_fd, fd, temporary + start, path + start, contents);
    (void)close(fd); /* fsync has reported any error */
    return code;
}

int rf_secret_file_replace(const char *path, struct rf_slice contents, struct rf_error *err)
{
    char *target = realpath(path, NULL); /* a rename would replace a link, not its target */
    if (target == NULL && errno != ENOENT) {
        return fail(-errno, err);
    }
    path = target != NULL ? target : path;
    const int dir_fd = open_directory(path);
    const int code = dir_fd < 0 ? dir_fd : replace(dir_fd, path, contents);
    (void)close(dir_fd); /* it may be negative */
    free(target);
    return code < 0 ? fail(code, err) : 0;
}
