/* SPDX-License-Identifier: MIT
 *
 * rules.h - the rules for lease writes. They are the same whether the registries store the leases
 * themselves or in etcd.
 *
 * An "instance" is one process of a member. A "tombstone" is the record that a DELETE leaves
 * behind, so that the deleted leases stay deleted.
 */
#ifndef RF_CORE_LEASE_RULES_H
#define RF_CORE_LEASE_RULES_H

#include "core/value/lease.h"

bool rf_lease_has_same_points(const struct rf_lease *a, const struct rf_lease *b);

/* Whether `b` is a mere renewal of `a`, that is, it changes no field that needs to be stored again.
 * Both must be leases of the same instance. */
bool rf_lease_has_same_fields(const struct rf_lease *a, const struct rf_lease *b);

/* Chooses the reason for the member's state, such as RF_REASON_DRAINING, when `lease` is written.
 * `before` is the previous lease of the same instance, or NULL. `listed` is the lease with which
 * the member is currently listed as running, or NULL. Returns false if the state has not changed
 * since `before`. The caller must then keep the previous `reason` and `since_ms`. */
bool rf_lease_new_reason(const struct rf_lease *lease, const struct rf_lease *before,
                         const struct rf_lease *listed, enum rf_member_reason *ret_reason);

/* Returns how many seconds a tombstone is retained. `ttl_s` is the longest TTL among the leases
 * that the tombstone may delete, or 0 if that is unknown. */
uint32_t rf_lease_tombstone_s(uint32_t ttl_s);

/* The score of a registry for checking a member, by rendezvous hashing (Thaler and Ravishankar,
 * 1998). The registry with the highest score runs the check. */
uint64_t rf_lease_checker_score(const char *group, const char *id, const char *registry);

/* Each of these functions writes one error to `err`, and returns the error code. In order, they
 * report a deleted instance (-EIDRM), an instance superseded by a newer one (-EEXIST), too many
 * tombstones (RF_ELIMIT), and too many drain marks (RF_ELIMIT). */
int rf_lease_fail_deleted(const struct rf_lease_request *request, struct rf_error *err);
int rf_lease_fail_superseded(const struct rf_lease *listed, struct rf_error *err);
int rf_lease_fail_tombstones(const struct rf_lease_request *request, struct rf_error *err);
int rf_lease_fail_drains(struct rf_error *err);

#endif
