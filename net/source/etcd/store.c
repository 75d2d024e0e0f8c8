/* SPDX-License-Identifier: MIT */
#include "net/source/etcd/store.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <xxhash.h>

#include "core/base/list.h"
#include "core/base/text.h"
#include "core/lease/rules.h"
#include "net/source/etcd/client.h"

/* The estimated number of bytes that the allocator and the trees add to each item. */
constexpr int OVERHEAD_SIZE = 64;

struct entry {
    struct rf_etcd_entry public;
    union rf_etcd_value *value;
    rf_etcd_digest hash;
    size_t size;
    size_t references;
    char texts[];
};

struct group {
    struct rf_etcd_group public;
    struct rf_list_link link;
    char name[];
};

struct table {
    struct rf_tree *groups; /* the tree does not own its items; clear_table frees them */
    struct rf_list touched; /* the groups that have changed since the last commit */
    size_t size;
};

struct rf_etcd_store {
    struct rf_etcd_store_config config;
    struct table current;
    struct table listed;
    bool is_listing;
    int64_t revision;
};

static void retain_entry(const void *item)
{
    ((struct entry *)item)->references++;
}

static void release_entry(const void *item)
{
    struct entry *entry = (struct entry *)item;
    if (entry != nullptr && --entry->references == 0) {
        free(entry->value);
        free(entry);
    }
}

static const struct rf_tree_owner entries = {retain_entry, release_entry};

const struct rf_etcd_entry *rf_etcd_entry_retain(const struct rf_etcd_entry *entry)
{
    retain_entry(entry);
    return entry;
}

void rf_etcd_entry_release(const struct rf_etcd_entry *entry)
{
    release_entry(entry);
}

struct rf_etcd_keys rf_etcd_keys_retain(const struct rf_etcd_keys *keys)
{
    struct rf_etcd_keys copy = *keys;
    for (size_t kind = 0; kind < RF_ETCD_KINDS_COUNT; kind++) {
        copy.trees[kind] = rf_tree_retain(keys->trees[kind]);
    }
    return copy;
}

void rf_etcd_keys_release(struct rf_etcd_keys *keys)
{
    for (size_t kind = 0; kind < RF_ETCD_KINDS_COUNT; kind++) {
        rf_tree_release(keys->trees[kind], &entries);
    }
    *keys = (struct rf_etcd_keys){};
}

const struct rf_etcd_entry *rf_etcd_keys_find(const struct rf_etcd_keys *keys,
                                              enum rf_etcd_kind kind, const char *id)
{
    return rf_tree_find(keys->trees[kind], rf_slice_text(id), nullptr);
}

struct rf_member rf_etcd_member_of(const struct rf_etcd_keys *keys,
                                   const struct rf_etcd_entry *entry)
{
    struct rf_member member = entry->value->lease.member;
    member.load =
        rf_etcd_load_of(rf_etcd_keys_find(keys, RF_ETCD_LOAD, member.id), member.instance);
    if (entry->value->lease.check == nullptr) {
        return member;
    }
    const struct rf_etcd_verdict *result =
        rf_etcd_verdict_of(rf_etcd_keys_find(keys, RF_ETCD_CHECK, member.id), member.instance);
    if (result != nullptr && !member.is_unhealthy &&
        (result->is_unhealthy || result->since_ms > member.since_ms)) {
        member.since_ms = result->since_ms;
        member.reason = result->reason;
    }
    const bool is_failing = result != nullptr && result->is_unhealthy;
    rf_lease_add_check(
        &member,
        is_failing
            ? &(struct rf_lease_check_result){.is_timeout = result->failure == RF_FAILURE_TIMEOUT,
                                              .output = result->output}
            : nullptr,
        result == nullptr || result->failure == RF_FAILURE_NEVER_PASSED);
    return member;
}

struct rf_mark rf_etcd_mark_of(const struct rf_etcd_entry *entry)
{
    struct rf_mark mark = entry->value != nullptr ? entry->value->mark
                                                  : (struct rf_mark){.id = "", .is_lifted = true};
    mark.kind = (enum rf_mark_kind)(entry->kind - RF_ETCD_DRAIN);
    mark.group = entry->group;
    (void)rf_mark_set_subject(&mark, entry->id); /* rf_etcd_key_parse has checked it */
    return mark;
}

bool rf_etcd_member_is_ready(const struct rf_member *member)
{
    return !member->is_unhealthy || member->failure != RF_FAILURE_NEVER_PASSED;
}

bool rf_etcd_entry_is_ready(const struct rf_etcd_keys *keys, const struct rf_etcd_entry *entry)
{
    if (!rf_etcd_entry_is_valid(entry)) {
        return false;
    }
    const struct rf_member member = rf_etcd_member_of(keys, entry);
    return rf_etcd_member_is_ready(&member);
}

/* The value of a member in its tree is its TTL + 1 if it is ready, and otherwise 1. The tree finds
 * the greatest value without a search through all members. */
static uint64_t tree_value_of(const struct rf_etcd_keys *keys, const struct rf_etcd_entry *member)
{
    return rf_etcd_entry_is_ready(keys, member) ? UINT64_C(1) + member->value->lease.member.ttl_s
                                                : 1;
}

uint32_t rf_etcd_keys_longest_ttl_s(const struct rf_etcd_keys *keys)
{
    for (uint64_t greatest = 1;;) {
        struct rf_tree_cursor cursor =
            rf_tree_select(keys->trees[RF_ETCD_MEMBER], rf_slice("", 0), greatest);
        if (rf_tree_next(&cursor) == nullptr) {
            return (uint32_t)(greatest - 1);
        }
        greatest = cursor.value;
    }
}

/* Puts a "members" key, or removes it if `after` is NULL. Errors: -ENOMEM. */
static int set_member(struct rf_etcd_keys *keys, const char *id, const struct rf_etcd_entry *after)
{
    struct rf_tree **tree = &keys->trees[RF_ETCD_MEMBER];
    uint64_t old_value = 0;
    const struct rf_etcd_entry *before = rf_tree_find(*tree, rf_slice_text(id), &old_value);
    const bool was_ready = before != nullptr && old_value > 1;
    const bool was_ours = rf_etcd_entry_is_ours(before);
    const uint64_t value = tree_value_of(keys, after);
    const int code = after != nullptr ? rf_tree_put(tree, &entries, after, value)
                                      : rf_tree_remove(tree, &entries, id);
    if (code == 0) {
        keys->ready_count += (uint32_t)(value > 1) - (uint32_t)was_ready;
        keys->ours_count += (uint32_t)rf_etcd_entry_is_ours(after) - (uint32_t)was_ours;
    }
    return code;
}

/* Puts a key, or removes it if `after` is NULL. If out of memory, it changes nothing. */
static int set_key(struct rf_etcd_keys *keys, const struct rf_etcd_name *name,
                   const struct rf_etcd_entry *after)
{
    if (name->kind == RF_ETCD_MEMBER) {
        return set_member(keys, name->id, after);
    }
    struct rf_tree **tree = &keys->trees[name->kind];
    return after != nullptr ? rf_tree_put(tree, &entries, after, 1)
                            : rf_tree_remove(tree, &entries, name->id);
}

static void clear_table(struct table *table)
{
    RF_TREE_EACH(struct group, group, table->groups) {
        rf_etcd_keys_release(&((struct group *)group)->public.keys);
        free((void *)group);
    }
    rf_tree_release(table->groups, nullptr);
    *table = (struct table){};
}

struct rf_etcd_store *rf_etcd_store_new(const struct rf_etcd_store_config *config)
{
    struct rf_etcd_store *store = calloc(1, sizeof(*store));
    if (store != nullptr) {
        store->config = *config;
    }
    return store;
}

void rf_etcd_store_free(struct rf_etcd_store *store)
{
    if (store != nullptr) {
        clear_table(&store->current);
        clear_table(&store->listed);
        free(store);
    }
}

void rf_etcd_store_begin_list(struct rf_etcd_store *store)
{
    clear_table(&store->listed);
    store->is_listing = true;
}

static size_t group_size(const char *name)
{
    return sizeof(struct group) + rf_text_size(name) + 8 * (size_t)OVERHEAD_SIZE;
}

/* Finds or adds a group, and marks it as changed. Returns NULL if out of memory. */
static struct group *touch_group(struct table *table, const char *name)
{
    struct group *group = (struct group *)rf_tree_find(table->groups, rf_slice_text(name), nullptr);
    if (group == nullptr) {
        group = calloc(1, sizeof(*group) + rf_text_size(name));
        if (group == nullptr) {
            return nullptr;
        }
        group->public.name = strcpy(group->name, name);
        if (rf_tree_put(&table->groups, nullptr, group, 1) < 0) {
            free(group);
            return nullptr;
        }
        table->size += group_size(name);
    }
    rf_list_set(&table->touched, &group->link, true);
    return group;
}

/* Hashes an etcd key and its value. A group's digest is a sum of such hashes (layout.h). Registries
 * compare their digests through etcd, so all must use the same hash function. The hash includes the
 * key's create revision, so that the digest changes if a member leaves and returns. */
static rf_etcd_digest hash_pair(const Etcd__KeyValue *pair)
{
    const uint64_t seed =
        XXH3_64bits_withSeed(pair->key.data, pair->key.len, (uint64_t)pair->create_revision);
    const XXH128_hash_t hash = XXH3_128bits_withSeed(pair->value.data, pair->value.len, seed);
    return (rf_etcd_digest)hash.high64 << 64 | hash.low64;
}

/* Returns a new reference to an entry for `pair`, or NULL if out of memory. If the store already
 * has an identical entry, that entry is reused. Sets `why` if the value is malformed. */
static const struct entry *make_entry(struct rf_etcd_store *store, const struct rf_etcd_name *name,
                                      const Etcd__KeyValue *pair, struct rf_error *why)
{
    const rf_etcd_digest hash = hash_pair(pair);
    const struct entry *known =
        (const void *)rf_etcd_store_find(store, name->kind, name->group, name->id);
    if (known != nullptr && known->value != nullptr && known->hash == hash &&
        known->public.lease == pair->lease && known->public.mod_revision == pair->mod_revision) {
        retain_entry(known);
        return known;
    }
    union rf_etcd_value *value = nullptr;
    size_t value_size = 0;
    const struct rf_etcd_import *import = store->config.import;
    const struct rf_slice text = rf_etcd_slice(pair->value);
    const int code =
        import != nullptr
            ? rf_etcd_import_parse_value(import, name->id, text, &value, &value_size, why)
            : rf_etcd_value_parse(name->kind, text, &value, &value_size, why);
    const size_t size = sizeof(struct entry) + rf_text_size(name->group) + rf_text_size(name->id);
    struct entry *entry = code != -ENOMEM ? malloc(size) : nullptr;
    if (entry == nullptr) {
        free(value);
        return nullptr;
    }
    *entry = (struct entry){
        .public = {.kind = name->kind,
                   .value = value,
                   .lease = pair->lease,
                   .create_revision = pair->create_revision,
                   .mod_revision = pair->mod_revision},
        .value = value,
        .hash = hash,
        .size = size + value_size + OVERHEAD_SIZE,
        .references = 1,
    };
    char *at = entry->texts;
    entry->public.group = rf_text_put(&at, name->group);
    entry->public.id = rf_text_put(&at, name->id);
    if (value != nullptr && rf_etcd_kind_is_lease(name->kind)) {
        value->lease.member.group = entry->public.group;
        if (import == nullptr) {
            value->lease.member.id = entry->public.id;
        } else if (value->lease.member.id == nullptr) {
            value->lease.member.id = rf_etcd_last_segment(entry->public.id);
        }
    }
    return entry;
}

/* What a sealed key, or NULL, adds to its group's digest. Disabled points add 1, because the seals
 * that are stored in etcd were computed that way. */
static rf_etcd_digest digest_of(const struct entry *entry)
{
    if (entry == nullptr) {
        return 0;
    }
    const bool has_disabled = entry->public.kind == RF_ETCD_MEMBER && entry->value != nullptr &&
                              entry->value->lease.member.disabled_points != nullptr;
    return entry->hash + has_disabled;
}

/* Replaces a key's entry with `after`, or removes it if `after` is NULL. Errors: -ENOMEM. */
static int replace(struct rf_etcd_store *store, struct table *table,
                   const struct rf_etcd_name *name, const struct entry *after)
{
    if (after == nullptr &&
        rf_tree_find(table->groups, rf_slice_text(name->group), nullptr) == nullptr) {
        return 0;
    }
    struct group *group = touch_group(table, name->group);
    if (group == nullptr) {
        return -ENOMEM;
    }
    struct rf_etcd_keys *keys = &group->public.keys;
    const struct entry *before = (const void *)rf_etcd_keys_find(keys, name->kind, name->id);
    if (before != nullptr) {
        retain_entry(before);
    }
    int code = set_key(keys, name, (const struct rf_etcd_entry *)after);
    if (code == 0 && before != after) {
        table->size +=
            (after != nullptr ? after->size : 0) - (before != nullptr ? before->size : 0);
        if (rf_etcd_kind_is_sealed(name->kind)) {
            keys->digest += digest_of(after) - digest_of(before);
        }
        if (!store->is_listing && store->config.changed != nullptr) {
            store->config.changed(store->config.context, (const struct rf_etcd_entry *)before,
                                  (const struct rf_etcd_entry *)after);
        }
    }
    release_entry(before);
    if (code == 0 && name->kind == RF_ETCD_CHECK) { /* it decides whether its member is ready */
        code = set_member(keys, name->id, rf_etcd_keys_find(keys, RF_ETCD_MEMBER, name->id));
    }
    return code;
}

static int fail_memory(struct rf_error *err)
{
    return rf_error_set(err, -ENOMEM, "out of memory for the keys of etcd");
}

int rf_etcd_store_apply(struct rf_etcd_store *store, const Etcd__KeyValue *pair, bool is_deleted,
                        struct rf_error *err)
{
    struct rf_etcd_name name;
    struct rf_error why = {};
    const struct rf_slice key = rf_etcd_slice(pair->key);
    const struct rf_etcd_import *import = store->config.import;
    if (import != nullptr && import != rf_etcd_options_find_import(store->config.options, key)) {
        return 0;
    }
    if ((import != nullptr ? rf_etcd_import_parse_key(import, key, &name, &why)
                           : rf_etcd_key_parse(store->config.prefix, key, &name, &why)) < 0) {
        store->config.skipped(store->config.context, key, is_deleted ? nullptr : why.text);
        return 0;
    }
    struct table *table = store->is_listing ? &store->listed : &store->current;
    const struct entry *entry = is_deleted ? nullptr : make_entry(store, &name, pair, &why);
    const bool is_malformed = entry != nullptr && entry->value == nullptr;
    const int code =
        entry == nullptr && !is_deleted
            ? -ENOMEM
            : replace(store, table, &name, import != nullptr && is_malformed ? nullptr : entry);
    release_entry(entry);
    if (code < 0) {
        return fail_memory(err);
    }
    store->config.skipped(store->config.context, key, is_malformed ? why.text : nullptr);
    if (table->size > store->config.size_max) {
        return rf_error_set(
            err, RF_ELIMIT,
            "the keys under %s need more than %zu MiB; delete those that are unused",
            RF_QUOTED(store->config.prefix), store->config.size_max >> 20);
    }
    return 0;
}

static void report_differences(const struct rf_etcd_store *store, const struct rf_etcd_keys *before,
                               const struct rf_etcd_keys *after)
{
    for (size_t kind = 0; kind < RF_ETCD_KINDS_COUNT; kind++) {
        struct rf_tree_diff diff = rf_tree_compare(before->trees[kind], after->trees[kind]);
        while (store->config.changed != nullptr && rf_tree_diff_next(&diff)) {
            store->config.changed(store->config.context, diff.before, diff.after);
        }
    }
}

/* Replaces the store's keys with those collected in `listed`. Errors: -ENOMEM. */
static int adopt_list(struct rf_etcd_store *store)
{
    /* If the store has a group that the new list lacks, add the group to `listed` without keys. The
     * `committed` callback then receives an empty group, which means that the group is gone. */
    RF_TREE_EACH(struct rf_etcd_group, group, store->current.groups) {
        if (touch_group(&store->listed, group->name) == nullptr) {
            return -ENOMEM;
        }
    }
    struct table old = store->current;
    store->current = store->listed;
    store->listed = (struct table){};
    store->is_listing = false;
    RF_TREE_EACH(struct rf_etcd_group, group, store->current.groups) {
        const struct rf_etcd_group *before =
            rf_tree_find(old.groups, rf_slice_text(group->name), nullptr);
        report_differences(store, before != nullptr ? &before->keys : &(struct rf_etcd_keys){},
                           &group->keys);
    }
    clear_table(&old);
    return 0;
}

static void drop_if_empty(struct table *table, struct group *group)
{
    for (size_t kind = 0; kind < RF_ETCD_KINDS_COUNT; kind++) {
        if (rf_tree_count(group->public.keys.trees[kind]) > 0) {
            return;
        }
    }
    if (rf_tree_remove(&table->groups, nullptr, group->name) == 0) {
        table->size -= group_size(group->name);
        rf_etcd_keys_release(&group->public.keys);
        free(group);
    }
}

int rf_etcd_store_commit(struct rf_etcd_store *store, int64_t revision, struct rf_error *err)
{
    if (store->is_listing && adopt_list(store) < 0) {
        return fail_memory(err);
    }
    store->revision = revision;
    struct table *table = &store->current;
    struct group *group;
    while ((group = RF_LIST_FIRST(&table->touched, struct group, link)) != nullptr) {
        if (store->config.committed(store->config.context, &group->public, revision) < 0) {
            return fail_memory(err);
        }
        rf_list_remove(&table->touched, &group->link);
        drop_if_empty(table, group);
    }
    return 0;
}

/* The revision in the response's header is ignored, because it runs ahead of the events while a
 * watch catches up. */
int rf_etcd_store_apply_events(struct rf_etcd_store *store, int64_t list_revision,
                               const Etcd__WatchResponse *response, struct rf_error *err)
{
    for (size_t i = 0; i < response->n_events; i++) {
        if (response->events[i]->kv == nullptr || response->fragment) {
            return rf_error_set(err, RF_EMALFORMED, "an event of the watch is incomplete");
        }
    }
    for (size_t i = 0; i < response->n_events; i++) {
        const Etcd__Event *event = response->events[i];
        const int64_t revision = event->kv->mod_revision;
        if (revision <= list_revision) {
            continue;
        }
        if (revision <= store->revision) {
            return rf_error_set(err, RF_EMALFORMED, "the watch went back to revision %" PRId64,
                                revision);
        }
        int code =
            rf_etcd_store_apply(store, event->kv, event->type == ETCD__EVENT__TYPE__DELETE, err);
        if (code == 0 && (i + 1 == response->n_events ||
                          response->events[i + 1]->kv->mod_revision != revision)) {
            code = rf_etcd_store_commit(store, revision, err);
        }
        if (code < 0) {
            return code;
        }
    }
    return 0;
}

const struct rf_tree *rf_etcd_store_groups(const struct rf_etcd_store *store)
{
    return store->current.groups;
}

const struct rf_etcd_group *rf_etcd_store_group(const struct rf_etcd_store *store,
                                                const char *group)
{
    return rf_tree_find(store->current.groups, rf_slice_text(group), nullptr);
}

const struct rf_etcd_entry *rf_etcd_store_find(const struct rf_etcd_store *store,
                                               enum rf_etcd_kind kind, const char *group,
                                               const char *id)
{
    const struct rf_etcd_group *found = rf_etcd_store_group(store, group);
    return found != nullptr ? rf_etcd_keys_find(&found->keys, kind, id) : nullptr;
}

int64_t rf_etcd_store_revision(const struct rf_etcd_store *store)
{
    return store->revision;
}
