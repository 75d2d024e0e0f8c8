/* SPDX-License-Identifier: MIT */
#include "bench/report/plot.h"

#include <errno.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "bench/report/chart.h"
#include "core/metrics/histogram.h"

enum {
    POINTS_PER_DECADE = 12,
    LATENCY_POINTS_MAX = 5 * POINTS_PER_DECADE + 1, /* to the 99.999th percentile */
};

/* Holds two curves and 1 + LATENCY_POINTS_MAX points per result. */
struct plot {
    struct rf_bench_curve *curves;
    size_t curves_count;
    struct rf_bench_point *points;
    size_t points_count;
};

static void name_curve(struct rf_bench_curve *curve, const struct bench_result *result)
{
    (void)snprintf(curve->name, sizeof(curve->name), "%s %s", result->name,
                   result->engine != NULL ? result->engine : "");
}

/* An open loop's throughput is fixed by its rate, so it has no curve. */
static bool has_throughput(const struct bench_result *result)
{
    return result->rate <= 0 && result->requests_per_second >= 1;
}

static bool is_same_curve(const struct bench_result *a, const struct bench_result *b)
{
    return has_throughput(a) && has_throughput(b) && a->connections == b->connections &&
           strcmp(a->name, b->name) == 0 && strcmp(a->client_engine, b->client_engine) == 0;
}

static int compare_x(const void *a, const void *b)
{
    const double x = ((const struct rf_bench_point *)a)->x;
    const double y = ((const struct rf_bench_point *)b)->x;
    return (x > y) - (x < y);
}

/* Adds the curve that result `first` belongs to, unless an earlier result has added it. */
static void add_throughput(struct plot *plot, const struct rf_bench_report *report, size_t first)
{
    const struct bench_result *head = &report->results[first];
    struct rf_bench_point *points = &plot->points[plot->points_count];
    size_t count = 0;
    for (size_t i = 0; i < report->results_count; i++) {
        const struct bench_result *result = &report->results[i];
        if (is_same_curve(head, result)) {
            if (i < first) {
                return;
            }
            points[count++] = (struct rf_bench_point){result->depth, result->requests_per_second};
        }
    }
    qsort(points, count, sizeof(points[0]), compare_x);
    struct rf_bench_curve *curve = &plot->curves[plot->curves_count++];
    *curve = (struct rf_bench_curve){.x_title = "depth: requests in flight on each connection",
                                     .y_title = "requests a second",
                                     .axes = RF_BENCH_AXES_LOG,
                                     .points = points,
                                     .points_count = count};
    (void)snprintf(curve->panel, sizeof(curve->panel), "Throughput: %u connection%s",
                   head->connections, head->connections == 1 ? "" : "s");
    name_curve(curve, head);
    plot->points_count += count;
}

static void add_latency(struct plot *plot, const struct bench_result *result)
{
    const double samples = (double)rf_histogram_count(result->latencies);
    struct rf_bench_point *points = &plot->points[plot->points_count];
    size_t count = 0;
    for (; count < LATENCY_POINTS_MAX; count++) {
        const double inverse = pow(10, (double)count / POINTS_PER_DECADE); /* 1 / (1 - p) */
        if (inverse > samples * 1.000001) {
            break;
        }
        const uint32_t ppm = (uint32_t)lround(RF_HISTOGRAM_PPM * (1 - 1 / inverse));
        const uint64_t ns = rf_histogram_quantile_ns(result->latencies, ppm);
        points[count] = (struct rf_bench_point){inverse, (double)(ns > 0 ? ns : 1) / 1000};
    }
    char load[RF_BENCH_LOAD_TEXT_SIZE];
    struct rf_bench_curve *curve = &plot->curves[plot->curves_count++];
    *curve = (struct rf_bench_curve){.x_title = "percentile of requests",
                                     .y_title = "latency, us",
                                     .axes = RF_BENCH_AXES_PERCENTILES,
                                     .points = points,
                                     .points_count = count};
    (void)snprintf(curve->panel, sizeof(curve->panel), "Latency: %.80s",
                   rf_bench_report_load_text(result, load));
    name_curve(curve, result);
    plot->points_count += count;
}

static void add_curves(struct plot *plot, const struct rf_bench_report *report)
{
    for (size_t i = 0; i < report->results_count; i++) {
        if (has_throughput(&report->results[i])) {
            add_throughput(plot, report, i);
        }
    }
    for (size_t i = 0; i < report->results_count; i++) {
        if (rf_histogram_count(report->results[i].latencies) > 0) {
            add_latency(plot, &report->results[i]);
        }
    }
}

int rf_bench_plot_script(const struct rf_bench_report *report, char **ret_script,
                         struct rf_error *err)
{
    const struct rf_bench_environment *env = report->environment;
    const size_t count = report->results_count + 1; /* calloc may return NULL for 0 */
    struct plot plot = {.curves = calloc(count, 2 * sizeof(plot.curves[0])),
                        .points = calloc(count, (1 + LATENCY_POINTS_MAX) * sizeof(plot.points[0]))};
    int code;
    if (plot.curves == NULL || plot.points == NULL) {
        code = rf_error_set(err, -ENOMEM, "-plot: out of memory");
    } else {
        char host[sizeof(env->cpu) + sizeof(env->kernel) + 64];
        (void)snprintf(host, sizeof(host), "regfast %s; %s, %u CPUs, %s", RF_VERSION, env->cpu,
                       env->cpus_online, env->kernel);
        add_curves(&plot, report);
        const struct rf_bench_chart chart = {report->command, host, plot.curves, plot.curves_count};
        code = rf_bench_chart_script(&chart, ret_script, err);
    }
    free(plot.curves);
    free(plot.points);
    return code;
}
