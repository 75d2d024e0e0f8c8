/* SPDX-License-Identifier: MIT
 *
 * v2_cache.c - keeps the ring of every v2 group current, and decides which of them have a table.
 *
 * A group gets a table when its recent scans have cost as much as the build (the ski rental
 * problem). The table follows the group by patches, and is dropped when a patch is not possible or
 * the lookups have stopped. Shares are computed on request, and last until the ring changes.
 */
#include <errno.h>

#include "core/base/clock.h"
#include "core/catalog/member_table_private.h"

enum {
    SHARES_KEPT_MS = 1000, /* outdated shares still answer the requests that have waited for them */
    SWEEP_INTERVAL_MS = 1000,
    /* A table replaces only tables that save this many times less, so that groups with a similar
     * load do not take turns. */
    REPLACE_FACTOR = 4,
    IDLE_FACTOR = 64, /* a table is dropped at this fraction of the load that gets it built */
};

int rf_v2_cache_derive(const struct rf_member_table_group *group, struct rf_group_block *from,
                       struct rf_group_block *next)
{
    struct rf_group_block *cached = rf_v2_cache_block(from);
    const struct rf_group_block *base = group->current;
    struct rf_group_ring *ring = NULL;
    bool keeps_cached = false;
    if (rf_v2_cache_size(cached) > 0) {
        if (rf_group_ring_patch(&cached->group, &next->group, &ring) == 0 &&
            rf_ring_wants_rebuild(ring->ring)) {
            rf_group_ring_release(ring);
            ring = NULL;
        }
        keeps_cached = !rf_ring_can_patch(cached->group.ring); /* until old catalogs are freed */
    } else if (cached != NULL) {
        base = cached->group.digest == next->group.digest ? cached : base;
        keeps_cached = true;
    }
    const bool has_base = rf_block_is_v2(base) && base->ring != NULL;
    if (ring == NULL &&
        rf_group_ring_derive(has_base ? &base->group : NULL, &next->group, &ring) < 0) {
        return -ENOMEM;
    }
    keeps_cached &= !rf_ring_has_shares(ring->ring);
    rf_group_block_set_ring(next, ring, keeps_cached ? rf_group_block_retain(cached) : NULL);
    return 0;
}

bool rf_v2_cache_replace(struct rf_member_table *table, struct rf_member_table_group *group,
                         struct rf_group_block *from)
{
    struct rf_group_block *next = rf_group_block_copy(group->current);
    if (next == NULL || rf_v2_cache_derive(group, from, next) < 0) {
        rf_group_block_release(next);
        return false;
    }
    rf_ring_cache_install(table, group, next);
    return true;
}

/* ---- the budget ---- */

/* The cost of the recent lookups as scans, over that of a build. A build's cost is proportional to
 * the table's size, so this also ranks the savings per byte. */
static double benefit_of(const struct rf_member_table_group *group, uint64_t now_ns)
{
    return (double)rf_ring_use_lookups(group->use, now_ns) /
           (double)rf_ring_break_even(group->current->group.ring);
}

bool rf_v2_cache_evict(struct rf_member_table *table, uint64_t now_ns)
{
    struct rf_member_table_group *least = NULL;
    for (struct rf_member_table_group *group = NULL;
         (group = rf_groups_next(table, RF_GROUPS_OPTIONAL, group)) != NULL;) {
        if (rf_v2_cache_size(group->current) > 0 &&
            (least == NULL || benefit_of(group, now_ns) < benefit_of(least, now_ns))) {
            least = group;
        }
    }
    return least != NULL && rf_v2_cache_replace(table, least, NULL);
}

bool rf_v2_cache_admit(struct rf_member_table *table, const struct rf_member_table_group *group,
                       uint64_t now_ns)
{
    const struct rf_catalog *catalog = table->catalog;
    const size_t points_count = rf_ring_points_count(group->current->group.ring);
    const size_t size = rf_group_ring_size_bound(points_count, group->current->group.in_ring_count);
    const double replaced_below = benefit_of(group, now_ns) / REPLACE_FACTOR;
    size_t kept_size = catalog->rings_size;
    for (struct rf_member_table_group *other = NULL;
         (other = rf_groups_next(table, RF_GROUPS_OPTIONAL, other)) != NULL;) {
        kept_size -=
            benefit_of(other, now_ns) < replaced_below ? rf_v2_cache_size(other->current) : 0;
    }
    bool fits = points_count <= RF_RING_POINTS_MAX && kept_size + size <= catalog->rings_size_max;
    while (fits && catalog->rings_size + size > catalog->rings_size_max) {
        fits = rf_v2_cache_evict(table, now_ns);
    }
    return fits;
}

void rf_v2_cache_sweep(struct rf_member_table *table, uint64_t now_ns)
{
    if (!table->caches_rings || now_ns < table->sweep_at_ns) {
        return;
    }
    table->sweep_at_ns = now_ns + SWEEP_INTERVAL_MS * RF_MS;
    struct rf_member_table_group *next = rf_groups_next(table, RF_GROUPS_OPTIONAL, NULL);
    for (struct rf_member_table_group *group; (group = next) != NULL;) {
        next = rf_groups_next(table, RF_GROUPS_OPTIONAL, group);
        const bool is_used =
            rf_v2_cache_size(group->current) > 0 && benefit_of(group, now_ns) * IDLE_FACTOR >= 1;
        if (!is_used && now_ns >= group->use->built_ns + SHARES_KEPT_MS * RF_MS) {
            (void)rf_v2_cache_replace(table, group, NULL); /* or in the next sweep */
        }
    }
}

void rf_member_table_build_table(struct rf_member_table *table, const char *name)
{
    struct rf_member_table_group *group = rf_member_table_find_group(table, name);
    if (group == NULL || !rf_block_is_v2(group->current) || group->current->ring == NULL ||
        rf_v2_cache_size(group->current) > 0) {
        return;
    }
    struct rf_group_ring *ring = NULL;
    struct rf_group_block *next = rf_group_block_copy(group->current);
    if (next == NULL || rf_group_ring_build(NULL, &next->group, &ring) < 0) {
        rf_group_block_release(next);
        return;
    }
    rf_group_block_set_ring(next, ring, NULL);
    rf_ring_cache_install(table, group, next);
}
