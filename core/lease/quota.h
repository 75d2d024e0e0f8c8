/* SPDX-License-Identifier: MIT
 *
 * quota.h - counts the members and ring points that each access token has registered, and checks
 * them against the token's quota.
 *
 * A member is "departed" if it has no live lease but still appears in the member list.
 */
#pragma once

#include "core/base/map.h"
#include "core/lease/leases.h"
#include "core/security/tokens.h"

/* The quota usage of each token. A zeroed struct is empty. A token's account is freed when no
 * member is charged to it any more. */
struct rf_lease_accounts {
    struct rf_map by_token;
};

/* What a member adds to the usage of the tokens that have written its instances. NULL: nothing. */
struct rf_lease_charge;

/* Charges a member to the token of `lease`, unless it has none or an allocation fails. A token pays
 * once for a member, with the points of its heaviest instance: any instance can become the listed
 * one without another write. A departed member counts only toward the limit on those. */
void rf_lease_charge_add(struct rf_lease_accounts *accounts, struct rf_lease_charge **charges,
                         const struct rf_lease *lease, bool is_departed);
void rf_lease_charge_clear(struct rf_lease_accounts *accounts, struct rf_lease_charge **charges);

/* Returns how much of its quota the request's token uses, and what the request would add. `charges`
 * are those of the request's member. `known` is the newest live lease of the process (instance)
 * that sent the request, or NULL. It is used to recognize a renewal. */
struct rf_lease_usage rf_lease_usage_of(const struct rf_lease_accounts *accounts,
                                        struct rf_lease_charge *charges,
                                        const struct rf_lease *known,
                                        const struct rf_lease *request);

/* Checks that the request described by `usage` fits in `quota`. Errors: RF_ELIMIT. */
[[nodiscard]] int rf_lease_check_quota(const struct rf_lease_usage *usage, const char *token,
                                       struct rf_quota quota, struct rf_error *err);
