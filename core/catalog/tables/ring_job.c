/* SPDX-License-Identifier: MIT
 *
 * ring_job.c - builds a ring on another thread, from a version of its group that the job keeps
 * alive.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/assert.h"
#include "core/catalog/tables/private.h"
#include "core/catalog/weighted.h"
#include "core/ring/arcs.h"

struct rf_ring_job {
    struct rf_group_block *source; /* the group when the job was taken */
    bool with_table;               /* false: only the shares of a v2 ring */
    int code;
    struct rf_group_ring *ring; /* the result of a build */

    /* For rf_group_without. The result shares nothing with the table until the job has ended. */
    bool is_without;                  /* false: a build */
    const struct rf_member *excluded; /* NULL: with the next weights */
    struct rf_placement_spec default_spec;
    size_t size_max;
    uint8_t panic_threshold;
    struct rf_group_block *without;
    size_t records_count;
    const struct rf_member *records[]; /* the other running members */
};

static struct rf_ring_job *job_new(const struct rf_member_table *table,
                                   const struct rf_member_table_group *group, bool is_without,
                                   const struct rf_member *excluded)
{
    const size_t count = excluded != NULL ? group->totals.members_count : 0;
    struct rf_ring_job *job = malloc(sizeof(*job) + count * sizeof(job->records[0]));
    struct rf_group_block *source = rf_group_block_copy(group->current);
    if (job == NULL || source == NULL) {
        free(job);
        rf_group_block_release(source);
        return NULL;
    }
    rf_group_block_set_ring(source, NULL, NULL); /* an old ring would block patches */
    *job = (struct rf_ring_job){.source = source,
                                .with_table = !rf_block_is_v2(source) || group->wants_table,
                                .is_without = is_without,
                                .excluded = excluded,
                                .default_spec = excluded != NULL ? table->catalog->default_spec
                                                                 : source->group.spec,
                                .size_max = table->catalog->rings_size_max,
                                .panic_threshold = table->catalog->panic_threshold};
    if (excluded == NULL) {
        group->use->building = is_without || rf_block_is_v2(source) ? NULL : &source->group;
        return job;
    }
    RF_LIST_EACH(entry, &group->running, struct rf_member_table_entry, in_group) {
        rf_record_retain(entry->record);
        if (entry->record != excluded) {
            job->records[job->records_count++] = entry->record;
        }
    }
    return job;
}

struct rf_ring_job *rf_ring_job_take(struct rf_member_table *table, uint64_t now_ns)
{
    const struct rf_ring_job *running = table->job;
    struct rf_ring_job **job = running == NULL ? &table->job : &table->second_job;
    struct rf_member_table_group *next = rf_groups_next(table, RF_GROUPS_JOB_DUE, NULL);
    table->job_awaits_room = false;
    for (struct rf_member_table_group *group;
         table->second_job == NULL && (group = next) != NULL;) {
        next = rf_groups_next(table, RF_GROUPS_JOB_DUE, group);
        const uint64_t hash = atomic_load(&group->use->wanted_without);
        const struct rf_member *excluded = NULL;
        bool is_without = rf_ring_cache_needs_without(table, group, hash, &excluded);
        const bool is_v2 = rf_block_is_v2(group->current);
        if (running != NULL && (!is_v2 || !is_without ||
                                (running->is_without && running->source->use == group->use))) {
            continue;
        }
        if (is_v2 && running == NULL) {
            group->wants_table = group->wants_table && rf_eviction_admit_v2(table, group, now_ns);
            group->needs_build = group->wants_table || group->wants_ring;
        }
        if (!is_without && !group->needs_build) {
            rf_groups_remove(table, RF_GROUPS_JOB_DUE, group);
            continue;
        }
        /* A group that always needs a build must not starve its other requests. */
        is_without &= running != NULL || !group->needs_build || group->was_built_last;
        const bool adds_ring =
            is_without || (!is_v2 && rf_ring_cache_ring_block(group->current) == NULL);
        if (adds_ring && (!rf_eviction_make_room(table, group, now_ns) || table->has_built)) {
            table->job_awaits_room = true;
            return NULL; /* evicted rings are freed first */
        }
        *job = job_new(table, group, is_without, is_without ? excluded : NULL);
        group->was_built_last = !is_without;
        return *job;
    }
    return NULL;
}

/* These two fill a table, and add the bytes of its members to *size. Errors: -ENOMEM. */
static int put_remaining(const struct rf_ring_job *job, struct rf_member_table *table, size_t *size)
{
    int code = 0;
    for (size_t i = 0; code >= 0 && i < job->records_count; i++) {
        *size += rf_record_size(job->records[i]);
        code = rf_member_table_put_record(table, 0, job->records[i], NULL);
    }
    return code;
}

static int put_next(const struct rf_ring_job *job, struct rf_member_table *table, size_t *size)
{
    const struct rf_group *group = &job->source->group;
    struct rf_weighted_member *next = NULL;
    size_t count = 0;
    int code = rf_group_next_members(group, &next, &count);
    for (size_t i = 0; code >= 0 && i < count; i++) {
        const struct rf_member *listed = rf_group_member(group, rf_slice_text(next[i].id));
        const struct rf_member member = {.id = listed->id,
                                         .group = listed->group,
                                         .addr = listed->addr,
                                         .hash_key = listed->hash_key,
                                         .weight = next[i].weight,
                                         .has_weight = true};
        *size += rf_record_size(listed);
        code = rf_member_table_put(table, &member, NULL);
    }
    free(next);
    return code;
}

/* Applies the catalog's own rules to the changed members, in a table of their own. */
static int make_without(struct rf_ring_job *job, struct rf_member_table *table)
{
    table->catalog->rings_size_max = job->size_max;
    table->catalog->panic_threshold = job->panic_threshold;
    size_t size = sizeof(struct rf_group_block);
    if ((job->excluded != NULL ? put_remaining : put_next)(job, table, &size) < 0) {
        return -ENOMEM;
    }
    struct rf_catalog *catalog = NULL;
    if (!rf_member_table_update_panic(table, NULL, NULL) ||
        rf_member_table_commit(table, &catalog, NULL) < 0) {
        return -ENOMEM;
    }
    const struct rf_group_block empty = {.group.name = ""};
    job->without = rf_group_block_copy(
        catalog->groups_count > 0 ? rf_group_block_of(rf_catalog_group_at(catalog, 0)) : &empty);
    rf_catalog_free(catalog);
    struct rf_ring_use *use = job->without != NULL ? calloc(1, sizeof(*use)) : NULL;
    if (use == NULL) {
        return -ENOMEM;
    }
    use->refs = 1;
    job->without->use = use;
    job->without->without_size = size + (job->without->ring != NULL ? job->without->ring->size : 0);
    job->without->group.used_ns = &use->used_ns;
    job->without->group.version = job->source->group.version;
    return 0;
}

void rf_ring_job_run(struct rf_ring_job *job)
{
    if (!job->is_without) {
        job->code = (job->with_table ? rf_group_ring_build
                                     : rf_group_ring_derive)(NULL, &job->source->group, &job->ring);
        if (job->code == 0 && !job->with_table) {
            job->code = rf_ring_add_shares(job->ring->ring, NULL);
        }
        return;
    }
    struct rf_member_table *table = NULL;
    job->code = rf_member_table_new(job->default_spec, &table, NULL);
    job->code = job->code < 0 ? job->code : make_without(job, table);
    rf_member_table_free(table);
}

/* The entry of `without` for a new result: the same member's, a free one, or the oldest. */
static size_t place_without(const struct rf_group_block *block, const char *id)
{
    size_t best = 0;
    uint64_t best_ns = UINT64_MAX;
    for (size_t i = 0; i < RF_GROUP_WITHOUT_MAX; i++) {
        const struct rf_group_block *without = block->without[i];
        if (without != NULL && strcmp(rf_record_id(without->excluded), id) == 0) {
            return i;
        }
        const uint64_t used_ns = without != NULL ? atomic_load(&without->use->used_ns) : 0;
        if (used_ns < best_ns) {
            best = i;
            best_ns = used_ns;
        }
    }
    return best;
}

static void use_without(struct rf_member_table *table, struct rf_ring_job *job,
                        struct rf_group_block *next, uint64_t now_ns)
{
    const size_t index = place_without(next, rf_record_id(job->excluded));
    rf_group_block_release(next->without[index]);
    next->without[index] = rf_group_block_retain(job->without);
    rf_record_retain(job->excluded);
    job->without->excluded = job->excluded;
    rf_ring_cache_mark_built(table, job->without->use, now_ns);
    uint64_t hash = rf_member_hash(table->catalog->hash_seed, next->group.name,
                                   rf_slice_text(rf_record_id(job->excluded)));
    (void)atomic_compare_exchange_strong(&next->use->wanted_without, &hash,
                                         0); /* or an older one is next */
}

/* The group may have changed during the build. Then the new ring is patched, or built again. */
static void use_ring(struct rf_member_table *table, struct rf_member_table_group *group,
                     struct rf_ring_job *job, struct rf_group_block *next, uint64_t now_ns)
{
    const struct rf_group_block *old = rf_ring_cache_ring_block(next);
    rf_group_block_set_ring(job->source, job->ring, NULL);
    job->ring = NULL;
    group->needs_build = false;
    if (old == NULL) {
        rf_ring_cache_mark_built(table, group->use, now_ns);
    }
    if (rf_block_is_v2(next)) {
        group->wants_ring = false;
        group->wants_table &= !job->with_table;
        (void)rf_v2_cache_derive(group, job->source, next); /* without memory, readers ask again */
        return;
    }
    /* Without memory, it is tried again. */
    (void)rf_ring_cache_derive(table, group, job->source, next);
    if (next->ring == NULL && group->answered_version > job->source->group.version) {
        /* Lookups must not go back in time. */
        struct rf_group_block *newer = rf_ring_cache_ring_block(group->current);
        rf_group_block_set_ring(next, NULL, rf_group_block_retain(newer));
    }
}

int rf_ring_job_end(struct rf_member_table *table, struct rf_ring_job *job, uint64_t now_ns,
                    struct rf_error *err)
{
    const bool is_second = job == table->second_job;
    RF_ASSERT(is_second || job == table->job);
    *(is_second ? &table->second_job : &table->job) = NULL;
    job->source->use->building = NULL;
    struct rf_member_table_group *group = job->source->use->group;
    int code = 0;
    if (group != NULL && group->current != NULL &&
        (job->is_without ||
         (group->needs_build && rf_block_is_v2(group->current) == rf_block_is_v2(job->source)))) {
        if (!is_second || !group->needs_build) { /* a build that is due keeps its turn */
            rf_groups_remove(table, RF_GROUPS_JOB_DUE, group);
        }
        rf_groups_add(table, RF_GROUPS_JOB_DUE, group); /* its next job, if any, is last */
        struct rf_group_block *next = job->code == 0 ? rf_group_block_copy(group->current) : NULL;
        if (next == NULL) {
            code = rf_error_set(err, -ENOMEM, "ring of group '%s': out of memory", group->name);
        } else {
            if (job->is_without) {
                use_without(table, job, next, now_ns);
            } else {
                use_ring(table, group, job, next, now_ns);
            }
            rf_ring_cache_install(table, group, next);
        }
    }
    for (size_t i = 0; i < job->records_count; i++) {
        rf_record_release(job->records[i]);
    }
    rf_record_release(job->excluded);
    rf_group_block_release(job->without);
    rf_group_block_release(job->source);
    rf_group_ring_release(job->ring);
    free(job);
    return code;
}
