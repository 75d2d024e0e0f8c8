/* SPDX-License-Identifier: MIT */
#include "tools/registry/source/lease/state/quota.h"

#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "core/base/text.h"
#include "core/value/meta.h"

enum {
    DEPARTED_ALLOWANCE = 1000
}; /* members of a token that have just left, besides twice its quota */

struct rf_lease_account {
    struct rf_hash_table_link by_name;
    uint64_t members_count;
    uint64_t departed_count; /* of members that are still listed */
    uint64_t points;
    char token[];
};

static uint64_t hash_of(const struct rf_lease_accounts *accounts, const char *token)
{
    return XXH3_64bits_withSeed(token, strlen(token), accounts->hash_seed);
}

static struct rf_lease_account *find(const struct rf_lease_accounts *accounts, const char *token)
{
    struct rf_hash_table_link *link =
        rf_hash_table_find(&accounts->by_token, hash_of(accounts, token));
    for (; link != NULL; link = rf_hash_table_next(link)) {
        struct rf_lease_account *account = RF_CONTAINER(link, struct rf_lease_account, by_name);
        if (strcmp(account->token, token) == 0) {
            return account;
        }
    }
    return NULL;
}

/* NULL: out of memory. */
static struct rf_lease_account *get(struct rf_lease_accounts *accounts, const char *token)
{
    struct rf_lease_account *account = find(accounts, token);
    if (account == NULL && rf_hash_table_reserve(&accounts->by_token) &&
        (account = calloc(1, sizeof(*account) + strlen(token) + 1)) != NULL) {
        strcpy(account->token, token);
        rf_hash_table_insert(&accounts->by_token, &account->by_name, hash_of(accounts, token));
    }
    return account;
}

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
        rf_hash_table_remove(&accounts->by_token, &account->by_name);
        free(account);
    }
}

void rf_lease_charge_set(struct rf_lease_accounts *accounts, struct rf_lease_charge *charge,
                         const char *token, uint32_t points, bool is_departed)
{
    uncharge(accounts, charge);
    charge->account = token != NULL ? get(accounts, token) : NULL;
    charge->points = points;
    charge->is_departed = is_departed;
    if (charge->account != NULL) {
        charge->account->members_count += !is_departed;
        charge->account->departed_count += is_departed;
        charge->account->points += points;
    }
}

static bool asks_for_same_points(const struct rf_lease_request *a, const struct rf_lease_request *b)
{
    return a->has_weight == b->has_weight && (!a->has_weight || a->weight == b->weight) &&
           rf_meta_next_weight(a->meta) == rf_meta_next_weight(b->meta) &&
           rf_text_is_equal(a->placement, b->placement);
}

struct rf_lease_usage rf_lease_usage_of(const struct rf_lease_accounts *accounts,
                                        const struct rf_lease_charge *charge,
                                        const struct rf_lease_request *known,
                                        const struct rf_lease_request *request)
{
    const struct rf_lease_account *account = find(accounts, request->token);
    const bool is_counted = account != NULL && charge != NULL && charge->account == account;
    const bool is_own = is_counted && !charge->is_departed;
    const bool keeps_fields = known != NULL && request->op == RF_LEASE_RENEW;
    const uint32_t points = keeps_fields ? known->points : request->points;
    /* It may count more points than before, if the group's placement has changed. */
    const bool is_renewal = keeps_fields || (known != NULL && asks_for_same_points(known, request));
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
    /* A member that has left keeps its place in the catalog, and its group's, for a minute. */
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
