/* SPDX-License-Identifier: MIT */
#include "bench/scale/results.h"

#include <math.h>

#include "bench/ring/microbench.h"

static const struct figure {
    enum rf_bench_row row;
    const char *name, *title, *unit;
} figures[RF_BENCH_FIGURES] = {
    {RF_BENCH_PROPAGATION, "propagation_p50", "change to a watcher, median", "ms"},
    {RF_BENCH_PROPAGATION, "propagation_p99", "change to a watcher, p99", "ms"},
    {RF_BENCH_REGISTRATION, "registration_cpu", "CPU per registration", "us"},
    {RF_BENCH_REGISTRATION, "registration_rate", "registrations", "1/s"},
    {RF_BENCH_CHANGE, "change_cpu", "CPU per change, matched group", "us"},
    {RF_BENCH_CHANGE, "change_small_cpu", "CPU per change, small group", "us"},
    {RF_BENCH_CHANGE, "change_growth", "CPU per change, matched over small", "times"},
    {RF_BENCH_MEMORY, "memory", "memory of a node", "MiB"},
    {RF_BENCH_MEMORY, "memory_per_member", "memory per member", "bytes"},
    {RF_BENCH_REST, "rest_cpu", "CPU at rest", "%"},
    {RF_BENCH_REST, "renewal_rate", "renewals at rest", "1/s"},
    {RF_BENCH_DISK, "disk_steady", "written per change, 20 a second", "bytes"},
    {RF_BENCH_DISK, "disk_burst", "written per change, with compaction", "bytes"},
    {RF_BENCH_JOIN, "join", "a new node has all members", "ms"},
    {RF_BENCH_WATCHERS, "watchers_cpu", "change to all watchers, CPU", "ms"},
    {RF_BENCH_WATCHERS, "watchers_last", "change to all watchers, last", "ms"},
};

static bool is_selected(const struct rf_bench_scale_results *results, size_t figure)
{
    return (results->config->rows & 1U << figures[figure].row) != 0;
}

static json_t *figure_json(const struct rf_bench_scale_results *results, size_t index)
{
    json_t *medians = json_object(), *ratios = json_object(), *rounds = json_object();
    double own = 0;
    for (size_t subject = 0; subject < RF_BENCH_SUBJECTS; subject++) {
        const char *name = results->models[subject].name;
        if (results->models[subject].program == nullptr) {
            continue;
        }
        double values[RF_BENCH_SCALE_ROUNDS_MAX];
        json_t *array = json_array();
        for (size_t round = 0; round < results->rounds; round++) {
            values[round] = results->figures[subject][round][index];
            (void)json_array_append_new(array, rf_bench_micro_number(values[round]));
        }
        const double median = rf_bench_micro_median(values, results->rounds);
        (void)json_object_set_new(rounds, name, array);
        (void)json_object_set_new(medians, name, rf_bench_micro_number(median));
        if (subject == RF_BENCH_OWN) {
            own = median;
        } else {
            (void)json_object_set_new(
                ratios, name, rf_bench_micro_number(median > 0 ? own / median : (double)NAN));
        }
    }
    const struct figure *figure = &figures[index];
    /* clang-format off */
    return json_pack("{s:s, s:s, s:s, s:s, s:o, s:o, s:o}",
        "row", rf_bench_row_names[figure->row],
        "name", figure->name,
        "title", figure->title,
        "unit", figure->unit,
        "medians", medians,
        "ratios", ratios,
        "rounds", rounds);
    /* clang-format on */
}

json_t *rf_bench_scale_json(const struct rf_bench_scale_results *results)
{
    const struct rf_bench_scale_config *config = results->config;
    const struct rf_bench_cluster *etcd = &results->models[RF_BENCH_ETCD];
    json_t *array = json_array();
    for (size_t i = 0; i < RF_BENCH_FIGURES; i++) {
        if (is_selected(results, i)) {
            (void)json_array_append_new(array, figure_json(results, i));
        }
    }
    /* clang-format off */
    return json_pack("{s:s?, s:s, s:i, s:i, s:i, s:i, s:o}",
        "etcd_version", etcd->program != nullptr ? etcd->version : nullptr,
        "store", config->has_store ? "etcd" : "embedded",
        "members", (int)config->members,
        "groups", (int)config->groups,
        "matched_members", (int)config->matched_members,
        "watchers", (int)config->watchers,
        "results", array);
    /* clang-format on */
}
