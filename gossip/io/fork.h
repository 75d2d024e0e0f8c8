/* SPDX-License-Identifier: MIT
 *
 * fork.h - closes a node's sockets in child processes.
 *
 * A service may fork workers that outlive it. If they kept its sockets, the host would accept
 * connections for a node that is gone. Peers would consider it merely slow, and its name could not
 * move. So the child closes them before fork(2) returns. The parent is unaffected: there is no
 * shutdown(2), and no change to the shared epoll set.
 */
#pragma once

#include "core/base/error.h"
#include "gossip/io/sockets.h"
#include "gossip/io/streams.h"

/* The sockets of one node. The caller keeps the struct valid until it is removed. */
struct rf_fork_guard {
    struct rf_gossip_sockets *sockets;
    struct rf_streams *streams;
    struct rf_fork_guard *next; /* private */
};

/* Makes child processes close these sockets. Errors: -ENOMEM. Threads: any. */
[[nodiscard]] int rf_fork_guard_add(struct rf_fork_guard *guard, struct rf_error *err);

/* Closes the guarded sockets and replaces them. Threads: any. */
void rf_fork_guard_replace(struct rf_fork_guard *guard, const struct rf_gossip_sockets *sockets);

/*
 * Call before closing the sockets and freeing the streams. Ignores a guard that is not registered.
 * Threads: any. Waits for a fork in progress.
 */
void rf_fork_guard_remove(const struct rf_fork_guard *guard);
