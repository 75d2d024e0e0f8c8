/* SPDX-License-Identifier: MIT
 *
 * import.c - the driver for -etcd-import. It follows each prefix, and never writes to etcd.
 *
 * It shares no thread or connection with source.c, so an imported prefix cannot disturb leases.
 *
 * After an outage of etcd, the leases of live services expire until their clients have reconnected.
 * So a group that shrinks then is "held": it keeps its last list, marked stale.
 */
#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "core/base/alloc.h"
#include "core/base/clock.h"
#include "core/base/map.h"
#include "core/os/loop.h"
#include "net/source/driver.h"
#include "net/source/etcd/follower.h"
#include "net/source/etcd/hold.h"

enum { STORE_SIZE_MAX = 64 << 20, FDS_OF_SOURCE = 16, FDS_OF_PREFIX = 4 };

struct changed_group {
    struct rf_map_key key;
};

struct held_group {
    struct rf_map_key key;
    size_t count;    /* the members that it had in etcd at its last change */
    uint64_t end_ns; /* when the missing ones are given up */
};

struct source {
    const struct rf_etcd_options *options;
    struct rf_mirror *mirror;
    struct rf_etcd_client *client;
    struct prefix {
        struct source *source;
        struct rf_etcd_store *store;
        struct rf_etcd_follower follower;
    } prefixes[RF_ETCD_IMPORTS_MAX];
    struct rf_map changed; /* the groups that must be put into the mirror again */
    struct rf_map held;
    uint64_t confirmed_ns; /* 0 until all prefixes have been listed */
    struct rf_loop loop;
    _Atomic(bool) is_settled; /* each prefix has been current, or has failed */
};

static int on_committed(void *context, const struct rf_etcd_group *group, int64_t revision)
{
    (void)revision;
    struct rf_map *changed = &((struct prefix *)context)->source->changed;
    return rf_map_get(changed, sizeof(struct changed_group), group->name, NULL) != NULL ? 0
                                                                                        : -ENOMEM;
}

static void on_skipped(void *context, struct rf_slice key, const char *reason)
{
    rf_etcd_follower_skip(&((struct prefix *)context)->follower, key, reason);
}

/* Orders keys by their member's id, and then the newest first. */
static int compare(const void *left, const void *right)
{
    const struct rf_etcd_entry *a = left;
    const struct rf_etcd_entry *b = right;
    int order = strcmp(a->value->lease.member.id, b->value->lease.member.id);
    if (order == 0) {
        order = (a->mod_revision < b->mod_revision) - (a->mod_revision > b->mod_revision);
    }
    return order != 0 ? order : strcmp(a->id, b->id);
}

/* Returns the group's keys under the first prefix that has members for it, or NULL. */
static const struct rf_tree *find_keys(const struct source *source, const char *name)
{
    const struct rf_tree *first = NULL;
    const char *problem = NULL;
    for (size_t i = 0; i < source->options->imports_count; i++) {
        const struct rf_etcd_group *group = rf_etcd_store_group(source->prefixes[i].store, name);
        const struct rf_tree *keys = group != NULL ? group->keys.trees[RF_ETCD_MEMBER] : NULL;
        if (first == NULL && rf_tree_count(keys) > 0) {
            first = keys;
        } else if (rf_tree_count(keys) > 0) {
            problem = "several prefixes of -etcd-import have this service, and only the first is "
                      "used; rename one service, or use a shorter prefix";
        }
    }
    rf_mirror_skip(source->mirror, "services", name, problem);
    return first;
}

/* As rf_etcd_follower_outage_ns. A single prefix that fails is no outage. */
static uint64_t outage_ns(const struct source *source, uint64_t now_ns)
{
    uint64_t least_ns = UINT64_MAX;
    for (size_t i = 0; i < source->options->imports_count; i++) {
        least_ns =
            rf_earlier(least_ns, rf_etcd_follower_outage_ns(&source->prefixes[i].follower, now_ns));
    }
    return least_ns;
}

/* Puts `last` again, marked stale. Returns false if out of memory. */
static bool put_kept(const struct source *source, const struct rf_source_group *last)
{
    struct rf_member *members = calloc(last->count, sizeof(*members));
    if (members == NULL) {
        return false;
    }
    for (size_t i = 0; i < last->count; i++) {
        members[i] = last->members[i];
        members[i].is_kept = true;
    }
    struct rf_source_group kept = *last;
    kept.members = members;
    const bool is_put = rf_mirror_put(source->mirror, &kept) != 0;
    free(members);
    return is_put;
}

/* Puts `group`, unless it is held. Returns false if out of memory. */
static bool put_or_hold(struct source *source, const struct rf_source_group *group)
{
    const uint64_t now_ns = rf_clock_ns();
    const struct rf_source_group *last = rf_mirror_find(source->mirror, group->name);
    struct held_group *held = rf_map_find(&source->held, group->name, NULL);
    const bool is_short = last != NULL && last->can_expire && group->count < last->count;
    /* The first list counts too, because an outage may have ended just before the start. */
    const uint64_t away_ns = atomic_load(&source->is_settled) ? outage_ns(source, now_ns) : now_ns;
    if (is_short && rf_etcd_may_return(away_ns, now_ns) &&
        (held == NULL || group->count < held->count)) {
        held = rf_map_get(&source->held, sizeof(*held), group->name, NULL);
        if (held == NULL) {
            return false;
        }
        held->end_ns = now_ns + RF_ETCD_RETURN_S * RF_S;
    }
    if (is_short && held != NULL && now_ns < held->end_ns) {
        held->count = group->count;
        return last->members[0].is_kept || put_kept(source, last);
    }
    if (held != NULL) {
        rf_map_delete(&source->held, held);
    }
    return rf_mirror_put(source->mirror, group) != 0;
}

/* Returns false if out of memory. */
static bool put_group(struct source *source, const char *name)
{
    const struct rf_tree *keys = find_keys(source, name);
    const size_t count = rf_tree_count(keys);
    struct rf_etcd_entry *entries = calloc(count + 1, sizeof(*entries));
    struct rf_member *members = calloc(count + 1, sizeof(*members));
    bool is_put = entries != NULL && members != NULL;
    if (is_put) {
        for (size_t i = 0; i < count; i++) {
            entries[i] = *(const struct rf_etcd_entry *)rf_tree_at(keys, i);
        }
        qsort(entries, count, sizeof(*entries), compare);
        /* After a crash and a restart, a member has two keys until its old lease expires. */
        struct rf_source_group group = {.name = name, .is_claimed = count > 0, .members = members};
        for (size_t i = 0; i < count; i++) {
            const struct rf_member *member = &entries[i].value->lease.member;
            group.can_expire |= entries[i].lease != 0;
            if (group.count == 0 || strcmp(members[group.count - 1].id, member->id) != 0) {
                members[group.count++] = *member;
            }
        }
        is_put = put_or_hold(source, &group);
    }
    free(entries);
    free(members);
    return is_put;
}

static void add_changed(void *context, const char *group)
{
    struct source *source = context;
    (void)RF_MUST(rf_map_get(&source->changed, sizeof(struct changed_group), group, NULL));
}

/* The source is as fresh as its least fresh prefix. */
static void report(struct source *source)
{
    uint64_t proven_ns = UINT64_MAX;
    int64_t highest = 0;
    for (size_t i = 0; i < source->options->imports_count; i++) {
        const struct prefix *prefix = &source->prefixes[i];
        const int64_t revision = rf_etcd_store_revision(prefix->store);
        if (!atomic_load(&source->is_settled) && prefix->follower.proven_ns == 0 &&
            prefix->follower.failures_count == 0) {
            return;
        }
        proven_ns = rf_earlier(proven_ns, prefix->follower.proven_ns);
        highest = revision > highest ? revision : highest;
    }
    if (source->confirmed_ns == 0 && proven_ns != 0) {
        rf_mirror_visit(source->mirror, add_changed, source); /* etcd may no longer have them */
    }
    const uint64_t now_ns = rf_clock_ns();
    RF_MAP_EACH(held, &source->held, struct held_group) {
        if (outage_ns(source, now_ns) == now_ns) {
            held->end_ns = now_ns + RF_ETCD_RETURN_S * RF_S;
        } else if (now_ns >= held->end_ns) {
            add_changed(source, held->key.name);
        }
    }
    RF_MAP_EACH(group, &source->changed, struct changed_group) {
        if (!put_group(source, group->key.name)) {
            return; /* the next turn of the loop tries again */
        }
        rf_map_delete(&source->changed, group);
    }
    if (proven_ns > source->confirmed_ns) {
        source->confirmed_ns = proven_ns;
        rf_mirror_confirm(source->mirror, proven_ns, (uint64_t)highest);
    }
    atomic_store(&source->is_settled, true);
}

static void *run(void *context)
{
    struct source *source = context;
    struct pollfd stop = {.fd = source->loop.wake_fd, .events = POLLIN};
    while (rf_loop_continues(&source->loop)) {
        uint64_t next_ns = UINT64_MAX;
        for (size_t i = 0; i < source->options->imports_count; i++) {
            struct rf_etcd_follower *follower = &source->prefixes[i].follower;
            next_ns = rf_earlier(next_ns, rf_etcd_follower_run(follower, rf_clock_ns()));
        }
        rf_etcd_client_run(source->client, &stop, 1, next_ns);
        report(source);
    }
    return NULL;
}

static int open_source(const struct rf_driver_config *config, struct rf_external *ret,
                       struct rf_error *err)
{
    struct source *source = ret->state = rf_alloc(sizeof(*source));
    const struct rf_etcd_options *options = source->options = config->options;
    const struct rf_mirror_config mirror = {.source = RF_MEMBER_ETCD_IMPORT,
                                            .stale_after_ms = RF_ETCD_STALE_MS,
                                            .scope = options->imports_text,
                                            .data_dir_fd = config->data_dir_fd,
                                            .log = config->log};
    if (rf_etcd_client_new(options, config->log, &source->client, err) < 0 ||
        rf_mirror_new(&mirror, &source->mirror, err) < 0 || rf_loop_open(&source->loop, err) < 0) {
        return rf_error_prefix(err, err->code, "option -etcd-import");
    }
    for (size_t i = 0; i < options->imports_count; i++) {
        struct prefix *prefix = &source->prefixes[i];
        const struct rf_etcd_import *import = &options->imports[i];
        prefix->source = source;
        prefix->store = RF_MUST(rf_etcd_store_new(
            &(struct rf_etcd_store_config){import->prefix, STORE_SIZE_MAX, prefix, NULL,
                                           on_committed, on_skipped, options, import}));
        rf_etcd_follower_init(&prefix->follower, &(struct rf_etcd_follower_config){
                                                     source->client, prefix->store, source->mirror,
                                                     options, .import = import});
    }
    ret->source = rf_mirror_source(source->mirror);
    return rf_loop_start(&source->loop, "etcd-import", run, source, err);
}

static void free_source(void *state)
{
    struct source *source = state;
    rf_loop_close(&source->loop);
    rf_etcd_client_free(source->client);
    for (size_t i = 0; i < RF_ETCD_IMPORTS_MAX; i++) {
        rf_etcd_store_free(source->prefixes[i].store);
    }
    rf_map_fini(&source->changed);
    rf_map_fini(&source->held);
    rf_mirror_free(source->mirror);
    free(source);
}

static bool is_settled(void *state)
{
    return atomic_load(&((struct source *)state)->is_settled);
}

static unsigned count_fds(const void *options)
{
    const size_t count = ((const struct rf_etcd_options *)options)->imports_count;
    return count > 0 ? (unsigned)(FDS_OF_SOURCE + count * FDS_OF_PREFIX) : 0;
}

const struct rf_driver rf_etcd_import_driver = {
    .count_fds = count_fds, .open = open_source, .free = free_source, .is_settled = is_settled};
