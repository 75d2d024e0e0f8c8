/* SPDX-License-Identifier: MIT
 *
 * microbench.h - the driver of regfast bench ring and regfast bench local: the loop over fixed sets
 * of members.
 */
#pragma once

#include <jansson.h>
#include <stddef.h>

#include "core/base/error.h"

struct rf_bench_micro {
    const char *rows;        /* help text that explains the table's rows */
    size_t sets_count;       /* in a full run */
    size_t quick_sets_count; /* with --quick */
    /*
     * Measures set number `set`, and appends the results to `array`.
     * Errors: -ENOMEM; those of the measurement.
     */
    int (*measure)(bool is_quick, size_t set, json_t *array, struct rf_error *err);
};

/*
 * Measures all sets. Fixes malloc's mmap threshold at 1 MiB: the dynamic threshold would make the
 * cost of copying a ring depend on earlier measurements.
 * Ownership: the caller owns *ret_fields, the fields of the report.
 * Errors:    those of `measure`.
 */
[[nodiscard]] int rf_bench_micro_run(const struct rf_bench_micro *bench, bool is_quick,
                                     json_t **ret_fields, struct rf_error *err);

/* Returns JSON null for NAN. */
json_t *rf_bench_micro_number(double value);

/* `count` must be odd. Sorts `values` in place. */
double rf_bench_micro_median(double *values, size_t count);

/* Shows progress on a terminal, such as "100 x 100: round 2/15". The _end function erases it. */
void rf_bench_micro_progress(const char *set, const char *step, size_t done, size_t all);
void rf_bench_micro_progress_end(void);
