/* SPDX-License-Identifier: MIT
 *
 * ring_job.c - takes jobs from the queue of tasks. A job runs on another thread, with a version of
 * its group that it keeps alive.
 */
#include <errno.h>
#include <stdlib.h>

#include "core/base/assert.h"
#include "core/catalog/tables/private.h"
#include "core/ring/arcs.h"

struct rf_ring_job {
    enum rf_ring_priority priority;
    struct rf_group_block *source; /* a copy of the group from when the job was taken */
    struct rf_without *without;    /* NULL: the job builds the group's own ring */
    bool with_table;               /* false: only the shares of a v2 ring */
    struct rf_group_ring *ring;    /* the result of a build or patch */
    struct rf_group_block *base;   /* the version whose table it patches, or NULL */
    struct rf_group_patch patch;
    uint64_t table_size; /* an upper bound for the bytes of a new table, or 0 */
    int code;            /* 0, or the error of rf_ring_job_run */
};

static void job_free(struct rf_ring_job *job)
{
    rf_without_free(job->without);
    rf_group_block_release(job->source);
    rf_group_block_release(job->base);
    rf_group_ring_release(job->ring);
    free(job);
}

/* ---- the queue ---- */

static bool is_build(const struct rf_ring_task *task)
{
    return task == &task->group->build_task;
}

static enum rf_ring_priority priority_of(const struct rf_ring_task *task)
{
    const struct rf_group_block *block = task->group->current;
    if (!rf_block_is_v2(block)) {
        return is_build(task) ? RF_RING_NORMAL : RF_RING_WITHOUT;
    }
    if (!is_build(task)) {
        return RF_RING_URGENT;
    }
    return rf_v2_cache_size(block) > 0 ? RF_RING_PATCH : RF_RING_OPTIONAL;
}

/* An upper bound for the bytes of the table that a task would allocate, or 0. */
static uint64_t new_table_size(const struct rf_ring_task *task)
{
    const struct rf_member_table_group *group = task->group;
    const struct rf_group_block *block = group->current;
    if (block == nullptr) { /* the group has lost its members, so the task is no longer due */
        return 0;
    }
    if (!rf_block_is_v2(block)) {
        return rf_group_ring_size_bound(block->points_count, block->group.in_ring_count);
    }
    if (priority_of(task) == RF_RING_OPTIONAL && group->wants_table) {
        return rf_group_ring_size_bound(rf_ring_points_count(block->group.ring),
                                        block->group.in_ring_count);
    }
    return 0;
}

/* Whether a task has to wait for the end of a running job. */
static bool conflicts(const struct rf_ring_task *task, const struct rf_ring_job *job)
{
    const bool is_same_task =
        job->source->use == task->group->use && is_build(task) == (job->without == nullptr);
    return is_same_task || job->priority == priority_of(task);
}

static bool must_wait(const struct rf_member_table *table, const struct rf_ring_task *task)
{
    uint64_t building_size = 0;
    for (size_t i = 0; i < RF_RING_PRIORITIES_COUNT; i++) {
        const struct rf_ring_job *job = table->jobs[i];
        if (job != nullptr && conflicts(task, job)) {
            return true;
        }
        building_size += job != nullptr ? job->table_size : 0;
    }
    /* Several tables are built together only if all fit beside the cached ones. */
    const uint64_t size = new_table_size(task);
    if (size > 0 && building_size > 0 &&
        table->catalog->rings_size + building_size + size > table->catalog->rings_size_max) {
        return true;
    }
    /* rf_without_new reads the table's entries, which must be those of the current version. */
    return !is_build(task) && task->group->use->is_deferred;
}

/* Whether a task still needs a job. Sets *ret_excluded as rf_ring_cache_needs_without does. */
static bool is_due(struct rf_member_table *table, const struct rf_ring_task *task, uint64_t now_ns,
                   const struct rf_member **ret_excluded)
{
    struct rf_member_table_group *group = task->group;
    if (!is_build(task)) {
        const uint64_t hash = atomic_load(&group->use->wanted_without_hash);
        return rf_ring_cache_needs_without(table, group, hash, ret_excluded);
    }
    if (priority_of(task) == RF_RING_OPTIONAL) {
        group->wants_table = group->wants_table && rf_eviction_admit_v2(table, group, now_ns);
        group->needs_build = group->wants_table || group->wants_ring;
    }
    return group->needs_build;
}

/* Whether the result of a task will fit. Evicted rings must first be freed by a commit. */
static bool has_room(struct rf_member_table *table, const struct rf_ring_task *task,
                     uint64_t now_ns)
{
    const struct rf_group_block *block = task->group->current;
    if (is_build(task) && (rf_block_is_v2(block) || rf_ring_cache_ring_block(block) != nullptr)) {
        return true; /* it was admitted, or it replaces a ring */
    }
    return rf_eviction_make_room(table, task->group, now_ns) && !table->has_unversioned_changes;
}

/* Returns NULL if out of memory. */
static struct rf_ring_job *job_new(const struct rf_member_table *table,
                                   const struct rf_ring_task *task,
                                   const struct rf_member *excluded)
{
    const struct rf_member_table_group *group = task->group;
    struct rf_ring_job *job = calloc(1, sizeof(*job));
    if (job == nullptr) {
        return nullptr;
    }
    job->priority = priority_of(task);
    job->table_size = new_table_size(task);
    job->source = rf_group_block_copy(group->current);
    if (job->source == nullptr) {
        goto fail;
    }
    rf_group_block_set_ring(job->source, nullptr, nullptr); /* an old ring would block patches */
    if (job->priority == RF_RING_PATCH) {
        job->base = rf_group_block_retain(rf_v2_cache_block(group->current));
        job->patch = rf_group_patch_begin(&job->base->group, &job->source->group);
        return job;
    }
    if (is_build(task)) {
        const bool is_v2 = rf_block_is_v2(job->source);
        job->with_table = !is_v2 || group->wants_table;
        group->use->building = is_v2 ? nullptr : &job->source->group;
        return job;
    }
    job->without = rf_without_new(table, group, &job->source->group, excluded);
    if (job->without == nullptr) {
        goto fail;
    }
    return job;

fail:
    job_free(job);
    return nullptr;
}

struct rf_ring_job *rf_ring_job_take(struct rf_member_table *table, uint64_t now_ns)
{
    table->job_awaits_room = false;
    struct rf_ring_task *next = RF_LIST_FIRST(&table->tasks, struct rf_ring_task, link);
    for (struct rf_ring_task *task; (task = next) != nullptr;) {
        next = RF_LIST_NEXT(task, struct rf_ring_task, link);
        if (must_wait(table, task)) {
            continue;
        }
        const struct rf_member *excluded = nullptr;
        if (!is_due(table, task, now_ns, &excluded)) {
            rf_list_remove(&table->tasks, &task->link);
            continue;
        }
        if (!has_room(table, task, now_ns)) {
            table->job_awaits_room = true; /* later tasks wait too, or they could take that room */
            return nullptr;
        }
        rf_ring_cache_count_waits(table, now_ns);
        struct rf_ring_job **running = &table->jobs[priority_of(task)];
        *running = job_new(table, task, excluded);
        if (*running == nullptr && is_build(task)) {
            rf_ring_cache_fail(table, task->group, task->group->current);
        }
        return *running;
    }
    return nullptr;
}

/* ---- a job ---- */

void rf_ring_job_run(struct rf_ring_job *job)
{
    if (job->without != nullptr) {
        job->code = rf_without_compute(job->without);
    } else if (job->base != nullptr) {
        rf_group_patch_run(&job->patch);
    } else if (job->with_table) {
        job->code = rf_group_ring_build(nullptr, &job->source->group, &job->ring);
    } else {
        job->code = rf_group_ring_derive(nullptr, &job->source->group, &job->ring);
        if (job->code == 0) {
            job->code = rf_ring_add_shares(job->ring->ring, nullptr);
        }
    }
}

/* The group may have changed during the build. Then the new ring is patched, or built again. */
static void use_ring(struct rf_member_table *table, struct rf_member_table_group *group,
                     struct rf_ring_job *job, struct rf_group_block *next, uint64_t now_ns)
{
    const struct rf_group_block *old = rf_ring_cache_ring_block(next);
    rf_group_block_set_ring(job->source, job->ring, nullptr);
    job->ring = nullptr;
    group->needs_build = false;
    group->job_wait_ns = 0;
    rf_groups_remove(table, RF_GROUPS_RING_FAILED, group);
    if (old == nullptr && job->base == nullptr) {
        rf_ring_cache_mark_built(table, group->use, now_ns);
    }
    if (rf_block_is_v2(next)) {
        group->wants_ring = false;
        group->wants_table &= !job->with_table;
        /* Without memory, readers ask again. After a failed patch, this drops the table. */
        (void)rf_v2_cache_derive(table, group, job->source, next);
        return;
    }
    /* Without memory, it is tried again. */
    (void)rf_ring_cache_derive(table, group, job->source, next);
    if (next->ring == nullptr && group->answered_version > job->source->group.version) {
        /* Lookups must not go back in time. */
        struct rf_group_block *newer = rf_ring_cache_ring_block(group->current);
        rf_group_block_set_ring(next, nullptr, rf_group_block_retain(newer));
    }
}

static int use_result(struct rf_member_table *table, struct rf_member_table_group *group,
                      struct rf_ring_job *job, uint64_t now_ns, struct rf_error *err)
{
    if (job->without == nullptr &&
        (!group->needs_build || rf_block_is_v2(group->current) != rf_block_is_v2(job->source))) {
        return 0; /* the ring is no longer wanted */
    }
    if (job->base != nullptr && job->base != rf_v2_cache_block(group->current)) {
        return 0; /* the table was evicted during the patch */
    }
    struct rf_ring_task *task = job->without != nullptr ? &group->without_task : &group->build_task;
    rf_list_set(&table->tasks, &task->link, false);
    rf_list_append(&table->tasks, &task->link); /* its next job, if any, is last */
    struct rf_group_block *next = job->code == 0 ? rf_group_block_copy(group->current) : nullptr;
    if (next == nullptr) {
        if (job->without == nullptr) {
            rf_ring_cache_fail(table, group, group->current);
        }
        return rf_error_set(err, -ENOMEM, "ring of group '%s': out of memory", group->name);
    }
    if (job->without != nullptr) {
        rf_without_store(table, job->without, next, now_ns);
    } else {
        use_ring(table, group, job, next, now_ns);
    }
    rf_ring_cache_install(table, group, next);
    return 0;
}

int rf_ring_job_end(struct rf_member_table *table, struct rf_ring_job *job, uint64_t now_ns,
                    struct rf_error *err)
{
    RF_ASSERT(table->jobs[job->priority] == job);
    rf_ring_cache_count_waits(table, now_ns);
    table->jobs[job->priority] = nullptr;
    struct rf_ring_use *use = job->source->use;
    if (job->without == nullptr) {
        use->building = nullptr;
    }
    if (job->base != nullptr && rf_group_patch_end(&job->patch, &job->ring) < 0) {
        job->ring = nullptr;
    }
    int code = 0;
    if (use->group != nullptr && use->group->current != nullptr) {
        code = use_result(table, use->group, job, now_ns, err);
    }
    job_free(job);
    return code;
}
