/* SPDX-License-Identifier: MIT */
#include "net/service/watches.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/random.h"

#define VERSION_UNKNOWN UINT64_MAX /* differs from every real version, and from 0 */

/* A watched group, which need not exist. */
struct rf_watched {
    struct rf_hash_table_link by_name;
    struct rf_list_link scan;    /* in rf_watches.scan */
    struct rf_list watches;      /* by `in_group` */
    uint64_t version;            /* at the last notification; 0: absent; or VERSION_UNKNOWN */
    enum rf_cluster_state state; /* at the last notification */
    uint64_t notified_ns;        /* time of the last notification */
    uint64_t window_ns;          /* no other is sent for this long after it */
    void *cache;                 /* see rf_watch_cache */
    size_t name_size;
    char name[];
};

void rf_watches_init(struct rf_watches *watches, struct rf_server_counters *counters)
{
    *watches = (struct rf_watches){
        .counters = counters, .window_ns = UINT64_MAX, .hash_seed = rf_random_seed()};
}

void rf_watches_fini(struct rf_watches *watches)
{
    RF_ASSERT(watches->count == 0 && watches->groups.count == 0);
    RF_ASSERT(watches->queue.first == NULL);
    rf_hash_table_fini(&watches->groups);
}

bool rf_watches_are_active(const struct rf_watches *watches)
{
    /* A new watch sets the flag before it reads the catalog, and the publisher reads the flag after
     * publishing. So at least one of them sees the other. */
    atomic_thread_fence(memory_order_seq_cst);
    return atomic_load_explicit(&watches->are_active, memory_order_seq_cst);
}

/* ---- groups by name ---- */

/* Seeded, because clients choose the names. */
static uint64_t hash_of(const struct rf_watches *watches, struct rf_slice name)
{
    return XXH3_64bits_withSeed(name.data, name.size, watches->hash_seed);
}

static struct rf_watched *find_watched(const struct rf_watches *watches, struct rf_slice name)
{
    struct rf_hash_table_link *link = rf_hash_table_find(&watches->groups, hash_of(watches, name));
    for (; link != NULL; link = rf_hash_table_next(link)) {
        struct rf_watched *watched = RF_CONTAINER(link, struct rf_watched, by_name);
        if (watched->name_size == name.size && memcmp(watched->name, name.data, name.size) == 0) {
            return watched;
        }
    }
    return NULL;
}

static struct rf_watched *make_watched(struct rf_watches *watches, struct rf_slice name)
{
    struct rf_watched *watched = find_watched(watches, name);
    if (watched != NULL) {
        return watched;
    }
    watched = calloc(1, sizeof(*watched) + name.size);
    if (watched == NULL || !rf_hash_table_reserve(&watches->groups)) {
        free(watched);
        return NULL;
    }
    watched->name_size = name.size;
    memcpy(watched->name, name.data, name.size);
    rf_hash_table_insert(&watches->groups, &watched->by_name, hash_of(watches, name));
    rf_list_append(&watches->scan, &watched->scan);
    return watched;
}

static void drop_watched(struct rf_watches *watches, struct rf_watched *watched)
{
    if (watches->scan_group == watched) {
        watches->scan_group = RF_LIST_NEXT(watched, struct rf_watched, scan);
    }
    rf_list_remove(&watches->scan, &watched->scan);
    rf_hash_table_remove(&watches->groups, &watched->by_name);
    rf_hash_table_shrink(&watches->groups);
    free(watched->cache);
    free(watched);
}

/* ---- the queue of watchers ---- */

void rf_watches_resume(struct rf_watches *watches, struct rf_watcher *watcher)
{
    if (rf_watcher_first(watcher) != NULL && !watcher->is_queued) {
        watcher->is_queued = true;
        rf_list_append(&watches->queue, &watcher->in_queue);
    }
}

static void leave_queue(struct rf_watches *watches, struct rf_watcher *watcher)
{
    if (watcher->is_queued) {
        watcher->is_queued = false;
        rf_list_remove(&watches->queue, &watcher->in_queue);
    }
}

struct rf_watcher *rf_watches_take(struct rf_watches *watches)
{
    struct rf_watcher *watcher = RF_LIST_FIRST(&watches->queue, struct rf_watcher, in_queue);
    if (watcher != NULL) {
        RF_ASSERT(rf_watcher_first(watcher) != NULL);
        leave_queue(watches, watcher);
    }
    return watcher;
}

/* Puts a watch at the end of one of its watcher's lists. */
static void set_due(struct rf_watch *watch, bool is_due)
{
    struct rf_watcher *watcher = watch->watcher;
    rf_list_remove(watch->is_due ? &watcher->due : &watcher->others, &watch->in_watcher);
    rf_list_append(is_due ? &watcher->due : &watcher->others, &watch->in_watcher);
    watch->is_due = is_due;
}

/* ---- start and end ---- */

static void set_count(struct rf_watches *watches, size_t count)
{
    watches->count = count;
    /* Must precede reading the catalog: see rf_watches_are_active. */
    atomic_store_explicit(&watches->are_active, count > 0, memory_order_seq_cst);
}

int rf_watch_start(struct rf_watches *watches, struct rf_watcher *watcher, struct rf_watch *watch,
                   struct rf_slice group, struct rf_error *err)
{
    if (watcher->count == RF_WATCHES_CONNECTION_MAX) {
        return rf_error_set(err, RF_ELIMIT, "this connection has reached its limit of %d watches",
                            RF_WATCHES_CONNECTION_MAX);
    }
    if (watches->count == RF_WATCHES_WORKER_MAX) {
        return rf_error_set(
            err, RF_ELIMIT,
            "this worker has reached its limit of %d watches; retry on another connection",
            RF_WATCHES_WORKER_MAX);
    }
    struct rf_watched *watched = make_watched(watches, group);
    if (watched == NULL) {
        return rf_error_set(err, -ENOMEM, "out of memory for a new watch; retry later");
    }
    *watch = (struct rf_watch){.watcher = watcher, .group = watched, .is_due = true};
    rf_list_append(&watched->watches, &watch->in_group);
    rf_list_append(&watcher->due, &watch->in_watcher);
    watcher->count++;
    set_count(watches, watches->count + 1);
    rf_counter_add(&watches->counters->watches_open, 1);
    rf_watches_resume(watches, watcher);
    return 0;
}

void rf_watch_end(struct rf_watches *watches, struct rf_watch *watch)
{
    struct rf_watcher *watcher = watch->watcher;
    struct rf_watched *watched = watch->group;
    RF_ASSERT(watcher->count > 0 && watches->count >= watcher->count);
    if (watches->scan_watch == watch) {
        watches->scan_watch = RF_LIST_NEXT(watch, struct rf_watch, in_group);
    }
    rf_list_remove(watch->is_due ? &watcher->due : &watcher->others, &watch->in_watcher);
    if (watcher->due.first == NULL) {
        leave_queue(watches, watcher);
    }
    rf_list_remove(&watched->watches, &watch->in_group);
    if (watched->watches.first == NULL) {
        drop_watched(watches, watched);
    }
    free(watch);
    watcher->count--;
    set_count(watches, watches->count - 1);
    rf_counter_subtract(&watches->counters->watches_open, 1);
}

void rf_watches_end(struct rf_watches *watches, struct rf_watcher *watcher)
{
    while (watcher->count > 0) {
        const struct rf_list *list = watcher->due.first != NULL ? &watcher->due : &watcher->others;
        rf_watch_end(watches, RF_CONTAINER(list->first, struct rf_watch, in_watcher));
    }
}

/* ---- scanning for changes ---- */

/* The coalescing window doubles while the group keeps changing. */
static void begin_window(struct rf_watched *watched, uint64_t now_ns)
{
    const uint64_t window_min_ns = (uint64_t)RF_WATCH_WINDOW_MS_MIN * RF_MS;
    const uint64_t window_max_ns = (uint64_t)RF_WATCH_WINDOW_MS_MAX * RF_MS;
    if (watched->window_ns == 0 || now_ns - watched->notified_ns >= 2 * watched->window_ns) {
        watched->window_ns = window_min_ns;
    } else {
        watched->window_ns =
            2 * watched->window_ns < window_max_ns ? 2 * watched->window_ns : window_max_ns;
    }
    watched->notified_ns = now_ns;
}

uint64_t rf_watched_version(const struct rf_catalog *catalog, struct rf_slice name)
{
    if (name.size == 0) {
        return catalog->version;
    }
    const struct rf_group *group = rf_catalog_group(catalog, name.data, name.size);
    return group == NULL ? 0 : group->version;
}

enum rf_cluster_state rf_watched_state(const struct rf_catalog *catalog,
                                       const struct rf_group *group)
{
    const enum rf_cluster_state state = rf_catalog_state(catalog, group);
    const bool may_exist =
        group == NULL && (catalog->freshness.may_lack_groups || catalog->groups_count == 0);
    return may_exist && state < RF_CLUSTER_STALE ? RF_CLUSTER_STALE : state;
}

/* Whether the group's watchers must be notified. */
static bool check_group(struct rf_watches *watches, const struct rf_catalog *catalog,
                        struct rf_watched *watched, uint64_t now_ns)
{
    const uint64_t version =
        rf_watched_version(catalog, rf_slice(watched->name, watched->name_size));
    const enum rf_cluster_state state =
        rf_watched_state(catalog, rf_catalog_group(catalog, watched->name, watched->name_size));
    if (version == watched->version && state == watched->state) {
        return false;
    }
    const uint64_t end_ns = watched->notified_ns + watched->window_ns;
    if (now_ns < end_ns) {
        watches->window_ns = end_ns < watches->window_ns ? end_ns : watches->window_ns;
        return false;
    }
    begin_window(watched, now_ns);
    watched->version = version;
    watched->state = state;
    return true;
}

void rf_watches_published(struct rf_watches *watches)
{
    if (watches->scan_ns < watches->window_ns) {
        watches->window_ns = watches->scan_ns;
    }
}

static bool is_scanning(const struct rf_watches *watches)
{
    return watches->scan_group != NULL || watches->scan_watch != NULL;
}

void rf_watches_scan(struct rf_watches *watches, const struct rf_catalog *catalog, uint64_t now_ns)
{
    if (!is_scanning(watches) && watches->window_ns <= now_ns) {
        watches->window_ns = UINT64_MAX;
        watches->scan_ns = now_ns + watches->groups.count * RF_WATCH_SCAN_NS;
        watches->scan_group = RF_LIST_FIRST(&watches->scan, struct rf_watched, scan);
    }
    for (int i = 0; i < RF_WATCH_SCAN_ROUND_MAX && is_scanning(watches); i++) {
        if (watches->scan_watch != NULL) {
            struct rf_watch *watch = watches->scan_watch;
            watches->scan_watch = RF_LIST_NEXT(watch, struct rf_watch, in_group);
            if (!watch->is_due) {
                set_due(watch, true);
                rf_watches_resume(watches, watch->watcher);
            }
        } else {
            struct rf_watched *watched = watches->scan_group;
            watches->scan_group = RF_LIST_NEXT(watched, struct rf_watched, scan);
            watches->scan_watch = check_group(watches, catalog, watched, now_ns)
                                      ? RF_LIST_FIRST(&watched->watches, struct rf_watch, in_group)
                                      : NULL;
        }
    }
}

uint64_t rf_watches_deadline_ns(const struct rf_watches *watches)
{
    return watches->queue.first != NULL || is_scanning(watches) ? 0 : watches->window_ns;
}

/* ---- notification ---- */

const struct rf_group *rf_watch_group(const struct rf_watch *watch,
                                      const struct rf_catalog *catalog)
{
    return rf_catalog_group(catalog, watch->group->name, watch->group->name_size);
}

void **rf_watch_cache(const struct rf_watch *watch)
{
    struct rf_watched *watched = watch->group;
    return watched->watches.first == watched->watches.last ? NULL : &watched->cache;
}

void rf_watch_observed(const struct rf_watch *watch, const struct rf_group *group)
{
    if (group != NULL && watch->group->version == 0) {
        /* The last scan did not see this group. If it disappeared before the next scan, that scan
         * would find no change, and the client would miss the removal. */
        watch->group->version = VERSION_UNKNOWN;
    }
}

void rf_watch_observed_state(const struct rf_watch *watch, enum rf_cluster_state state)
{
    if (state != watch->group->state) { /* it might change back before the next scan */
        watch->group->version = VERSION_UNKNOWN;
    }
}

void rf_watch_notified(struct rf_watches *watches, struct rf_watch *watch,
                       const struct rf_group *group, bool is_more)
{
    RF_ASSERT(watch->is_due);
    rf_watch_observed(watch, group);
    set_due(watch, is_more);
    leave_queue(watches, watch->watcher);
    if (!is_more) {
        rf_watches_resume(watches, watch->watcher);
    }
}
