/* SPDX-License-Identifier: MIT */
#include "net/service/watches.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/random.h"

#define VERSION_ANOTHER UINT64_MAX /* of no group, nor of one that is absent */

/* A group that somebody watches, whether or not it exists. */
struct rf_watched {
    struct rf_hash_table_link by_name;
    struct rf_list_link look; /* among all groups, in the order of a look */
    struct rf_list watches;   /* by `in_group` */
    uint64_t version;         /* of the last update that began; 0: absent; or VERSION_ANOTHER */
    uint64_t told_ns;         /* when that was */
    uint64_t window_ns;       /* from then on */
    void *kept;               /* by a protocol: rf_watch_kept */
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

bool rf_watches_are_there(const struct rf_watches *watches)
{
    /* A watch that begins says so before the catalog is looked at, and this is called after the
     * catalog was published: so one of both sees the other. */
    atomic_thread_fence(memory_order_seq_cst);
    return atomic_load_explicit(&watches->are_there, memory_order_seq_cst);
}

/* ---- groups by name ---- */

/* Clients choose the names, and do not know the seed. */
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
    rf_list_append(&watches->look, &watched->look);
    return watched;
}

static void drop_watched(struct rf_watches *watches, struct rf_watched *watched)
{
    if (watches->look_at == watched) {
        watches->look_at = RF_LIST_NEXT(watched, struct rf_watched, look);
    }
    rf_list_remove(&watches->look, &watched->look);
    rf_hash_table_remove(&watches->groups, &watched->by_name);
    rf_hash_table_shrink(&watches->groups);
    free(watched->kept);
    free(watched);
}

/* ---- who is told next ---- */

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
    /* Before the catalog is looked at: who publishes after that sees that there is a watcher. */
    atomic_store_explicit(&watches->are_there, count > 0, memory_order_seq_cst);
}

int rf_watch_start(struct rf_watches *watches, struct rf_watcher *watcher, struct rf_watch *watch,
                   struct rf_slice group, struct rf_error *err)
{
    if (watcher->count == RF_WATCHES_CONNECTION_MAX) {
        return rf_error_set(err, RF_ELIMIT, "%d watches on this connection, the most",
                            RF_WATCHES_CONNECTION_MAX);
    }
    if (watches->count == RF_WATCHES_WORKER_MAX) {
        return rf_error_set(err, RF_ELIMIT, "the server has %d watches here, the most",
                            RF_WATCHES_WORKER_MAX);
    }
    struct rf_watched *watched = make_watched(watches, group);
    if (watched == NULL) {
        return rf_error_set(err, -ENOMEM, "no memory for one more watch");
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
    if (watches->look_watch == watch) {
        watches->look_watch = RF_LIST_NEXT(watch, struct rf_watch, in_group);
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

/* ---- looking for changes ---- */

/* If the group has changed as soon as its last window was over, the next one is twice as long. */
static void begin_window(struct rf_watched *watched, uint64_t now_ns)
{
    const uint64_t window_min_ns = (uint64_t)RF_WATCH_WINDOW_MS_MIN * RF_MS;
    const uint64_t window_max_ns = (uint64_t)RF_WATCH_WINDOW_MS_MAX * RF_MS;
    if (watched->window_ns == 0 || now_ns - watched->told_ns >= 2 * watched->window_ns) {
        watched->window_ns = window_min_ns;
    } else {
        watched->window_ns =
            2 * watched->window_ns < window_max_ns ? 2 * watched->window_ns : window_max_ns;
    }
    watched->told_ns = now_ns;
}

uint64_t rf_watched_version(const struct rf_catalog *catalog, struct rf_slice name)
{
    if (name.size == 0) {
        return catalog->version;
    }
    const struct rf_group *group = rf_catalog_group(catalog, name.data, name.size);
    return group == NULL ? 0 : group->version;
}

/* Whether its watchers are to be told. */
static bool look_at_group(struct rf_watches *watches, const struct rf_catalog *catalog,
                          struct rf_watched *watched, uint64_t now_ns)
{
    const uint64_t version =
        rf_watched_version(catalog, rf_slice(watched->name, watched->name_size));
    if (version == watched->version) {
        return false;
    }
    const uint64_t end_ns = watched->told_ns + watched->window_ns;
    if (now_ns < end_ns) {
        watches->window_ns = end_ns < watches->window_ns ? end_ns : watches->window_ns;
        return false;
    }
    begin_window(watched, now_ns);
    watched->version = version;
    return true;
}

void rf_watches_published(struct rf_watches *watches)
{
    if (watches->look_ns < watches->window_ns) {
        watches->window_ns = watches->look_ns;
    }
}

static bool is_looking(const struct rf_watches *watches)
{
    return watches->look_at != NULL || watches->look_watch != NULL;
}

void rf_watches_look(struct rf_watches *watches, const struct rf_catalog *catalog, uint64_t now_ns)
{
    if (!is_looking(watches) && watches->window_ns <= now_ns) {
        watches->window_ns = UINT64_MAX;
        watches->look_ns = now_ns + watches->groups.count * RF_WATCH_LOOK_NS;
        watches->look_at = RF_LIST_FIRST(&watches->look, struct rf_watched, look);
    }
    for (int i = 0; i < RF_WATCH_LOOK_ROUND_MAX && is_looking(watches); i++) {
        if (watches->look_watch != NULL) {
            struct rf_watch *watch = watches->look_watch;
            watches->look_watch = RF_LIST_NEXT(watch, struct rf_watch, in_group);
            if (!watch->is_due) {
                set_due(watch, true);
                rf_watches_resume(watches, watch->watcher);
            }
        } else {
            struct rf_watched *watched = watches->look_at;
            watches->look_at = RF_LIST_NEXT(watched, struct rf_watched, look);
            watches->look_watch = look_at_group(watches, catalog, watched, now_ns)
                                      ? RF_LIST_FIRST(&watched->watches, struct rf_watch, in_group)
                                      : NULL;
        }
    }
}

uint64_t rf_watches_deadline_ns(const struct rf_watches *watches)
{
    return watches->queue.first != NULL || is_looking(watches) ? 0 : watches->window_ns;
}

/* ---- telling ---- */

const struct rf_group *rf_watch_group(const struct rf_watch *watch,
                                      const struct rf_catalog *catalog)
{
    return rf_catalog_group(catalog, watch->group->name, watch->group->name_size);
}

void **rf_watch_kept(const struct rf_watch *watch)
{
    struct rf_watched *watched = watch->group;
    return watched->watches.first == watched->watches.last ? NULL : &watched->kept;
}

void rf_watch_knows(const struct rf_watch *watch, const struct rf_group *group)
{
    if (group != NULL && watch->group->version == 0) {
        /* The last look did not see this group. If the group ends before the next look, that look
         * would find nothing new, and the client would not hear of the end. */
        watch->group->version = VERSION_ANOTHER;
    }
}

void rf_watch_told(struct rf_watches *watches, struct rf_watch *watch, const struct rf_group *group,
                   bool is_more)
{
    RF_ASSERT(watch->is_due);
    rf_watch_knows(watch, group);
    set_due(watch, is_more);
    leave_queue(watches, watch->watcher);
    if (!is_more) {
        rf_watches_resume(watches, watch->watcher);
    }
}
