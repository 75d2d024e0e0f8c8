/* SPDX-License-Identifier: MIT
 *
 * quota.h - counts the members and ring points that each access token has registered, and checks
 * them against the token's quota.
 *
 * A member is "departed" if it has no live lease but still appears in the member list.
 */
#ifndef RF_CORE_LEASE_QUOTA_H
#define RF_CORE_LEASE_QUOTA_H

#include "core/base/map.h"
#include "core/lease/leases.h"
#include "core/security/tokens.h"

/* The quota usage of each token. A zeroed struct is empty. A token's account is freed when no
 * member is charged to it any more. */
struct rf_lease_accounts {
    struct rf_map by_token;
};

/* A charge is what one member adds to the quota usage of a token. A zeroed charge adds nothing. */
struct rf_lease_charge {
    struct rf_lease_account *account;
    uint32_t points;
    /* The member has no live lease but is still listed. It counts toward the token's limit on
     * departed members, not toward its member or point quota. */
    bool is_departed;
};

/* Charges a member to `token`, and removes its previous charge. If `token` is NULL, or an
 * allocation fails, the member is charged to no token. */
void rf_lease_charge_set(struct rf_lease_accounts *accounts, struct rf_lease_charge *charge,
                         const char *token, uint32_t points, bool is_departed);

/* Returns how much of its quota the request's token uses for other members, and what the request
 * would add. `charge` is the current charge of the request's member, or NULL. `known` is the newest
 * live lease of the process (instance) that sent the request, or NULL. It is used to recognize a
 * renewal. */
struct rf_lease_usage rf_lease_usage_of(const struct rf_lease_accounts *accounts,
                                        const struct rf_lease_charge *charge,
                                        const struct rf_lease *known,
                                        const struct rf_lease_request *request);

/* Checks that the request described by `usage` fits in `quota`. Errors: RF_ELIMIT. */
RF_NODISCARD int rf_lease_check_quota(const struct rf_lease_usage *usage, const char *token,
                                      struct rf_quota quota, struct rf_error *err);

#endif
