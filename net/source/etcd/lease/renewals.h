/* SPDX-License-Identifier: MIT
 *
 * renewals.h - renews etcd leases on one stream, without waiting for each response.
 *
 * An etcd node that is not the leader forwards renewals to the leader one by one. That is about 20
 * times slower than sending them to the leader directly. So this module looks for the leader's
 * endpoint, and moves the stream there.
 *
 * Threads: the etcd thread.
 */
#pragma once

#include "core/base/list.h"
#include "net/source/etcd/client.h"

struct rf_etcd_renewal {
    struct rf_list_link link;
    int64_t lease;
};

/* Receives the result of a renewal. `revision` is at least the revision of every write that etcd
 * had acknowledged before the renewal, or INT64_MAX if unknown. `failure` is NULL on success, and
 * otherwise has a code listed at rf_etcd_callback. RF_ENOTFOUND means that the etcd lease has
 * ended. */
typedef void rf_etcd_renewed(void *context, struct rf_etcd_renewal *renewal, int64_t revision,
                             const struct rf_error *failure);

/* The caller must set `client`, `callback` and `context`, and zero the rest. This struct does not
 * own `client`, and has no cleanup function: rf_etcd_client_free cancels its pending calls. */
struct rf_etcd_renewals {
    struct rf_etcd_client *client;
    rf_etcd_renewed *callback;
    void *context;

    struct rf_list sent; /* the unanswered renewals, oldest first; etcd answers in this order */
    struct rf_etcd_call *stream, *status;
    /* When the timeout for the next response started. The timeout restarts at each response, and
     * when a renewal is added while `sent` is empty. */
    uint64_t moved_ns;
    /* The index of the leader's endpoint. While the leader is unknown, it is the index of the next
     * endpoint to ask whether it is the leader. */
    size_t endpoint;
    uint64_t ask_ns;
    uint64_t leader_id;
    bool is_repeated;  /* etcd has rejected a token, and has answered no renewal since */
    bool is_leader;    /* `endpoint` is the leader */
    bool is_at_leader; /* `stream` goes to the leader */
};

/* Sends a renewal. `renewal` must stay allocated until it is passed to `callback`. The callback
 * never runs before this function returns. */
void rf_etcd_renewals_add(struct rf_etcd_renewals *renewals, struct rf_etcd_renewal *renewal);

/* Fails all unanswered renewals if the stream has timed out. Returns the deadline for the next call
 * of this function. */
uint64_t rf_etcd_renewals_run(struct rf_etcd_renewals *renewals, uint64_t now_ns);
