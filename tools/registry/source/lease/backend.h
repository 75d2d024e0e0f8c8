/* SPDX-License-Identifier: MIT
 *
 * backend.h - a store for leases that takes the place of the embedded one: etcd.
 *
 * The lease source still authorizes and admits writes, and runs checks and probes. The backend
 * stores leases, and the drain marks and check results of their groups. Its members reach the
 * reconciler through a source of its own.
 *
 * Threads: any that holds the shared lock. No function blocks.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_LEASE_BACKEND_H
#define RF_TOOLS_REGISTRY_SOURCE_LEASE_BACKEND_H

#include "net/service/write/write_queue.h"
#include "tools/registry/source/lease/state/leases.h"

/* An authorized write. */
struct rf_lease_order {
    /* The backend sets its results, calls rf_lease_writes_conclude and completes it.
     * NULL: nobody waits. That is so for RF_LEASE_CLOSED, which means that `addr` has refused. */
    struct rf_pending_write *write;
    /* Its `group`, `id`, `addr` and `token` are valid during the call, the others with `write`. */
    struct rf_lease_request lease;
    struct rf_quota quota; /* of `lease.token` */
    /* Code 0, or the result if the write would add a member, or change its weight or placement. */
    struct rf_error refusal;
    uint64_t closed_ns; /* of RF_LEASE_CLOSED (rf_clock_boot_ns) */
};

struct rf_lease_backend {
    /* Set by rf_lease_source_set_backend. */
    struct rf_lease_shared *shared;
    struct rf_lease_writes *writes;

    void (*submit)(struct rf_lease_backend *backend, const struct rf_lease_order *order);

    /* As the functions in state/leases.h. `is_revoked` gets only `group` and `token`. */
    size_t (*revoke)(struct rf_lease_backend *backend,
                     bool (*is_revoked)(void *context, const struct rf_lease_request *lease),
                     void *context);
    void (*visit_checks)(struct rf_lease_backend *backend, rf_leases_visit_check *visit,
                         void *context);
    int (*report_check)(struct rf_lease_backend *backend, const struct rf_lease_request *lease,
                        const struct rf_lease_check_result *result);
    uint64_t checks_version;
};

#endif
