/* SPDX-License-Identifier: MIT */
#include "net/service/pipeline.h"

#include "core/ring/inline.h"

enum {
    GROUP_WORK = 8,  /* of finding a group and writing a reply */
    SCANS_AHEAD = 4, /* the prefetch distance; the layers of all rings would not fit the L1 cache */
};

/* Selects the version of each group that answers, and hashes the keys. */
__attribute__((flatten)) static void
hash_keys(struct rf_pipeline *pipeline, const struct rf_service_context *context, size_t work_max)
{
    size_t work = 0;
    for (size_t i = 0; i < pipeline->count; i++) {
        struct rf_lookup *lookup = &pipeline->lookups[i];
        const struct rf_group *group = pipeline->groups[i];
        pipeline->groups[i] = NULL;
        lookup->work = 0;
        if (RF_UNLIKELY(group == NULL || (group->ring == NULL && group->in_ring_count == 0))) {
            continue;
        }
        lookup->state = rf_catalog_state(context->catalog, group);
        if (RF_UNLIKELY(lookup->state == RF_CLUSTER_UNAVAILABLE)) {
            continue;
        }
        group = rf_group_for_lookups(group);
        if (RF_UNLIKELY(group->ring == NULL)) {
            pipeline->count = i + 1;
            return;
        }
        pipeline->groups[i] = group;
        if (group->spec.placement != RF_PLACEMENT_V2) {
            __builtin_prefetch(group->used_ns);
        }
        lookup->hash =
            rf_placement_spec_hash_short(&group->spec, lookup->key.data, lookup->key.size);
        lookup->work = GROUP_WORK + rf_work_of_keys(group, 1, lookup->key.size);
        work += lookup->work;
        if (RF_UNLIKELY(work >= work_max)) {
            pipeline->count = i + 1;
            return;
        }
    }
}

static inline void prefetch_layers(const struct rf_pipeline *pipeline, size_t i)
{
    if (i >= pipeline->count || pipeline->groups[i] == NULL) {
        return;
    }
    const struct rf_ring *ring = pipeline->groups[i]->ring;
    const struct rf_lookup *lookup = &pipeline->lookups[i];
    if (!rf_ring_has_table_inline(ring) && !lookup->is_in_zone) {
        rf_ring_prefetch_layers(ring, lookup->slots_count > 1);
    }
}

static void find_slots(struct rf_pipeline *pipeline, const struct rf_service_context *context,
                       size_t work_max)
{
    for (size_t i = 0; i < SCANS_AHEAD; i++) {
        prefetch_layers(pipeline, i);
    }
    size_t work = 0;
    for (size_t i = 0; i < pipeline->count; i++) {
        prefetch_layers(pipeline, i + SCANS_AHEAD);
        struct rf_lookup *lookup = &pipeline->lookups[i];
        const struct rf_group *group = pipeline->groups[i];
        if (RF_UNLIKELY(group == NULL)) {
            continue;
        }
        if (group->spec.placement != RF_PLACEMENT_V2) {
            rf_group_touch(context->catalog, group, context->now_ns);
        }
        if (lookup->slots_count == 1) {
            lookup->slots[0] = rf_ring_owner_scanning(group->ring, lookup->hash);
        } else if (lookup->slots_count > 1) {
            lookup->slots_count = (uint16_t)rf_ring_owners_counted(
                group->ring, lookup->hash, lookup->slots_count, lookup->slots, &lookup->work);
        }
        work += lookup->work;
        if (RF_UNLIKELY(work >= work_max)) { /* Several owners can cost more than was estimated. */
            pipeline->count = i + 1;
            return;
        }
    }
}

void rf_pipeline_run(struct rf_pipeline *pipeline, const struct rf_service_context *context,
                     size_t work_max)
{
    rf_catalog_group_batch(context->catalog, pipeline->names, pipeline->count, pipeline->groups);
    hash_keys(pipeline, context, work_max);
    for (size_t i = 0; i < pipeline->count; i++) {
        if (pipeline->groups[i] != NULL) {
            rf_ring_prefetch(pipeline->groups[i]->ring, pipeline->lookups[i].hash);
        }
    }
    find_slots(pipeline, context, work_max);
    for (size_t i = 0; i < pipeline->count; i++) {
        const struct rf_group *group = pipeline->groups[i];
        const struct rf_lookup *lookup = &pipeline->lookups[i];
        for (size_t n = 0; group != NULL && n < lookup->slots_count; n++) {
            __builtin_prefetch(rf_wire_short_at(group->owners, lookup->slots[n]));
        }
    }
}
