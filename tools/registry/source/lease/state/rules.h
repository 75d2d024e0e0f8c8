/* SPDX-License-Identifier: MIT
 *
 * rules.h - the rules for writes that are the same for embedded leases and for those in etcd.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_LEASE_STATE_RULES_H
#define RF_TOOLS_REGISTRY_SOURCE_LEASE_STATE_RULES_H

#include "core/value/lease.h"

bool rf_lease_has_same_points(const struct rf_lease_request *a, const struct rf_lease_request *b);

/* Whether `b` only renews `a`, a lease of the same instance. */
bool rf_lease_has_same_fields(const struct rf_lease_request *a, const struct rf_lease_request *b);

/*
 * The reason to list with `lease`. `before` is the previous lease of its instance, and `listed` the
 * running one; each may be NULL. Returns false if the reason and time of `before` remain.
 */
bool rf_lease_new_reason(const struct rf_lease_request *lease,
                         const struct rf_lease_request *before,
                         const struct rf_lease_request *listed, enum rf_member_reason *ret_reason);

/* How long a deletion is remembered, given the longest TTL that it may have to cover; 0: unknown.
 */
uint32_t rf_lease_tombstone_s(uint32_t ttl_s);

/* The score of a registry for checking a member, by rendezvous hashing (Thaler and Ravishankar,
 * 1998). The highest checks. */
uint64_t rf_lease_checker_score(const char *group, const char *id, const char *registry);

/* These return -EIDRM, -EEXIST, RF_ELIMIT and RF_ELIMIT. */
int rf_lease_fail_deleted(const struct rf_lease_request *request, struct rf_error *err);
int rf_lease_fail_superseded(const struct rf_lease_request *listed, struct rf_error *err);
int rf_lease_fail_tombstones(const struct rf_lease_request *request, struct rf_error *err);
int rf_lease_fail_drains(struct rf_error *err);

#endif
