/* SPDX-License-Identifier: MIT
 *
 * votes.h - which registries check a member, and how their results become its health. No I/O.
 *
 * The registries that check keep a key each. One of them, by rendezvous hashing, checks a healthy
 * member. All do while the member has not passed yet, is unhealthy, or has a vote against it. A
 * registry that changes its vote changes the verdict in the same transaction.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_ETCD_LEASE_VOTES_H
#define RF_TOOLS_REGISTRY_SOURCE_ETCD_LEASE_VOTES_H

#include "tools/registry/source/etcd/lease/plan.h"
#include "tools/registry/source/lease/state/leases.h"

/* In the place of the group in the keys of the kind RF_ETCD_REGISTRY. */
#define RF_ETCD_CHECKERS "checking"

struct rf_etcd_duty {
    bool is_assigned; /* this registry must check */
    bool is_suspect;  /* a registry has found a failure */
    /* The verdict. A registry that starts to check adopts it as its own result. */
    struct rf_lease_check_result verdict;
};

/* `member` is ours, and has a check. */
struct rf_etcd_duty rf_etcd_duty_of(const struct rf_etcd_store *store,
                                    const struct rf_etcd_entry *member, const char *registry);

/* Plans to store `own`, the result of `registry` for this instance at this address. */
void rf_etcd_plan_vote(struct rf_etcd_plan *plan, const struct rf_lease_request *checked,
                       const char *registry, const struct rf_lease_check_result *own);

#endif
