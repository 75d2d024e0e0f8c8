/* SPDX-License-Identifier: MIT */
#include "net/transport/unix.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

constexpr int BACKLOG = 16;
/* a try fails only if another process unlinks the lock just then */
constexpr int LOCK_TRIES_MAX = 100;

static int fail(struct rf_error *err, const char *path, const char *what)
{
    int code = -errno;
    return rf_error_set(err, code, "admin socket '%s': %s: %s", path, what, strerror(-code));
}

static int fail_in_use(struct rf_error *err, const char *path)
{
    return rf_error_set(err, -EADDRINUSE,
                        "admin socket '%s': another process serves it; stop that one or choose "
                        "another path with -admin",
                        path);
}

static struct sockaddr_un address_of(const char *path)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    memcpy(address.sun_path, path, strlen(path) + 1);
    return address;
}

/* ---- the lock ---- */

static bool is_file_at(int fd, const char *path)
{
    struct stat opened;
    struct stat named;
    return fstat(fd, &opened) == 0 && lstat(path, &named) == 0 && opened.st_dev == named.st_dev &&
           opened.st_ino == named.st_ino;
}

/* Returns the descriptor that holds the lock. */
static int lock(const char *path, const char *lock_path, struct rf_error *err)
{
    for (int i = 0; i < LOCK_TRIES_MAX; i++) {
        int fd = open(lock_path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
        if (fd < 0) {
            return fail(err, lock_path, "cannot open");
        }
        if (flock(fd, LOCK_EX | LOCK_NB) < 0) {
            int code =
                errno == EWOULDBLOCK ? fail_in_use(err, path) : fail(err, lock_path, "cannot lock");
            (void)close(fd);
            return code;
        }
        if (is_file_at(fd, lock_path)) {
            return fd;
        }
        (void)close(fd); /* its previous owner has unlinked it: retry */
    }
    return rf_error_set(err, -EAGAIN, "admin socket '%s': cannot get its lock; retry", path);
}

static void unlock(const struct rf_unix_listener *listener)
{
    if (is_file_at(listener->lock_fd, listener->lock_path)) {
        (void)unlink(listener->lock_path); /* a leftover lock file is harmless */
    }
    (void)close(listener->lock_fd);
}

/* ---- the socket ---- */

/* Removes the socket of a killed process. The caller holds the lock. */
static int remove_stale(const char *path, struct rf_error *err)
{
    struct stat status;
    if (lstat(path, &status) < 0) {
        return errno == ENOENT ? 0 : fail(err, path, "cannot stat");
    }
    if (!S_ISSOCK(status.st_mode)) {
        return rf_error_set(err, -EEXIST,
                            "admin socket '%s': the path exists and is not a socket; remove it "
                            "or choose another path with -admin",
                            path);
    }
    /* The socket may belong to another program, which does not use our lock. */
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return fail(err, path, "socket");
    }
    struct sockaddr_un address = address_of(path);
    bool is_served =
        connect(fd, (struct sockaddr *)&address, sizeof(address)) == 0 || errno != ECONNREFUSED;
    (void)close(fd);
    if (is_served) {
        return fail_in_use(err, path);
    }
    return unlink(path) < 0 ? fail(err, path, "cannot remove the old one") : 0;
}

static int listen_at(struct rf_unix_listener *listener, struct rf_error *err)
{
    const char *path = listener->path;
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return fail(err, path, "socket");
    }
    struct sockaddr_un address = address_of(path);
    struct stat status;
    /* The file inherits the mode of the unbound socket. Changing the umask instead would affect
     * other threads. */
    if (fchmod(fd, 0600) < 0 || bind(fd, (struct sockaddr *)&address, sizeof(address)) < 0 ||
        lstat(path, &status) < 0 || listen(fd, BACKLOG) < 0) {
        int code = fail(err, path, "cannot listen");
        (void)close(fd);
        return code;
    }
    listener->fd = fd;
    listener->device = status.st_dev;
    listener->inode = status.st_ino;
    return 0;
}

int rf_unix_listener_open(const char *path, struct rf_unix_listener *ret_listener,
                          struct rf_error *err)
{
    size_t size = strlen(path);
    if (size == 0) {
        return rf_error_set(err, -EINVAL, "admin socket: its path is empty");
    }
    if (size > RF_UNIX_PATH_SIZE_MAX) {
        return rf_error_set(err, -ENAMETOOLONG,
                            "admin socket '%.64s...': path of %zu bytes, allowed are %d (what a "
                            "socket's address holds); choose a shorter one with -admin",
                            path, size, (int)RF_UNIX_PATH_SIZE_MAX);
    }
    struct rf_unix_listener made = {.fd = -1};
    memcpy(made.path, path, size + 1);
    snprintf(made.lock_path, sizeof(made.lock_path), "%s.lock", path);
    made.lock_fd = lock(path, made.lock_path, err);
    if (made.lock_fd < 0) {
        return made.lock_fd;
    }
    int code = remove_stale(path, err);
    if (code == 0) {
        code = listen_at(&made, err);
    }
    if (code < 0) {
        unlock(&made);
        return code;
    }
    *ret_listener = made;
    return 0;
}

void rf_unix_listener_close(struct rf_unix_listener *listener)
{
    struct stat status;
    if (lstat(listener->path, &status) == 0 && status.st_dev == listener->device &&
        status.st_ino == listener->inode) {
        (void)unlink(listener->path); /* the next start replaces a leftover */
    }
    (void)close(listener->fd);
    unlock(listener);
}

struct ucred rf_unix_peer(int fd)
{
    struct ucred peer = {.pid = -1, .uid = (uid_t)-1, .gid = (gid_t)-1};
    socklen_t size = sizeof(peer);
    (void)getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &size); /* leaves `peer` unchanged */
    return peer;
}
