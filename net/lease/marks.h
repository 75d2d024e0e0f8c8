/* SPDX-License-Identifier: MIT
 *
 * marks.h - executes drain and undrain requests, and saves the drain marks in "drains.log".
 *
 * A drain mark records that an operator has taken a member out of its group's ring. An undrain
 * "lifts" the mark.
 *
 * Threads: the reconciler thread, with the lock of struct rf_lease_shared held, unless noted
 * otherwise.
 */
#ifndef RF_NET_LEASE_MARKS_H
#define RF_NET_LEASE_MARKS_H

#include "core/catalog/catalog.h"
#include "net/lease/shared.h"
#include "net/store/log_file.h"

/* The caller zeroes this struct and sets `shared`. */
struct rf_lease_drains {
    struct rf_lease_shared *shared;

    struct rf_log_file *file; /* NULL without a data directory */
    /* The version of the marks (rf_leases_drains_version) that was last written to the file. */
    _Atomic(uint64_t) saved_version;
    uint64_t age_at_ns;
};

/* Restores the marks from the file. Call it without the lock. Errors: see rf_log_file_open. */
RF_NODISCARD int rf_lease_drains_open(struct rf_lease_drains *drains, int dir_fd,
                                      struct rf_error *err);

/*
 * Executes RF_LEASE_DRAIN or RF_LEASE_UNDRAIN. `catalog` is the published catalog. To find
 * out whether the other registries have received the change, pass *ret_version to
 * rf_leases_confirmation.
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

/* Checks whether a drain or undrain without -force is allowed. Threads: any.
 * Errors: RF_ENOTFOUND the member is neither in the catalog nor marked as drained;
 *         -EISCONN the drain would remove the last member from the group's ring. */
RF_NODISCARD int rf_lease_drains_check(const struct rf_catalog *catalog,
                                       const struct rf_drain_marks *marks,
                                       const struct rf_lease_request *request,
                                       struct rf_error *err);

/* Returns whether no mark is waiting to be written to the file. */
bool rf_lease_drains_are_saved(const struct rf_lease_drains *drains);

/* Extends the lifetime of the marks of running members, and lifts the marks that have expired.
 * Starts saving any changed marks. Call it with each published catalog. */
void rf_lease_drains_tick(struct rf_lease_drains *drains, const struct rf_catalog *catalog);

#endif
