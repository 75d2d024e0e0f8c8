/* SPDX-License-Identifier: MIT */
#include "net/service/without.h"

#include <errno.h>
#include <stdlib.h>

#include "net/base/scan.h"

static int build_rest(struct rf_without *without, struct rf_error *err)
{
    const struct rf_group *group = without->group;
    const size_t points_count = rf_ring_points_count(group->ring);
    if (points_count > RF_WITHOUT_POINTS_MAX) {
        return rf_error_set(
            err, -E2BIG,
            "without: the ring has %zu points, allowed %d with placement %s; use regfast what-if",
            points_count, RF_WITHOUT_POINTS_MAX, group->spec_text);
    }
    struct rf_weighted_member *members = calloc(group->members_count, sizeof(members[0]));
    for (size_t i = 0; members != NULL && i < group->members_count; i++) {
        const struct rf_member *member = &group->members[i];
        const bool stays = rf_member_is_in_ring(member) && !rf_scan_is(without->id, member->id);
        members[i] =
            (struct rf_weighted_member){member->id, member->hash_key, stays ? member->weight : 0};
    }
    const bool is_built =
        members != NULL && rf_weighted_ring_init(group->spec, members, group->members_count,
                                                 &without->rest, NULL) == 0;
    free(members);
    return is_built ? 0 : rf_error_set(err, -ENOMEM, "without: out of memory; retry later");
}

static bool is_in_ring(const struct rf_group *group, struct rf_slice id)
{
    for (size_t i = 0; i < group->members_count; i++) {
        if (rf_scan_is(id, group->members[i].id)) {
            return rf_member_is_in_ring(&group->members[i]);
        }
    }
    return false;
}

int rf_without_init(struct rf_without *without, const struct rf_group *group, struct rf_slice id,
                    struct rf_error *err)
{
    *without = (struct rf_without){.group = group, .id = id};
    if (id.size == 0) {
        return 0;
    }
    if (group->in_ring_count == 1 &&
        rf_scan_is(id, group->by_slot[rf_ring_owner(group->ring, 0)]->id)) {
        return rf_error_set(err, RF_ENOTFOUND, "without %s, no member of the group is in its ring",
                            RF_SCAN_QUOTED(id));
    }
    if (rf_placement_passes_to_next(group->spec.placement) || !is_in_ring(group, id)) {
        return 0;
    }
    return build_rest(without, err);
}

void rf_without_fini(struct rf_without *without)
{
    if (without->rest.indexes != NULL) {
        rf_weighted_ring_fini(&without->rest);
    }
}

const struct rf_member *rf_without_owner(const struct rf_without *without, uint64_t hash)
{
    const struct rf_group *group = without->group;
    if (without->rest.ring != NULL) {
        return &group->members[without->rest.indexes[rf_ring_owner(without->rest.ring, hash)]];
    }
    const struct rf_member *owner = group->by_slot[rf_ring_owner(group->ring, hash)];
    uint16_t slots[2];
    if (without->id.size > 0 && rf_scan_is(without->id, owner->id) &&
        rf_ring_owners(group->ring, hash, 2, slots) == 2) {
        return group->by_slot[slots[1]];
    }
    return owner;
}
