/* SPDX-License-Identifier: MIT */
#include "bench/report/chart.h"

#include <errno.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* In pixels. */
enum { WIDTH = 900, PANEL_HEIGHT = 320, TITLE_HEIGHT = 60 };

enum { TEXT_LENGTH_MAX = 130 }; /* characters that fit the width */

static const char *const axes_commands[] = {
    [RF_BENCH_AXES_LINEAR] = "unset logscale; set autoscale; set xtics autofreq",
    [RF_BENCH_AXES_LOG] = "set logscale xy; set autoscale; set xtics autofreq",
    [RF_BENCH_AXES_PERCENTILES] =
        ("set logscale xy; set autoscale; set xrange [1:1e5]; set xtics ('0' 1, '50' 2, '90' 10, "
         "'99' 100, '99.9' 1e3, '99.99' 1e4, '99.999' 1e5)"),
};

/* Writes `command` and `text` as a string literal. gnuplot expands nothing in single quotes, where
 * a quote is doubled. */
static void put_text(FILE *out, const char *command, const char *text)
{
    (void)fprintf(out, "%s '", command);
    for (size_t i = 0; text[i] != '\0' && i < TEXT_LENGTH_MAX; i++) {
        if (text[i] == '\'') {
            (void)fputc('\'', out);
        }
        (void)fputc(text[i] >= ' ' && text[i] <= '~' && text[i] != '`' ? text[i] : '?', out);
    }
    (void)fputc('\'', out);
}

static bool begins_panel(const struct rf_bench_chart *chart, size_t index)
{
    for (size_t i = 0; i < index; i++) {
        if (strcmp(chart->curves[i].panel, chart->curves[index].panel) == 0) {
            return false;
        }
    }
    return true;
}

/* From 1: the position of the first curve with the same name. */
static size_t style_of(const struct rf_bench_chart *chart, const struct rf_bench_curve *curve)
{
    size_t first = 0;
    while (strcmp(chart->curves[first].name, curve->name) != 0) {
        first++;
    }
    return first + 1;
}

static void put_panel(FILE *out, const struct rf_bench_chart *chart, size_t first)
{
    const struct rf_bench_curve *head = &chart->curves[first];
    put_text(out, "set title", head->panel);
    put_text(out, "\nset xlabel", head->x_title);
    put_text(out, "\nset ylabel", head->y_title);
    (void)fprintf(out, "\n%s\nplot", axes_commands[head->axes]);
    for (size_t i = first; i < chart->curves_count; i++) {
        const struct rf_bench_curve *curve = &chart->curves[i];
        if (strcmp(curve->panel, head->panel) == 0) {
            /* gnuplot has eight colours; markers tell further curves apart, also in grey. About six
             * markers on a curve do not hide it. */
            (void)fprintf(out, "%s $curve%zu with linespoints linetype %zu pointinterval %zu",
                          i == first ? "" : ",", i, style_of(chart, curve),
                          1 + (curve->points_count - 1) / 6);
            put_text(out, " title", curve->name);
        }
    }
    (void)fputc('\n', out);
}

static void put_script(FILE *out, const struct rf_bench_chart *chart)
{
    size_t panels_count = 0;
    for (size_t i = 0; i < chart->curves_count; i++) {
        const struct rf_bench_curve *curve = &chart->curves[i];
        panels_count += begins_panel(chart, i);
        (void)fprintf(out, "$curve%zu << END\n", i);
        for (size_t k = 0; k < curve->points_count; k++) {
            (void)fprintf(out, "%g %g\n", curve->points[k].x, curve->points[k].y);
        }
        (void)fputs("END\n", out);
    }
    (void)fprintf(
        out,
        "set terminal svg size %d,%zu noenhanced font 'sans-serif,12' background 'white'\n"
        "set grid\nset key outside Left reverse\nset lmargin 12\nset rmargin 32\n"
        "set format y '%%.10g'\n"
        "set multiplot layout %zu,1",
        WIDTH, TITLE_HEIGHT + panels_count * PANEL_HEIGHT, panels_count);
    put_text(out, " title", chart->title);
    put_text(out, " . \"\\n\" .", chart->subtitle);
    (void)fputc('\n', out);
    for (size_t i = 0; i < chart->curves_count; i++) {
        if (begins_panel(chart, i)) {
            put_panel(out, chart, i);
        }
    }
    (void)fputs("unset multiplot\n", out);
}

int rf_bench_chart_script(const struct rf_bench_chart *chart, char **ret_script,
                          struct rf_error *err)
{
    if (chart->curves_count == 0) {
        return rf_error_set(err, -EINVAL, "-plot: there is nothing to draw");
    }
    char *script = NULL;
    size_t size = 0;
    FILE *out = open_memstream(&script, &size);
    if (out != NULL) {
        put_script(out, chart);
        const bool has_failed = ferror(out) != 0;
        if (fclose(out) == 0 && !has_failed) {
            *ret_script = script;
            return 0;
        }
    }
    free(script);
    return rf_error_set(err, -ENOMEM, "-plot: out of memory");
}
