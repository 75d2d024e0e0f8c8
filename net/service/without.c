/* SPDX-License-Identifier: MIT */
#include "net/service/without.h"

#include <stdlib.h>

#include "net/api/find.h"
#include "net/base/scan.h"

static bool build_rest(struct rf_without *without)
{
    const struct rf_query *query = without->query;
    const struct rf_group *group = without->group;
    const size_t points_count = rf_ring_points_count(group->ring);
    if (points_count > RF_WITHOUT_POINTS_MAX) {
        rf_rpc_fail(
            query->call, 413,
            "without: the ring has %zu points, allowed %d with placement %s; use regfast what-if",
            points_count, RF_WITHOUT_POINTS_MAX, group->spec_text);
        return false;
    }
    struct rf_weighted_member *members = calloc(group->members_count, sizeof(members[0]));
    for (size_t i = 0; members != NULL && i < group->members_count; i++) {
        const struct rf_member *member = &group->members[i];
        const bool stays = rf_member_is_in_ring(member) && !rf_scan_is(query->without, member->id);
        members[i] =
            (struct rf_weighted_member){member->id, member->hash_key, stays ? member->weight : 0};
    }
    const bool is_built =
        members != NULL && rf_weighted_ring_init(group->spec, members, group->members_count,
                                                 &without->rest, NULL) == 0;
    free(members);
    if (!is_built) {
        rf_rpc_lack_memory(query->call);
    }
    return is_built;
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

bool rf_without_init(struct rf_without *without, const struct rf_query *query)
{
    const struct rf_group *group =
        rf_find_or_fail(query->call, query->context, query->group, RF_WANT_OWNER);
    *without = (struct rf_without){.query = query, .group = group};
    if (group == NULL || query->without.size == 0) {
        return group != NULL;
    }
    if (group->in_ring_count == 1 &&
        rf_scan_is(query->without, group->by_slot[rf_ring_owner(group->ring, 0)]->id)) {
        rf_rpc_fail(query->call, 404, "without %s no member of the group has keys",
                    RF_SCAN_QUOTED(query->without));
        return false;
    }
    return rf_placement_passes_to_next(group->spec.placement) ||
           !is_in_ring(group, query->without) || build_rest(without);
}

void rf_without_fini(struct rf_without *without)
{
    if (without->rest.indexes != NULL) {
        rf_weighted_ring_fini(&without->rest);
    }
}

const struct rf_member *rf_without_owner(const struct rf_without *without, struct rf_slice key)
{
    const struct rf_group *group = without->group;
    const uint64_t hash = rf_find_hash(without->query->context, group, key);
    if (without->rest.ring != NULL) {
        return &group->members[without->rest.indexes[rf_ring_owner(without->rest.ring, hash)]];
    }
    const struct rf_member *owner = group->by_slot[rf_ring_owner(group->ring, hash)];
    uint16_t slots[2];
    if (rf_scan_is(without->query->without, owner->id) &&
        rf_ring_owners(group->ring, hash, 2, slots) == 2) {
        return group->by_slot[slots[1]];
    }
    return owner;
}
