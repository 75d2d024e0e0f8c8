/* SPDX-License-Identifier: MIT */
#include "bench/scale/results.h"

#include <math.h>

#include "bench/ring/microbench.h"

enum { REGFAST, ETCD, SYSTEMS };

static const struct figure {
    enum rf_bench_row row;
    const char *name, *title, *unit;
    double ratio_max; /* the target; 0: it is `value_max` */
    double value_max;
} figures[RF_BENCH_FIGURES] = {
    {RF_BENCH_PROPAGATION, "propagation_p50", "change to a watcher, median", "ms", 1.25, 0},
    {RF_BENCH_PROPAGATION, "propagation_p99", "change to a watcher, p99", "ms", 2, 0},
    {RF_BENCH_REGISTRATION, "registration_cpu", "CPU per registration", "us", 0.3, 0},
    {RF_BENCH_CHANGE, "change_cpu", "CPU per change, matched group", "us", 1, 0},
    {RF_BENCH_MEMORY, "memory", "memory of a node", "MiB", 0.4, 0},
    {RF_BENCH_REST, "rest_cpu", "CPU at rest", "%", 1, 0},
    {RF_BENCH_JOIN, "join", "a new node has all members", "ms", 0.5, 0},
    {RF_BENCH_WATCHERS, "watchers_cpu", "change to all watchers, CPU", "ms", 0.4, 0},
    {RF_BENCH_WATCHERS, "watchers_last", "change to all watchers, last", "ms", 0, 1000},
};

/* NAN: not measured. */
struct summary {
    double medians[SYSTEMS];
    double ratio;
    bool is_judged, is_met;
};

static bool is_selected(const struct rf_bench_scale_results *results, size_t figure)
{
    return (results->config->rows & 1U << figures[figure].row) != 0;
}

static size_t systems_count(const struct rf_bench_scale_results *results)
{
    return results->etcd_version != NULL ? SYSTEMS : 1;
}

static struct summary summarize(const struct rf_bench_scale_results *results, size_t index)
{
    const struct figure *figure = &figures[index];
    struct summary summary = {.medians = {(double)NAN, (double)NAN}};
    for (size_t system = 0; system < systems_count(results); system++) {
        double values[RF_BENCH_SCALE_ROUNDS_MAX];
        for (size_t round = 0; round < results->rounds; round++) {
            values[round] = results->figures[system][round][index];
        }
        summary.medians[system] = rf_bench_micro_median(values, results->rounds);
    }
    summary.ratio =
        summary.medians[ETCD] > 0 ? summary.medians[REGFAST] / summary.medians[ETCD] : (double)NAN;
    summary.is_judged = figure->ratio_max == 0 || !isnan(summary.ratio);
    summary.is_met = figure->ratio_max == 0 ? summary.medians[REGFAST] <= figure->value_max
                                            : summary.ratio <= figure->ratio_max;
    return summary;
}

static json_t *rounds_json(const struct rf_bench_scale_results *results, size_t system,
                           size_t index)
{
    json_t *array = json_array();
    for (size_t round = 0; system < systems_count(results) && round < results->rounds; round++) {
        (void)json_array_append_new(array,
                                    rf_bench_micro_number(results->figures[system][round][index]));
    }
    return array;
}

static json_t *figure_json(const struct rf_bench_scale_results *results, size_t index)
{
    const struct figure *figure = &figures[index];
    const struct summary summary = summarize(results, index);
    /* clang-format off */
    return json_pack("{s:s, s:s, s:s, s:s, s:o, s:o, s:o, s:f, s:o, s:o, s:o}",
        "row", rf_bench_row_names[figure->row],
        "name", figure->name,
        "title", figure->title,
        "unit", figure->unit,
        "regfast", rf_bench_micro_number(summary.medians[REGFAST]),
        "etcd", rf_bench_micro_number(summary.medians[ETCD]),
        "ratio", rf_bench_micro_number(summary.ratio),
        figure->ratio_max > 0 ? "ratio_max" : "regfast_max", figure->ratio_max + figure->value_max,
        "met", summary.is_judged ? json_boolean(summary.is_met) : json_null(),
        "regfast_rounds", rounds_json(results, REGFAST, index),
        "etcd_rounds", rounds_json(results, ETCD, index));
    /* clang-format on */
}

json_t *rf_bench_scale_json(const struct rf_bench_scale_results *results)
{
    const struct rf_bench_scale_config *config = results->config;
    json_t *array = json_array();
    for (size_t i = 0; i < RF_BENCH_FIGURES; i++) {
        if (is_selected(results, i)) {
            (void)json_array_append_new(array, figure_json(results, i));
        }
    }
    /* clang-format off */
    return json_pack("{s:s?, s:i, s:i, s:i, s:i, s:o}",
        "etcd_version", results->etcd_version,
        "members", (int)config->members,
        "groups", (int)config->groups,
        "matched_members", (int)config->matched_members,
        "watchers", (int)config->watchers,
        "results", array);
    /* clang-format on */
}
