/* SPDX-License-Identifier: MIT */
#include "core/catalog/totals.h"

#include "core/base/assert.h"
#include "core/catalog/digest.h"

enum { RING_HASH_POINTS_ALONE = 1024 };

struct rf_member rf_member_resolve(struct rf_placement_spec spec, struct rf_member member)
{
    if (rf_placement_is_by_id(spec.placement)) {
        member.hash_key = NULL;
    } else {
        member.hash_key = member.hash_key != NULL ? member.hash_key : member.addr;
        if (member.replicas > 0) { /* 0 means draining in every placement */
            member.replicas = member.weight > 0 ? member.weight : 1;
        }
    }
    member.weight = member.replicas;
    member.placement = NULL;
    return member;
}

/* ---- the vote ---- */

/* The ballot for `spec`, otherwise a free one, otherwise NULL. */
static struct rf_ballot *find_ballot(struct rf_totals *totals, struct rf_placement_spec spec)
{
    struct rf_ballot *unused = NULL;
    for (size_t i = 0; i < RF_GROUP_SPECS_MAX; i++) {
        struct rf_ballot *ballot = &totals->ballots[i];
        if (ballot->count == 0) {
            unused = ballot;
        } else if (rf_placement_spec_compare(ballot->spec, spec) == 0) {
            return ballot;
        }
    }
    return unused;
}

static bool beats(struct rf_ballot a, struct rf_ballot b)
{
    return a.count != b.count ? a.count > b.count : rf_placement_spec_compare(a.spec, b.spec) < 0;
}

static void elect(struct rf_totals *totals)
{
    struct rf_ballot winner = {.spec = totals->spec};
    size_t votes_count = 0;
    for (size_t i = 0; i < RF_GROUP_SPECS_MAX; i++) {
        votes_count += totals->ballots[i].count;
        if (totals->ballots[i].count > 0 && beats(totals->ballots[i], winner)) {
            winner = totals->ballots[i];
        }
    }
    totals->spec = winner.spec;
    totals->spec_conflicts_count = votes_count - winner.count;
}

/* ---- the sums ---- */

/*
 * The points that a member would have alone in its group. For ketama this is also the mean in any
 * group. A ring_hash ring has only a few thousand points in total.
 */
static uint32_t points_alone(enum rf_placement placement, const struct rf_member *member)
{
    if (placement == RF_PLACEMENT_RING_HASH) { /* an exact count would allocate */
        return RING_HASH_POINTS_ALONE;
    }
    const struct rf_placement_spec spec = {.placement = placement};
    const struct rf_weighted_member alone = {.id = member->id,
                                             .weight = rf_member_resolve(spec, *member).weight};
    uint32_t count = 0;
    const int code = rf_placement_spec_count_points(spec, &alone, 1, &count, NULL);
    RF_ASSERT(code == 0);
    return count;
}

static uint64_t digest_under(enum rf_placement placement, const struct rf_member *member)
{
    const struct rf_member resolved = rf_member_resolve(RF_PLACEMENT_SPEC(placement), *member);
    return rf_digest_member(&resolved);
}

/* `sign` is 1 or -1. All sums are unsigned and wrap around. */
static bool count_member(struct rf_totals *totals, const struct rf_member *member,
                         struct rf_placement_spec vote, int sign)
{
    if (rf_member_state_is_running(member->state)) {
        struct rf_ballot *ballot = find_ballot(totals, vote);
        if (ballot == NULL) {
            return false;
        }
        RF_ASSERT(sign > 0 || ballot->count > 0);
        *ballot = (struct rf_ballot){vote, ballot->count + (uint32_t)sign};
        elect(totals);
    }
    if (rf_member_is_in_ring(member)) {
        for (int i = 0; i < RF_PLACEMENTS_COUNT; i++) {
            totals->points[i] += (uint64_t)sign * points_alone((enum rf_placement)i, member);
        }
        totals->digest_by_id += (uint64_t)sign * digest_under(RF_PLACEMENT_V1, member);
        totals->digest_by_hash_key += (uint64_t)sign * digest_under(RF_PLACEMENT_NGINX, member);
    }
    return true;
}

bool rf_totals_add(struct rf_totals *totals, const struct rf_member *member,
                   struct rf_placement_spec vote)
{
    return count_member(totals, member, vote, 1);
}

void rf_totals_subtract(struct rf_totals *totals, const struct rf_member *member,
                        struct rf_placement_spec vote)
{
    const bool was_added = count_member(totals, member, vote, -1);
    RF_ASSERT(was_added);
}

uint64_t rf_totals_points(const struct rf_totals *totals)
{
    uint64_t most = 0;
    for (size_t i = 0; i < RF_GROUP_SPECS_MAX; i++) {
        const uint64_t points = totals->points[totals->ballots[i].spec.placement];
        if (totals->ballots[i].count > 0 && points > most) {
            most = points;
        }
    }
    return most;
}

uint64_t rf_totals_digest(const struct rf_totals *totals)
{
    const bool is_by_id = rf_placement_is_by_id(totals->spec.placement);
    return rf_digest_group(totals->spec,
                           is_by_id ? totals->digest_by_id : totals->digest_by_hash_key);
}
