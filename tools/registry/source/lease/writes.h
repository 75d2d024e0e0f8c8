/* SPDX-License-Identifier: MIT
 *
 * writes.h - executes the clients' writes, and completes them.
 *
 * A write that changes something is completed when the local catalog shows it, so that a client
 * reads its own write, and when the connected peers have it. A drain also waits for the disk. All
 * waits are limited.
 *
 * Threads: the reconciler's. The caller holds the shared lock.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_LEASE_WRITES_H
#define RF_TOOLS_REGISTRY_SOURCE_LEASE_WRITES_H

#include "core/catalog/catalog.h"
#include "tools/registry/source/lease/backend.h"
#include "tools/registry/source/lease/drains.h"
#include "tools/registry/source/lease/probes.h"
#include "tools/registry/source/source.h"

/* Zeroed except for the first five fields. */
struct rf_lease_writes {
    struct rf_write_queue queue;
    struct rf_lease_shared *shared;
    struct rf_probes *probes;
    struct rf_lease_drains *drains;
    const struct rf_source *source; /* for its `admit` */

    const struct rf_catalog *catalog; /* the published one; NULL at first */
    const struct rf_tokens *tokens;   /* borrowed; NULL: there are none */
    bool has_go_registry;
    struct rf_list taken;       /* from the queue, and not executed yet */
    struct rf_list unlisted;    /* waiting for the catalog */
    struct rf_list unconfirmed; /* waiting for peers */
    struct rf_list done;
    uint64_t warn_at_ns; /* the earliest time for the next warning about an address */
    bool wakes_streams;
    bool wakes_checks;
};

enum { RF_WEIGHT_TEXT_SIZE = sizeof("4294967295") };

/* The member of a lease, without its state. It borrows from `lease` and `weight_text`. */
struct rf_source_member rf_lease_source_member(const struct rf_lease_request *lease,
                                               char weight_text[RF_WEIGHT_TEXT_SIZE]);

/* Executes the oldest queued write, or returns false if there is none. The reconciler must have
 * applied all changes of the view, so that limits are checked against them. */
bool rf_lease_writes_execute(struct rf_lease_writes *writes);

/* Applies new tokens, and ends the own leases that they no longer allow. The previous ones must
 * still exist. Threads: any that holds the lock. */
void rf_lease_writes_set_tokens(struct rf_lease_writes *writes, const struct rf_tokens *tokens);

/* Logs a write for which the backend has set the result. Returns false if it may have stored a
 * lease whose token has been revoked meanwhile. Threads: any that holds the lock. */
bool rf_lease_writes_conclude(const struct rf_lease_writes *writes,
                              const struct rf_lease_order *order);

/* Moves the waiting writes on, after a publication, an acknowledgement or a timeout. Returns when
 * it must be called again (rf_clock_ns), or UINT64_MAX. */
uint64_t rf_lease_writes_review(struct rf_lease_writes *writes);

/* Completes the writes that are done, and wakes the other threads. Call it without the lock. */
void rf_lease_writes_flush(struct rf_lease_writes *writes);

/* Fails all remaining writes. Needs no lock. */
void rf_lease_writes_fini(struct rf_lease_writes *writes);

#endif
