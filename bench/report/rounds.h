/* SPDX-License-Identifier: MIT
 *
 * rounds.h - combines the rounds of one measurement.
 */
#ifndef RF_BENCH_REPORT_ROUNDS_H
#define RF_BENCH_REPORT_ROUNDS_H

#include <stddef.h>

#include "bench/load/result.h"

/*
 * Returns the round with the median throughput, with the range and totals of all rounds. Requests
 * per CPU second have a separate median. `count` is at least 1.
 * Ownership: consumes and reorders the rounds. The caller releases the result.
 */
struct bench_result rf_bench_rounds_median(struct bench_result *rounds, size_t count);

#endif
