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
    struct rf_group_ring *ring = nullptr;
    steps->is_patching = false;
    return rf_group_patch_end(&steps->patch, &ring) == 0 ? ring : nullptr;
}

void rf_table_steps_cancel(struct rf_member_table_group *group)
{
    struct rf_table_steps *steps = group->steps;
    if (steps == nullptr) {
        return;
    }
    if (steps->is_patching) {
        rf_group_ring_release(end_patch(steps));
    }
    rf_ring_builder_free(steps->builder);
    rf_group_block_release(steps->source);
    free(steps);
    group->steps = nullptr;
}

/* Returns false if out of memory, or if the ring is too large for a table. */
static bool begin(struct rf_member_table_group *group)
{
    struct rf_table_steps *steps = calloc(1, sizeof(*steps));
    if (steps == nullptr) {
        return false;
    }
    group->steps = steps;
    steps->source = rf_group_block_copy(group->current);
    if (steps->source == nullptr) {
        return false;
    }
    const struct rf_group *cached = rf_group_for_shares(&steps->source->group);
    if (!rf_ring_has_table(cached->ring)) {
        return rf_ring_builder_new(steps->source->group.ring, &steps->builder, nullptr) == 0;
    }
    steps->patch = rf_group_patch_begin(cached, &steps->source->group);
    steps->is_patching = true;
    return true;
}

/* Returns false if more steps must follow. After a failure, *ret_ring is NULL. */
static bool advance(struct rf_table_steps *steps, struct rf_group_ring **ret_ring)
{
    if (steps->is_patching) {
        const bool is_done = rf_group_patch_step(&steps->patch, RF_STEP_WORK);
        *ret_ring = is_done ? end_patch(steps) : nullptr;
        return is_done;
    }
    struct rf_ring *built = nullptr;
    const int code = rf_ring_builder_step(steps->builder, RF_STEP_WORK, &built, nullptr);
    *ret_ring = code == 0 ? rf_group_ring_adopt(&steps->source->group, built) : nullptr;
    return code != -EINPROGRESS;
}

bool rf_table_steps_take(struct rf_member_table_group *group, struct rf_group_block **ret_block)
{
    if (group->steps == nullptr && !begin(group)) {
        return true;
    }
    struct rf_group_ring *ring = nullptr;
    const bool is_done = advance(group->steps, &ring);
    if (ring != nullptr) {
        rf_group_block_set_ring(group->steps->source, ring, nullptr);
        *ret_block = group->steps->source;
    }
    return is_done;
}
