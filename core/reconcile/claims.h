/* SPDX-License-Identifier: MIT
 *
 * claims.h - tracks which external source (etcd or Kubernetes) owns each group.
 *
 * An external source "claims" a group to be the only source of its members. If several sources
 * claim a group, the source with the highest precedence (core/value/source.h) owns it. Members that
 * other sources report for that group are "displaced": they are left out of the catalog. Only their
 * names are stored, because their sources report them again when the owner releases the group.
 */
#ifndef RF_CORE_RECONCILE_CLAIMS_H
#define RF_CORE_RECONCILE_CLAIMS_H

#include "core/base/error.h"
#include "core/base/map.h"
#include "core/value/member.h"
#include "core/value/source.h"

/* The owner of a group that no external source claims. Although the value is RF_MEMBER_GOSSIP, the
 * group can have both gossip members and leased members. */
#define RF_CLAIM_NONE RF_MEMBER_GOSSIP

/* All zero: no claims. */
struct rf_claims {
    struct rf_map groups;
    struct rf_map displaced;
};

void rf_claims_fini(struct rf_claims *claims);

/* Makes or withdraws a source's claim. If out of memory, it returns false and changes nothing. */
RF_NODISCARD bool rf_claims_set(struct rf_claims *claims, const char *group,
                                enum rf_member_source source, bool is_claimed);

/* The claiming source with the highest precedence, or RF_CLAIM_NONE. */
enum rf_member_source rf_claims_owner(const struct rf_claims *claims, const char *group);

/* Checks whether `source` may add members to the group.
 * Errors: -EEXIST if the group belongs to a source with a higher precedence that does not yield. */
RF_NODISCARD int rf_claims_admit(const struct rf_claims *claims, const char *group,
                                 enum rf_member_source source, struct rf_error *err);

/* Records a displaced member. `index` is the position of its source in the reconciler's array of
 * sources. Returns false if out of memory. */
RF_NODISCARD bool rf_claims_displace(struct rf_claims *claims, uint8_t index,
                                     const struct rf_member *member);

/* Whether a group has displaced members. Cost: O(displaced members). */
bool rf_claims_displaces(struct rf_claims *claims, const char *group);

/* Calls `visit` for each displaced member of a source that yields. */
void rf_claims_visit_yielded(struct rf_claims *claims,
                             void (*visit)(void *context, uint8_t index, const char *group),
                             void *context);

/* Forgets the displaced member `id` in `group`, of the source with this `index`. If `id` is NULL,
 * forgets all of that source's displaced members in `group`, or in all groups if `group` is NULL
 * too. Returns whether any member was forgotten. */
bool rf_claims_forget(struct rf_claims *claims, uint8_t index, const char *group, const char *id);

/* Counts the displaced members in the groups that `source` owns, or has yielded to gossip and
 * leases. Writes the count, and one of the members as an example, to `status`. Cost: O(displaced
 * members). */
void rf_claims_describe(struct rf_claims *claims, enum rf_member_source source,
                        struct rf_external_status *status);

#endif
