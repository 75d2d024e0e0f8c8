/* SPDX-License-Identifier: MIT
 *
 * drains.h - decides on requests to drain and undrain, and keeps the marks in "drains.log".
 *
 * Threads: the reconciler's, with the shared lock, unless noted.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_LEASE_DRAINS_H
#define RF_TOOLS_REGISTRY_SOURCE_LEASE_DRAINS_H

#include "core/catalog/catalog.h"
#include "tools/registry/source/lease/shared.h"
#include "tools/registry/store/log_file.h"

/* Zeroed except for the first field. */
struct rf_lease_drains {
    struct rf_lease_shared *shared;
    bool has_go_registry;
    bool has_older_registry; /* of a release that has no drains */

    struct rf_log_file *file;        /* NULL without a data directory */
    _Atomic(uint64_t) saved_version; /* of the marks; it also advances if the disk fails */
    uint64_t age_at_ns;
};

/* Restores the marks from the file. Call it without the lock. Errors: see rf_log_file_open. */
RF_NODISCARD int rf_lease_drains_open(struct rf_lease_drains *drains, int dir_fd,
                                      struct rf_error *err);

/*
 * Executes RF_LEASE_DRAIN or RF_LEASE_UNDRAIN. `catalog` is the published one, or NULL.
 * *ret_version is as for rf_leases_write.
 * Errors: see core/value/lease.h.
 */
RF_NODISCARD int rf_lease_drains_execute(struct rf_lease_drains *drains,
                                         const struct rf_catalog *catalog,
                                         const struct rf_lease_request *request,
                                         uint64_t *ret_version, struct rf_error *err);

struct rf_drain_marks {
    bool (*has)(const void *context, const char *group, const char *id);
    const void *context;
};

/* Judges a drain or undrain that is not forced. Errors: RF_ENOTFOUND, -EISCONN. Threads: any. */
RF_NODISCARD int rf_lease_drains_check(const struct rf_catalog *catalog,
                                       const struct rf_drain_marks *marks,
                                       const struct rf_lease_request *request,
                                       struct rf_error *err);

/* Whether the file has all marks, or there is none. */
bool rf_lease_drains_are_saved(const struct rf_lease_drains *drains);

/* Lets the marks of absent members expire, and has changes saved. Call it with each catalog. */
void rf_lease_drains_tick(struct rf_lease_drains *drains, const struct rf_catalog *catalog);

#endif
