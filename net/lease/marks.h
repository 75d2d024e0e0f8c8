/* SPDX-License-Identifier: MIT
 *
 * marks.h - executes the requests that set and lift an operator's marks (core/value/mark.h), and
 * saves the marks. The file "drains.log" has the marks of all kinds.
 *
 * Threads: the reconciler thread, with the lock of struct rf_lease_shared held, unless noted
 * otherwise.
 */
#pragma once

#include "core/base/map.h"
#include "core/catalog/catalog.h"
#include "net/lease/shared.h"
#include "net/store/log_file.h"

/* The caller zeroes this struct and sets `shared`. */
struct rf_lease_marks {
    struct rf_lease_shared *shared;

    struct rf_log_file *file; /* NULL without a data directory */
    /* The version of the marks (rf_leases_marks_version) that was last written to the file. */
    _Atomic(uint64_t) saved_version;
    uint64_t age_at_ns;
    int64_t clock_offset_ms; /* wall clock minus monotonic clock, when the file was last replaced */

    /* While the file is loaded: the marks whose last record has expired, and the invalid records.
     */
    struct rf_map expired;
    size_t invalid_count;
};

/* Restores the marks from the file. Call it without the lock. Errors: see rf_log_file_open. */
[[nodiscard]] int rf_lease_marks_open(struct rf_lease_marks *marks, int dir_fd,
                                      struct rf_error *err);

/*
 * Executes an RF_LEASE_MARK. `catalog` is the published catalog. To find out whether the other
 * registries have received the change, pass *ret_version to rf_leases_confirmation.
 * Errors: see core/value/lease.h.
 */
[[nodiscard]] int rf_lease_marks_execute(struct rf_lease_marks *marks,
                                         const struct rf_catalog *catalog,
                                         const struct rf_lease_request *request,
                                         uint64_t *ret_version, struct rf_error *err);

/* Whether the catalog has the mark's member, or the group for a mark of the group. Threads: any. */
bool rf_lease_mark_is_listed(const struct rf_catalog *catalog, const struct rf_mark *mark);

struct rf_mark_store {
    /* Whether a mark with the group, kind and subject of `named` is set. */
    bool (*has)(const void *context, const struct rf_mark *named);
    const void *context;
};

/* Checks whether a mark may be set or lifted without -force. Threads: any.
 * Errors: RF_ENOTFOUND the catalog lacks its member or group, and there is no such mark yet;
 *         -EISCONN a drain would remove the last member from the group's ring. */
[[nodiscard]] int rf_lease_marks_check(const struct rf_catalog *catalog,
                                       const struct rf_mark_store *store,
                                       const struct rf_mark *mark, struct rf_error *err);

/* Returns whether the file, if there is one, has the marks up to this rf_leases_marks_version. */
bool rf_lease_marks_are_saved(const struct rf_lease_marks *marks, uint64_t version);

/* Extends the lifetime of the marks of running members, and lifts the marks that have expired.
 * Starts saving any changed marks. Call it with each published catalog. */
void rf_lease_marks_tick(struct rf_lease_marks *marks, const struct rf_catalog *catalog);
