/* SPDX-License-Identifier: MIT
 *
 * holding.h - the state machine of an exclusive member: it follows the ring, and applies the rules.
 *
 * The other inputs are in give.h, receive.h and membership.h. Times are monotonic, and above 0.
 * Threads: one at a time.
 */
#ifndef RF_CLIENT_C_MEMBER_EXCLUSIVE_HOLDING_H
#define RF_CLIENT_C_MEMBER_EXCLUSIVE_HOLDING_H

#include "client/c/member/exclusive/state.h"

/* Returns false if out of memory. Call rf_holding_fini in any case. */
RF_NODISCARD bool rf_holding_init(struct rf_holding *holding);
void rf_holding_fini(struct rf_holding *holding);

/*
 * Does what is due, and returns the time of the next step. Take one earlier if the watch changes,
 * or a request for a stopped key finishes. `view` is NULL while there is no copy. It must stay
 * valid until a step with another one has returned. Without memory, the work waits for a later
 * step.
 */
uint64_t rf_holding_step(struct rf_holding *holding, const struct rf_holding_view *view,
                         bool is_current, uint64_t now_ns);

/* Whether keys are on their way from or to this member. */
bool rf_holding_is_moving(const struct rf_holding *holding);

/* "new_group", "crash", "timeout", "conflict", "not_exclusive" or "placement". */
const char *rf_reset_reason_name(enum rf_reset_reason reason);

#endif
