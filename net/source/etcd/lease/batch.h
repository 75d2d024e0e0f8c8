/* SPDX-License-Identifier: MIT
 *
 * batch.h - sends several independent transactions to etcd as one, which costs etcd one raft
 * proposal. Each "part" gets the result that it would have got alone.
 *
 * A part is sent at once if no call is running. Otherwise it waits briefly for further parts.
 *
 * Threads: the etcd thread.
 */
#pragma once

#include "core/base/list.h"
#include "net/source/etcd/client.h"

constexpr int RF_ETCD_BATCH_CALLS_MAX = 4;
constexpr int RF_ETCD_OPERATIONS_MAX = 128; /* the default of etcd's --max-txn-ops */

/* To initialize this struct, set the first three fields and zero the rest. */
struct rf_etcd_batcher {
    struct rf_etcd_client *client;
    uint64_t timeout_ms; /* for a part, including its time in the queue */
    /* RF_ETCD_OPERATIONS_MAX at first. It is halved when etcd refuses a batch as too long. */
    size_t operations_max;

    struct rf_list waiting; /* the oldest part is first */
    struct rf_etcd_batch {
        struct rf_etcd_batcher *batcher;
        struct rf_list parts; /* empty unless the call is running */
    } batches[RF_ETCD_BATCH_CALLS_MAX];
};

/*
 * Queues a copy of `request`. It must have no `failure` operations, and must compare the
 * mod_revision of every key that it changes. etcd evaluates all comparisons before the first write,
 * so parts that have a key in common must have the same `subject`, which keeps them apart.
 *
 * `callback` is called once, as for RF_ETCD_TXN. In the response, only `header` and `succeeded`
 * have a meaning.
 */
void rf_etcd_batcher_add(struct rf_etcd_batcher *batcher, const Etcd__TxnRequest *request,
                         uint64_t subject, rf_etcd_callback *callback, void *context);

/* Starts the calls that are due. Returns the time by which this function must be called again. */
uint64_t rf_etcd_batcher_run(struct rf_etcd_batcher *batcher, uint64_t now_ns);

/* Drops all parts without a callback. Do not call rf_etcd_client_run afterwards. */
void rf_etcd_batcher_fini(struct rf_etcd_batcher *batcher);
