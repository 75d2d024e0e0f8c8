/* SPDX-License-Identifier: MIT
 *
 * ring_state.c - what a group has in the ring cache, and the totals and lists that follow from it.
 */
#include "core/base/clock.h"
#include "core/catalog/tables/private.h"

struct rf_group_block *rf_ring_cache_ring_block(const struct rf_group_block *block)
{
    const struct rf_group *group =
        block != nullptr && !rf_block_is_v2(block) ? rf_group_for_lookups(&block->group) : nullptr;
    return group != nullptr && group->ring != nullptr ? rf_group_block_of(group) : nullptr;
}

struct rf_group_block *rf_v2_cache_block(const struct rf_group_block *block)
{
    const struct rf_group *group =
        rf_block_is_v2(block) ? rf_group_for_shares(&block->group) : nullptr;
    return group != nullptr && rf_ring_has_shares(group->ring) ? rf_group_block_of(group) : nullptr;
}

size_t rf_v2_cache_size(const struct rf_group_block *block)
{
    const struct rf_group_block *cached = rf_v2_cache_block(block);
    return cached != nullptr && rf_ring_has_table(cached->group.ring)
               ? rf_ring_size(cached->group.ring)
               : 0;
}

bool rf_v2_cache_needs_patch(const struct rf_group_block *block)
{
    return rf_v2_cache_size(block) > 0 &&
           (block->group.previous != nullptr || rf_ring_has_overlay(block->group.ring));
}

size_t rf_ring_cache_own_size(const struct rf_group_block *block)
{
    const struct rf_group_block *ringed = rf_ring_cache_ring_block(block);
    return ringed != nullptr ? ringed->ring->size : rf_v2_cache_size(block);
}

void rf_ring_cache_queue_task(struct rf_member_table *table, struct rf_member_table_group *group,
                              struct rf_ring_task *task)
{
    task->group = group;
    rf_list_set(&table->tasks, &task->link, true);
}

void rf_ring_cache_need_build(struct rf_member_table *table, struct rf_member_table_group *group)
{
    group->needs_build = true;
    rf_ring_cache_queue_task(table, group, &group->build_task);
}

static size_t size_of(const struct rf_group_block *block)
{
    size_t size = rf_ring_cache_own_size(block);
    for (size_t i = 0; block != nullptr && i < RF_GROUP_WITHOUT_MAX; i++) {
        size += block->without[i] != nullptr ? block->without[i]->without_size : 0;
    }
    return size;
}

static bool is_lagging(const struct rf_group_block *block)
{
    return block != nullptr && rf_group_for_lookups(&block->group) != &block->group;
}

void rf_ring_cache_fail(struct rf_member_table *table, struct rf_member_table_group *group,
                        const struct rf_group_block *block)
{
    if (table->caches_rings && is_lagging(block)) {
        rf_groups_add(table, RF_GROUPS_RING_FAILED, group);
    }
}

void rf_ring_cache_count_waits(struct rf_member_table *table, uint64_t now_ns)
{
    if (now_ns <= table->waits_counted_ns) {
        return;
    }
    const uint64_t elapsed_ns = now_ns - table->waits_counted_ns;
    table->waits_counted_ns = now_ns;
    if (table->jobs[RF_RING_NORMAL] == nullptr) {
        return;
    }
    RF_LIST_EACH(task, &table->tasks, struct rf_ring_task, link) {
        struct rf_member_table_group *group = task->group;
        const bool is_queued = task == &group->build_task && group->use->building == nullptr;
        if (is_queued && is_lagging(group->current)) {
            group->job_wait_ns += elapsed_ns;
        }
    }
}

bool rf_ring_cache_is_overdue(const struct rf_member_table *table,
                              const struct rf_member_table_group *group)
{
    if (group->use != nullptr && group->use->is_deferred &&
        table->round_start_ns >= group->overdue_at_ns) {
        return true;
    }
    return group->job_wait_ns >= RF_OVERDUE_MS * RF_MS ||
           rf_groups_have(table, RF_GROUPS_COMMIT_FAILED, group) ||
           rf_groups_have(table, RF_GROUPS_RING_FAILED, group);
}

void rf_ring_cache_install(struct rf_member_table *table, struct rf_member_table_group *group,
                           struct rf_group_block *block)
{
    const size_t size = size_of(block);
    table->catalog->rings_size += size - group->rings_size;
    group->rings_size = size;
    table->lagging_count -= is_lagging(group->current);
    table->lagging_count += is_lagging(block);
    if (!is_lagging(block)) {
        rf_groups_remove(table, RF_GROUPS_RING_FAILED, group);
        group->job_wait_ns = 0;
    }
    if (block != nullptr) {
        block->group.is_overdue = rf_ring_cache_is_overdue(table, group);
    }
    const bool is_v2 = rf_block_is_v2(block);
    const bool changes_kind = is_v2 != rf_block_is_v2(group->current);
    rf_group_block_release(group->current);
    group->current = block;
    table->has_unversioned_changes = true;
    rf_groups_add(table, RF_GROUPS_UNPUBLISHED, group);
    rf_list_set(&table->queues[RF_GROUPS_CACHED], &group->links[RF_GROUPS_CACHED], size > 0);
    const bool is_optional =
        is_v2 && (rf_v2_cache_size(block) > 0 || block->group.previous != nullptr);
    rf_list_set(&table->queues[RF_GROUPS_OPTIONAL], &group->links[RF_GROUPS_OPTIONAL], is_optional);
    if (block != nullptr &&
        (is_v2 || block->group.in_ring_count == 0 || rf_ring_cache_ring_block(block))) {
        group->answered_version = rf_group_for_lookups(&block->group)->version;
    }
    if (block == nullptr || block->group.in_ring_count == 0 || changes_kind) {
        group->wants_ring = group->wants_table = group->needs_build = false;
    } else if (is_v2                    ? rf_v2_cache_needs_patch(block)
               : block->ring != nullptr ? rf_ring_has_overlay(block->group.ring)
                                        : group->wants_ring) {
        rf_groups_add(table, RF_GROUPS_RING_DUE, group);
    }
}
