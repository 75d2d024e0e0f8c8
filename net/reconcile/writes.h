/* SPDX-License-Identifier: MIT
 *
 * writes.h - the stage of the reconciler's loop that executes the clients' writes.
 *
 * A write that changes something is completed only when two conditions hold. The local catalog must
 * show the change, so that a client reads its own write. The connected registries must have
 * acknowledged the change. A change of a mark also waits until it is written to disk. The
 * waits for a large ring, the peers and the disk have timeouts.
 *
 * Threads: the reconciler thread, unless noted otherwise. The caller does not hold the lock of
 * struct rf_lease_shared.
 */
#pragma once

#include "core/reconcile/reconciler.h"
#include "net/lease/shared.h"
#include "net/service/status.h"
#include "net/service/write/write_queue.h"

struct rf_lease_writes_config {
    struct rf_lease_shared *shared;
    const struct rf_source *source;    /* reports the embedded leases */
    struct rf_status_snapshot *status; /* gets the refusals by quotas; may be NULL without tokens */
    bool allows_leases;
    /* If set, health checks and crash probes may always connect to local addresses
     * (rf_address_is_local). Otherwise they may do so only for a lease that was written by an admin
     * or from a loopback address. */
    bool allows_local;
    /* The access tokens, or NULL. Borrowed until rf_lease_writes_set_tokens replaces them. */
    const struct rf_tokens *tokens;
};

struct rf_lease_writes;

/* All pointers are borrowed. A submission signals the eventfd `wake_fd`. */
struct rf_lease_writes *rf_lease_writes_new(const struct rf_lease_writes_config *config,
                                            struct rf_reconciler *reconciler, int wake_fd);

/* Fails the remaining writes. The server and the backends must have no writes. Accepts NULL. */
void rf_lease_writes_free(struct rf_lease_writes *writes);

/* Returns the queue to which the server submits writes. Threads: any. */
struct rf_write_queue *rf_lease_writes_queue(struct rf_lease_writes *writes);

/* Executes queued writes, up to the first that changes a member. Returns false if none was queued.
 * The reconciler must have applied all earlier lease changes. Otherwise it would count too few
 * members when it checks a write against the catalog's limits. */
bool rf_lease_writes_execute(struct rf_lease_writes *writes);

/* Completes the writes that need not wait, and wakes the peer thread and the check thread if they
 * have new work. One call after many writes lets the peers get those together. */
void rf_lease_writes_flush(struct rf_lease_writes *writes);

/* Completes each write whose waits are over. The published catalog must have the changes of all
 * executed writes, except in deferred groups. Returns the time (rf_clock_ns) by which this function
 * must be called again, or UINT64_MAX. It must also be called after a publication, and after a
 * peer's acknowledgement. */
uint64_t rf_lease_writes_review(struct rf_lease_writes *writes);

/* Replaces the access tokens, and ends the leases that the new tokens do not allow. The previous
 * tokens must not be freed before this returns. It visits all leases, but holds the lock only
 * briefly at a time. Threads: any, but one at a time. */
void rf_lease_writes_set_tokens(struct rf_lease_writes *writes, const struct rf_tokens *tokens);
