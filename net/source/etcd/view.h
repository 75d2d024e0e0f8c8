/* SPDX-License-Identifier: MIT
 *
 * view.h - what the etcd thread offers to the code that writes leases, marks and check
 * results.
 */
#pragma once

#include "net/source/etcd/hold.h"
#include "net/source/etcd/store.h"

struct rf_etcd_client;
struct rf_etcd_source;

/* Tracks one write to etcd until this registry's lookups reflect it. Set `revision`, zero the rest,
 * and pass the struct to `shows` below. */
struct rf_etcd_wait {
    int64_t revision; /* the write's revision, from a key's mod_revision or a response header */
    uint64_t sequence;
};

/* Valid until rf_etcd_leases_stop returns. */
struct rf_etcd_view {
    struct rf_etcd_source *source;
    struct rf_etcd_client *client;
    const struct rf_etcd_store *store;
    const char *prefix;
    bool is_current;    /* `store` has all keys, and the watch on etcd is delivering changes */
    size_t holds_count; /* the groups that keep expired members because of silence (hold.h) */

    /* Returns whether this registry's lookups of `group` reflect `wait->revision`. If they do not,
     * call it again in each iteration of the etcd thread's loop. */
    bool (*shows)(struct rf_etcd_source *source, const char *group, struct rf_etcd_wait *wait);

    /* Returns NULL if the group is unknown. */
    const struct rf_etcd_hold *(*find_hold)(struct rf_etcd_source *source, const char *group);
};
