/* SPDX-License-Identifier: MIT
 *
 * commit.h - sends a plan to etcd, as one transaction.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_ETCD_LEASE_COMMIT_H
#define RF_TOOLS_REGISTRY_SOURCE_ETCD_LEASE_COMMIT_H

#include "tools/registry/source/etcd/client.h"
#include "tools/registry/source/etcd/lease/plan.h"
#include "tools/registry/source/etcd/writer.h"

/*
 * `granted` has the new leases that the plan asks for. A plan without writes only compares, which
 * proves that it was made from the latest keys. The callback gets an Etcd__TxnResponse.
 * Returns NULL if out of memory.
 */
struct rf_etcd_call *rf_etcd_commit(const struct rf_etcd_view *view,
                                    const struct rf_etcd_plan *plan,
                                    const int64_t granted[RF_ETCD_GRANTS_COUNT],
                                    uint64_t timeout_ms, rf_etcd_callback *callback, void *context);

#endif
