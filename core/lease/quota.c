/* SPDX-License-Identifier: MIT */
#include "core/lease/quota.h"

#include <stdlib.h>
#include <string.h>

#include "core/base/text.h"
#include "core/value/meta.h"

/* An access token may have at most 2 * quota.members + DEPARTED_ALLOWANCE departed members. Those
 * are members whose lease has ended but that are still listed. */
constexpr int DEPARTED_ALLOWANCE = 1000;

struct rf_lease_account {
    struct rf_map_key key;
    uint64_t members_count;
    uint64_t departed_count; /* members that have no live lease but are still listed */
    uint64_t points;
};

struct rf_lease_charge {
    struct rf_lease_charge *next;
    struct rf_lease_account *account;
    uint32_t points;
    bool is_departed;
};

void rf_lease_charge_clear(struct rf_lease_accounts *accounts, struct rf_lease_charge **charges)
{
    for (struct rf_lease_charge *charge; (charge = *charges) != nullptr; free(charge)) {
        struct rf_lease_account *account = charge->account;
        account->points -= charge->points;
        account->members_count -= !charge->is_departed;
        account->departed_count -= charge->is_departed;
        if (account->members_count + account->departed_count == 0) {
            rf_map_delete(&accounts->by_token, account);
        }
        *charges = charge->next;
    }
}

static struct rf_lease_charge *find_charge(struct rf_lease_charge *charge, const char *token)
{
    while (charge != nullptr && !rf_text_is_equal(charge->account->key.name, token)) {
        charge = charge->next;
    }
    return charge;
}

void rf_lease_charge_add(struct rf_lease_accounts *accounts, struct rf_lease_charge **charges,
                         const struct rf_lease *lease, bool is_departed)
{
    struct rf_lease_charge *charge = find_charge(*charges, lease->token);
    if (charge == nullptr) {
        charge = lease->token != nullptr ? malloc(sizeof(*charge)) : nullptr;
        struct rf_lease_account *account =
            charge != nullptr
                ? rf_map_get(&accounts->by_token, sizeof(*account), lease->token, nullptr)
                : nullptr;
        if (account == nullptr) {
            free(charge);
            return;
        }
        *charge = (struct rf_lease_charge){*charges, account, 0, is_departed};
        *charges = charge;
        account->members_count += !is_departed;
        account->departed_count += is_departed;
    }
    if (!is_departed && lease->points > charge->points) {
        charge->account->points += lease->points - charge->points;
        charge->points = lease->points;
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
                                        struct rf_lease_charge *charges,
                                        const struct rf_lease *known,
                                        const struct rf_lease *request)
{
    const struct rf_lease_account *account =
        rf_map_find(&accounts->by_token, request->token, nullptr);
    const struct rf_lease_charge *charge = find_charge(charges, request->token);
    const uint32_t paid = charge != nullptr ? charge->points : 0;
    /* A renewal does not count as growth, even if it has more ring points than before. The points
     * can rise without any change by the client, when the group's placement changes. */
    const bool is_renewal = known != nullptr && rf_text_is_equal(known->token, request->token) &&
                            asks_for_same_points(known, request);
    return (struct rf_lease_usage){
        .members_count = account != nullptr ? account->members_count : 0,
        .points = account != nullptr ? account->points : 0,
        .departed_count = account != nullptr && charge == nullptr ? account->departed_count : 0,
        .added_points = !is_renewal && request->points > paid ? request->points - paid : 0,
        .adds_member = charge == nullptr || charge->is_departed,
    };
}

int rf_lease_check_quota(const struct rf_lease_usage *usage, const char *token,
                         struct rf_quota quota, struct rf_error *err)
{
    if (usage->adds_member && usage->members_count >= quota.members) {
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
    if (usage->added_points > 0 && quota.points != UINT32_MAX &&
        usage->points + usage->added_points > quota.points) {
        return rf_error_set(err, RF_ELIMIT,
                            "%u more points exceed the quota of the token '%s', which uses %llu of "
                            "%u; lower the weight, or raise points= in its line of the tokens file",
                            usage->added_points, token, (unsigned long long)usage->points,
                            quota.points);
    }
    return 0;
}
