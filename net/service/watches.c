/* SPDX-License-Identifier: MIT */
#include "net/service/watches.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/assert.h"
#include "core/base/clock.h"

#define VERSION_UNKNOWN UINT64_MAX /* differs from every real version, and from 0 */

constexpr int WATCH_COST_NS_MIN = 2000; /* assumed for each watch until a pass has shown more */
/* A pass over one group of the first two lanes costs less than this. */
constexpr int CHEAP_COST_NS = 500 * 1000;
constexpr int MEDIUM_COST_NS = 10 * 1000 * 1000;

/* A watched group, which need not exist. */
struct rf_watched {
    struct rf_hash_table_link by_name;
    struct rf_list_link scan;    /* in rf_watches.scan */
    struct rf_list watches;      /* by `in_group` */
    uint64_t version;            /* at the last notification; 0: absent; or VERSION_UNKNOWN */
    enum rf_cluster_state state; /* at the last notification */
    size_t watches_count;
    struct rf_watches *owner;
    struct rf_watch_lane *lane; /* in which it waits, or NULL */
    struct rf_list_link in_lane;
    uint64_t cost_ns; /* of its current or last pass */
    void *cache;      /* see rf_watch_cache */
    size_t name_size;
    char name[];
};

void rf_watches_init(struct rf_watches *watches, struct rf_server_counters *counters)
{
    *watches = (struct rf_watches){.counters = counters};
}

void rf_watches_fini(struct rf_watches *watches)
{
    RF_ASSERT(watches->count == 0 && watches->groups.count == 0);
    RF_ASSERT(watches->queue.first == nullptr);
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

static struct rf_watched *find_watched(const struct rf_watches *watches, struct rf_slice name)
{
    struct rf_hash_table_link *link = rf_hash_table_find(&watches->groups, rf_journal_hash(name));
    for (; link != nullptr; link = rf_hash_table_next(link)) {
        struct rf_watched *watched = RF_CONTAINER(link, struct rf_watched, by_name);
        if (watched->name_size == name.size && memcmp(watched->name, name.data, name.size) == 0) {
            return watched;
        }
    }
    return nullptr;
}

static struct rf_watched *make_watched(struct rf_watches *watches, struct rf_slice name)
{
    struct rf_watched *watched = find_watched(watches, name);
    if (watched != nullptr) {
        return watched;
    }
    watched = calloc(1, sizeof(*watched) + name.size);
    if (watched == nullptr || !rf_hash_table_reserve(&watches->groups)) {
        free(watched);
        return nullptr;
    }
    watched->owner = watches;
    watched->name_size = name.size;
    memcpy(watched->name, name.data, name.size);
    rf_hash_table_insert(&watches->groups, &watched->by_name, rf_journal_hash(name));
    rf_list_append(&watches->scan, &watched->scan);
    return watched;
}

static void leave_lane(struct rf_watched *watched)
{
    struct rf_watch_lane *lane = watched->lane;
    rf_list_remove(&lane->groups, &watched->in_lane);
    watched->lane = nullptr;
    if (lane->groups_left > --lane->groups_count) {
        lane->groups_left = lane->groups_count;
    }
}

static void drop_watched(struct rf_watches *watches, struct rf_watched *watched)
{
    if (watched->lane != nullptr) {
        leave_lane(watched);
    }
    for (size_t i = 0; i < watches->charges_count; i++) {
        if (watches->charges[i].group == watched) {
            watches->charges[i].group = nullptr;
        }
    }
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

void rf_watches_resume(struct rf_watches *watches, struct rf_client_state *client_state)
{
    if (rf_watch_first_due(client_state) != nullptr) {
        rf_list_set(&watches->queue, &client_state->in_queue, true);
    }
}

struct rf_client_state *rf_watches_take(struct rf_watches *watches)
{
    struct rf_client_state *client_state =
        RF_LIST_FIRST(&watches->queue, struct rf_client_state, in_queue);
    if (client_state != nullptr) {
        RF_ASSERT(rf_watch_first_due(client_state) != nullptr);
        rf_list_set(&watches->queue, &client_state->in_queue, false);
    }
    return client_state;
}

/* Puts a watch at the end of one of its watcher's lists. */
static void set_due(struct rf_watch *watch, bool is_due)
{
    struct rf_client_state *client_state = watch->client_state;
    rf_list_remove(watch->is_due ? &client_state->due_watches : &client_state->other_watches,
                   &watch->in_client_state);
    rf_list_append(is_due ? &client_state->due_watches : &client_state->other_watches,
                   &watch->in_client_state);
    watch->is_due = is_due;
}

/* ---- start and end ---- */

static void set_count(struct rf_watches *watches, size_t count)
{
    watches->count = count;
    /* Must precede reading the catalog: see rf_watches_are_active. */
    atomic_store_explicit(&watches->are_active, count > 0, memory_order_seq_cst);
}

int rf_watch_start(struct rf_watches *watches, struct rf_client_state *client_state,
                   struct rf_watch *watch, struct rf_slice group, struct rf_error *err)
{
    if (client_state->watches_count == RF_WATCHES_CONNECTION_MAX) {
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
    if (watched == nullptr) {
        return rf_error_set(err, -ENOMEM, "out of memory for a new watch; retry later");
    }
    *watch = (struct rf_watch){
        .client_state = client_state, .group = watched, .is_due = true, .lane = RF_WATCH_LANES};
    watched->watches_count++;
    rf_list_append(&watched->watches, &watch->in_group);
    rf_list_append(&client_state->due_watches, &watch->in_client_state);
    client_state->watches_count++;
    set_count(watches, watches->count + 1);
    rf_counter_add(&watches->counters->watches_open, 1);
    rf_watches_resume(watches, client_state);
    return 0;
}

void rf_watch_end(struct rf_watches *watches, struct rf_watch *watch)
{
    struct rf_client_state *client_state = watch->client_state;
    struct rf_watched *watched = watch->group;
    RF_ASSERT(client_state->watches_count > 0 && watches->count >= client_state->watches_count);
    for (size_t i = 0; i < RF_WATCH_LANES; i++) {
        if (watches->lanes[i].next == watch) {
            watches->lanes[i].next = RF_LIST_NEXT(watch, struct rf_watch, in_group);
        }
    }
    rf_list_remove(watch->is_due ? &client_state->due_watches : &client_state->other_watches,
                   &watch->in_client_state);
    if (client_state->due_watches.first == nullptr) {
        rf_list_set(&watches->queue, &client_state->in_queue, false);
    }
    rf_list_remove(&watched->watches, &watch->in_group);
    if (--watched->watches_count == 0) {
        drop_watched(watches, watched);
    }
    free(watch);
    client_state->watches_count--;
    set_count(watches, watches->count - 1);
    rf_counter_subtract(&watches->counters->watches_open, 1);
}

void rf_watches_end(struct rf_watches *watches, struct rf_client_state *client_state)
{
    while (client_state->watches_count > 0) {
        const struct rf_list *list = client_state->due_watches.first != nullptr
                                         ? &client_state->due_watches
                                         : &client_state->other_watches;
        rf_watch_end(watches, RF_CONTAINER(list->first, struct rf_watch, in_client_state));
    }
}

/* ---- scanning for changes ---- */

uint64_t rf_watched_version(const struct rf_catalog *catalog, struct rf_slice name)
{
    if (name.size == 0) {
        return catalog->version;
    }
    const struct rf_group *group = rf_catalog_group(catalog, name.data, name.size);
    return group == nullptr ? 0 : group->version;
}

enum rf_cluster_state rf_watched_state(const struct rf_watched *watched,
                                       const struct rf_catalog *catalog,
                                       const struct rf_group *group)
{
    const enum rf_cluster_state state = rf_catalog_state(catalog, group);
    const struct rf_slice name = rf_slice(watched->name, watched->name_size);
    const bool may_exist = group == nullptr && (rf_freshness_may_lack(&catalog->freshness, name) ||
                                                catalog->groups_count == 0);
    return may_exist && state < RF_CLUSTER_STALE ? RF_CLUSTER_STALE : state;
}

/* Puts a group into a lane if its watchers must be notified. */
static void check_group(struct rf_watches *watches, const struct rf_catalog *catalog,
                        struct rf_watched *watched)
{
    const uint64_t version =
        rf_watched_version(catalog, rf_slice(watched->name, watched->name_size));
    const enum rf_cluster_state state = rf_watched_state(
        watched, catalog, rf_catalog_group(catalog, watched->name, watched->name_size));
    const bool is_changed = version != watched->version || state != watched->state;
    watched->version = version;
    watched->state = state;
    if (is_changed && watched->lane == nullptr) {
        const uint64_t least_ns = (uint64_t)watched->watches_count * WATCH_COST_NS_MIN;
        const uint64_t cost_ns = MAX(watched->cost_ns, least_ns);
        watched->lane = &watches->lanes[(cost_ns >= CHEAP_COST_NS) + (cost_ns >= MEDIUM_COST_NS)];
        watched->lane->groups_count++;
        rf_list_append(&watched->lane->groups, &watched->in_lane);
    }
}

static void check_hash(struct rf_watches *watches, const struct rf_catalog *catalog, uint32_t hash)
{
    struct rf_hash_table_link *link = rf_hash_table_find(&watches->groups, hash);
    for (; link != nullptr; link = rf_hash_table_next(link)) {
        check_group(watches, catalog, RF_CONTAINER(link, struct rf_watched, by_name));
    }
}

static void read_journal(struct rf_watches *watches, const struct rf_catalog *catalog)
{
    const struct rf_journal *journal = &catalog->journal;
    const uint64_t count = journal->count - watches->journal_count;
    for (uint64_t age = MIN(count, RF_JOURNAL_ENTRIES); age > 0; age--) {
        check_hash(watches, catalog, journal->hashes[(journal->count - age) % RF_JOURNAL_ENTRIES]);
    }
    check_hash(watches, catalog, rf_journal_hash(rf_slice_text(""))); /* watches of all groups */
    const bool is_stalled = rf_catalog_is_stalled(catalog);
    watches->needs_scan |= count > RF_JOURNAL_ENTRIES || is_stalled != watches->was_stalled ||
                           !rf_freshness_is_equal(catalog->freshness, watches->freshness) ||
                           (catalog->groups_count > 0) != watches->had_groups;
    watches->journal_count = journal->count;
    watches->freshness = catalog->freshness;
    watches->was_stalled = is_stalled;
    watches->had_groups = catalog->groups_count > 0;
}

static void scan_groups(struct rf_watches *watches, const struct rf_catalog *catalog,
                        uint64_t now_ns)
{
    if (watches->scan_group == nullptr && watches->needs_scan && watches->scan_ns <= now_ns) {
        watches->needs_scan = false;
        watches->scan_ns = now_ns + watches->groups.count * RF_WATCH_SCAN_NS;
        watches->scan_group = RF_LIST_FIRST(&watches->scan, struct rf_watched, scan);
    }
    for (int i = 0; i < RF_WATCH_SCAN_ROUND_MAX && watches->scan_group != nullptr; i++) {
        check_group(watches, catalog, watches->scan_group);
        watches->scan_group = RF_LIST_NEXT(watches->scan_group, struct rf_watched, scan);
    }
}

void rf_watches_published(struct rf_watches *watches)
{
    watches->has_new_catalog = true;
}

/* ---- pacing ---- */

static bool is_passing(const struct rf_watch_lane *lane)
{
    return lane->next != nullptr || lane->groups_left > 0;
}

/* Advances a lane's pass by one watch. Returns whether that became due. */
static bool step_lane(struct rf_watches *watches, struct rf_watch_lane *lane)
{
    if (lane->next == nullptr) {
        struct rf_watched *watched = RF_CONTAINER(lane->groups.first, struct rf_watched, in_lane);
        lane->groups_left--;
        leave_lane(watched);
        watched->cost_ns = 0;
        lane->next = RF_CONTAINER(watched->watches.first, struct rf_watch, in_group);
        lane->watches_left = watched->watches_count;
    }
    struct rf_watch *watch = lane->next;
    lane->next =
        --lane->watches_left > 0 ? RF_LIST_NEXT(watch, struct rf_watch, in_group) : nullptr;
    if (watch->is_due) {
        return false;
    }
    watch->lane = (uint8_t)(lane - watches->lanes);
    set_due(watch, true);
    rf_watches_resume(watches, watch->client_state);
    return true;
}

/* The lanes take turns, and the queue stays short. So a long pass does not delay a short one. */
static void run_lanes(struct rf_watches *watches, uint64_t now_ns)
{
    bool is_any_passing = false;
    for (size_t i = 0; i < RF_WATCH_LANES; i++) {
        struct rf_watch_lane *lane = &watches->lanes[i];
        if (!is_passing(lane) && lane->ready_ns <= now_ns) {
            lane->groups_left = lane->groups_count;
        }
        is_any_passing |= is_passing(lane);
    }
    size_t due_count = 0;
    for (int step = 0; step < RF_WATCH_SCAN_ROUND_MAX && is_any_passing; step++) {
        is_any_passing = false;
        for (size_t i = 0; i < RF_WATCH_LANES && due_count < RF_WATCH_ROUND_MAX; i++) {
            if (is_passing(&watches->lanes[i])) {
                is_any_passing = true;
                due_count += step_lane(watches, &watches->lanes[i]);
            }
        }
    }
}

void rf_watches_scan(struct rf_watches *watches, const struct rf_catalog *catalog, uint64_t now_ns)
{
    if (watches->has_new_catalog) {
        watches->has_new_catalog = false;
        read_journal(watches, catalog);
    }
    scan_groups(watches, catalog, now_ns);
    run_lanes(watches, now_ns);
}

void rf_watches_charge(struct rf_watches *watches, uint64_t cost_ns, uint64_t now_ns)
{
    for (size_t i = 0; i < watches->charges_count; i++) {
        const uint64_t part_ns = cost_ns / watches->charges_count;
        struct rf_watch_lane *lane = &watches->lanes[watches->charges[i].lane];
        lane->ready_ns = rf_pace_ns(lane->ready_ns, now_ns, part_ns);
        if (watches->charges[i].group != nullptr) {
            watches->charges[i].group->cost_ns += part_ns;
        }
    }
    watches->charges_count = 0;
}

uint64_t rf_watches_deadline_ns(const struct rf_watches *watches)
{
    if (watches->queue.first != nullptr || watches->has_new_catalog ||
        watches->scan_group != nullptr) {
        return 0;
    }
    uint64_t deadline_ns = watches->needs_scan ? watches->scan_ns : UINT64_MAX;
    for (size_t i = 0; i < RF_WATCH_LANES; i++) {
        const struct rf_watch_lane *lane = &watches->lanes[i];
        if (is_passing(lane)) {
            return 0;
        }
        if (lane->groups_count > 0) {
            deadline_ns = rf_earlier(deadline_ns, lane->ready_ns);
        }
    }
    return deadline_ns;
}

/* ---- notification ---- */

struct rf_slice rf_watch_name(const struct rf_watch *watch)
{
    return rf_slice(watch->group->name, watch->group->name_size);
}

const struct rf_group *rf_watch_group(const struct rf_watch *watch,
                                      const struct rf_catalog *catalog)
{
    return rf_catalog_group(catalog, watch->group->name, watch->group->name_size);
}

void **rf_watch_cache(const struct rf_watch *watch)
{
    struct rf_watched *watched = watch->group;
    return watched->watches_count == 1 ? nullptr : &watched->cache;
}

void rf_watch_observed(const struct rf_watch *watch, const struct rf_group *group)
{
    if (group != nullptr && watch->group->version == 0) {
        /* The last scan did not see this group. If it disappeared before the next scan, that scan
         * would find no change, and the client would miss the removal. */
        watch->group->version = VERSION_UNKNOWN;
    }
}

void rf_watch_observed_state(const struct rf_watch *watch, enum rf_cluster_state state)
{
    if (state != watch->group->state) { /* it might change back before the next scan */
        watch->group->version = VERSION_UNKNOWN;
        watch->group->owner->needs_scan = true;
    }
}

void rf_watch_notified(struct rf_watches *watches, struct rf_watch *watch,
                       const struct rf_group *group, bool is_more)
{
    RF_ASSERT(watch->is_due);
    rf_watch_observed(watch, group);
    if (watch->lane < RF_WATCH_LANES && watches->charges_count < RF_WATCH_ROUND_MAX) {
        watches->charges[watches->charges_count++] =
            (struct rf_watch_charge){watch->group, watch->lane};
    }
    set_due(watch, is_more);
    rf_list_set(&watches->queue, &watch->client_state->in_queue, false);
    if (!is_more) {
        rf_watches_resume(watches, watch->client_state);
    }
}
