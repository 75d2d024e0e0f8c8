/* SPDX-License-Identifier: MIT
 *
 * commit.h - sends a plan to etcd, as one transaction. A "plan" lists the etcd keys of one member
 * that a write has read, and the changes to make to them (plan.h).
 */
#pragma once

#include "net/source/etcd/lease/batch.h"
#include "net/source/etcd/lease/plan.h"
#include "net/source/etcd/view.h"

/* Queues the transaction. `granted` holds the ids of the new etcd leases that the plan asks for. If
 * the plan has no writes, the transaction only checks that the keys which the plan has read are
 * unchanged. The last four arguments are those of rf_etcd_batcher_add. */
void rf_etcd_commit(const struct rf_etcd_view *view, const struct rf_etcd_plan *plan,
                    const int64_t granted[RF_ETCD_GRANTS_COUNT], struct rf_etcd_batcher *batcher,
                    uint64_t subject, rf_etcd_callback *callback, void *context);
