/* SPDX-License-Identifier: MIT
 *
 * membership.h - the rules by which an exclusive member joins, changes its weight and leaves.
 *
 * Their result is `holding->lease`. A step must follow each of the first three functions.
 */
#ifndef RF_CLIENT_C_MEMBER_EXCLUSIVE_MEMBERSHIP_H
#define RF_CLIENT_C_MEMBER_EXCLUSIVE_MEMBERSHIP_H

#include "client/c/member/exclusive/state.h"

/* With `may_announce`, a member that has the option for first copies waits for them. */
void rf_membership_set_weight(struct rf_holding *holding, uint32_t weight, bool may_announce);

/* Begins to leave. `has_left` is set when the member may deregister. */
void rf_membership_leave(struct rf_holding *holding, uint64_t drain_ns);

/* Leaves at once, with whatever the member holds. */
void rf_membership_end(struct rf_holding *holding);

/* Whether the lease has the weight that the member wants. */
bool rf_membership_has_weight(const struct rf_holding *holding);

/* Joins, takes a weight or leaves, when that is due. */
void rf_membership_step(struct rf_holding *holding);

/* Updates the status in the metadata. */
void rf_membership_publish(struct rf_holding *holding);

/* The share of the group's keys that the member has still to hand over: 0..1. */
double rf_membership_pending_share(struct rf_holding *holding);

#endif
