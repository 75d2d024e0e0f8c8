/* SPDX-License-Identifier: MIT */
#include "core/lease/quota.h"

#include <stdlib.h>
#include <string.h>

#include "core/base/text.h"
#include "core/value/meta.h"

/* An access token may have at most 2 * quota.members + DEPARTED_ALLOWANCE departed members. Those
 * are members whose lease has ended but that are still listed. */
enum { DEPARTED_ALLOWANCE = 1000 };

struct rf_lease_account {
    struct rf_map_key key;
    uint64_t members_count;
    uint64_t departed_count; /* members that have no live lease but are still listed */
    uint64_t points;
};

static void uncharge(struct rf_lease_accounts *accounts, struct rf_lease_charge *charge)
{
    struct rf_lease_account *account = charge->account;
    if (account == NULL) {
        return;
    }
    account->points -= charge->points;
    charge->account = NULL;
    account->members_count -= !charge->is_departed;
    account->departed_count -= charge->is_departed;
    if (account->members_count + account->departed_count == 0) {
        rf_map_delete(&accounts->by_token, account);
    }
}

void rf_lease_charge_set(struct rf_lease_accounts *accounts, struct rf_lease_charge *charge,
                         const char *token, uint32_t points, bool is_departed)
{
    uncharge(accounts, charge);
    charge->account = token != NULL ? rf_map_get(&accounts->by_token,
                                                 sizeof(struct rf_lease_account), token, NULL)
                                    : NULL;
    charge->points = points;
    charge->is_departed = is_departed;
    if (charge->account != NULL) {
        charge->account->members_count += !is_departed;
        charge->account->departed_count += is_departed;
        charge->account->points += points;
    }
}

static bool asks_for_same_points(const struct rf_lease *a, const struct rf_lease *b)
{
    return a->member.has_weight == b->member.has_weight &&
           (!a->member.has_weight || a->member.weight == b->member.weight) &&
           rf_meta_next_weight(a->member.meta) == rf_meta_next_weight(b->member.meta) &&
           rf_text_is_equal(a->member.placement, b->member.placement);
}

struct rf_lease_usage rf_lease_usage_of(const struct rf_lease_accounts *accounts,
                                        const struct rf_lease_charge *charge,
                                        const struct rf_lease *known,
                                        const struct rf_lease_request *request)
{
    const struct rf_lease_account *account =
        rf_map_find(&accounts->by_token, request->lease.token, NULL);
    const bool is_counted = account != NULL && charge != NULL && charge->account == account;
    const bool is_own = is_counted && !charge->is_departed;
    const bool keeps_fields = known != NULL && request->op == RF_LEASE_RENEW;
    const uint32_t points = keeps_fields ? known->points : request->lease.points;
    /* A renewal does not count as growth, even if it has more ring points than before. The points
     * can rise without any change by the client, when the group's placement changes. */
    const bool is_renewal =
        keeps_fields || (known != NULL && asks_for_same_points(known, &request->lease));
    return (struct rf_lease_usage){
        .members_count = account != NULL ? account->members_count - is_own : 0,
        .points = account != NULL ? account->points - (is_own ? charge->points : 0) : 0,
        .departed_count = account != NULL && !is_counted ? account->departed_count : 0,
        .requested_points = points,
        .is_growing = !is_own || (points > charge->points && !is_renewal),
    };
}

int rf_lease_check_quota(const struct rf_lease_usage *usage, const char *token,
                         struct rf_quota quota, struct rf_error *err)
{
    if (usage->is_growing && usage->members_count >= quota.members) {
        return rf_error_set(err, RF_ELIMIT,
                            "the token '%s' has reached its quota of %u members; deregister one, "
                            "or raise members= in its line of the tokens file",
                            token, quota.members);
    }
    /* The number of departed members is limited too, because each of them stays in the catalog for
     * another minute, and prevents the removal of its group. */
    if (usage->departed_count >= 2 * (uint64_t)quota.members + DEPARTED_ALLOWANCE) {
        return rf_error_set(err, RF_ELIMIT,
                            "%llu members of the token '%s' have left within a minute; retry "
                            "later, reuse their ids, or raise members= in its line of the tokens "
                            "file",
                            (unsigned long long)usage->departed_count, token);
    }
    if (usage->is_growing && quota.points != UINT32_MAX &&
        usage->points + usage->requested_points > quota.points) {
        return rf_error_set(err, RF_ELIMIT,
                            "%u more points exceed the quota of the token '%s', which uses %llu of "
                            "%u; lower the weight, or raise points= in its line of the tokens file",
                            usage->requested_points, token, (unsigned long long)usage->points,
                            quota.points);
    }
    return 0;
}
