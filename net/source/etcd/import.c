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
#include <sys/param.h>

#include "core/base/alloc.h"
#include "core/base/clock.h"
#include "core/base/list.h"
#include "core/base/map.h"
#include "core/os/loop.h"
#include "net/source/driver.h"
#include "net/source/etcd/follower.h"
#include "net/source/etcd/hold.h"

constexpr int STORE_SIZE_MAX = 64 << 20;
constexpr int FDS_OF_SOURCE = 16;
constexpr int FDS_OF_PREFIX = 4;

/* A key, under the id of its member. After a crash and a restart, a member has two keys until its
 * old lease expires. */
struct indexed_key {
    struct rf_map_key key;
    const struct rf_etcd_entry *entry;
};

struct group {
    struct rf_map_key key;
    struct rf_list_link in_changed, in_held;
    struct rf_etcd_keys keys; /* those in `index` */
    struct rf_map index;
    size_t members_count; /* the different ids in `index` */
    size_t leases_count;  /* the keys that have an etcd lease */
    size_t grpc_count;    /* the keys whose address is known to be a gRPC endpoint */
    bool is_reported;     /* the mirror has the members of `keys` */
    size_t held_count;    /* during a hold: `members_count` at the last change */
    uint64_t end_ns;      /* when the missing members are given up */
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
    struct rf_map groups;
    struct rf_list changed; /* the groups that must be put into the mirror again */
    struct rf_list held;
    uint64_t confirmed_ns; /* 0 until all prefixes have been listed */
    struct rf_loop loop;
    _Atomic(bool) is_settled; /* each prefix has been current, or has failed */
};

/* Returns NULL if out of memory. */
static struct group *touch_group(struct source *source, const char *name)
{
    struct group *group = rf_map_get(&source->groups, sizeof(*group), name, nullptr);
    if (group != nullptr) {
        rf_list_set(&source->changed, &group->in_changed, true);
    }
    return group;
}

static int on_committed(void *context, const struct rf_etcd_group *group, int64_t)
{
    return touch_group(((struct prefix *)context)->source, group->name) != nullptr ? 0 : -ENOMEM;
}

static void on_skipped(void *context, struct rf_slice key, const char *reason)
{
    rf_etcd_follower_skip(&((struct prefix *)context)->follower, key, reason);
}

/* ---- the index ---- */

static const char *member_id_of(const struct rf_etcd_entry *entry)
{
    return entry->value->lease.member.id;
}

static void clear_index(struct group *group)
{
    rf_map_fini(&group->index);
    rf_etcd_keys_release(&group->keys);
    group->members_count = group->leases_count = group->grpc_count = 0;
    group->is_reported = false;
}

static void unindex(struct group *group, const struct rf_etcd_entry *entry)
{
    struct indexed_key *item = rf_map_find(&group->index, member_id_of(entry), nullptr);
    while (item->entry != entry) {
        item = rf_map_find_next(item);
    }
    rf_map_delete(&group->index, item);
    group->members_count -= rf_map_find(&group->index, member_id_of(entry), nullptr) == nullptr;
    group->leases_count -= entry->lease != 0;
    group->grpc_count -= entry->value->service.is_grpc;
}

/* Applies the difference between `before` and `group->keys`. Returns false if out of memory. */
static bool update_index(struct group *group, const struct rf_tree *before)
{
    struct rf_tree_diff diff = rf_tree_compare(before, group->keys.trees[RF_ETCD_MEMBER]);
    while (rf_tree_diff_next(&diff)) {
        const struct rf_etcd_entry *entry = diff.after;
        if (diff.before != nullptr) {
            unindex(group, diff.before);
        }
        if (entry == nullptr) {
            continue;
        }
        group->members_count += rf_map_find(&group->index, member_id_of(entry), nullptr) == nullptr;
        group->leases_count += entry->lease != 0;
        group->grpc_count += entry->value->service.is_grpc;
        struct indexed_key *item =
            rf_map_add(&group->index, sizeof(*item), member_id_of(entry), nullptr);
        if (item == nullptr) {
            clear_index(group);
            return false;
        }
        item->entry = entry;
    }
    return true;
}

/* Returns the newest key of a member, or NULL. */
static const struct rf_etcd_entry *find_newest(const struct group *group, const char *id)
{
    const struct rf_etcd_entry *newest = nullptr;
    for (const struct indexed_key *item = rf_map_find(&group->index, id, nullptr); item != nullptr;
         item = rf_map_find_next(item)) {
        const struct rf_etcd_entry *entry = item->entry;
        if (newest == nullptr || entry->mod_revision > newest->mod_revision ||
            (entry->mod_revision == newest->mod_revision && strcmp(entry->id, newest->id) < 0)) {
            newest = entry;
        }
    }
    return newest;
}

/* ---- reports ---- */

/* Returns the group's keys under the first prefix that has members for it. They may be empty. */
static const struct rf_etcd_keys *find_keys(const struct source *source, const char *name)
{
    static const struct rf_etcd_keys none;
    const struct rf_etcd_keys *first = &none;
    const char *problem = nullptr;
    for (size_t i = 0; i < source->options->imports_count; i++) {
        const struct rf_etcd_group *group = rf_etcd_store_group(source->prefixes[i].store, name);
        const struct rf_tree *keys = group != nullptr ? group->keys.trees[RF_ETCD_MEMBER] : nullptr;
        if (first == &none && rf_tree_count(keys) > 0) {
            first = &group->keys;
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

/* Puts and frees a report. Returns false if out of memory. */
static bool put(const struct source *source, struct rf_group_builder *report)
{
    const bool is_put = !report->has_failed && rf_mirror_put(source->mirror, &report->group) != 0;
    rf_group_builder_fini(report);
    return is_put;
}

/* Marks the members of `last` as kept, unless they are. Returns false if out of memory. */
static bool put_kept(const struct source *source, const char *name,
                     const struct rf_group_state *last)
{
    if (((const struct rf_member *)rf_tree_at(last->members, 0))->is_kept) {
        return true;
    }
    struct rf_group_builder report = {.group = {.name = name, .can_expire = true}};
    RF_TREE_EACH(struct rf_member, record, last->members) {
        struct rf_member member = *record;
        member.is_kept = true;
        rf_group_builder_put(&report, &member);
    }
    return put(source, &report);
}

/* Reports the member of a key that has come or gone. Accepts NULL. */
static void report_member(const struct group *group, const struct rf_etcd_entry *entry,
                          struct rf_group_builder *report)
{
    if (entry == nullptr) {
        return;
    }
    const struct rf_etcd_entry *newest = find_newest(group, member_id_of(entry));
    if (newest != nullptr) {
        rf_group_builder_put(report, &newest->value->lease.member);
    } else {
        rf_group_builder_remove(report, member_id_of(entry));
    }
}

/* Returns false if out of memory. */
static bool put_changes(const struct source *source, const struct group *group,
                        const struct rf_tree *before)
{
    struct rf_group_builder report = {.group = {.name = group->key.name,
                                                .is_difference = group->is_reported,
                                                .can_expire = group->leases_count > 0}};
    struct rf_tree_diff diff =
        rf_tree_compare(group->is_reported ? before : nullptr, group->keys.trees[RF_ETCD_MEMBER]);
    while (rf_tree_diff_next(&diff)) {
        report_member(group, diff.before, &report);
        report_member(group, diff.after, &report);
    }
    return put(source, &report);
}

/* Starts, extends or ends the group's hold. `last` is its state in the mirror, or NULL. */
static void review_hold(struct source *source, struct group *group,
                        const struct rf_group_state *last)
{
    const uint64_t now_ns = rf_clock_ns();
    const bool is_short =
        last != nullptr && last->can_expire && group->members_count < rf_tree_count(last->members);
    /* The first list counts too, because an outage may have ended just before the start. */
    const uint64_t away_ns = atomic_load(&source->is_settled) ? outage_ns(source, now_ns) : now_ns;
    if (is_short && rf_etcd_may_return(away_ns, now_ns) &&
        (group->end_ns == 0 || group->members_count < group->held_count)) {
        group->end_ns = now_ns + RF_ETCD_RETURN_S * RF_S;
    }
    if (!is_short || now_ns >= group->end_ns) {
        group->end_ns = 0;
    }
    group->held_count = group->members_count;
    rf_list_set(&source->held, &group->in_held, group->end_ns != 0);
}

static void check_protocols(const struct source *source, const struct group *group)
{
    const bool is_mixed = group->grpc_count > 0 && group->grpc_count < group->index.table.count;
    rf_mirror_skip(source->mirror, "protocols", group->key.name,
                   is_mixed ? "only some instances have a gRPC endpoint, so the group mixes "
                              "protocols; choose one with the format kratos-http or kratos-grpc"
                            : nullptr);
}

/* Returns false if out of memory. */
static bool put_group(struct source *source, struct group *group)
{
    struct rf_etcd_keys before = group->keys;
    group->keys = rf_etcd_keys_retain(find_keys(source, group->key.name));
    bool is_put = update_index(group, before.trees[RF_ETCD_MEMBER]);
    if (is_put) {
        const struct rf_group_state *last = rf_mirror_find(source->mirror, group->key.name);
        review_hold(source, group, last);
        check_protocols(source, group);
        const bool is_held = last != nullptr && group->end_ns != 0;
        is_put = is_held ? put_kept(source, group->key.name, last)
                         : put_changes(source, group, before.trees[RF_ETCD_MEMBER]);
        group->is_reported = is_put && !is_held;
    }
    rf_etcd_keys_release(&before);
    return is_put;
}

static void add_changed(void *source, const char *group)
{
    (void)RF_MUST(touch_group(source, group));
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
        highest = MAX(revision, highest);
    }
    if (source->confirmed_ns == 0 && proven_ns != 0) {
        rf_mirror_visit(source->mirror, add_changed, source); /* etcd may no longer have them */
    }
    const uint64_t now_ns = rf_clock_ns();
    RF_LIST_EACH(held, &source->held, struct group, in_held) {
        if (outage_ns(source, now_ns) == now_ns) {
            held->end_ns = now_ns + RF_ETCD_RETURN_S * RF_S;
        } else if (now_ns >= held->end_ns) {
            rf_list_set(&source->changed, &held->in_changed, true);
        }
    }
    struct group *group;
    while ((group = RF_LIST_FIRST(&source->changed, struct group, in_changed)) != nullptr) {
        if (!put_group(source, group)) {
            return; /* the next turn of the loop tries again */
        }
        rf_list_remove(&source->changed, &group->in_changed);
        if (group->members_count == 0 && group->end_ns == 0) {
            clear_index(group);
            rf_map_delete(&source->groups, group);
        }
    }
    if (proven_ns > source->confirmed_ns) {
        source->confirmed_ns = proven_ns;
        rf_mirror_confirm(source->mirror, proven_ns, (uint64_t)highest);
    }
    atomic_store(&source->is_settled, true);
}

/* ---- the thread ---- */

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
    return nullptr;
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
            &(struct rf_etcd_store_config){import->prefix, STORE_SIZE_MAX, prefix, nullptr,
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
    RF_MAP_EACH(group, &source->groups, struct group) {
        clear_index(group);
    }
    rf_map_fini(&source->groups);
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
