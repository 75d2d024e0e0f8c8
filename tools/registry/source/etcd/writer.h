/* SPDX-License-Identifier: MIT
 *
 * writer.h - how the etcd thread drives the code that writes leases, drain marks and check results.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_ETCD_WRITER_H
#define RF_TOOLS_REGISTRY_SOURCE_ETCD_WRITER_H

#include "tools/registry/source/etcd/store.h"

struct rf_etcd_client;
struct rf_etcd_source;

/* What the thread offers. All of it is valid until `stop` returns. */
struct rf_etcd_view {
    struct rf_etcd_source *source;
    struct rf_etcd_client *client;
    const struct rf_etcd_store *store;
    const char *prefix;
    bool is_current; /* the store is listed, and the watch runs */
};

/* Threads: the functions are called on the etcd thread only. */
struct rf_etcd_writer {
    int fd; /* polls readable when `run` has work, which `run` must clear; -1: none */

    /* Called in every turn of the loop: after the client's callbacks, changes of the store and
     * publications. Returns the latest time for the next call (rf_clock_ns), or UINT64_MAX. */
    uint64_t (*run)(struct rf_etcd_writer *writer, const struct rf_etcd_view *view);

    /* Optional. A key has changed, by an event or a list. One entry may be NULL; both are valid
     * during the call only. The store may be in the middle of a revision: act in `run`. */
    void (*changed)(struct rf_etcd_writer *writer, const struct rf_etcd_entry *before,
                    const struct rf_etcd_entry *after);

    /* The last call, before the client is freed. */
    void (*stop)(struct rf_etcd_writer *writer, const struct rf_etcd_view *view);
};

/* A write that waits until lookups show it. Set `revision`, and zero the rest. */
struct rf_etcd_wait {
    int64_t revision; /* of a change under the prefix: a key's mod_revision, or a delete's header */
    uint64_t sequence;
};

/* Whether lookups of `group` at this registry reflect the revision. Ask again in each `run`. */
bool rf_etcd_source_shows(struct rf_etcd_source *source, const char *group,
                          struct rf_etcd_wait *wait);

#endif
