/* SPDX-License-Identifier: MIT
 *
 * drains.h - the drain marks, a part of the lease state machine.
 *
 * Every registry keeps all marks, as a last-writer-wins map. A lifted mark stays as a tombstone.
 * Each change gets a local version, so peers, the reconciler and the file each follow the map with
 * one number. docs/internals/leases.md has the rules.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_LEASE_STATE_DRAINS_H
#define RF_TOOLS_REGISTRY_SOURCE_LEASE_STATE_DRAINS_H

#include "tools/registry/source/lease/state/leases.h"

enum { RF_DRAIN_TOMBSTONES_MAX = 50000 }; /* beyond this, the oldest are purged early */

/*
 * Sets or lifts a mark. `since_ms` is ignored. *ret_version is for rf_leases_confirmation.
 * Errors: RF_ELIMIT, -ENOMEM, -ESHUTDOWN.
 */
RF_NODISCARD int rf_leases_drain(struct rf_leases *leases, const struct rf_drain *drain,
                                 uint64_t *ret_version, struct rf_error *err);

/* Merges a record of a peer or of the file. An invalid one is skipped. False: out of memory. */
RF_NODISCARD bool rf_leases_merge_drain(struct rf_leases *leases,
                                        const struct rf_drain_record *record);

/* The mark or tombstone of a member, or NULL. Lifetime: until the next call that is not const. */
const struct rf_drain *rf_leases_find_drain(const struct rf_leases *leases, const char *group,
                                            const char *id);

/* Increases with every change of a mark. */
uint64_t rf_leases_drains_version(const struct rf_leases *leases);

/*
 * Visits the records that have changed after *version, oldest first, and advances *version. It
 * stops after one for which `visit` returns false. Cost: O(changed records).
 */
void rf_leases_visit_drains(const struct rf_leases *leases, uint64_t *version,
                            bool (*visit)(void *context, const struct rf_drain_record *record),
                            void *context);

/*
 * Prolongs the marks of running members, lifts those that have expired, and purges tombstones.
 * Call it about once a minute. Cost: O(records).
 */
void rf_leases_age_drains(struct rf_leases *leases,
                          bool (*is_running)(void *context, const struct rf_drain *drain),
                          void *context);

#endif
