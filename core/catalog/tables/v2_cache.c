/* SPDX-License-Identifier: MIT
 *
 * v2_cache.c - keeps the ring of every v2 group current, with its table or shares if it has any.
 *
 * A group gets a table when its recent scans have cost as much as the build (the ski rental
 * problem). The table follows the group by patches, and is dropped when a patch is not possible or
 * the lookups have stopped. Shares are computed on request, and last until the ring changes.
 */
#include <errno.h>

#include "core/catalog/tables/private.h"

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
