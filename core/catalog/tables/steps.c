/* SPDX-License-Identifier: MIT
 *
 * steps.c - builds and patches v2 tables in short steps, for a client, which has no thread for
 * jobs.
 */
#include <errno.h>
#include <stdlib.h>

#include "core/catalog/tables/private.h"
#include "core/ring/build.h"

struct rf_table_steps {
    struct rf_group_block *source; /* a copy of the group at the first step */
    struct rf_ring_builder *builder;
    bool is_patching; /* `patch` has begun, and has not ended */
    struct rf_group_patch patch;
};

/* Returns NULL unless the patch is complete. */
static struct rf_group_ring *end_patch(struct rf_table_steps *steps)
{
    struct rf_group_ring *ring = NULL;
    steps->is_patching = false;
    return rf_group_patch_end(&steps->patch, &ring) == 0 ? ring : NULL;
}

void rf_table_steps_cancel(struct rf_member_table_group *group)
{
    struct rf_table_steps *steps = group->steps;
    if (steps == NULL) {
        return;
    }
    if (steps->is_patching) {
        rf_group_ring_release(end_patch(steps));
    }
    rf_ring_builder_free(steps->builder);
    rf_group_block_release(steps->source);
    free(steps);
    group->steps = NULL;
}

/* Returns false if out of memory, or if the ring is too large for a table. */
static bool begin(struct rf_member_table_group *group)
{
    struct rf_table_steps *steps = calloc(1, sizeof(*steps));
    if (steps == NULL) {
        return false;
    }
    group->steps = steps;
    steps->source = rf_group_block_copy(group->current);
    if (steps->source == NULL) {
        return false;
    }
    const struct rf_group_block *cached = rf_v2_cache_block(steps->source);
    if (cached == NULL) {
        return rf_ring_builder_new(steps->source->group.ring, &steps->builder, NULL) == 0;
    }
    steps->patch = rf_group_patch_begin(&cached->group, &steps->source->group);
    steps->is_patching = true;
    return true;
}

/* Returns false if more steps must follow. After a failure, *ret_ring is NULL. */
static bool advance(struct rf_table_steps *steps, struct rf_group_ring **ret_ring)
{
    if (steps->is_patching) {
        const bool is_done = rf_group_patch_step(&steps->patch, RF_STEP_WORK);
        *ret_ring = is_done ? end_patch(steps) : NULL;
        return is_done;
    }
    struct rf_ring *built = NULL;
    const int code = rf_ring_builder_step(steps->builder, RF_STEP_WORK, &built, NULL);
    *ret_ring = code == 0 ? rf_group_ring_adopt(&steps->source->group, built) : NULL;
    return code != -EINPROGRESS;
}

/* Takes over `ring`; NULL drops the table. If the group has changed meanwhile, a patch follows. */
static void finish(struct rf_member_table *table, struct rf_member_table_group *group,
                   struct rf_group_ring *ring)
{
    struct rf_group_block *from = NULL;
    if (ring != NULL) {
        from = group->steps->source;
        rf_group_block_set_ring(from, ring, NULL);
    }
    group->needs_build = false;
    (void)rf_v2_cache_replace(table, group, from); /* without memory, the group is still scanned */
    rf_table_steps_cancel(group);
}

void rf_member_table_request_table(struct rf_member_table *table, const char *name)
{
    struct rf_member_table_group *group = rf_member_table_find_group(table, name);
    if (group != NULL && rf_block_is_v2(group->current) && group->current->ring != NULL &&
        rf_v2_cache_size(group->current) == 0) {
        group->needs_build = true;
    }
}

bool rf_member_table_has_steps(const struct rf_member_table *table, const char *name)
{
    const struct rf_member_table_group *group = rf_member_table_find_group(table, name);
    return group != NULL && (group->needs_build || group->steps != NULL);
}

void rf_member_table_step(struct rf_member_table *table, const char *name)
{
    struct rf_member_table_group *group = rf_member_table_find_group(table, name);
    struct rf_group_ring *ring = NULL;
    if (!group->needs_build) { /* its ring has become empty */
        rf_table_steps_cancel(group);
    } else if (group->steps == NULL && !begin(group)) {
        finish(table, group, NULL);
    } else if (advance(group->steps, &ring)) {
        finish(table, group, ring);
    }
}
