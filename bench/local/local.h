/* SPDX-License-Identifier: MIT
 *
 * local.h - regfast bench local: lookups by libregfast in the caller's process.
 */
#pragma once

#include "bench/ring/microbench.h"

extern const struct rf_bench_micro rf_bench_local;
