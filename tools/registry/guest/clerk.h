/* SPDX-License-Identifier: MIT
 *
 * clerk.h - the thread that takes orders from the desk to gossip, and drives the checks of guests.
 * It waits for the gossip thread, which a worker must not do.
 */
#ifndef RF_TOOLS_REGISTRY_GUEST_CLERK_H
#define RF_TOOLS_REGISTRY_GUEST_CLERK_H

#include "net/service/write_queue.h"
#include "tools/common/check/check.h"
#include "tools/registry/guest/checks.h"

/* The wake-up, the checks, and for each lookup its own wake-up and a socket. */
enum { RF_CLERK_FDS_MAX = 1 + RF_CHECKS_OPEN_MAX * RF_CHECK_FDS_MAX + 2 * RF_CHECKS_LOOKUPS_MAX };

struct rf_clerk; /* private */

/*
 * Makes the desk; orders wait there until the start. `hosts` and `advertise` are borrowed: desk.h.
 * Ownership: the caller ends *ret_clerk with rf_clerk_free. Errors: -ENOMEM, -EMFILE.
 */
RF_NODISCARD int rf_clerk_new(const char *hosts, const char *advertise, struct rf_clerk **ret_clerk,
                              struct rf_error *err);

/* For the server. NULL for no clerk. Lifetime: the clerk's. */
struct rf_write_queue *rf_clerk_desk(struct rf_clerk *clerk);

/* Wakes the thread, and returns when it last began a round. Never blocks. */
uint64_t rf_clerk_heartbeat(struct rf_clerk *clerk);

/* `gossip` must outlive the clerk. Errors: -EAGAIN no more threads. */
RF_NODISCARD int rf_clerk_start(struct rf_clerk *clerk, struct rf_gossip *gossip,
                                const struct rf_log *log, struct rf_error *err);

/* Call it after the server is freed. NULL is allowed. */
void rf_clerk_free(struct rf_clerk *clerk);

#endif
