/* SPDX-License-Identifier: MIT
 *
 * marks.h - the operators' marks (core/value/mark.h), a part of the lease state machine.
 *
 * Every registry keeps all marks in a last-writer-wins map. A lifted mark stays in the map for a
 * while as a "tombstone". A "record" is a mark or a tombstone. Each change gets a local version
 * number. The peers, the reconciler and the writer of drains.log each remember the last version
 * that they have seen, and fetch only later changes.
 * docs/internals/leases.md has the rules.
 */
#pragma once

#include "core/lease/leases.h"

/* beyond this, the oldest tombstones are purged early */
constexpr int RF_MARK_TOMBSTONES_MAX = 50000;

constexpr int RF_MARK_NAME_SIZE = 1 + RF_NAME_SIZE_MAX + 1;

/* The name that identifies a valid mark within its group. Returns `name`. */
const char *rf_mark_format_name(const struct rf_mark *mark, char name[RF_MARK_NAME_SIZE]);

/* Sets or lifts a mark; `mark->since_ms` is ignored. To learn whether the peers have the change,
 * pass *ret_version to rf_leases_confirmation. `is_listed` is for rf_lease_check_new_mark.
 * Errors: RF_ELIMIT, -ENOMEM, -ESHUTDOWN. */
[[nodiscard]] int rf_leases_set_mark(struct rf_leases *leases, const struct rf_mark *mark,
                                     bool is_listed, uint64_t *ret_version, struct rf_error *err);

/* Merges a record from a peer or from disk. An invalid record is skipped.
 * Returns false if out of memory. */
[[nodiscard]] bool rf_leases_merge_mark(struct rf_leases *leases,
                                        const struct rf_mark_record *record);

/* Returns the mark or tombstone with the group, kind and subject of `named`, or NULL. It is valid
 * until `leases` is next modified. */
const struct rf_mark *rf_leases_find_mark(const struct rf_leases *leases,
                                          const struct rf_mark *named);

/* Increases with every change of a mark. */
uint64_t rf_leases_marks_version(const struct rf_leases *leases);

/*
 * Visits the records that have changed after *version, oldest first, and advances *version. Stops
 * after the first record for which `visit` returns false. Cost: O(changed records).
 */
void rf_leases_visit_marks(const struct rf_leases *leases, uint64_t *version,
                           bool (*visit)(void *context, const struct rf_mark_record *record),
                           void *context);

/*
 * A mark expires once its member has not run for RF_MARK_ABSENT_DAYS_MAX days. This function
 * postpones the expiry if the member is running, lifts expired marks, and purges expired
 * tombstones. A group's mark counts as running while any member is. Call it about once a minute.
 * Cost: O(records).
 */
void rf_leases_age_marks(struct rf_leases *leases,
                         bool (*is_running)(void *context, const struct rf_mark *mark),
                         void *context);
