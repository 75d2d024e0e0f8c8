/* SPDX-License-Identifier: MIT
 *
 * backend.h - the interface to a store for leases.
 *
 * There are two backends: the embedded one (embedded.h), and etcd. A backend stores the leases and
 * the results of their health checks. It gets each authorized write as an "order", and its members
 * reach the reconciler through a source. etcd also stores the marks of its groups.
 *
 * Threads: any thread that holds the lock of struct rf_lease_shared. No function blocks.
 */
#pragma once

#include "net/lease/shared.h"
#include "net/service/write/write_queue.h"

struct rf_lease_order {
    /* The client's pending write, or NULL if no client waits for a reply, as with RF_LEASE_CLOSED.
     * The backend sets its results. */
    struct rf_pending_write *write;
    struct rf_lease_request request; /* its strings and `token` are valid only during `submit` */
    const char *token;               /* the name of the writer's access token, or NULL */
    struct rf_quota quota;           /* the quota of that token */
    /* The load and the disabled points were removed from `request`. Each renewal must come here,
     * so that they are stored as soon as all registries know them. */
    bool is_reduced;

    /* These three are set for a PUT, and may be used only during `submit`. */
    const struct rf_group *group; /* in the published catalog, or NULL */
    rf_leases_admit *admit;       /* checks the member against the catalog's limits */
    /* For a backend that does not share its groups: see rf_claims_admit_first. */
    int (*admit_first)(void *context, const struct rf_member *member, struct rf_error *err);

    /* For a backend that completes `write` itself, directly before it does so. Logs the result.
     * Returns false, and replaces the result with an error, if the write is a PUT whose access
     * token has been revoked meanwhile. */
    bool (*conclude)(const struct rf_lease_order *order);
    void *context; /* of these functions */
};

struct rf_lease_backend {
    struct rf_lease_shared *shared; /* set by rf_lease_add_backend */
    enum rf_member_source source;   /* the source that reports the backend's members */

    /* Returns true if the backend will complete the write. Otherwise the write has its results. */
    bool (*submit)(struct rf_lease_backend *backend, const struct rf_lease_order *order);

    /* These four behave like the functions of the same names in core/lease/leases.h. */
    size_t (*revoke)(struct rf_lease_backend *backend, size_t *cursor,
                     rf_leases_is_revoked *is_revoked, void *context);
    void (*visit_checks)(struct rf_lease_backend *backend, rf_leases_visit_check *visit,
                         void *context);
    uint64_t (*checks_version)(struct rf_lease_backend *backend);
    int (*report_check)(struct rf_lease_backend *backend, const struct rf_lease *lease,
                        const struct rf_lease_check_result *result);
};

/* Makes `backend` take all new leases. Call it before any thread starts. `backend` is borrowed. */
static inline void rf_lease_add_backend(struct rf_lease_shared *shared,
                                        struct rf_lease_backend *backend)
{
    RF_ASSERT(shared->backends_count < RF_LEASE_BACKENDS_MAX);
    shared->backends[shared->backends_count++] = backend;
    backend->shared = shared;
}

/* The backend that takes new leases. */
static inline struct rf_lease_backend *rf_lease_backend(const struct rf_lease_shared *shared)
{
    return shared->backends[shared->backends_count - 1];
}
