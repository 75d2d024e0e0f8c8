/* SPDX-License-Identifier: MIT
 *
 * leases.h - keeps leases in etcd, with the drain marks and check results of their groups.
 *
 * It is the lease source's backend, and the etcd thread's writer. docs/internals/etcd.md has the
 * design.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_ETCD_LEASE_LEASES_H
#define RF_TOOLS_REGISTRY_SOURCE_ETCD_LEASE_LEASES_H

#include "tools/registry/source/etcd/writer.h"
#include "tools/registry/source/lease/source.h"

struct rf_etcd_leases;

/*
 * Makes itself the backend of `source`, which must not have started. `registry` is this registry's
 * name, and is borrowed.
 * Ownership: the caller frees *ret_leases, also after an error.
 * Errors: -ENOMEM, -EMFILE.
 */
RF_NODISCARD int rf_etcd_leases_new(struct rf_lease_source *source, const char *registry,
                                    struct rf_etcd_leases **ret_leases, struct rf_error *err);

/* For rf_etcd_source_start. That source must stop before the lease source is freed. */
struct rf_etcd_writer *rf_etcd_leases_writer(struct rf_etcd_leases *leases);

/* Call it after the lease source is freed. Accepts NULL. */
void rf_etcd_leases_free(struct rf_etcd_leases *leases);

#endif
