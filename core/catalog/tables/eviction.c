/* SPDX-License-Identifier: MIT
 *
 * eviction.c - keeps the cached rings within their budget.
 *
 * Each ring has a rank, and the lowest is evicted first. A v2 table only saves time, and its rank
 * is that saving. Lookups cannot do without the other rings, so these rank above all v2 tables, by
 * the time of their last use.
 */
#include <stdlib.h>

#include "core/base/clock.h"
#include "core/base/grow.h"
#include "core/catalog/tables/private.h"

/* A new ring is not evicted before its first use, or this time. Otherwise two lookups could
 * take each other's ring forever. */
constexpr int FIRST_USE_WAIT_MS = 100;
/* An eviction may free this fraction of the budget more than it must, so that one sort serves
 * many small rings. */
constexpr int SPARE_DIVISOR = 64;
/* of a v2 table whose recent lookups would just pay for its build */
constexpr int BREAK_EVEN_RANK = 1 << 16;
/* below it, a v2 table is dropped even if there is room */
constexpr int IDLE_RANK = BREAK_EVEN_RANK / 64;
/* A v2 table replaces only tables that save this many times less, so that groups with a similar
 * load do not take turns. */
constexpr int REPLACE_FACTOR = 4;
/* outdated shares still answer the requests that have waited for them */
constexpr int SHARES_KEPT_MS = 1000;
constexpr int SWEEP_INTERVAL_MS = 1000;
/* If a table is needed this soon after its eviction, the budget is too small. */
constexpr int REBUILD_WINDOW_S = 60;
constexpr int OWN_RING = RF_GROUP_WITHOUT_MAX;

constexpr uint64_t REQUIRED_RANK = UINT64_C(1) << 63; /* the lowest of a ring that lookups need */

struct victim {
    struct rf_member_table_group *group;
    size_t index; /* in `without`, or OWN_RING */
    size_t size;
    uint64_t rank;
};

/* The rings that may be evicted. */
struct victims {
    struct victim *list;
    size_t count, capacity;
    size_t size; /* of all */
};

/* ---- ranks ---- */

bool rf_eviction_awaits_first_use(const struct rf_ring_use *use, uint64_t now_ns)
{
    return atomic_load(&use->used_ns) == use->built_ns &&
           now_ns < use->built_ns + FIRST_USE_WAIT_MS * RF_MS;
}

/* UINT64_MAX: the ring must stay for now. */
static uint64_t required_rank(const struct rf_ring_use *use, uint64_t now_ns)
{
    return rf_eviction_awaits_first_use(use, now_ns) ? UINT64_MAX
                                                     : REQUIRED_RANK + atomic_load(&use->used_ns);
}

/* The cost of the recent lookups as scans, over that of a build. A build's cost is proportional to
 * the table's size, so this also ranks the savings per byte. */
static uint64_t v2_rank(const struct rf_member_table_group *group, uint64_t now_ns)
{
    return rf_ring_use_lookups(group->use, now_ns) * BREAK_EVEN_RANK /
           rf_ring_break_even(group->current->group.ring);
}

/* Its size is 0 if the group has no such ring. */
static struct victim victim_at(struct rf_member_table_group *group, size_t index, uint64_t now_ns)
{
    struct victim victim = {.group = group, .index = index};
    if (index != OWN_RING) {
        const struct rf_group_block *without = group->current->without[index];
        if (without != nullptr) {
            victim.size = without->without_size;
            victim.rank = required_rank(without->use, now_ns);
        }
        return victim;
    }
    victim.size = rf_ring_cache_own_size(group->current);
    if (victim.size > 0) {
        victim.rank = rf_block_is_v2(group->current) ? v2_rank(group, now_ns)
                                                     : required_rank(group->use, now_ns);
    }
    return victim;
}

/* ---- eviction ---- */

/* Lists the rings that rank below `rank`. Returns false if out of memory. */
static bool find_victims(const struct rf_member_table *table, uint64_t rank, uint64_t now_ns,
                         struct victims *victims)
{
    for (struct rf_member_table_group *group = nullptr;
         (group = rf_groups_next(table, RF_GROUPS_CACHED, group)) != nullptr;) {
        for (size_t i = 0; i <= OWN_RING; i++) {
            const struct victim victim = victim_at(group, i, now_ns);
            if (victim.size == 0 || victim.rank >= rank) {
                continue;
            }
            if (!RF_GROW(victims->list, victims->count, victims->capacity)) {
                return false;
            }
            victims->list[victims->count++] = victim;
            victims->size += victim.size;
        }
    }
    return true;
}

static int compare_victims(const void *left, const void *right)
{
    const uint64_t a = ((const struct victim *)left)->rank;
    const uint64_t b = ((const struct victim *)right)->rank;
    return (a > b) - (a < b);
}

/* Returns false if out of memory. */
static bool evict(struct rf_member_table *table, const struct victim *victim, uint64_t now_ns)
{
    struct rf_member_table_group *group = victim->group;
    if (victim->rank < REQUIRED_RANK) {
        return rf_v2_cache_replace(table, group, nullptr);
    }
    struct rf_group_block *next = rf_group_block_copy(group->current);
    if (next == nullptr) {
        return false;
    }
    if (victim->index == OWN_RING) {
        rf_group_block_set_ring(next, nullptr, nullptr);
        group->wants_ring = group->needs_build = false;
        group->evicted_ns = now_ns;
    } else {
        rf_group_block_release(next->without[victim->index]);
        next->without[victim->index] = nullptr;
    }
    rf_ring_cache_install(table, group, next);
    return true;
}

/*
 * Evicts rings that rank below `rank`, until `size` more bytes fit. Returns whether they do. For a
 * v2 table it evicts nothing unless that makes enough room.
 */
static bool make_room(struct rf_member_table *table, size_t size, uint64_t rank, uint64_t now_ns)
{
    const struct rf_catalog *catalog = table->catalog;
    const size_t size_max = catalog->rings_size_max;
    if (catalog->rings_size + size <= size_max) {
        return true;
    }
    bool fits = false;
    struct victims victims = {};
    if (!find_victims(table, rank, now_ns, &victims) || victims.count == 0 ||
        (rank < REQUIRED_RANK && catalog->rings_size - victims.size + size > size_max)) {
        goto done;
    }
    qsort(victims.list, victims.count, sizeof(victims.list[0]), compare_victims);
    for (size_t i = 0; i < victims.count; i++) {
        const struct victim *victim = &victims.list[i];
        const size_t rest_size = catalog->rings_size - victim->size + size;
        if (fits && rest_size < size_max - size_max / SPARE_DIVISOR) {
            break;
        }
        /* A required ring that is alone stays: it can exceed its bound only until it is rebuilt. */
        if (rest_size == 0 && victim->rank >= REQUIRED_RANK) {
            fits = true;
            break;
        }
        if (!evict(table, victim, now_ns)) {
            break;
        }
        fits = catalog->rings_size + size <= size_max;
    }

done:
    free(victims.list);
    return fits;
}

bool rf_eviction_make_room(struct rf_member_table *table, const struct rf_member_table_group *group,
                           uint64_t now_ns)
{
    const struct rf_group_block *block = group->current;
    const uint64_t size = rf_group_ring_size_bound(block->points_count, block->group.in_ring_count);
    return make_room(table, rf_earlier(size, table->catalog->rings_size_max), UINT64_MAX, now_ns);
}

bool rf_eviction_admit_v2(struct rf_member_table *table, const struct rf_member_table_group *group,
                          uint64_t now_ns)
{
    const size_t points_count = rf_ring_points_count(group->current->group.ring);
    const size_t size = rf_group_ring_size_bound(points_count, group->current->group.in_ring_count);
    return points_count <= RF_RING_POINTS_MAX &&
           make_room(table, size, v2_rank(group, now_ns) / REPLACE_FACTOR, now_ns);
}

void rf_eviction_count_rebuild(struct rf_member_table *table, struct rf_member_table_group *group,
                               uint64_t now_ns)
{
    if (group->evicted_ns != 0 && now_ns < group->evicted_ns + REBUILD_WINDOW_S * RF_S) {
        table->catalog->ring_rebuilds_count++;
        table->catalog->last_ring_rebuild_ns = now_ns;
    }
    group->evicted_ns = 0;
}

static void drop_idle(struct rf_member_table *table, uint64_t now_ns)
{
    struct rf_member_table_group *next = rf_groups_next(table, RF_GROUPS_OPTIONAL, nullptr);
    for (struct rf_member_table_group *group; (group = next) != nullptr;) {
        next = rf_groups_next(table, RF_GROUPS_OPTIONAL, group);
        if (victim_at(group, OWN_RING, now_ns).rank < IDLE_RANK &&
            now_ns >= group->use->built_ns + SHARES_KEPT_MS * RF_MS) {
            (void)rf_v2_cache_replace(table, group, nullptr); /* or in the next sweep */
        }
    }
}

bool rf_eviction_trim(struct rf_member_table *table, uint64_t now_ns)
{
    if (table->caches_rings && now_ns >= table->drop_idle_at_ns) {
        table->drop_idle_at_ns = now_ns + SWEEP_INTERVAL_MS * RF_MS;
        drop_idle(table, now_ns);
    }
    return make_room(table, 0, UINT64_MAX, now_ns);
}
