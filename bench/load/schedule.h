/* SPDX-License-Identifier: MIT
 *
 * schedule.h - the send times of an open loop, which do not depend on earlier replies.
 *
 * Request n is due n / rate seconds after the start, and its latency counts from then. A server
 * that stalls for a second thus delays every request due in that second. This avoids coordinated
 * omission ("How NOT to Measure Latency", G. Tene, 2013).
 */
#pragma once

#include <stdint.h>

constexpr int RF_BENCH_RATE_MAX = 1000 * 1000 * 1000; /* In requests per second. */

/* One thread's requests: every `stride`th, starting at `first`. */
struct rf_bench_schedule {
    uint64_t start_ns;
    uint64_t rate; /* total of all threads: 1..RF_BENCH_RATE_MAX */
    uint64_t first;
    uint64_t stride; /* >= 1 */
};

/* The due time of the thread's request `index`. Does not overflow for 500 years. */
static inline uint64_t rf_bench_due_ns(const struct rf_bench_schedule *schedule, uint64_t index)
{
    uint64_t number = schedule->first + index * schedule->stride;
    return schedule->start_ns + number / schedule->rate * 1000000000 +
           number % schedule->rate * 1000000000 / schedule->rate;
}
