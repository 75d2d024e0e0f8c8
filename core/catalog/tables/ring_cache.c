/* SPDX-License-Identifier: MIT
 *
 * ring_cache.c - decides which groups have a ring, and keeps those rings current.
 *
 * A ring follows its group by patches. If a patch is not possible, a small ring is rebuilt at
 * once. A large one is built by a job, and lookups use the group's previous version meanwhile.
 * That applies to the placements that need a table. For v2, see v2_cache.c.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/catalog/tables/private.h"

void rf_member_table_cache_rings(struct rf_member_table *table,
                                 const struct rf_ring_cache_config *config)
{
    RF_ASSERT(table->groups.count == 0);
    table->caches_rings = true;
    table->catalog->rings_size_max = config->size_max;
    table->large_points = config->large_points;
    table->requests.wake_fd = config->wake_fd;
}

static bool is_large(const struct rf_member_table *table, const struct rf_group_block *block)
{
    return table->caches_rings && block->points_count >= table->large_points;
}

/* ---- the budget of a round ---- */

void rf_member_table_begin_round(struct rf_member_table *table, uint64_t work_max, uint64_t now_ns)
{
    RF_ASSERT(table->caches_rings);
    table->round_work = 0;
    table->round_work_max = work_max;
    table->round_start_ns = now_ns;
    table->needs_new_version |= table->has_deferred;
    rf_ring_cache_count_waits(table, now_ns);
}

bool rf_member_table_has_deferred(const struct rf_member_table *table)
{
    return table->has_deferred;
}

bool rf_ring_cache_defer(struct rf_member_table *table, struct rf_member_table_group *group)
{
    if (!table->caches_rings) {
        return false;
    }
    const bool is_deferred =
        !rf_ring_cache_has_budget(table) && rf_ring_cache_ring_block(group->current) != nullptr;
    const uint64_t overdue_at_ns = table->round_start_ns + RF_OVERDUE_MS * RF_MS;
    if (!group->use->is_deferred) {
        group->overdue_at_ns = overdue_at_ns;
    } else if (!is_deferred) { /* if the change needs a job, its wait continues */
        const uint64_t deferred_ns = overdue_at_ns - group->overdue_at_ns;
        group->job_wait_ns = MAX(group->job_wait_ns, deferred_ns);
    }
    group->use->is_deferred = is_deferred;
    table->has_deferred |= is_deferred;
    return is_deferred;
}

/* ---- following a group ---- */

/* Errors: -EAGAIN, -ENOMEM. */
static int patch_ring(struct rf_member_table *table, const struct rf_group *from,
                      const struct rf_group *group, struct rf_group_ring **ret_ring)
{
    struct rf_group_patch patch = rf_group_patch_begin(from, group);
    rf_group_patch_run(&patch);
    table->round_work += patch.work;
    return rf_group_patch_end(&patch, ret_ring);
}

int rf_ring_cache_derive(struct rf_member_table *table, struct rf_member_table_group *group,
                         struct rf_group_block *from, struct rf_group_block *next)
{
    struct rf_group_ring *ring = nullptr;
    int code = from != nullptr ? patch_ring(table, &from->group, &next->group, &ring) : -EAGAIN;
    const bool wants_build = code == 0 ? rf_ring_wants_rebuild(ring->ring) : code == -EAGAIN;
    if (wants_build && !is_large(table, next)) {
        rf_group_ring_release(ring);
        ring = nullptr;
        code = rf_group_ring_build(from != nullptr ? &from->group : nullptr, &next->group, &ring);
        table->round_work += code == 0 ? rf_ring_points_count(ring->ring) : 0;
    } else if (wants_build &&
               (ring != nullptr || from == nullptr || rf_ring_can_patch(from->group.ring))) {
        rf_ring_cache_need_build(table, group);
    }
    rf_group_block_set_ring(next, ring, ring == nullptr ? rf_group_block_retain(from) : nullptr);
    if (code != -ENOMEM) {
        return 0;
    }
    rf_ring_cache_fail(table, group, next);
    return code;
}

int rf_ring_cache_follow(struct rf_member_table *table, struct rf_member_table_group *group,
                         struct rf_group_block *next)
{
    for (size_t i = 0; i < RF_GROUP_WITHOUT_MAX; i++) {
        if (next->without[i] != nullptr &&
            !rf_eviction_awaits_first_use(next->without[i]->use, rf_clock_ns())) {
            rf_group_block_release(next->without[i]); /* it is outdated */
            next->without[i] = nullptr;
        }
    }
    if (rf_block_is_v2(next) && next->group.in_ring_count > 0) {
        return rf_v2_cache_derive(table, group, group->current, next);
    }
    struct rf_group_block *from = rf_ring_cache_ring_block(group->current);
    if (next->group.in_ring_count == 0 || (from == nullptr && table->caches_rings)) {
        rf_group_block_set_ring(next, nullptr, nullptr);
        return 0;
    }
    if (from != group->current && group->needs_build) { /* it stays behind until the job ends */
        return 0;
    }
    const int code = rf_ring_cache_derive(table, group, from, next);
    return table->caches_rings ? 0 : code;
}

void rf_ring_cache_mark_built(struct rf_member_table *table, struct rf_ring_use *use,
                              uint64_t now_ns)
{
    use->built_ns = table->catalog->ring_built_ns = now_ns;
    atomic_store(&use->used_ns, now_ns);
}

/* ---- requests ---- */

bool rf_ring_cache_needs_without(const struct rf_member_table *table,
                                 const struct rf_member_table_group *group, uint64_t hash,
                                 const struct rf_member **ret_excluded)
{
    if (hash == 0 || group->current == nullptr) {
        return false;
    }
    const struct rf_member *excluded = nullptr;
    if (hash != rf_member_hash(table->catalog->hash_seed, group->name, rf_slice_text(""))) {
        const struct rf_hash_table_link *link = rf_hash_table_find(&table->entries, hash);
        const struct rf_member_table_entry *entry =
            link == nullptr ? nullptr : RF_CONTAINER(link, struct rf_member_table_entry, by_name);
        if (entry == nullptr || entry->group != group ||
            !rf_member_state_is_running(entry->record->state)) {
            return false;
        }
        excluded = entry->record;
    }
    *ret_excluded = excluded;
    const struct rf_group *cached =
        rf_group_without(&group->current->group, rf_slice_text(rf_record_id(excluded)));
    return cached == nullptr || cached->version < group->current->group.version;
}

/* Returns whether a request needs no work. */
static bool take_request(struct rf_member_table *table, struct rf_member_table_group *group,
                         uint64_t now_ns)
{
    const struct rf_group_block *block = group->current;
    const bool has_members = block != nullptr && block->group.in_ring_count > 0;
    const bool is_ring_wanted = atomic_exchange(&group->use->is_ring_wanted, false);
    const bool is_table_wanted = atomic_exchange(&group->use->is_table_wanted, false);
    bool is_answered = is_ring_wanted && (!has_members || rf_ring_has_shares(block->group.ring));
    if (!rf_block_is_v2(block) && is_ring_wanted && !is_answered) {
        group->wants_ring = true;
        rf_eviction_count_rebuild(table, group, now_ns);
        rf_groups_add(table, RF_GROUPS_RING_DUE, group);
    } else if (rf_block_is_v2(block) && has_members && rf_v2_cache_size(block) == 0) {
        group->wants_ring |= is_ring_wanted && !is_answered;
        group->wants_table |= is_table_wanted;
        /* rf_ring_job_take decides what to build, if anything. */
        rf_ring_cache_need_build(table, group);
    }
    const uint64_t hash = atomic_load(&group->use->wanted_without_hash);
    const struct rf_member *excluded;
    if (hash != 0 && !rf_ring_cache_needs_without(table, group, hash, &excluded)) {
        atomic_store(&group->use->wanted_without_hash, 0);
        is_answered = true;
    } else if (hash != 0) {
        rf_ring_cache_queue_task(table, group, &group->without_task);
    }
    return is_answered;
}

static bool take_requests(struct rf_member_table *table, uint64_t now_ns)
{
    bool is_answered = false;
    for (struct rf_ring_use *next = atomic_exchange(&table->requests.top, nullptr);
         next != nullptr;) {
        struct rf_ring_use *use = next;
        next = use->next;
        atomic_store(&use->is_queued, false);
        is_answered |= use->group == nullptr || take_request(table, use->group, now_ns);
        if (use->refs == 0) {
            free(use);
        }
    }
    return is_answered;
}

/*
 * Whether a small ring may be built now. Once one has to wait for room, the later ones do too, or
 * they could take that room forever.
 */
static bool admit_small(struct rf_member_table *table, const struct rf_member_table_group *group,
                        uint64_t now_ns, uint64_t *points_left)
{
    if (*points_left == 0 || !rf_eviction_make_room(table, group, now_ns)) {
        *points_left = 0;
        return false;
    }
    *points_left -= MIN(group->current->points_count, *points_left);
    return true;
}

/*
 * Builds a requested ring, catches up with the group, or removes an overlay. `*points_left` limits
 * the new rings of a round. Returns false if that has to wait.
 */
static bool update_ring(struct rf_member_table *table, struct rf_member_table_group *group,
                        uint64_t now_ns, uint64_t *points_left)
{
    if (rf_block_is_v2(group->current)) {
        if (group->needs_build) { /* a job patches the table */
            return true;
        }
        if (rf_v2_cache_needs_patch(group->current) &&
            rf_ring_can_patch(rf_group_for_shares(&group->current->group)->ring)) {
            (void)rf_v2_cache_replace(table, group, group->current); /* or in the next round */
        }
        return !rf_v2_cache_needs_patch(group->current);
    }
    struct rf_group_block *from = rf_ring_cache_ring_block(group->current);
    const bool is_current = from != nullptr && from == group->current;
    if (is_current ? !rf_ring_has_overlay(from->group.ring)
                   : !group->wants_ring || group->needs_build) {
        return true;
    }
    if (from != nullptr
            ? !rf_ring_can_patch(from->group.ring)
            : !is_large(table, group->current) && !admit_small(table, group, now_ns, points_left)) {
        return false;
    }
    struct rf_group_block *next = rf_group_block_copy(group->current);
    if (next == nullptr || rf_ring_cache_derive(table, group, from, next) < 0) {
        rf_group_block_release(next);
        rf_ring_cache_fail(table, group, group->current);
        return false;
    }
    if (next->ring == nullptr) { /* a job is due */
        rf_group_block_release(next);
        return true;
    }
    if (from == nullptr) {
        rf_ring_cache_mark_built(table, group->use, now_ns);
    }
    rf_ring_cache_install(table, group, next);
    return !rf_ring_has_overlay(next->group.ring);
}

struct rf_ring_progress rf_member_table_update_rings(struct rf_member_table *table, uint64_t now_ns)
{
    struct rf_ring_progress progress = {.is_answered = take_requests(table, now_ns)};
    uint64_t points_left = table->job_awaits_room ? 0 : table->large_points;
    struct rf_member_table_group *next = rf_groups_next(table, RF_GROUPS_RING_DUE, nullptr);
    table->round_work = 0;
    while (next != nullptr && rf_ring_cache_has_budget(table)) {
        struct rf_member_table_group *group = next;
        next = rf_groups_next(table, RF_GROUPS_RING_DUE, group);
        const uint64_t work_before = table->round_work;
        if (update_ring(table, group, now_ns, &points_left)) {
            rf_groups_remove(table, RF_GROUPS_RING_DUE, group);
        } else if (table->round_work_max != 0 && table->round_work > work_before) {
            /* Its next turn is last, or a group that always changes would starve the others. */
            rf_groups_remove(table, RF_GROUPS_RING_DUE, group);
            rf_groups_add(table, RF_GROUPS_RING_DUE, group);
        }
    }
    progress.has_more = next != nullptr;
    progress.is_waiting = !rf_eviction_trim(table, now_ns) ||
                          table->queues[RF_GROUPS_RING_DUE].first != nullptr ||
                          (table->jobs[RF_RING_NORMAL] == nullptr && table->tasks.first != nullptr);
    progress.is_changed = table->has_unversioned_changes;
    return progress;
}

bool rf_member_table_is_lagging(const struct rf_member_table *table)
{
    return table->lagging_count > 0;
}
