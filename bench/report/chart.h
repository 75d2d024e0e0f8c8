/* SPDX-License-Identifier: MIT
 *
 * chart.h - curves in panels, as a gnuplot script that draws them into an SVG.
 */
#ifndef RF_BENCH_REPORT_CHART_H
#define RF_BENCH_REPORT_CHART_H

#include <stddef.h>

#include "core/base/error.h"

enum { RF_BENCH_CHART_TEXT_SIZE = 96 };

struct rf_bench_point {
    double x, y;
};

enum rf_bench_axes {
    RF_BENCH_AXES_LINEAR,
    RF_BENCH_AXES_LOG,
    RF_BENCH_AXES_PERCENTILES, /* logarithmic; x is 1 / (1 - p), and is labelled as p in percent */
};

/* Pointers are borrowed. A panel takes its axes and their titles from its first curve. */
struct rf_bench_curve {
    char panel[RF_BENCH_CHART_TEXT_SIZE]; /* title; curves with the same one share a panel */
    char name[RF_BENCH_CHART_TEXT_SIZE];  /* a name has the same line style in all panels */
    const char *x_title, *y_title;
    enum rf_bench_axes axes;
    const struct rf_bench_point *points; /* at least one; above 0 on logarithmic axes */
    size_t points_count;
};

/* All borrowed. Texts may hold any bytes; those that are not printable ASCII become '?'. */
struct rf_bench_chart {
    const char *title, *subtitle;
    const struct rf_bench_curve *curves;
    size_t curves_count;
};

/*
 * Makes the script. It sets no output file.
 * Ownership: the caller frees *ret_script.
 * Errors:    -EINVAL there is no curve; -ENOMEM.
 */
RF_NODISCARD int rf_bench_chart_script(const struct rf_bench_chart *chart, char **ret_script,
                                       struct rf_error *err);

#endif
