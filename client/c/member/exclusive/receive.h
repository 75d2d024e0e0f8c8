/* SPDX-License-Identifier: MIT
 *
 * receive.h - the rules of a member that receives keys.
 */
#ifndef RF_CLIENT_C_MEMBER_EXCLUSIVE_RECEIVE_H
#define RF_CLIENT_C_MEMBER_EXCLUSIVE_RECEIVE_H

#include "client/c/member/exclusive/state.h"

/*
 * Begins a message, whose proof is valid. If *ret_arrival is then not 0, it names the message in
 * the next two functions. Otherwise the result is the reply, and any entries are to be ignored. A
 * step must follow.
 */
enum rf_reply rf_receive_begin(struct rf_holding *holding, const struct rf_ticket *ticket,
                               uint64_t now_ns, uint64_t *ret_arrival);

/* Whether an entry is to be installed. That must happen before the next call of the rules. */
bool rf_receive_wants(const struct rf_holding *holding, uint64_t arrival, uint64_t position);

/* Ends a message, with all its entries installed or not. Returns the reply. A step must follow. */
enum rf_reply rf_receive_end(struct rf_holding *holding, uint64_t arrival, bool is_complete,
                             uint64_t now_ns);

/* Ends the offers, messages and copies that are overdue, or all of them. */
void rf_receive_expire(struct rf_holding *holding);
void rf_receive_abandon(struct rf_holding *holding);

#endif
