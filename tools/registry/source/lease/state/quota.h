/* SPDX-License-Identifier: MIT
 *
 * quota.h - what each token has registered.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_LEASE_STATE_QUOTA_H
#define RF_TOOLS_REGISTRY_SOURCE_LEASE_STATE_QUOTA_H

#include "core/base/hash_table.h"
#include "core/security/tokens.h"
#include "tools/registry/source/lease/state/leases.h"

/* Zeroed except for the seed. An account is freed with its last charge. */
struct rf_lease_accounts {
    struct rf_hash_table by_token;
    uint64_t hash_seed;
};

/* What one member counts. Zeroed: nothing. */
struct rf_lease_charge {
    struct rf_lease_account *account;
    uint32_t points;
    bool is_departed; /* it counts only as a member that has left */
};

/* Counts a member against this token instead of any earlier one; NULL: against none. If memory is
 * short, it does not count. */
void rf_lease_charge_set(struct rf_lease_accounts *accounts, struct rf_lease_charge *charge,
                         const char *token, uint32_t points, bool is_departed);

/* `charge` is of the request's member, and `known` the newest lease of its instance. Each may be
 * NULL. */
struct rf_lease_usage rf_lease_usage_of(const struct rf_lease_accounts *accounts,
                                        const struct rf_lease_charge *charge,
                                        const struct rf_lease_request *known,
                                        const struct rf_lease_request *request);

/* Errors: RF_ELIMIT. */
RF_NODISCARD int rf_lease_check_quota(const struct rf_lease_usage *usage, const char *token,
                                      struct rf_quota quota, struct rf_error *err);

#endif
