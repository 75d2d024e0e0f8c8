/* SPDX-License-Identifier: MIT
 *
 * report.h - prints results as a table, JSON or CSV. For plots, see plot.h.
 */
#ifndef RF_BENCH_REPORT_REPORT_H
#define RF_BENCH_REPORT_REPORT_H

#include <stdio.h>

#include "bench/load/result.h"
#include "bench/report/environment.h"
#include "core/base/error.h"

enum { RF_BENCH_COMMAND_SIZE = 1024 }; /* Longer command lines are truncated. */

/* All borrowed. */
struct rf_bench_report {
    const char *command; /* the command line, so that the run can be repeated */
    const struct rf_bench_environment *environment;
    const struct bench_result *results; /* [results_count], in the order to be shown */
    size_t results_count;
};

/* The figures of `result` divided by those of `other`, at the same load. 0 if the divisor is 0. */
struct rf_bench_ratio {
    const struct bench_result *result, *other; /* borrowed */
    double requests_per_second, p50, p99, p999;
    double requests_per_cpu_second;
    double idle_size, idle_growth; /* memory with idle connections, and its growth */
};

/*
 * Iterates over the pairs to compare; set *position to 0 first. Returns false at the end.
 *
 * Each "registry" is paired with the ceiling of its engine and with each peer that has the same
 * connections, depth, threads, keys per request, rate, polling and generator engine. For a ceiling,
 * the throughput ratio is the result's own `ratio`, if set. "registry-grpc" is paired only with
 * "grpc-go" and "baseline-grpc", and "registry-http" only with "nginx" and "baseline-http".
 */
bool rf_bench_report_next_ratio(const struct rf_bench_report *report, size_t *position,
                                struct rf_bench_ratio *ret_ratio);

/* The load of `result` as a short text: "8 x 64" is connections x depth, then " x 64 keys", " at
 * 200000/s" (open loop), " spin". Returns `text`. */
enum { RF_BENCH_LOAD_TEXT_SIZE = 160 };
const char *rf_bench_report_load_text(const struct bench_result *result,
                                      char text[RF_BENCH_LOAD_TEXT_SIZE]);

/* Prints the environment, warnings, results and ratios. Errors: -EIO, -ENOMEM. */
RF_NODISCARD int rf_bench_report_table(const struct rf_bench_report *report, FILE *out,
                                       struct rf_error *err);

/*
 * One object: version, command, environment, results, ratios. A result has name, engine (or null),
 * connections, depth, threads, requests_per_second, p50_us, p99_us, p999_us, max_us, errors, and
 * the rest of struct bench_result. Errors: -EIO, -ENOMEM.
 */
RF_NODISCARD int rf_bench_report_json(const struct rf_bench_report *report, FILE *out,
                                      struct rf_error *err);

/*
 * Prints a header and one line per result, with the fields of the JSON. Prints nothing if there are
 * no results. Errors: -EIO, -ENOMEM.
 */
RF_NODISCARD int rf_bench_report_csv(const struct rf_bench_report *report, FILE *out,
                                     struct rf_error *err);

#endif
