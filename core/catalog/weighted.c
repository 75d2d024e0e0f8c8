/* SPDX-License-Identifier: MIT */
#include "core/catalog/weighted.h"

#include <errno.h>
#include <stdlib.h>

#include "core/base/scope.h"
#include "core/ring/arcs.h"

int rf_weighted_ring_init(struct rf_placement_spec spec, const struct rf_weighted_member *members,
                          size_t members_count, struct rf_weighted_ring *ret_ring,
                          struct rf_error *err)
{
    uint32_t *counts = calloc(members_count + 1, sizeof(counts[0]));
    struct rf_ring_member *placed = calloc(members_count + 1, sizeof(placed[0]));
    struct rf_weighted_ring made = {.indexes = calloc(members_count + 1, sizeof(size_t))};
    int code = counts == nullptr || placed == nullptr || made.indexes == nullptr
                   ? rf_error_set(err, -ENOMEM, "no memory for %zu members", members_count)
                   : rf_placement_spec_count_points(spec, members, members_count, counts, err);
    size_t slots_count = 0;
    for (size_t i = 0; code == 0 && i < members_count; i++) {
        if (counts[i] > 0) {
            const struct rf_weighted_member *member = &members[i];
            const bool is_v2 = spec.placement == RF_PLACEMENT_V2;
            placed[slots_count] = (struct rf_ring_member){member->id, counts[i], member->hash_key,
                                                          is_v2 ? member->disabled_points : nullptr,
                                                          is_v2 ? member->pins : nullptr};
            made.indexes[slots_count++] = i;
        }
    }
    if (slots_count > 0 && spec.placement == RF_PLACEMENT_V2) {
        const struct rf_ring_change change = {.added = placed, .added_count = slots_count};
        code = rf_ring_derive(nullptr, &change, &made.ring, err);
    } else if (slots_count > 0) {
        code = rf_ring_build(spec.placement, placed, slots_count, &made.ring, err);
    }
    free(counts);
    free(placed);
    if (code < 0) {
        free(made.indexes);
        return code;
    }
    *ret_ring = made;
    return 0;
}

void rf_weighted_ring_fini(struct rf_weighted_ring *weighted)
{
    rf_ring_free(weighted->ring);
    free(weighted->indexes);
    *weighted = (struct rf_weighted_ring){};
}

static int compare_indexes(const void *a, const void *b)
{
    const size_t *x = a;
    const size_t *y = b;
    return (*x > *y) - (*x < *y);
}

unsigned __int128 rf_weighted_ring_share(const struct rf_weighted_ring *weighted, size_t index)
{
    if (weighted->ring == nullptr) {
        return 0;
    }
    const size_t *found = bsearch(&index, weighted->indexes, rf_ring_slots_count(weighted->ring),
                                  sizeof(index), compare_indexes);
    return found == nullptr ? 0
                            : rf_ring_share(weighted->ring, (uint16_t)(found - weighted->indexes));
}

size_t rf_ring_candidates_select(const struct rf_ring_candidate *candidates, size_t count,
                                 struct rf_weighted_member *ret_members)
{
    bool has_healthy = false;
    bool will_have_healthy = false;
    for (size_t i = 0; i < count; i++) {
        has_healthy |= !candidates[i].is_unhealthy && candidates[i].is_in_ring;
        will_have_healthy |= !candidates[i].is_unhealthy && candidates[i].member.weight > 0;
    }
    size_t selected_count = 0;
    for (size_t i = 0; i < count; i++) {
        const struct rf_ring_candidate *candidate = &candidates[i];
        const bool panic_keeps =
            will_have_healthy
                ? has_healthy && candidate->is_in_ring
                : candidate->is_in_ring || (has_healthy && candidate->has_failed_check);
        if (candidate->member.weight > 0 && (!candidate->is_unhealthy || panic_keeps)) {
            ret_members[selected_count++] = candidate->member;
        }
    }
    return selected_count;
}

int rf_group_next_members(const struct rf_group *group, struct rf_weighted_member **ret_members,
                          size_t *ret_count)
{
    RF_AUTO_FREE struct rf_ring_candidate *candidates =
        calloc(group->members_count, sizeof(candidates[0]));
    struct rf_weighted_member *members = calloc(group->members_count, sizeof(members[0]));
    if (candidates == nullptr || members == nullptr) {
        free(members);
        return -ENOMEM;
    }
    size_t count = 0;
    RF_GROUP_EACH(member, group) {
        const int32_t next_weight =
            rf_next_weight_with_mark(rf_member_next_weight(member), member->marked_weight);
        if (next_weight >= 0 || rf_member_state_is_active(member->state)) {
            candidates[count++] = (struct rf_ring_candidate){
                .member = {member->id, member->hash_key,
                           next_weight >= 0 ? (uint32_t)next_weight : member->weight,
                           member->disabled_points, member->pins},
                .is_in_ring = rf_member_is_in_ring(member),
                .is_unhealthy = member->is_unhealthy,
                .has_failed_check = member->reason == RF_REASON_CHECK_FAILED};
        }
    }
    *ret_count = rf_ring_candidates_select(candidates, count, members);
    *ret_members = members;
    return 0;
}
