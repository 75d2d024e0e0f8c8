/* SPDX-License-Identifier: MIT
 *
 * results.h - the report of regfast bench scale: medians and their ratios.
 */
#pragma once

#include <jansson.h>

#include "bench/scale/rows.h"

constexpr int RF_BENCH_SCALE_ROUNDS_MAX = 101;

/* What is measured. The others are compared with the first. */
enum rf_bench_subject { RF_BENCH_OWN, RF_BENCH_BASELINE, RF_BENCH_ETCD, RF_BENCH_SUBJECTS };

/* Pointers are borrowed. */
struct rf_bench_scale_results {
    const struct rf_bench_scale_config *config;
    struct rf_bench_cluster models[RF_BENCH_SUBJECTS]; /* one without a program is not measured */
    uint32_t rounds;                                   /* at least 1 */
    double figures[RF_BENCH_SUBJECTS][RF_BENCH_SCALE_ROUNDS_MAX][RF_BENCH_FIGURES];
};

/* The fields that regfast-bench(1) describes. The caller owns them. */
json_t *rf_bench_scale_json(const struct rf_bench_scale_results *results);
