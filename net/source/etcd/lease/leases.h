/* SPDX-License-Identifier: MIT
 *
 * leases.h - keeps members' leases, marks and health check results in etcd.
 *
 * The lease source passes its writes to this backend (net/lease/backend.h), which runs on
 * the etcd thread. docs/internals/etcd.md has the design.
 */
#pragma once

#include "core/os/loop.h"
#include "net/source/etcd/view.h"
#include "net/source/lease/source.h"

struct rf_etcd_leases;

/* Creates the backend, and attaches it to `source`, which must not have started yet. `registry` is
 * this registry's name. `loop` is the etcd thread's loop, which is woken when a write is submitted.
 * `registry` and `loop` are borrowed.
 * Ownership: the caller frees the result with rf_etcd_leases_free. */
struct rf_etcd_leases *rf_etcd_leases_new(struct rf_lease_source *source, const char *registry,
                                          struct rf_loop *loop);

/* Starts and advances the writes. Call it in every iteration of the etcd thread's loop, after the
 * changes from etcd have been applied and published. Returns the time by which this function must
 * be called again (rf_clock_ns), or UINT64_MAX. */
uint64_t rf_etcd_leases_run(struct rf_etcd_leases *self, const struct rf_etcd_view *view);

/* Notifies the backend that an etcd key has changed. The next rf_etcd_leases_run acts on the
 * change. `before` is NULL for a new key, and `after` is NULL for a deleted key. */
void rf_etcd_leases_note(struct rf_etcd_leases *self, const struct rf_etcd_entry *before,
                         const struct rf_etcd_entry *after);

/* As rf_etcd_table_keep. */
void rf_etcd_leases_keep(struct rf_etcd_leases *self, const struct rf_etcd_entry *entry,
                         bool is_kept);

/* Fails all pending writes, and refuses new ones. The etcd thread calls it just before it exits.
 * The lease source and the etcd client must still exist. */
void rf_etcd_leases_stop(struct rf_etcd_leases *self);

/* Frees the backend. The lease source must be freed first. Accepts NULL. */
void rf_etcd_leases_free(struct rf_etcd_leases *leases);
