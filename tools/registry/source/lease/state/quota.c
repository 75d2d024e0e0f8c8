/* SPDX-License-Identifier: MIT
 *
 * quota.c - what each token has registered, in all tables.
 */
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "core/base/text.h"
#include "tools/registry/source/lease/state/private.h"

struct rf_lease_account {
    struct rf_hash_table_link by_name;
    uint64_t members_count;
    uint64_t departed_count; /* of members that are still listed */
    uint64_t points;
    char token[];
};

static uint64_t hash_of(const struct rf_leases *leases, const char *token)
{
    return XXH3_64bits_withSeed(token, strlen(token), leases->hash_seed);
}

static struct rf_lease_account *find(const struct rf_leases *leases, const char *token)
{
    struct rf_hash_table_link *link = rf_hash_table_find(&leases->accounts, hash_of(leases, token));
    for (; link != NULL; link = rf_hash_table_next(link)) {
        struct rf_lease_account *account = RF_CONTAINER(link, struct rf_lease_account, by_name);
        if (strcmp(account->token, token) == 0) {
            return account;
        }
    }
    return NULL;
}

/* NULL: out of memory. */
static struct rf_lease_account *get(struct rf_leases *leases, const char *token)
{
    struct rf_lease_account *account = find(leases, token);
    if (account == NULL && rf_hash_table_reserve(&leases->accounts) &&
        (account = calloc(1, sizeof(*account) + strlen(token) + 1)) != NULL) {
        strcpy(account->token, token);
        rf_hash_table_insert(&leases->accounts, &account->by_name, hash_of(leases, token));
    }
    return account;
}

static void uncharge(struct rf_leases *leases, struct rf_lease_member *member)
{
    struct rf_lease_account *account = member->account;
    if (account == NULL) {
        return;
    }
    account->points -= member->points;
    member->account = NULL;
    account->members_count -= !member->is_departed;
    account->departed_count -= member->is_departed;
    if (account->members_count + account->departed_count == 0) {
        rf_hash_table_remove(&leases->accounts, &account->by_name);
        free(account);
    }
}

void rf_lease_charge(struct rf_leases *leases, struct rf_lease_member *member, const char *token,
                     uint32_t points, bool is_departed)
{
    uncharge(leases, member);
    member->account = token != NULL ? get(leases, token) : NULL;
    member->points = points;
    member->is_departed = is_departed;
    if (member->account != NULL) {
        member->account->members_count += !is_departed;
        member->account->departed_count += is_departed;
        member->account->points += points;
    }
}

static bool asks_for_same_points(const struct rf_lease_request *a, const struct rf_lease_request *b)
{
    return a->has_weight == b->has_weight && (!a->has_weight || a->weight == b->weight) &&
           rf_text_is_equal(a->placement, b->placement);
}

struct rf_lease_usage rf_lease_usage_of(const struct rf_leases *leases,
                                        const struct rf_lease_member *member,
                                        const struct rf_lease_record *known,
                                        const struct rf_lease_request *request)
{
    const struct rf_lease_account *account = find(leases, request->token);
    const bool is_counted = account != NULL && member != NULL && member->account == account;
    const bool is_own = is_counted && !member->is_departed;
    const bool keeps_fields = known != NULL && request->op == RF_LEASE_RENEW;
    const uint32_t points = keeps_fields ? known->value.fields.points : request->points;
    /* It may count more points than before, if the group's placement has changed. */
    const bool is_renewal =
        keeps_fields || (known != NULL && asks_for_same_points(&known->value.fields, request));
    return (struct rf_lease_usage){
        .members_count = account != NULL ? account->members_count - is_own : 0,
        .points = account != NULL ? account->points - (is_own ? member->points : 0) : 0,
        .departed_count = account != NULL && !is_counted ? account->departed_count : 0,
        .requested_points = points,
        .is_growing = !is_own || (points > member->points && !is_renewal),
    };
}
