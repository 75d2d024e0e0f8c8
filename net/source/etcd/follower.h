/* SPDX-License-Identifier: MIT
 *
 * follower.h - keeps a store in sync with etcd. The follower lists the keys under the prefix, and
 * then watches them. At intervals it obtains a "proof" that the watch is current: it makes a
 * linearizable read, and waits until the watch reaches the revision of that read. After any failure
 * it moves to the next endpoint and lists the keys again. If only the connection was lost, it first
 * tries once to resume the watch without a list.
 *
 * Threads: the thread that runs the etcd client.
 */
#pragma once

#include "core/base/random.h"
#include "net/source/etcd/client.h"
#include "net/source/etcd/store.h"
#include "net/source/mirror.h"

/* If there is no proof for this long, the watch has failed and the store is stale. */
constexpr int RF_ETCD_STALE_MS = 5000;

/* The follower borrows all pointers. */
struct rf_etcd_follower_config {
    struct rf_etcd_client *client;
    struct rf_etcd_store *store;
    struct rf_mirror *mirror; /* receives the failures and the skipped keys */
    const struct rf_etcd_options *options;
    const struct rf_etcd_import *import; /* NULL: follow -etcd-prefix */

    void *context;
    /* Optional. They are called before and after a complete list is committed to the store. */
    void (*begin_commit)(void *context);
    void (*end_commit)(void *context);
};

struct rf_etcd_follower {
    struct rf_etcd_follower_config config;
    /* When the store was last proven current, or 0 if there has been no proof since the last
     * failure. */
    uint64_t proven_ns;
    unsigned failures_count; /* the failures since the last proof */

    /* Private. */
    uint64_t contact_ns; /* the last proof, even before a failure; at first, the start */
    uint64_t outage_ns;  /* see rf_etcd_follower_outage_ns */
    char prefix[RF_ETCD_PREFIX_SIZE_MAX + 2]; /* it is empty, or ends in '/' */
    uint64_t listed_ns;                       /* when the last list began */
    struct rf_etcd_call *read;                /* the call for a page of the list, or for a proof */
    struct rf_etcd_call *watch; /* NULL while the keys are listed, and after a failure */
    int64_t start_revision;     /* where the watch starts; the store already has this revision */
    /* The hash of the last event that the watch delivered, if that event was a put. Otherwise it is
     * 0, and the watch cannot be resumed after a lost connection. */
    uint64_t last_put;
    /* When a watch is resumed, `last_put` is moved here. The new watch starts at the last revision
     * that the store has, so etcd delivers that put again unless its history has changed. The watch
     * is trusted only after the put has arrived. This field is then reset to 0. */
    uint64_t awaited_put;
    int64_t page_size;
    struct rf_etcd_read {
        uint64_t sent_ns;
        int64_t revision;
    } pending, answered;
    uint64_t next_ns; /* when to start the next list or proof, or to resume the watch */
    /* When to send the next progress request, which asks etcd what revision the watch has reached.
     * UINT64_MAX if no proof is waiting for the watch. */
    uint64_t progress_ns;
    uint64_t deadline_ns;
    struct rf_random random;
};

/* A follower needs no cleanup, because freeing the client ends its calls. */
void rf_etcd_follower_init(struct rf_etcd_follower *follower,
                           const struct rf_etcd_follower_config *config);

/* Starts the requests to etcd that are due. Returns the time by which this function must be called
 * again. */
uint64_t rf_etcd_follower_run(struct rf_etcd_follower *follower, uint64_t now_ns);

/* Returns when etcd was last away, which may be `now_ns`, or 0 if never. It is away while the store
 * is stale, and after a failure that precedes the first list. */
uint64_t rf_etcd_follower_outage_ns(const struct rf_etcd_follower *follower, uint64_t now_ns);

/* For the store's callback `skipped`. */
void rf_etcd_follower_skip(const struct rf_etcd_follower *follower, struct rf_slice key,
                           const char *reason);

/* Whether the store has a complete list, and the watch is delivering changes. */
static inline bool rf_etcd_follower_is_watching(const struct rf_etcd_follower *follower)
{
    return follower->watch != nullptr && follower->awaited_put == 0;
}
