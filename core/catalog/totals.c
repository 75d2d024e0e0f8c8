/* SPDX-License-Identifier: MIT */
#include "core/catalog/totals.h"

#include "core/base/assert.h"
#include "core/catalog/digest.h"

enum { RING_HASH_POINTS_ALONE = 1024 };

struct rf_member rf_member_under(struct rf_rule rule, struct rf_member member)
{
    if (rf_placement_is_by_id(rule.placement)) {
        member.point = NULL;
    } else {
        member.point = member.point != NULL ? member.point : member.addr;
        if (member.replicas > 0) { /* 0 drains under every rule */
            member.replicas = member.weight > 0 ? member.weight : 1;
        }
    }
    member.weight = member.replicas;
    member.placement = NULL;
    return member;
}

/* ---- the vote ---- */

static bool is_living(const struct rf_member *member)
{
    return member->state != RF_MEMBER_LEFT && member->state != RF_MEMBER_FAILED;
}

/* The ballot of a rule, otherwise a free one, otherwise NULL. */
static struct rf_ballot *find_ballot(struct rf_tally *tally, struct rf_rule rule)
{
    struct rf_ballot *unused = NULL;
    for (size_t i = 0; i < RF_GROUP_RULES_MAX; i++) {
        struct rf_ballot *ballot = &tally->ballots[i];
        if (ballot->count == 0) {
            unused = ballot;
        } else if (rf_rule_compare(ballot->rule, rule) == 0) {
            return ballot;
        }
    }
    return unused;
}

static bool beats(struct rf_ballot a, struct rf_ballot b)
{
    return a.count != b.count ? a.count > b.count : rf_rule_compare(a.rule, b.rule) < 0;
}

static void elect(struct rf_tally *tally)
{
    struct rf_ballot winner = {.rule = tally->rule};
    size_t votes_count = 0;
    for (size_t i = 0; i < RF_GROUP_RULES_MAX; i++) {
        votes_count += tally->ballots[i].count;
        if (tally->ballots[i].count > 0 && beats(tally->ballots[i], winner)) {
            winner = tally->ballots[i];
        }
    }
    tally->rule = winner.rule;
    tally->outvoted_count = votes_count - winner.count;
}

/* ---- the sums ---- */

/* The points of a member that is alone in its group. In ketama that is also the mean of any group.
 * A ring of ring_hash has some thousand points in all. */
static uint32_t points_alone(enum rf_placement placement, const struct rf_member *member)
{
    if (placement == RF_PLACEMENT_RING_HASH) { /* counting them would need memory */
        return RING_HASH_POINTS_ALONE;
    }
    const struct rf_rule rule = {.placement = placement};
    const struct rf_rule_member alone = {.id = member->id,
                                         .weight = rf_member_under(rule, *member).weight};
    uint32_t count = 0;
    const int code = rf_rule_count_points(rule, &alone, 1, &count, NULL);
    RF_ASSERT(code == 0);
    return count;
}

static uint64_t digest_under(enum rf_placement placement, const struct rf_member *member)
{
    const struct rf_member listed = rf_member_under(RF_RULE(placement), *member);
    return rf_digest_member(&listed);
}

/* `sign` is 1 or -1. All sums are unsigned, and wrap. */
static bool count_member(struct rf_tally *tally, const struct rf_member *member,
                         struct rf_rule vote, int sign)
{
    if (is_living(member)) {
        struct rf_ballot *ballot = find_ballot(tally, vote);
        if (ballot == NULL) {
            return false;
        }
        RF_ASSERT(sign > 0 || ballot->count > 0);
        *ballot = (struct rf_ballot){vote, ballot->count + (uint32_t)sign};
        elect(tally);
    }
    if (rf_member_is_in_ring(member->state)) {
        for (int i = 0; i < RF_PLACEMENTS_COUNT; i++) {
            tally->points[i] += (uint64_t)sign * points_alone((enum rf_placement)i, member);
        }
        tally->digest_by_id += (uint64_t)sign * digest_under(RF_PLACEMENT_V1, member);
        tally->digest_by_point += (uint64_t)sign * digest_under(RF_PLACEMENT_NGINX, member);
    }
    return true;
}

bool rf_tally_add(struct rf_tally *tally, const struct rf_member *member, struct rf_rule vote)
{
    return count_member(tally, member, vote, 1);
}

void rf_tally_subtract(struct rf_tally *tally, const struct rf_member *member, struct rf_rule vote)
{
    const bool was_added = count_member(tally, member, vote, -1);
    RF_ASSERT(was_added);
}

uint64_t rf_tally_points(const struct rf_tally *tally)
{
    uint64_t most = 0;
    for (size_t i = 0; i < RF_GROUP_RULES_MAX; i++) {
        const uint64_t points = tally->points[tally->ballots[i].rule.placement];
        if (tally->ballots[i].count > 0 && points > most) {
            most = points;
        }
    }
    return most;
}

uint64_t rf_tally_digest(const struct rf_tally *tally)
{
    const bool is_by_id = rf_placement_is_by_id(tally->rule.placement);
    return rf_digest_group(tally->rule, is_by_id ? tally->digest_by_id : tally->digest_by_point);
}
