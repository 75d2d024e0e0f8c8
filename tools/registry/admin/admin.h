/* SPDX-License-Identifier: MIT
 *
 * admin.h - the admin socket, and the thread that executes its requests.
 *
 * The server speaks HTTP on the socket and queues each request (net/api/admin). This thread
 * executes one request at a time. It may block on gossip for seconds, which a worker must not do.
 */
#pragma once

#include "core/base/error.h"
#include "core/base/log.h"
#include "gossip/gossip.h"
#include "net/service/write/write_queue.h"
#include "net/source/lease/source.h"

struct rf_admin; /* private */

/*
 * Creates the socket at `path`. Requests are queued until rf_admin_start.
 * Ownership: the caller ends *ret_admin with rf_admin_free; it is untouched on failure.
 * Errors:    those of rf_unix_listener_open; -ENOMEM; -EMFILE.
 */
[[nodiscard]] int rf_admin_new(const char *path, const struct rf_log *log,
                               struct rf_admin **ret_admin, struct rf_error *err);

/* For the server's configuration. Lifetime: that of `admin`. */
int rf_admin_listener(const struct rf_admin *admin);
struct rf_write_queue *rf_admin_queue(struct rf_admin *admin);

/* Starts the thread. `gossip` and `leases` must outlive `admin`. Errors: -EAGAIN no more threads.
 */
[[nodiscard]] int rf_admin_start(struct rf_admin *admin, struct rf_gossip *gossip,
                                 struct rf_lease_source *leases, struct rf_error *err);

/* Removes the socket and waits for the request in progress. Call it after the server is freed. NULL
 * is allowed. */
void rf_admin_free(struct rf_admin *admin);
