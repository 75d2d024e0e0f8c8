/* SPDX-License-Identifier: MIT
 *
 * backoff.h - exponential backoff with jitter.
 */
#pragma once

#include <stddef.h>

#include "core/base/random.h"

/*
 * Returns the delay before a retry. Its limit is `min_ns`, doubled for each of the
 * `earlier_failures` in a row, and at most `max_ns`. The delay is uniform between half of the limit
 * and the limit. If `random` is NULL, the delay is the limit.
 */
static inline uint64_t rf_backoff_ns(unsigned earlier_failures, uint64_t min_ns, uint64_t max_ns,
                                     struct rf_random *random)
{
    const uint64_t limit_ns = earlier_failures < 64 && min_ns <= max_ns >> earlier_failures
                                  ? min_ns << earlier_failures
                                  : max_ns;
    return random != nullptr ? limit_ns / 2 + rf_random_below(random, limit_ns / 2) : limit_ns;
}
