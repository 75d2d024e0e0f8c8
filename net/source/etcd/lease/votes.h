/* SPDX-License-Identifier: MIT
 *
 * votes.h - which registries check a member, and how their results become its health. No I/O.
 *
 * Each registry that runs checks announces that in an etcd key of the kind RF_ETCD_REGISTRY. A
 * "vote" is one registry's check result for a member. The "verdict" is the health that follows from
 * all votes. A registry changes its vote and the verdict in one transaction.
 *
 * A healthy member is checked by one registry, chosen by rendezvous hashing. All registries check a
 * member if it has never passed, if it is unhealthy, or if any vote reports a failure.
 */
#pragma once

#include "core/lease/leases.h"
#include "net/source/etcd/lease/plan.h"

/* Keys of the kind RF_ETCD_REGISTRY belong to no group, so they use this text as their group
 * name. */
#define RF_ETCD_CHECKERS "checking"

struct rf_etcd_assignment {
    bool is_assigned; /* this registry must check the member */
    bool is_suspect;  /* the verdict or at least one vote reports a failure */
    /* The member's health as stored in etcd. A registry that starts to check the member uses this
     * as its initial result. */
    struct rf_lease_check_result verdict;
};

/* Decides whether `registry` is to run the health check of `member`. The caller must pass only a
 * member that has a health check and whose key a registry wrote (rf_etcd_entry_is_ours). */
struct rf_etcd_assignment rf_etcd_assignment_of(const struct rf_etcd_store *store,
                                                const struct rf_etcd_entry *member,
                                                const char *registry);

/* Adds writes to `plan` (plan.h) that store `own` as the vote of `registry`, and update the
 * verdict. `checked` is the member as it was when the check ran. Nothing is written if the member's
 * instance number or address has changed since then, or if `registry` has not announced that it
 * runs checks. */
void rf_etcd_plan_vote(struct rf_etcd_plan *plan, const struct rf_lease *checked,
                       const char *registry, const struct rf_lease_check_result *own);
