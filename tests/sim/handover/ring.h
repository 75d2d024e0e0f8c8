/* SPDX-License-Identifier: MIT
 *
 * ring.h - a recorded ring, in the form that the rules take.
 */
#pragma once

#include "tests/sim/handover/words.h"

/* Returns NULL for "none", `previous` for "same", or a new ring that the caller frees. */
struct rf_ownership *read_ring(struct reader *in, struct rf_ownership *previous);

/* NULL is allowed. */
void free_ring(struct rf_ownership *ownership);
