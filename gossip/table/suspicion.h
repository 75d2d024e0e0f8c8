/* SPDX-License-Identifier: MIT
 *
 * suspicion.h - the suspicion timeout, which shrinks as independent confirmations arrive.
 *
 * See "Lifeguard: Local Health Awareness for More Accurate Failure Detection", DSN-W 2018, section
 * IV-B.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/slice.h"

constexpr int RF_SUSPICION_CONFIRMATIONS_MAX = 8; /* upper bound of k = SuspicionMult - 2 */

struct rf_suspicion_params {
    uint32_t k; /* confirmations needed to reach min_ns */
    uint64_t min_ns;
    uint64_t max_ns;
};

struct rf_suspicion {
    struct rf_suspicion_params params;
    uint64_t start_ns;
    uint64_t deadline_ns;
    uint64_t floor_ns; /* lower bound of the deadline, or 0; see rf_suspicion_shift */
    uint32_t confirmations;
    uint64_t accusers[RF_SUSPICION_CONFIRMATIONS_MAX + 1]; /* name hashes */
    size_t heap_index;                                     /* position in the heap of suspects.h */
};

/* Computes k, min and max for a table of n nodes. */
struct rf_suspicion_params rf_suspicion_params(uint32_t suspicion_mult, uint32_t max_timeout_mult,
                                               uint64_t probe_interval_ns, size_t n);

/* Starts with `accuser_hash` as the first accuser. */
void rf_suspicion_start(struct rf_suspicion *suspicion, const struct rf_suspicion_params *params,
                        uint64_t now_ns, uint64_t accuser_hash);

/* Counts a confirmation and shortens the deadline, possibly into the past. Returns false for a
 * duplicate, or if k confirmations were already counted. */
bool rf_suspicion_confirm(struct rf_suspicion *suspicion, uint64_t accuser_hash);

/* Ends the suspicion at `deadline_ns` at the latest. It takes no further confirmations. */
void rf_suspicion_limit(struct rf_suspicion *suspicion, uint64_t deadline_ns);

/* Returns true if that node is one of the counted accusers. */
bool rf_suspicion_has_accuser(const struct rf_suspicion *suspicion, uint64_t accuser_hash);

/* Compensates for a local pause of `late_ns` (gossip/swim/time.c). The suspect keeps its remaining
 * time, and does not expire before `floor_ns`, since its refutation may have been dropped. Only the
 * first floor applies: otherwise repeated pauses would keep a dead node suspect forever. */
void rf_suspicion_shift(struct rf_suspicion *suspicion, uint64_t pause_ns, uint64_t floor_ns);

/* Returns the total timeout for that number of confirmations. */
uint64_t rf_suspicion_timeout_ns(const struct rf_suspicion_params *params, uint32_t confirmations);
