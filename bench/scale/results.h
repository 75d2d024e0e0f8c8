/* SPDX-License-Identifier: MIT
 *
 * results.h - the report of regfast bench scale: medians, ratios and targets.
 */
#ifndef RF_BENCH_SCALE_RESULTS_H
#define RF_BENCH_SCALE_RESULTS_H

#include <stdio.h>

#include "bench/report/environment.h"
#include "bench/scale/rows.h"

enum { RF_BENCH_SCALE_ROUNDS_MAX = 101 };

/* Pointers are borrowed. */
struct rf_bench_scale_results {
    const char *command;
    const struct rf_bench_environment *environment;
    const struct rf_bench_scale_config *config;
    const char *etcd_version; /* NULL: etcd was not measured */
    uint32_t rounds;          /* at least 1 */
    /* By system, with the registries first, then by round. */
    double figures[2][RF_BENCH_SCALE_ROUNDS_MAX][RF_BENCH_FIGURES];
};

/* Prints a table, or the JSON that regfast-bench(1) describes. Errors: -EIO, -ENOMEM. */
RF_NODISCARD int rf_bench_scale_print(const struct rf_bench_scale_results *results, bool is_json,
                                      FILE *out, struct rf_error *err);

/* Makes a gnuplot script with a panel for each figure. The caller frees it. Errors: -ENOMEM. */
RF_NODISCARD int rf_bench_scale_plot_script(const struct rf_bench_scale_results *results,
                                            char **ret_script, struct rf_error *err);

#endif
