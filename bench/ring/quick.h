/* SPDX-License-Identifier: MIT
 *
 * quick.h - what regfast bench ring and regfast bench local share: the loop over fixed sets of
 * members, and the JSON around the results.
 */
#ifndef RF_BENCH_RING_QUICK_H
#define RF_BENCH_RING_QUICK_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>

#include "bench/report/environment.h"
#include "core/base/error.h"

struct rf_bench_quick {
    const char *rows;            /* lines that explain the rows of its table */
    size_t sets_count;           /* of a full run */
    size_t quick_sets_count;     /* with --quick */
    void (*print_heading)(void); /* below the environment */
    /* Measures set number `set`, and prints it, or appends to `array`, unless that is NULL.
     * Errors: -ENOMEM; of the measurement. */
    int (*measure)(bool is_quick, size_t set, json_t *array, struct rf_error *err);
};

/*
 * Measures all sets, and prints them to standard output, whose error state the caller checks.
 * Lets malloc give out memory of 1 MiB and more anew each time: it learns from what was freed, and
 * whether a ring's copy is new memory would depend on what came before.
 * Errors: those of `measure`.
 */
RF_NODISCARD int rf_bench_quick_run(const struct rf_bench_quick *bench,
                                    const struct rf_bench_environment *env, bool is_quick,
                                    bool is_json, struct rf_error *err);

/* null for NAN. */
json_t *rf_bench_quick_number(double value);

/* Takes `object`, a result. Errors: -ENOMEM, also if it is NULL. */
RF_NODISCARD int rf_bench_quick_append(json_t *array, json_t *object, struct rf_error *err);

/* Of an odd number of values, which are sorted then. */
double rf_bench_quick_median(double *values, size_t count);

/* Shows on a terminal what is being done: "100 x 100: round 2/15". The end takes that away. */
void rf_bench_quick_progress(const char *set, const char *step, size_t done, size_t all);
void rf_bench_quick_progress_end(void);

#endif
