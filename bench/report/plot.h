/* SPDX-License-Identifier: MIT
 *
 * plot.h - a report as a chart.
 */
#ifndef RF_BENCH_REPORT_PLOT_H
#define RF_BENCH_REPORT_PLOT_H

#include "bench/report/report.h"

/*
 * Makes the gnuplot script (chart.h) of these panels: for each number of connections, closed loops
 * only, the throughput against the depth; for each load the latency at each percentile. A curve
 * ends where the number of requests does not support the next percentile.
 * Ownership: the caller frees *ret_script.
 * Errors:    -EINVAL no request was answered; -ENOMEM.
 */
RF_NODISCARD int rf_bench_plot_script(const struct rf_bench_report *report, char **ret_script,
                                      struct rf_error *err);

#endif
