/* SPDX-License-Identifier: MIT
 *
 * v2_cache.c - keeps the ring of every v2 group current, with its table or shares if it has any.
 *
 * A group gets a table when its recent scans have cost as much as the build (the ski rental
 * problem). The table follows the group by patches, and is dropped when a patch is not possible or
 * the lookups have stopped. Shares are computed on request, and last until the ring changes.
 *
 * While a patch waits or runs in a job, the table stays in the group's `previous` version, and
 * lookups scan the current one.
 */
#include <errno.h>

#include "core/catalog/tables/private.h"

constexpr int PATCH_ROUNDS_MAX = 4; /* a job makes a patch that takes the budget of more rounds */

enum patch_outcome {
    PATCH_DONE,
    PATCH_FAILED, /* the table is dropped */
    PATCH_WAITS,
    PATCH_NEEDS_JOB,
};

static bool is_small(const struct rf_member_table *table, const struct rf_group_patch *patch)
{
    if (!table->caches_rings) {
        return patch->work <= RF_STEP_WORK; /* steps.c takes the place of the job */
    }
    return table->round_work_max == 0 || patch->work <= PATCH_ROUNDS_MAX * table->round_work_max;
}

/* Sets *ret_ring only with PATCH_DONE. */
static enum patch_outcome patch_table(struct rf_member_table *table, const struct rf_group *from,
                                      const struct rf_group *group, struct rf_group_ring **ret_ring)
{
    if (!rf_ring_cache_has_budget(table)) {
        return PATCH_WAITS;
    }
    struct rf_group_patch patch = rf_group_patch_begin(from, group);
    if (is_small(table, &patch)) {
        rf_group_patch_run(&patch);
    }
    table->round_work +=
        patch.work; /* even the beginning of a large patch is enough for one round */
    struct rf_group_ring *ring = nullptr;
    const int code = rf_group_patch_end(&patch, &ring);
    if (code == -EINPROGRESS) {
        return PATCH_NEEDS_JOB;
    }
    if (code == 0 && !rf_ring_wants_rebuild(ring->ring)) {
        *ret_ring = ring;
        return PATCH_DONE;
    }
    rf_group_ring_release(ring);
    /* A patch may become possible when old catalogs are freed. */
    return rf_ring_can_patch(from->ring) ? PATCH_FAILED : PATCH_WAITS;
}

int rf_v2_cache_derive(struct rf_member_table *table, struct rf_member_table_group *group,
                       struct rf_group_block *from, struct rf_group_block *next)
{
    struct rf_group_block *cached = rf_v2_cache_block(from);
    const struct rf_group_block *base = group->current;
    struct rf_group_ring *ring = nullptr;
    bool keeps_cached = false;
    bool needs_job = false;
    if (rf_v2_cache_size(cached) > 0) {
        const enum patch_outcome outcome =
            group->needs_build ? PATCH_WAITS
                               : patch_table(table, &cached->group, &next->group, &ring);
        needs_job = outcome == PATCH_NEEDS_JOB;
        keeps_cached = needs_job || outcome == PATCH_WAITS;
    } else if (cached != nullptr) {
        base = cached->group.digest == next->group.digest ? cached : base;
        keeps_cached = true;
    }
    const bool has_base = rf_block_is_v2(base) && base->ring != nullptr;
    if (ring == nullptr &&
        rf_group_ring_derive(has_base ? &base->group : nullptr, &next->group, &ring) < 0) {
        return -ENOMEM;
    }
    if (needs_job) {
        rf_ring_cache_need_build(table, group);
    }
    keeps_cached &= !rf_ring_has_shares(ring->ring);
    rf_group_block_set_ring(next, ring, keeps_cached ? rf_group_block_retain(cached) : nullptr);
    return 0;
}

bool rf_v2_cache_replace(struct rf_member_table *table, struct rf_member_table_group *group,
                         struct rf_group_block *from)
{
    struct rf_group_block *next = rf_group_block_copy(group->current);
    if (next == nullptr || rf_v2_cache_derive(table, group, from, next) < 0) {
        rf_group_block_release(next);
        return false;
    }
    rf_ring_cache_install(table, group, next);
    return true;
}

/* ---- where rings are not cached ---- */

void rf_member_table_request_table(struct rf_member_table *table, const char *name)
{
    struct rf_member_table_group *group = rf_member_table_find_group(table, name);
    if (group != nullptr && rf_block_is_v2(group->current) && group->current->ring != nullptr &&
        rf_v2_cache_size(group->current) == 0) {
        group->needs_build = true;
    }
}

bool rf_member_table_has_steps(const struct rf_member_table *table, const char *name)
{
    const struct rf_member_table_group *group = rf_member_table_find_group(table, name);
    return group != nullptr && (group->needs_build || group->steps != nullptr);
}

void rf_member_table_step(struct rf_member_table *table, const char *name)
{
    struct rf_member_table_group *group = rf_member_table_find_group(table, name);
    if (!group->needs_build) { /* its ring has become empty */
        rf_table_steps_cancel(group);
        return;
    }
    struct rf_group_block *result = nullptr;
    if (!rf_table_steps_take(group, &result)) {
        return;
    }
    /* If the group has changed meanwhile, a patch follows. Without memory, it is still scanned. */
    group->needs_build = false;
    (void)rf_v2_cache_replace(table, group, result);
    rf_table_steps_cancel(group);
}
