/* SPDX-License-Identifier: MIT
 *
 * local.h - regfast bench local: lookups by libregfast in the caller's process.
 */
#ifndef RF_BENCH_LOCAL_LOCAL_H
#define RF_BENCH_LOCAL_LOCAL_H

#include "bench/ring/microbench.h"

extern const struct rf_bench_micro rf_bench_local;

#endif
