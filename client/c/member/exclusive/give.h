/* SPDX-License-Identifier: MIT
 *
 * give.h - the rules of a member that gives keys away: offers, transfers and first copies.
 */
#ifndef RF_CLIENT_C_MEMBER_EXCLUSIVE_GIVE_H
#define RF_CLIENT_C_MEMBER_EXCLUSIVE_GIVE_H

#include "client/c/member/exclusive/state.h"

/* Ends what is overdue, and starts offers and copies. */
void rf_give_begin(struct rf_holding *holding);

/* Sends the transfers whose requests have finished. No stopped key may still be admitted. */
void rf_give_transfer(struct rf_holding *holding);

/* Ends all messages and copies, as after a change of the placement. */
void rf_give_abandon(struct rf_holding *holding);

/* The result of a message. A step must follow. */
void rf_give_replied(struct rf_holding *holding, uint64_t attempt, enum rf_reply reply,
                     uint64_t now_ns);

#endif
