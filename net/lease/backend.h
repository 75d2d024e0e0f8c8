/* SPDX-License-Identifier: MIT
 *
 * backend.h - the interface to an external store for leases. The only such store is etcd.
 *
 * Without a backend, the lease state machine (core/lease/leases.h) stores the leases. With a
 * backend, the lease source still authorizes writes, checks them against the limits, and runs
 * health checks and probes. It passes each authorized write to the backend as an "order". The
 * backend stores the members' leases, and the drain marks and check results of their groups. It
 * reports its members to the reconciler through a separate source.
 *
 * Threads: any thread that holds the lock of struct rf_lease_shared. No function blocks.
 */
#ifndef RF_NET_LEASE_BACKEND_H
#define RF_NET_LEASE_BACKEND_H

#include "core/lease/leases.h"
#include "net/service/write/write_queue.h"

struct rf_lease_order {
    /* The client's pending write, or NULL if no client waits for a reply, as with RF_LEASE_CLOSED.
     * The backend must set the write's results, call rf_lease_writes_conclude, and then complete
     * the write. */
    struct rf_pending_write *write;
    struct rf_lease_request request; /* its strings are valid only during `submit` */
    struct rf_quota quota;           /* the quota of the writer's access token */
    /* The error that the client gets if the catalog cannot accept the member, for example because
     * of a limit. Its code is 0 if there is no such error. The backend ignores the error unless the
     * write adds the member, or changes its weight or placement. */
    struct rf_error refusal;
};

struct rf_lease_backend {
    /* rf_lease_source_set_backend sets these two fields. */
    struct rf_lease_shared *shared;
    struct rf_lease_writes *writes;

    enum rf_member_source source; /* the source that reports the backend's members */

    void (*submit)(struct rf_lease_backend *backend, const struct rf_lease_order *order);

    /* These three behave like rf_leases_revoke, rf_leases_visit_checks and rf_leases_report_check
     * in core/lease/leases.h. However, in the lease passed to `is_revoked`, only the group and the
     * name of the access token are set. */
    size_t (*revoke)(struct rf_lease_backend *backend,
                     bool (*is_revoked)(void *context, const struct rf_lease *lease),
                     void *context);
    void (*visit_checks)(struct rf_lease_backend *backend, rf_leases_visit_check *visit,
                         void *context);
    int (*report_check)(struct rf_lease_backend *backend, const struct rf_lease *lease,
                        const struct rf_lease_check_result *result);
    uint64_t checks_version;
};

#endif
