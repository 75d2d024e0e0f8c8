/* SPDX-License-Identifier: MIT
 *
 * report.h - results as JSON. The script scripts/report.py makes tables, CSV and plots from it.
 */
#pragma once

#include <jansson.h>

#include "bench/load/result.h"

/* rf_histogram_quantile_ns, in microseconds. */
double rf_bench_quantile_us(const struct rf_histogram *latencies, uint32_t ppm);

/* The object that regfast-bench(1) describes. The caller owns it. */
json_t *rf_bench_result_json(const struct bench_result *result);

/*
 * Runs the report script at the path `script`, with the arguments that it describes, and with
 * `report` as its input. `plot` and `report` may be NULL. Returns false if it has failed; the
 * reason is then on standard error.
 */
bool rf_bench_report_run(const char *script, const char *kind, const char *format, const char *plot,
                         const json_t *report);
