/* SPDX-License-Identifier: MIT
 *
 * results.h - the report of regfast bench scale: medians, ratios and targets.
 */
#ifndef RF_BENCH_SCALE_RESULTS_H
#define RF_BENCH_SCALE_RESULTS_H

#include <jansson.h>

#include "bench/scale/rows.h"

enum { RF_BENCH_SCALE_ROUNDS_MAX = 101 };

/* Pointers are borrowed. */
struct rf_bench_scale_results {
    const struct rf_bench_scale_config *config;
    const char *etcd_version; /* NULL: etcd was not measured */
    uint32_t rounds;          /* at least 1 */
    /* By system, with the registries first, then by round. */
    double figures[2][RF_BENCH_SCALE_ROUNDS_MAX][RF_BENCH_FIGURES];
};

/* The fields that regfast-bench(1) describes. The caller owns them. */
json_t *rf_bench_scale_json(const struct rf_bench_scale_results *results);

#endif
