/* SPDX-License-Identifier: MIT
 *
 * plot.c - the curves of a report as a chart, drawn by gnuplot.
 */
#include <errno.h>
#include <stdlib.h>

#include "bench/fixture/gnuplot.h"
#include "tests/sim/report.h"

int rf_report_plot(const struct rf_report *report, const struct rf_report_head *head,
                   const char *path, struct rf_error *err)
{
    struct rf_bench_curve *curves = calloc(report->curves_count + 1, sizeof(*curves));
    if (curves == NULL) {
        return rf_error_set(err, -ENOMEM, "-plot: out of memory");
    }
    char title[RF_REPORT_TEXT_SIZE];
    (void)snprintf(title, sizeof(title), "regfast %s: %s", RF_VERSION, head->scenario);
    struct rf_bench_chart chart = {title, head->command, curves, 0};
    for (size_t i = 0; i < report->curves_count; i++) {
        const struct rf_curve *from = &report->curves[i];
        if (from->points_count == 0) {
            continue;
        }
        struct rf_bench_curve *curve = &curves[chart.curves_count++];
        *curve =
            (struct rf_bench_curve){.x_title = from->x_title,
                                    .y_title = from->y_title,
                                    .axes = from->is_log ? RF_BENCH_AXES_LOG : RF_BENCH_AXES_LINEAR,
                                    .points = from->points,
                                    .points_count = from->points_count};
        (void)snprintf(curve->panel, sizeof(curve->panel), "%s", from->panel);
        (void)snprintf(curve->name, sizeof(curve->name), "%s", from->name);
    }
    char *script = NULL;
    int code = rf_bench_chart_script(&chart, &script, err);
    if (code == 0) {
        code = rf_bench_gnuplot_draw(script, path, err);
    }
    free(script);
    free(curves);
    return code;
}
