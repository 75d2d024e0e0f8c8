/* SPDX-License-Identifier: MIT
 *
 * store.h - the registry's copy of the keys under the prefix, by group. It does no I/O.
 *
 * After a commit it shows one whole revision of etcd, sealed or not. Threads: one at a time.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_ETCD_STORE_H
#define RF_TOOLS_REGISTRY_SOURCE_ETCD_STORE_H

#include <etcd.pb-c.h>

#include "core/catalog/tree.h"
#include "tools/registry/source/etcd/layout.h"

/* One key. Immutable. */
struct rf_etcd_entry {
    const char *id;
    const char *group;
    enum rf_etcd_kind kind;
    /* NULL if it is malformed. `fields.group` and `fields.id` are set. */
    const struct rf_etcd_value *value;
    int64_t lease; /* 0: none */
    int64_t create_revision;
    int64_t mod_revision;
};

/* Keeps an entry valid until it is released. */
const struct rf_etcd_entry *rf_etcd_entry_retain(const struct rf_etcd_entry *entry);
void rf_etcd_entry_release(const struct rf_etcd_entry *entry);

/* The keys of a group. Iterate with RF_TREE_EACH(struct rf_etcd_entry, entry, trees[kind]). */
struct rf_etcd_keys {
    struct rf_tree *trees[RF_ETCD_KINDS_COUNT];
    rf_etcd_digest digest;
};

struct rf_etcd_group {
    const char *name;
    struct rf_etcd_keys keys;
};

/* A copy that later changes leave alone. Cost: O(1). The caller releases it. */
struct rf_etcd_keys rf_etcd_keys_retain(const struct rf_etcd_keys *keys);
void rf_etcd_keys_release(struct rf_etcd_keys *keys);

/* Returns NULL if there is no such key. */
const struct rf_etcd_entry *rf_etcd_keys_find(const struct rf_etcd_keys *keys,
                                              enum rf_etcd_kind kind, const char *id);

struct rf_etcd_store_config {
    const char *prefix; /* borrowed */
    size_t size_max;    /* bytes of memory for the keys; a list needs as much again */

    /* The arguments are valid during the call. */
    void *context;
    /* A key has changed. One of the entries may be NULL. */
    void (*changed)(void *context, const struct rf_etcd_entry *before,
                    const struct rf_etcd_entry *after);
    /* A revision has changed this group; after a list, any group. Errors: -ENOMEM. */
    int (*committed)(void *context, const struct rf_etcd_group *group, int64_t revision);
    /* A key or its value is malformed. */
    void (*skipped)(void *context, struct rf_slice key, const char *reason);
};

struct rf_etcd_store;

/* Returns NULL if out of memory. */
struct rf_etcd_store *rf_etcd_store_new(const struct rf_etcd_store_config *config);
void rf_etcd_store_free(struct rf_etcd_store *store);

/* Until the next commit, pairs go to an empty copy, which then replaces the keys. */
void rf_etcd_store_begin_list(struct rf_etcd_store *store);

/* Apply the pairs of a list or of one revision, and then commit them.
 * Errors: -ENOMEM, RF_ELIMIT; the store must then be listed again. */
RF_NODISCARD int rf_etcd_store_apply(struct rf_etcd_store *store, const Etcd__KeyValue *pair,
                                     bool is_deleted, struct rf_error *err);
RF_NODISCARD int rf_etcd_store_commit(struct rf_etcd_store *store, int64_t revision,
                                      struct rf_error *err);

/*
 * Applies the events of a watch response, one revision at a time, except those up to
 * `list_revision`. Errors: as above; RF_EMALFORMED the events are incomplete or out of order.
 */
RF_NODISCARD int rf_etcd_store_apply_events(struct rf_etcd_store *store, int64_t list_revision,
                                            const Etcd__WatchResponse *response,
                                            struct rf_error *err);

/* The results of these three are valid until the store changes. */

/* Iterate with RF_TREE_EACH(struct rf_etcd_group, group, ...). A group may have no keys. */
const struct rf_tree *rf_etcd_store_groups(const struct rf_etcd_store *store);

/* Returns NULL if there is no such group. */
const struct rf_etcd_group *rf_etcd_store_group(const struct rf_etcd_store *store,
                                                const char *group);

/* Returns NULL if there is no such key. */
const struct rf_etcd_entry *rf_etcd_store_find(const struct rf_etcd_store *store,
                                               enum rf_etcd_kind kind, const char *group,
                                               const char *id);

/* Of the last list or event; 0 before the first list. It falls after a restore. */
int64_t rf_etcd_store_revision(const struct rf_etcd_store *store);

#endif
