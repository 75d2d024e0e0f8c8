/* SPDX-License-Identifier: MIT
 *
 * writes.h - executes the clients' writes, and completes them.
 *
 * A write that changes something is completed only when two conditions hold. The local catalog must
 * show the change, so that a client reads its own write. The connected registries must have
 * acknowledged the change. A drain or undrain also waits until its mark is written to disk. The
 * waits for a large ring, the peers and the disk have timeouts.
 *
 * Threads: the reconciler thread, with the lock of struct rf_lease_shared held, unless noted
 * otherwise.
 */
#ifndef RF_NET_RECONCILE_WRITES_H
#define RF_NET_RECONCILE_WRITES_H

#include "core/catalog/catalog.h"
#include "core/reconcile/source.h"
#include "net/lease/backend.h"
#include "net/lease/drains.h"
#include "net/lease/probes.h"

/* To initialize this struct, the caller must set `queue`, `shared`, `probes`, `drains`, `source`
 * and `tokens`, and zero the rest. */
struct rf_lease_writes {
    struct rf_write_queue queue;
    struct rf_lease_shared *shared;
    struct rf_probes *probes;
    struct rf_lease_drains *drains;
    /* The lease source. Its callbacks `admit` and `admit_group` ask the reconciler whether it would
     * accept a member or a group. */
    const struct rf_source *source;

    const struct rf_catalog *catalog; /* the published catalog; NULL at first */
    const struct rf_tokens *tokens;   /* borrowed; NULL: writes need no access token */
    bool has_go_registry;
    struct rf_list taken;   /* writes taken from the queue, and not executed yet */
    struct rf_list waiting; /* executed writes that wait for the catalog, peers or the disk */
    /* The waiting write whose changes the reconciler may not have taken yet, or NULL. */
    const struct rf_pending_write *unreported;
    struct rf_list done;
    struct rf_log_limit address_log; /* limits the rate of the warning lease_address_changed */
    bool wakes_streams;
    bool wakes_checks;
};

/* Executes the oldest queued write, or returns false if there is none. The reconciler must have
 * applied all earlier lease changes first. Otherwise it would count too few members when it checks
 * this write against the catalog's limits. */
bool rf_lease_writes_execute(struct rf_lease_writes *writes);

/* Replaces the access tokens, and ends the leases that the new tokens do not allow. The previous
 * tokens must not be freed before this returns. Threads: any that holds the lock. */
void rf_lease_writes_set_tokens(struct rf_lease_writes *writes, const struct rf_tokens *tokens);

/* Logs a write after the etcd backend (backend.h) has set its result. Returns false if the write
 * registers or renews a lease, and its access token was revoked while the backend executed the
 * write. The write's result is then replaced by an error. Threads: any that holds the lock. */
bool rf_lease_writes_conclude(const struct rf_lease_writes *writes,
                              const struct rf_lease_order *order);

/* Moves each write whose waits are over to the list `done`. Returns the time (rf_clock_ns) by which
 * this function must be called again, or UINT64_MAX if no write waits. It must also be called after
 * a catalog is published, and after a peer's acknowledgement. `catalog` must have all changes that
 * the reconciler has taken. */
uint64_t rf_lease_writes_review(struct rf_lease_writes *writes);

/* Completes the writes in `done`, and wakes the peer thread and the check thread if they have new
 * work. Call it without the lock. */
void rf_lease_writes_flush(struct rf_lease_writes *writes);

/* Fails all remaining writes. Needs no lock. */
void rf_lease_writes_fini(struct rf_lease_writes *writes);

#endif
