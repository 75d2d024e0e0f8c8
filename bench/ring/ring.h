/* SPDX-License-Identifier: MIT
 *
 * ring.h - regfast bench ring: compares the ring's lookup with two conventional methods.
 */
#pragma once

#include "bench/ring/microbench.h"

extern const struct rf_bench_micro rf_bench_ring;
