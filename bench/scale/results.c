/* SPDX-License-Identifier: MIT */
#include "bench/scale/results.h"

#include <errno.h>
#include <math.h>

#include "bench/report/chart.h"
#include "bench/report/report.h"
#include "bench/ring/microbench.h"
#include "tools/common/table.h"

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
    {RF_BENCH_CHANGE, "change_cpu", "CPU per change, matched group", "us", 2.5, 0},
    {RF_BENCH_MEMORY, "memory", "memory of a node", "MiB", 0.5, 0},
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

/* ---- table ---- */

static void add_number(struct rf_table *table, double value)
{
    if (isnan(value)) {
        rf_table_add(table, "-");
    } else {
        rf_table_add(table, "%.*f", value < 10 ? 2 : value < 100 ? 1 : 0, value);
    }
}

static void add_row(struct rf_table *table, const struct figure *figure, struct summary summary)
{
    rf_table_add(table, "%s", figure->title);
    rf_table_add(table, "%s", figure->unit);
    add_number(table, summary.medians[REGFAST]);
    add_number(table, summary.medians[ETCD]);
    add_number(table, summary.ratio);
    if (figure->ratio_max > 0) {
        rf_table_add(table, "%.2f", figure->ratio_max);
    } else {
        rf_table_add(table, "%.0f %s", figure->value_max, figure->unit);
    }
    rf_table_add(table, "%s", !summary.is_judged ? "-" : summary.is_met ? "yes" : "no");
}

static bool print_table(const struct rf_bench_scale_results *results, FILE *out)
{
    static const struct rf_column columns[] = {
        {"figure", RF_VERBATIM}, {"unit", RF_VERBATIM}, {"regfast", RF_NUMBER}, {"etcd", RF_NUMBER},
        {"ratio", RF_NUMBER},    {"target", RF_NUMBER}, {"met", RF_VERBATIM},
    };
    const struct rf_bench_scale_config *config = results->config;
    (void)fprintf(out, "command  %s\n", results->command);
    rf_bench_environment_print(results->environment, out);
    (void)fprintf(out, "sizes    %u members in %u groups, a matched group of %u, %u watchers\n",
                  config->members, config->groups, config->matched_members, config->watchers);
    if (results->etcd_version != NULL) {
        (void)fprintf(out, "etcd     %s\n", results->etcd_version);
    }
    (void)fprintf(out, "rounds   %u\n\n", results->rounds);
    struct rf_table table = {RF_TABLE(columns), .is_plain = true};
    for (size_t i = 0; i < RF_BENCH_FIGURES; i++) {
        if (is_selected(results, i)) {
            add_row(&table, &figures[i], summarize(results, i));
        }
    }
    return rf_table_print(&table, out);
}

/* ---- JSON ---- */

/* Returns NULL if out of memory, which json_pack passes on. */
static json_t *rounds_json(const struct rf_bench_scale_results *results, size_t system,
                           size_t index)
{
    json_t *array = json_array();
    for (size_t round = 0; system < systems_count(results) && round < results->rounds; round++) {
        if (json_array_append_new(array, json_real(results->figures[system][round][index])) < 0) {
            json_decref(array);
            return NULL;
        }
    }
    return array;
}

static json_t *figure_json(const struct rf_bench_scale_results *results, size_t index)
{
    const struct figure *figure = &figures[index];
    const struct summary summary = summarize(results, index);
    /* clang-format off */
    return json_pack("{s:s, s:s, s:s, s:o, s:o, s:o, s:f, s:o, s:o, s:o}",
        "row", rf_bench_row_names[figure->row],
        "name", figure->name,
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

static bool print_json(const struct rf_bench_scale_results *results, FILE *out)
{
    const struct rf_bench_scale_config *config = results->config;
    char command[RF_BENCH_COMMAND_SIZE];
    json_t *array = json_array();
    bool is_complete = true;
    for (size_t i = 0; i < RF_BENCH_FIGURES && is_complete; i++) {
        is_complete =
            !is_selected(results, i) || json_array_append_new(array, figure_json(results, i)) == 0;
    }
    /* clang-format off */
    json_t *root = json_pack("{s:s, s:s, s:o, s:s?, s:i, s:i, s:i, s:i, s:o}",
        "version", RF_VERSION,
        "command", rf_bench_plain_text(results->command, command, sizeof(command)),
        "environment", rf_bench_environment_json(results->environment),
        "etcd_version", results->etcd_version,
        "members", (int)config->members,
        "groups", (int)config->groups,
        "matched_members", (int)config->matched_members,
        "watchers", (int)config->watchers,
        "results", array);
    /* clang-format on */
    is_complete = is_complete && root != NULL;
    if (is_complete) {
        (void)json_dumpf(root, out, JSON_INDENT(2) | JSON_REAL_PRECISION(6)); /* see ferror */
        (void)fputc('\n', out);
    }
    json_decref(root);
    return is_complete;
}

int rf_bench_scale_print(const struct rf_bench_scale_results *results, bool is_json, FILE *out,
                         struct rf_error *err)
{
    if (!(is_json ? print_json(results, out) : print_table(results, out))) {
        return rf_error_set(err, -ENOMEM, "results: out of memory");
    }
    if (fflush(out) != 0 || ferror(out) != 0) {
        return rf_error_set(err, -EIO, "standard output: cannot write");
    }
    return 0;
}

/* ---- plot ---- */

int rf_bench_scale_plot_script(const struct rf_bench_scale_results *results, char **ret_script,
                               struct rf_error *err)
{
    struct rf_bench_point points[RF_BENCH_FIGURES * SYSTEMS][RF_BENCH_SCALE_ROUNDS_MAX];
    struct rf_bench_curve curves[RF_BENCH_FIGURES * SYSTEMS];
    size_t count = 0;
    for (size_t i = 0; i < RF_BENCH_FIGURES; i++) {
        for (size_t system = 0; is_selected(results, i) && system < systems_count(results);
             system++) {
            for (size_t round = 0; round < results->rounds; round++) {
                points[count][round] =
                    (struct rf_bench_point){(double)round + 1, results->figures[system][round][i]};
            }
            struct rf_bench_curve *curve = &curves[count];
            *curve = (struct rf_bench_curve){.x_title = "round",
                                             .y_title = figures[i].unit,
                                             .points = points[count++],
                                             .points_count = results->rounds};
            (void)snprintf(curve->panel, sizeof(curve->panel), "%s", figures[i].title);
            (void)snprintf(curve->name, sizeof(curve->name), "%s",
                           system == ETCD ? rf_bench_etcd.name : rf_bench_registries.name);
        }
    }
    const struct rf_bench_chart chart = {results->command, results->environment->cpu, curves,
                                         count};
    return rf_bench_chart_script(&chart, ret_script, err);
}
