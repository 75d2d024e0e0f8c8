/* SPDX-License-Identifier: MIT */
#include "net/service/pipeline.h"

#include "core/ring/inline.h"

constexpr int GROUP_WORK = 8; /* of finding a group and writing a reply */
/* the prefetch distance; the layers of all rings would not fit the L1 cache */
constexpr int SCANS_AHEAD = 4;

/* What hash_keys leaves to be prefetched. */
struct targets {
    const void *lines[RF_PIPELINE_MAX]; /* of the rings that have a table */
    size_t lines_count;
};

/* Selects the version of each group that answers, and hashes the keys. Returns the new count. */
__attribute__((flatten, noinline)) static size_t hash_keys(struct rf_pipeline *restrict pipeline,
                                                           const struct rf_catalog *catalog,
                                                           size_t work_max,
                                                           struct targets *restrict targets)
{
    size_t work = 0;
    for (size_t i = 0; i < pipeline->count; i++) {
        struct rf_lookup *lookup = &pipeline->lookups[i];
        const struct rf_group *group = pipeline->groups[i];
        lookup->owner = nullptr;
        lookup->work = 0;
        if (RF_UNLIKELY(group == nullptr)) {
            continue;
        }
        const enum rf_cluster_state state = rf_catalog_state(catalog, group);
        const bool is_empty = RF_UNLIKELY(group->ring == nullptr) && group->in_ring_count == 0;
        if (RF_UNLIKELY(is_empty || state == RF_CLUSTER_UNAVAILABLE)) {
            pipeline->groups[i] = nullptr;
            continue;
        }
        group = rf_group_for_lookups(group);
        if (RF_UNLIKELY(group->ring == nullptr)) {
            pipeline->groups[i] = nullptr;
            return i + 1;
        }
        lookup->mark = rf_reply_mark_of(state);
        pipeline->groups[i] = group;
        if (RF_UNLIKELY(group->spec.placement != RF_PLACEMENT_V2)) {
            __builtin_prefetch(group->used_ns);
        }
        lookup->work = GROUP_WORK + rf_work_of_keys(group, 1, lookup->key.size);
        lookup->hash =
            rf_placement_spec_hash_short(&group->spec, lookup->key.data, lookup->key.size);
        if (rf_ring_has_table_inline(group->ring)) {
            targets->lines[targets->lines_count] = rf_ring_line_address(group->ring, lookup->hash);
            targets->lines_count++;
        }
        work += lookup->work;
        if (RF_UNLIKELY(work >= work_max)) {
            return i + 1;
        }
    }
    return pipeline->count;
}

static inline void prefetch_layers(const struct rf_pipeline *pipeline, size_t i)
{
    if (i >= pipeline->count || pipeline->groups[i] == nullptr) {
        return;
    }
    const struct rf_ring *ring = pipeline->groups[i]->ring;
    const struct rf_lookup *lookup = &pipeline->lookups[i];
    if (!rf_ring_has_table_inline(ring) && !lookup->is_in_zone) {
        rf_ring_prefetch_layers(ring, lookup->slots_count > 1);
    }
}

__attribute__((noinline)) static void find_several_owners(const struct rf_group *group,
                                                          struct rf_lookup *lookup)
{
    lookup->slots_count = (uint16_t)rf_ring_owners_counted(
        group->ring, lookup->hash, lookup->slots_count, lookup->slots, &lookup->work);
    for (size_t i = 1; i < lookup->slots_count; i++) {
        __builtin_prefetch(rf_wire_short_at(group->owners, lookup->slots[i]));
    }
}

/* Returns the new count, which is lower if several owners have cost more than was estimated. */
static size_t find_owners(struct rf_pipeline *restrict pipeline,
                          const struct rf_service_context *context, size_t work_max, bool has_scans)
{
    for (size_t i = 0; has_scans && i < SCANS_AHEAD; i++) {
        prefetch_layers(pipeline, i);
    }
    size_t work = 0;
    size_t i = 0;
    for (; i < pipeline->count && work < work_max; i++) {
        if (has_scans) {
            prefetch_layers(pipeline, i + SCANS_AHEAD);
        }
        struct rf_lookup *lookup = &pipeline->lookups[i];
        const struct rf_group *group = pipeline->groups[i];
        if (RF_UNLIKELY(group == nullptr)) {
            continue;
        }
        if (RF_UNLIKELY(group->spec.placement != RF_PLACEMENT_V2)) {
            rf_group_touch(context->catalog, group, context->now_ns);
        }
        if (RF_LIKELY(lookup->slots_count == 1)) {
            lookup->slots[0] = rf_ring_owner_scanning(group->ring, lookup->hash);
            lookup->owner = rf_wire_short_at(group->owners, lookup->slots[0]);
        } else if (lookup->slots_count > 1) {
            find_several_owners(group, lookup);
            lookup->owner = rf_wire_short_at(group->owners, lookup->slots[0]);
        }
        work += lookup->work;
    }
    return i;
}

/* Lines and owners are prefetched in loops of their own, where their page walks overlap. */
void rf_pipeline_run(struct rf_pipeline *pipeline, const struct rf_service_context *context,
                     size_t work_max)
{
    struct targets targets; /* too large to clear */
    targets.lines_count = 0;
    rf_catalog_group_batch(context->catalog, pipeline->names, pipeline->count, pipeline->groups);
    pipeline->count = hash_keys(pipeline, context->catalog, work_max, &targets);
    for (size_t i = 0; i < targets.lines_count; i++) {
        __builtin_prefetch(targets.lines[i]);
    }
    /* In a ring without a table, the owner is found by a scan of the ring's layers. */
    const bool has_scans = targets.lines_count < pipeline->count;
    pipeline->count = find_owners(pipeline, context, work_max, has_scans);
    for (size_t i = 0; i < pipeline->count; i++) {
        if (pipeline->lookups[i].owner != nullptr) {
            __builtin_prefetch(pipeline->lookups[i].owner);
        }
    }
}
