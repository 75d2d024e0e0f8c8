/* SPDX-License-Identifier: MIT */
#include "client/c/member/exclusive/snapshot.h"

#include <stdlib.h>

#include "core/base/assert.h"
#include "core/ring/arcs.h"

static struct rf_owned_arc find_arc(const void *ring, uint64_t first)
{
    const uint64_t last = rf_ring_arc_end(ring, first);
    return (struct rf_owned_arc){{first, last}, rf_ring_owner(ring, last)};
}

static bool add_arc(void *builder, uint64_t first, uint64_t last, uint16_t)
{
    rf_set_add(builder, (struct rf_range){first, last});
    return true;
}

static const struct rf_set *find_keys(const void *ring, size_t slot, struct rf_heap *heap)
{
    for (;;) {
        struct rf_set_builder builder = {};
        const bool is_complete =
            rf_ring_each_lost(ring, (uint16_t)slot, nullptr, add_arc, &builder);
        const struct rf_set *keys = rf_set_finish(&builder, heap);
        if (is_complete) {
            return keys;
        }
        rf_wait_for_memory();
    }
}

static struct rf_ownership *convert_ring(const struct rf_group_view *view,
                                         const struct rf_ring *ring, struct rf_ownership *ret_ring)
{
    const size_t count = rf_ring_slots_count(ring);
    *ret_ring = (struct rf_ownership){
        .placement = rf_ring_placement(ring),
        .members = rf_calloc_waiting(count * sizeof(ret_ring->members[0])),
        .slots_count = count,
        .source = ring,
        .find_arc = find_arc,
        .find_keys = find_keys,
    };
    for (size_t slot = 0; slot < count; slot++) {
        const struct rf_ring_member *member = rf_ring_member(ring, (uint16_t)slot);
        if (member != nullptr) {
            ret_ring->members[slot] = rf_group_view_find_id(view, member->id);
            RF_ASSERT(ret_ring->members[slot]->state != RF_UNLISTED);
        }
    }
    return ret_ring;
}

static uint64_t hash_text(const char *text)
{
    return text != nullptr ? rf_placement_hash(RF_PLACEMENT_V2, text, strlen(text)) : 0;
}

/* Returns 0 only for a member outside the ring. */
static uint64_t points_digest(const struct rf_member *member)
{
    if (!rf_member_is_in_ring(member)) {
        return 0;
    }
    const uint64_t parts[] = {member->weight, member->replicas_tag,
                              hash_text(member->disabled_points), hash_text(member->pins)};
    return rf_placement_hash(RF_PLACEMENT_V2, parts, sizeof(parts)) | 1;
}

static void convert_member(const struct rf_member *member, struct rf_listed *listed)
{
    strcpy(listed->name.id, member->id);
    listed->name.instance = member->instance;
    strcpy(listed->addr, member->addr);
    listed->is_healthy = !member->is_unhealthy;
    listed->state = RF_LISTED_RUNNING;
    if (!rf_member_state_is_running(member->state)) {
        listed->state = member->state == RF_MEMBER_LEFT ? RF_LISTED_LEFT : RF_LISTED_FAILED;
    }
    const struct rf_slice status = rf_meta_handover_status(member->meta);
    listed->is_joining = rf_slice_equal_text(status, RF_HANDOVER_JOINING);
    listed->is_at_rest =
        rf_slice_equal_text(status, "0") || rf_slice_equal_text(status, RF_HANDOVER_EMPTY);
    listed->points_digest = points_digest(member);
    if (status.data != nullptr) {
        listed->version =
            rf_meta_has_handover_version(member->meta) ? RF_HANDOVER_V2 : RF_HANDOVER_UNKNOWN;
    }
}

void rf_group_snapshot_fill(struct rf_group_snapshot *snapshot, const struct rf_process *self)
{
    const struct rf_view *source = snapshot->source;
    struct rf_group_view *view = &snapshot->view;
    snapshot->group.has_copy = true;
    snapshot->group.default_weight = rf_group_default_weight(source->group);
    if (source->group == nullptr) {
        return;
    }
    struct rf_listed *members =
        rf_calloc_waiting((source->group->members_count + 1) * sizeof(members[0]));
    view->members = members;
    RF_GROUP_EACH(member, source->group) {
        struct rf_listed *listed = &members[view->members_count];
        view->members_count++;
        convert_member(member, listed);
        rf_lifecycle_group_add(&snapshot->group, member, strcmp(member->id, self->id) == 0,
                               rf_process_equal(&listed->name, self));
    }
    if (source->ring != nullptr && rf_placement_is_by_id(source->spec.placement)) {
        view->ring = convert_ring(view, source->ring, &snapshot->ring);
    }
}

void rf_group_snapshot_clear(struct rf_group_snapshot *snapshot)
{
    rf_hazard_leave(snapshot->record);
    free((void *)snapshot->view.members);
    rf_ownership_fini(&snapshot->ring);
    *snapshot = (struct rf_group_snapshot){.record = snapshot->record};
}
