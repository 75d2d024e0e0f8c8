/* SPDX-License-Identifier: MIT
 *
 * private.h - what reconciler.c does with a single member, for imports.c. Private to
 * core/reconcile. A function that returns false has run out of memory.
 */
#ifndef RF_CORE_RECONCILE_PRIVATE_H
#define RF_CORE_RECONCILE_PRIVATE_H

#include "core/reconcile/reconciler.h"

/* Stores the member, unless it is invalid, or another source has its group or its id. `notes` may
 * be NULL in these functions. */
bool rf_reconciler_put(struct rf_reconciler *reconciler, uint8_t source,
                       const struct rf_member *reported, const struct rf_tag_notes *notes);

void rf_reconciler_remove(struct rf_reconciler *reconciler, uint8_t source,
                          const struct rf_member *reported);

/* Removes the member from the table, and records it as displaced. */
bool rf_reconciler_leave_out(struct rf_reconciler *reconciler, uint8_t source,
                             const struct rf_member *reported, bool is_duplicate);

/* RF_STANDING_ABSENT if the member is invalid. */
enum rf_standing rf_reconciler_standing(struct rf_reconciler *reconciler,
                                        const struct rf_member *reported,
                                        const struct rf_tag_notes *notes);

/* Takes the member's group for RF_CLAIM_NONE, if the member outranks the group's owner. */
bool rf_reconciler_take_group(struct rf_reconciler *reconciler, const struct rf_member *reported,
                              const struct rf_tag_notes *notes);

#endif
