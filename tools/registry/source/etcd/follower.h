/* SPDX-License-Identifier: MIT
 *
 * follower.h - keeps a store equal to etcd: it lists the prefix, watches it, and proves at
 * intervals that the watch is current. After any failure it lists again, at the next endpoint.
 *
 * Threads: that of the client.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_ETCD_FOLLOWER_H
#define RF_TOOLS_REGISTRY_SOURCE_ETCD_FOLLOWER_H

#include "core/base/random.h"
#include "tools/registry/source/etcd/client.h"
#include "tools/registry/source/etcd/store.h"

enum { RF_ETCD_STALE_MS = 5000 }; /* without a proof */

/* Everything is borrowed. */
struct rf_etcd_follower_config {
    struct rf_etcd_client *client;
    struct rf_etcd_store *store;
    const char *prefix;

    void *context;
    void (*begin_commit)(void *context); /* of a complete list */
    void (*end_commit)(void *context);
    void (*failed)(void *context, const struct rf_error *failure);
};

struct rf_etcd_follower {
    struct rf_etcd_follower_config config;
    uint64_t proven_ns; /* the store was current at this time; 0: not since the last list */

    /* Private. */
    struct rf_etcd_call *read;  /* a page of the list, or the read of a proof */
    struct rf_etcd_call *watch; /* from the end of a list until a failure */
    int64_t list_revision;
    int64_t page_size;
    struct rf_etcd_read {
        uint64_t sent_ns;
        int64_t revision;
    } pending, answered;
    uint64_t next_ns;     /* of the next list or read */
    uint64_t progress_ns; /* of the next progress request; UINT64_MAX: none is unanswered */
    uint64_t deadline_ns;
    uint32_t backoff_ms;
    struct rf_random random;
};

/* It needs no cleanup: its calls end with the client. */
void rf_etcd_follower_init(struct rf_etcd_follower *follower,
                           const struct rf_etcd_follower_config *config);

/* Starts what is due. Returns the latest time for the next call. */
uint64_t rf_etcd_follower_run(struct rf_etcd_follower *follower, uint64_t now_ns);

/* Whether the store is listed, and receives changes. */
static inline bool rf_etcd_follower_is_watching(const struct rf_etcd_follower *follower)
{
    return follower->watch != NULL;
}

#endif
