/* SPDX-License-Identifier: MIT
 *
 * unix.h - the listening Unix socket of the admin API, and its file.
 *
 * PATH.lock is locked for as long as the socket is served. Otherwise, if two registries started at
 * the same time and both found a stale socket, one could remove the other's. The kernel releases
 * the lock when the process ends, however it ends.
 */
#pragma once

#include <stdint.h>
#include <sys/socket.h>
#include <sys/types.h>
#include <sys/un.h>

#include "core/base/error.h"

constexpr int RF_UNIX_PATH_SIZE_MAX = sizeof(((struct sockaddr_un *)0)->sun_path) - 1;

struct rf_unix_listener {
    int fd;      /* listening, non-blocking */
    int lock_fd; /* holds the lock */
    dev_t device;
    ino_t inode; /* of the socket file, so that a replacement is never removed */
    char path[RF_UNIX_PATH_SIZE_MAX + 1];
    char lock_path[RF_UNIX_PATH_SIZE_MAX + sizeof(".lock")];
};

/*
 * Listens at `path`, which has mode 0600 from the moment it exists. A stale socket is replaced.
 *
 * Ownership: the caller ends *ret_listener with rf_unix_listener_close; untouched on failure.
 * Errors:    -EINVAL the path is empty; -ENAMETOOLONG it exceeds RF_UNIX_PATH_SIZE_MAX bytes;
 *            -EADDRINUSE another process serves it; -EEXIST it is not a socket; other -errno.
 */
[[nodiscard]] int rf_unix_listener_open(const char *path, struct rf_unix_listener *ret_listener,
                                        struct rf_error *err);

/* Closes the socket, and removes both files unless they have been replaced. */
void rf_unix_listener_close(struct rf_unix_listener *listener);

/* The credentials of the process that opened a connection. All are -1 if they are unknown. */
struct ucred rf_unix_peer(int fd);
