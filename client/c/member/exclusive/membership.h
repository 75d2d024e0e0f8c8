/* SPDX-License-Identifier: MIT
 *
 * membership.h - founds an exclusive group, and answers the questions of the member's lifecycle.
 */
#ifndef RF_CLIENT_C_MEMBER_EXCLUSIVE_MEMBERSHIP_H
#define RF_CLIENT_C_MEMBER_EXCLUSIVE_MEMBERSHIP_H

#include "client/c/member/exclusive/state.h"
#include "client/c/member/lifecycle/lifecycle.h"

/* Finds out whether the group is founded, and founds it when that is due. */
void rf_membership_found(struct rf_holding *holding);

/* Sets the lifecycle's `group` and `transfers`. Call it after each rf_holding_step. */
void rf_membership_report(struct rf_holding *holding, struct rf_lifecycle *life);

/* Leaves at once, with whatever the member holds. A step must follow. */
void rf_membership_end(struct rf_holding *holding);

/* The share of the group's keys that the member has still to hand over: 0..1. */
double rf_membership_pending_share(struct rf_holding *holding);

#endif
