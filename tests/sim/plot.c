/* SPDX-License-Identifier: MIT
 *
 * plot.c - the curves of a report as a chart, drawn by gnuplot.
 */
#include <errno.h>

#include "bench/report/report.h"
#include "tests/sim/report.h"

int rf_report_plot(const struct rf_report *report, const struct rf_report_head *head,
                   const char *path, struct rf_error *err)
{
    json_t *curves = json_array();
    for (size_t i = 0; i < report->curves_count; i++) {
        const struct rf_curve *from = &report->curves[i];
        json_t *points = json_array();
        for (size_t k = 0; k < from->points_count; k++) {
            (void)json_array_append_new(points,
                                        json_pack("[f, f]", from->points[k].x, from->points[k].y));
        }
        if (from->points_count > 0) {
            (void)json_array_append_new(
                curves, json_pack("{s:s, s:s, s:s, s:s, s:s, s:O}", "panel", from->panel, "name",
                                  from->name, "x_title", from->x_title, "y_title", from->y_title,
                                  "axes", from->is_log ? "log" : "linear", "points", points));
        }
        json_decref(points);
    }
    json_t *chart = json_pack("{s:s, s:s+, s:o}", "command", head->command, "subtitle",
                              "regfast " RF_VERSION ": ", head->scenario, "curves", curves);
    const bool is_drawn = rf_bench_report_run(RF_REPORT_SCRIPT, "chart", "none", path, chart);
    json_decref(chart);
    return is_drawn ? 0 : rf_error_set(err, -EIO, "-plot: the curves were not drawn");
}
