/* SPDX-License-Identifier: MIT
 *
 * store.h - the registry's copy of the etcd keys under one prefix, by group. It does no I/O.
 *
 * A "list" reads all these keys from etcd; a watch then delivers the changes. The caller "commits"
 * a revision after it has applied all changes of that revision. The store then equals etcd at that
 * revision. Clients may see the changes later, because a group waits for its fencing token before
 * it is published (seals.h).
 *
 * Threads: one at a time.
 */
#pragma once

#include <etcd.pb-c.h>

#include "core/catalog/tree.h"
#include "net/source/etcd/options.h"

/* One etcd key with its parsed value. Immutable. */
struct rf_etcd_entry {
    const char *id;
    const char *group;
    enum rf_etcd_kind kind;
    /* NULL if the value is malformed. A lease also has the key's `group` and `id`. */
    const union rf_etcd_value *value;
    int64_t lease; /* the id of the key's etcd lease, or 0 if the key has none */
    int64_t create_revision;
    int64_t mod_revision;
};

static inline bool rf_etcd_entry_is_valid(const struct rf_etcd_entry *entry)
{
    return entry != nullptr && entry->value != nullptr;
}

/* Each returns the value of a key of its kind, or NULL if the key is missing, malformed, or about
 * another instance. */

static inline const struct rf_etcd_verdict *rf_etcd_verdict_of(const struct rf_etcd_entry *entry,
                                                               uint64_t instance)
{
    return rf_etcd_entry_is_valid(entry) && entry->value->verdict.instance == instance
               ? &entry->value->verdict
               : nullptr;
}

static inline const struct rf_etcd_votes *rf_etcd_votes_of(const struct rf_etcd_entry *entry,
                                                           uint64_t instance)
{
    return rf_etcd_entry_is_valid(entry) && entry->value->votes.instance == instance
               ? &entry->value->votes
               : nullptr;
}

/* This one returns 0 instead. */
static inline uint64_t rf_etcd_load_of(const struct rf_etcd_entry *entry, uint64_t instance)
{
    return rf_etcd_entry_is_valid(entry) && entry->value->load.instance == instance
               ? entry->value->load.load
               : 0;
}

static inline const struct rf_etcd_ended *rf_etcd_ended_of(const struct rf_etcd_entry *entry)
{
    return rf_etcd_entry_is_valid(entry) ? &entry->value->ended : nullptr;
}

/* Builds the id of a new etcd lease. Its two highest bytes are "rf", which shows that a registry
 * requested the etcd lease. Registries never revoke an etcd lease whose id lacks these bytes. */
#define RF_ETCD_LEASE_ID(random) ((int64_t)(UINT64_C(0x7266) << 48 | (uint64_t)(random) >> 16))

static inline bool rf_etcd_lease_is_ours(int64_t lease)
{
    return (uint64_t)lease >> 48 == (uint64_t)RF_ETCD_LEASE_ID(0) >> 48;
}

/* Whether a registry wrote this "members" or "standbys" key. Returns false for a key that a service
 * wrote directly to etcd, and for NULL. */
static inline bool rf_etcd_entry_is_ours(const struct rf_etcd_entry *entry)
{
    return entry != nullptr && entry->value != nullptr &&
           entry->value->lease.member.instance != 0 && rf_etcd_lease_is_ours(entry->lease);
}

/* Keeps an entry valid until it is released. */
const struct rf_etcd_entry *rf_etcd_entry_retain(const struct rf_etcd_entry *entry);
void rf_etcd_entry_release(const struct rf_etcd_entry *entry);

/* The keys of a group. Iterate with RF_TREE_EACH(struct rf_etcd_entry, entry, trees[kind]). */
struct rf_etcd_keys {
    struct rf_tree *trees[RF_ETCD_KINDS_COUNT];
    rf_etcd_digest digest;
    uint32_t ours_count;  /* the "members" keys for which rf_etcd_entry_is_ours */
    uint32_t ready_count; /* those that are ready and have a TTL */
};

struct rf_etcd_group {
    const char *name;
    struct rf_etcd_keys keys;
};

/* Returns a copy that later changes do not affect. Cost: O(1). The caller releases it. */
struct rf_etcd_keys rf_etcd_keys_retain(const struct rf_etcd_keys *keys);
void rf_etcd_keys_release(struct rf_etcd_keys *keys);

/* Returns NULL if there is no such key. */
const struct rf_etcd_entry *rf_etcd_keys_find(const struct rf_etcd_keys *keys,
                                              enum rf_etcd_kind kind, const char *id);

/* Returns a valid "members" key as it is listed, with its load and its check's result. */
struct rf_member rf_etcd_member_of(const struct rf_etcd_keys *keys,
                                   const struct rf_etcd_entry *entry);

/* Returns the mark of a key that holds one. It is lifted if the value is malformed. */
struct rf_mark rf_etcd_mark_of(const struct rf_etcd_entry *entry);

/* A member is ready if it has no check, or has ever passed its check. `entry` may be NULL. */
bool rf_etcd_member_is_ready(const struct rf_member *member);
bool rf_etcd_entry_is_ready(const struct rf_etcd_keys *keys, const struct rf_etcd_entry *entry);

/* The longest TTL of the ready members, or 0. Cost: O(log members) for each different TTL. */
uint32_t rf_etcd_keys_longest_ttl_s(const struct rf_etcd_keys *keys);

struct rf_etcd_store_config {
    const char *prefix; /* borrowed */
    /* The limit on the memory for the keys, in bytes. During a list the store holds two sets of
     * keys, the old and the new one, and the limit applies to each set separately. */
    size_t size_max;

    /* The arguments of the callbacks are valid only during the call. */
    void *context;
    /* Optional. Called when a key has changed. `before` is NULL for a new key, and `after` is NULL
     * for a deleted key. */
    void (*changed)(void *context, const struct rf_etcd_entry *before,
                    const struct rf_etcd_entry *after);
    /* Called at a commit for each group that has changed. After a list it is called for all groups.
     * Errors: -ENOMEM. */
    int (*committed)(void *context, const struct rf_etcd_group *group, int64_t revision);
    /* Called for each applied key. `reason` says why the key or its value is malformed, and is NULL
     * if the key is valid or deleted. */
    void (*skipped)(void *context, struct rf_slice key, const char *reason);

    /* Set for a prefix of -etcd-import. The store then has only members, and all are valid. */
    const struct rf_etcd_options *options;
    const struct rf_etcd_import *import;
};

struct rf_etcd_store;

/* Returns NULL if out of memory. */
struct rf_etcd_store *rf_etcd_store_new(const struct rf_etcd_store_config *config);
void rf_etcd_store_free(struct rf_etcd_store *store);

/* Starts a list. The keys applied from now on are collected separately. At the next commit they
 * replace all keys in the store. */
void rf_etcd_store_begin_list(struct rf_etcd_store *store);

/* Call rf_etcd_store_apply for each key-value pair of a list or of one revision. Then call
 * rf_etcd_store_commit once. Errors: -ENOMEM, RF_ELIMIT. After an error, start a new list. */
[[nodiscard]] int rf_etcd_store_apply(struct rf_etcd_store *store, const Etcd__KeyValue *pair,
                                      bool is_deleted, struct rf_error *err);
[[nodiscard]] int rf_etcd_store_commit(struct rf_etcd_store *store, int64_t revision,
                                       struct rf_error *err);

/* Applies and commits the events of a watch response. Events up to `list_revision` are skipped,
 * because the store had them before the watch started.
 * Errors: -ENOMEM, RF_ELIMIT; RF_EMALFORMED if the events are incomplete or out of order. */
[[nodiscard]] int rf_etcd_store_apply_events(struct rf_etcd_store *store, int64_t list_revision,
                                             const Etcd__WatchResponse *response,
                                             struct rf_error *err);

/* The results of the next three functions are valid until the store changes. */

/* Returns all groups, possibly including some without keys. Iterate with RF_TREE_EACH(struct
 * rf_etcd_group, group, ...). */
const struct rf_tree *rf_etcd_store_groups(const struct rf_etcd_store *store);

/* Returns NULL if there is no such group. */
const struct rf_etcd_group *rf_etcd_store_group(const struct rf_etcd_store *store,
                                                const char *group);

/* Returns NULL if there is no such key. */
const struct rf_etcd_entry *rf_etcd_store_find(const struct rf_etcd_store *store,
                                               enum rf_etcd_kind kind, const char *group,
                                               const char *id);

/* Returns the revision of the last list or event, or 0 before the first list. The revision can
 * decrease if etcd is restored from a backup. */
int64_t rf_etcd_store_revision(const struct rf_etcd_store *store);
