/* SPDX-License-Identifier: MIT
 *
 * fork.h - what becomes of a node's sockets in a child process.
 *
 * A service may fork workers that outlive it. If they kept its sockets, the machine would accept
 * connections to a node that is gone: the others would take it for a busy one, and its name would
 * stay where it was. So the child closes them before fork(2) returns there. The parent's are not
 * touched: no shutdown(2), and no change to the epoll set, which is the parent's too.
 */
#ifndef RF_GOSSIP_IO_FORK_H
#define RF_GOSSIP_IO_FORK_H

#include "core/base/error.h"
#include "gossip/io/sockets.h"
#include "gossip/io/streams.h"

/* The sockets of one node. Ownership: the caller's, until it is removed. */
struct rf_fork_guard {
    struct rf_gossip_sockets *sockets;
    struct rf_streams *streams;
    struct rf_fork_guard *next; /* private */
};

/* From now on a child process closes these. Errors: -ENOMEM. Threads: any. */
RF_NODISCARD int rf_fork_guard_add(struct rf_fork_guard *guard, struct rf_error *err);

/* Closes the guarded sockets, and puts these in their place. Threads: any. */
void rf_fork_guard_replace(struct rf_fork_guard *guard, const struct rf_gossip_sockets *sockets);

/* Before the sockets are closed and the streams are freed. A guard that was never added, or is
 * removed already, is ignored. Threads: any; waits for a fork that is under way. */
void rf_fork_guard_remove(const struct rf_fork_guard *guard);

#endif
