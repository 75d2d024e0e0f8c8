/* SPDX-License-Identifier: MIT
 *
 * claims.h - which external source a group belongs to, and which members that displaces.
 *
 * Kubernetes takes precedence over etcd, and both over gossip and leases. Only the names of
 * displaced members are kept: their sources report them again when the group is released.
 */
#ifndef RF_TOOLS_REGISTRY_RECONCILE_CLAIMS_H
#define RF_TOOLS_REGISTRY_RECONCILE_CLAIMS_H

#include "core/base/hash_table.h"
#include "net/service/status.h"

/* The owner of a group that gossip and leases share. */
#define RF_CLAIM_NONE RF_MEMBER_GOSSIP

/* All zero: no claims. */
struct rf_claims {
    struct rf_hash_table groups;
    struct rf_hash_table displaced;
    uint64_t hash_seed;
};

void rf_claims_fini(struct rf_claims *claims);

/* Makes or withdraws the claim of an external source. False: out of memory; nothing has changed. */
RF_NODISCARD bool rf_claims_set(struct rf_claims *claims, const char *group,
                                enum rf_member_source source, bool is_claimed);

/* The claiming source with the highest precedence, or RF_CLAIM_NONE. */
enum rf_member_source rf_claims_owner(const struct rf_claims *claims, const char *group);

/* Errors: -EEXIST the group belongs to a source that takes precedence over `source`. */
RF_NODISCARD int rf_claims_admit(const struct rf_claims *claims, const char *group,
                                 enum rf_member_source source, struct rf_error *err);

/* Records a member of the reconciler's source number `index`. False: out of memory. */
RF_NODISCARD bool rf_claims_displace(struct rf_claims *claims, uint8_t index,
                                     const struct rf_member *member);

/* Whether a group has any. Cost: O(displaced members). */
bool rf_claims_displaces(struct rf_claims *claims, const char *group);

/* Forgets one such member; with `id` NULL all of a group, and with `group` NULL too all of the
 * source. Returns whether there was any. */
bool rf_claims_forget(struct rf_claims *claims, uint8_t index, const char *group, const char *id);

/* Sets the fields about displaced members. Cost: O(those). */
void rf_claims_describe(struct rf_claims *claims, enum rf_member_source source,
                        struct rf_external_status *status);

#endif
