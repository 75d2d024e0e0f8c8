/* SPDX-License-Identifier: MIT
 *
 * renewals.h - renews leases on one stream, without waiting between them.
 *
 * A follower forwards renewals to the leader one by one, which is about 20 times slower. So the
 * stream moves to the leader once an endpoint has turned out to be it.
 *
 * Threads: the etcd thread.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_ETCD_LEASE_RENEWALS_H
#define RF_TOOLS_REGISTRY_SOURCE_ETCD_LEASE_RENEWALS_H

#include "core/base/list.h"
#include "tools/registry/source/etcd/client.h"

struct rf_etcd_renewal {
    struct rf_list_link link;
    int64_t lease;
};

/* `revision` is at least that of any write that was answered before the renewal, or INT64_MAX.
 * `failure` is NULL, or as for rf_etcd_callback; RF_ENOTFOUND means that the lease has ended. */
typedef void rf_etcd_renewed(void *context, struct rf_etcd_renewal *renewal, int64_t revision,
                             const struct rf_error *failure);

/* Zeroed except for the first three fields. It ends with its client. */
struct rf_etcd_renewals {
    struct rf_etcd_client *client;
    rf_etcd_renewed *callback;
    void *context;

    struct rf_list sent; /* oldest first, which is the order of the responses */
    struct rf_etcd_call *stream, *status;
    uint64_t moved_ns; /* of the last response, or the first request after it */
    size_t endpoint;   /* the leader, or the one to ask next */
    uint64_t ask_ns;
    bool is_leader;    /* `endpoint` is */
    bool is_at_leader; /* the stream is */
};

/* Borrows `renewal` until the callback, which comes from a later turn. Errors: -ENOMEM. */
RF_NODISCARD int rf_etcd_renewals_add(struct rf_etcd_renewals *renewals,
                                      struct rf_etcd_renewal *renewal);

/* Fails the renewals of a silent stream. Returns the latest time for the next call. */
uint64_t rf_etcd_renewals_run(struct rf_etcd_renewals *renewals, uint64_t now_ns);

#endif
