/* SPDX-License-Identifier: MIT */
#include "bench/report/report.h"

#include <errno.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "core/metrics/histogram.h"
#include "tools/common/table.h"

/* Significant digits in JSON and CSV: two decimals for 40 million/s, and for 68 s in us. */
#define REAL_DIGITS JSON_REAL_PRECISION(10)

enum { NS_PER_US = 1000, MIB = 1024 * 1024 };

/* ---- comparing ---- */

static bool is_same_load(const struct bench_result *a, const struct bench_result *b)
{
    /* Rates come from the command line, so exact comparison is safe. */
    return a->connections == b->connections && a->depth == b->depth && a->threads == b->threads &&
           a->keys_per_request == b->keys_per_request && a->busy_poll == b->busy_poll &&
           a->rate == b->rate && strcmp(a->client_engine, b->client_engine) == 0;
}

static bool is_same_engine(const struct bench_result *a, const struct bench_result *b)
{
    return a->engine != NULL && b->engine != NULL && strcmp(a->engine, b->engine) == 0;
}

static bool is_named(const struct bench_result *result, const char *name)
{
    return strcmp(result->name, name) == 0;
}

static bool is_ceiling(const struct bench_result *result)
{
    return is_named(result, "ceiling");
}

static bool is_registry(const struct bench_result *result)
{
    return is_named(result, "registry");
}

/* The peer of a gRPC or HTTP registry row; otherwise NULL. */
static const char *only_peer_of(const struct bench_result *result)
{
    return is_named(result, "registry-grpc")   ? "grpc-go"
           : is_named(result, "registry-http") ? "nginx"
                                               : NULL;
}

static bool is_tls(const struct bench_result *result)
{
    return result->tls[0] != '\0';
}

/* A registry with TLS is compared with itself in plaintext, and with nginx with TLS. */
static bool is_tls_pair(const struct bench_result *result, const struct bench_result *other)
{
    if (is_tls(other)) {
        return is_named(result, "registry-http-tls") && is_named(other, "nginx-tls");
    }
    const size_t size = strlen(other->name);
    return is_same_engine(result, other) && strncmp(result->name, other->name, size) == 0 &&
           strcmp(result->name + size, "-tls") == 0;
}

/* In plaintext, a pair is a registry and a server that is not one. */
static bool is_pair(const struct bench_result *result, const struct bench_result *other)
{
    if (is_tls(result) || is_tls(other)) {
        return is_same_load(result, other) && is_tls_pair(result, other);
    }
    if (!is_same_load(result, other) || only_peer_of(other) != NULL) {
        return false;
    }
    if (is_named(other, "baseline-grpc") || is_named(other, "baseline-http")) {
        return is_named(result,
                        is_named(other, "baseline-grpc") ? "registry-grpc" : "registry-http");
    }
    if (!is_registry(result)) {
        const char *peer = only_peer_of(result);
        return peer != NULL && is_named(other, peer);
    }
    if (is_registry(other)) {
        return false;
    }
    return !is_ceiling(other) || is_same_engine(result, other);
}

static double quotient(double value, double other)
{
    return other > 0 ? value / other : 0;
}

static double quantile_quotient(const struct bench_result *result, const struct bench_result *other,
                                uint32_t ppm)
{
    return quotient((double)rf_histogram_quantile_ns(result->latencies, ppm),
                    (double)rf_histogram_quantile_ns(other->latencies, ppm));
}

/* Bytes that each idle connection has added. */
static double growth_of(const struct bench_idle *idle)
{
    return quotient((double)idle->with_size - (double)idle->before_size, idle->connections);
}

bool rf_bench_report_next_ratio(const struct rf_bench_report *report, size_t *position,
                                struct rf_bench_ratio *ret_ratio)
{
    const size_t count = report->results_count;
    for (; *position < count * count; (*position)++) {
        const struct bench_result *result = &report->results[*position / count];
        const struct bench_result *other = &report->results[*position % count];
        if (is_pair(result, other)) {
            (*position)++;
            const double throughput =
                quotient(result->requests_per_second, other->requests_per_second);
            *ret_ratio = (struct rf_bench_ratio){
                .result = result,
                .other = other,
                .requests_per_second =
                    is_ceiling(other) && result->ratio > 0 ? result->ratio : throughput,
                .p50 = quantile_quotient(result, other, 500000),
                .p99 = quantile_quotient(result, other, 990000),
                .p999 = quantile_quotient(result, other, 999000),
                .requests_per_cpu_second =
                    quotient(result->requests_per_cpu_second, other->requests_per_cpu_second),
                .idle_size =
                    quotient((double)result->idle.with_size, (double)other->idle.with_size),
                .idle_growth = quotient(growth_of(&result->idle), growth_of(&other->idle)),
            };
            return true;
        }
    }
    return false;
}

const char *rf_bench_report_load_text(const struct bench_result *result,
                                      char text[RF_BENCH_LOAD_TEXT_SIZE])
{
    char keys[24] = "";
    char rate[24] = "";
    if (result->keys_per_request > 1) {
        (void)snprintf(keys, sizeof(keys), " x %u keys", result->keys_per_request);
    }
    if (result->rate > 0) {
        (void)snprintf(rate, sizeof(rate), " at %.0f/s", result->rate);
    }
    int size = snprintf(text, RF_BENCH_LOAD_TEXT_SIZE, "%u x %u%s%s%s", result->connections,
                        result->depth, keys, rate, result->busy_poll ? " spin" : "");
    (void)size; /* long text is truncated */
    return text;
}

/* ---- cells ---- */

/* 13900123 as "13 900 123". */
static void add_grouped(struct rf_table *table, double value)
{
    char digits[64];
    char grouped[2 * sizeof(digits)];
    const int length = snprintf(digits, sizeof(digits), "%.0f", value);
    size_t at = 0;
    for (int i = 0; i < length && at + 2 < sizeof(grouped); i++) {
        if (i > 0 && (length - i) % 3 == 0) {
            grouped[at++] = ' ';
        }
        grouped[at++] = digits[i];
    }
    rf_table_add(table, "%.*s", (int)at, grouped);
}

static void add_quotient(struct rf_table *table, double ratio)
{
    rf_table_add(table, ratio > 0 ? "%.2f" : "-", ratio);
}

static void add_scaled(struct rf_table *table, uint64_t value, double unit)
{
    rf_table_add(table, "%.1f", (double)value / unit);
}

static void add_name(struct rf_table *table, const char *name)
{
    rf_table_add(table, "%s", name == NULL ? "-" : name);
}

static void add_load(struct rf_table *table, const struct bench_result *result)
{
    char text[RF_BENCH_LOAD_TEXT_SIZE];
    rf_table_add(table, "%s", rf_bench_report_load_text(result, text));
}

/* Prints the table after the previous output, unless it is empty. */
static int print_below(struct rf_table *table, FILE *out)
{
    if (table->count == 0) {
        return 0;
    }
    (void)fputc('\n', out);
    return rf_table_print(table, out) ? 0 : -ENOMEM;
}

/* ---- tables ---- */

/* The range of the rounds, relative to their median. */
static double range_of(const struct bench_result *result)
{
    return quotient(result->requests_per_second_max - result->requests_per_second_min,
                    result->requests_per_second);
}

/* Warns if the host was noisy during the run. */
static void print_unsteady(const struct rf_bench_report *report, FILE *out)
{
    static const double steady = 0.2; /* rounds on an idle host differ by a few percent */
    size_t count = 0;
    double worst = 0;
    for (size_t i = 0; i < report->results_count; i++) {
        const double range = range_of(&report->results[i]);
        count += range > steady;
        worst = range > worst ? range : worst;
    }
    if (count > 0) {
        (void)fprintf(out,
                      "warning  the rounds of %zu of %zu rows differ by more than 20 %%, at worst "
                      "%.0f %%: the host was noisy\n",
                      count, report->results_count, worst * 100);
    }
}

/* One line for each negotiated group and cipher suite. */
static void print_tls(const struct rf_bench_report *report, FILE *out)
{
    for (size_t i = 0; i < report->results_count; i++) {
        size_t first = 0;
        while (strcmp(report->results[first].tls, report->results[i].tls) != 0) {
            first++;
        }
        if (first == i && is_tls(&report->results[i])) {
            (void)fprintf(out, "tls      %s\n", report->results[i].tls);
        }
    }
}

static void add_result(struct rf_table *table, const struct bench_result *result)
{
    add_name(table, result->name);
    add_name(table, result->engine);
    add_name(table, result->client_engine);
    add_load(table, result);
    rf_table_add(table, "%u", result->threads);
    add_grouped(table, result->requests_per_second);
    /* A single round has no range. */
    rf_table_add(table, result->rounds > 1 ? "%.1f" : "-", 100 * range_of(result));
    add_scaled(table, rf_histogram_quantile_ns(result->latencies, 500000), NS_PER_US);
    add_scaled(table, rf_histogram_quantile_ns(result->latencies, 990000), NS_PER_US);
    add_scaled(table, rf_histogram_quantile_ns(result->latencies, 999000), NS_PER_US);
    add_scaled(table, rf_histogram_max_ns(result->latencies), NS_PER_US);
    add_grouped(table, (double)result->errors);
    add_quotient(table, result->ratio);
}

static int print_results(const struct rf_bench_report *report, FILE *out)
{
    static const struct rf_column columns[] = {
        {"server", RF_TEXT},      {"engine", RF_TEXT},    {"client", RF_TEXT},
        {"load", RF_TEXT},        {"threads", RF_NUMBER}, {"requests/s", RF_NUMBER},
        {"range %", RF_NUMBER},   {"p50 us", RF_NUMBER},  {"p99 us", RF_NUMBER},
        {"p99.9 us", RF_NUMBER},  {"max us", RF_NUMBER},  {"errors", RF_NUMBER},
        {"of ceiling", RF_NUMBER}};
    struct rf_table table = {RF_TABLE(columns), .is_plain = true};
    uint64_t checked = 0;
    uint64_t skipped = 0;
    for (size_t i = 0; i < report->results_count; i++) {
        add_result(&table, &report->results[i]);
        checked += report->results[i].checked;
        skipped += report->results[i].skipped;
    }
    if (!rf_table_print(&table, out)) {
        return -ENOMEM;
    }
    (void)fprintf(out, "checked  %llu answers; %llu skipped because the group changed\n",
                  (unsigned long long)checked, (unsigned long long)skipped);
    print_tls(report, out);
    print_unsteady(report, out);
    return 0;
}

static void add_pair(struct rf_table *table, const struct rf_bench_ratio *ratio)
{
    add_name(table, ratio->result->name);
    add_name(table, ratio->result->engine);
    add_name(table, ratio->other->name);
    add_load(table, ratio->result);
}

static int print_ratios(const struct rf_bench_report *report, FILE *out)
{
    static const struct rf_column columns[] = {
        {"server", RF_TEXT},       {"engine", RF_TEXT}, {"over", RF_TEXT},  {"load", RF_TEXT},
        {"requests/s", RF_NUMBER}, {"p50", RF_NUMBER},  {"p99", RF_NUMBER}, {"p99.9", RF_NUMBER}};
    struct rf_table table = {RF_TABLE(columns), .is_plain = true};
    struct rf_bench_ratio ratio;
    for (size_t position = 0; rf_bench_report_next_ratio(report, &position, &ratio);) {
        add_pair(&table, &ratio);
        add_quotient(&table, ratio.requests_per_second);
        add_quotient(&table, ratio.p50);
        add_quotient(&table, ratio.p99);
        add_quotient(&table, ratio.p999);
    }
    return print_below(&table, out);
}

static const char *busy_poll_of(const struct bench_result *result)
{
    return result->server_busy_poll[0] != '\0' ? result->server_busy_poll : NULL;
}

/* What a request and an idle connection cost each server. */
static int print_costs(const struct rf_bench_report *report, FILE *out)
{
    static const struct rf_column columns[] = {
        {"server", RF_TEXT},     {"engine", RF_TEXT},           {"busy-poll", RF_TEXT},
        {"load", RF_TEXT},       {"requests/CPU s", RF_NUMBER}, {"CPUs busy", RF_NUMBER},
        {"idle MiB", RF_NUMBER}, {"bytes each", RF_NUMBER}};
    struct rf_table table = {RF_TABLE(columns), .is_plain = true};
    for (size_t i = 0; i < report->results_count; i++) {
        const struct bench_result *result = &report->results[i];
        const bool has_idle = result->idle.connections > 0;
        if (result->requests_per_cpu_second <= 0) {
            continue;
        }
        add_name(&table, result->name);
        add_name(&table, result->engine);
        add_name(&table, busy_poll_of(result));
        add_load(&table, result);
        add_grouped(&table, result->requests_per_cpu_second);
        add_quotient(&table, result->server_cpus);
        rf_table_add(&table, has_idle ? "%.1f" : "-", (double)result->idle.with_size / MIB);
        rf_table_add(&table, has_idle ? "%.0f" : "-", growth_of(&result->idle));
    }
    return print_below(&table, out);
}

static int print_cost_ratios(const struct rf_bench_report *report, FILE *out)
{
    static const struct rf_column columns[] = {
        {"server", RF_TEXT},      {"engine", RF_TEXT},           {"over", RF_TEXT},
        {"load", RF_TEXT},        {"requests/CPU s", RF_NUMBER}, {"idle MiB", RF_NUMBER},
        {"bytes each", RF_NUMBER}};
    struct rf_table table = {RF_TABLE(columns), .is_plain = true};
    struct rf_bench_ratio ratio;
    for (size_t position = 0; rf_bench_report_next_ratio(report, &position, &ratio);) {
        if (ratio.requests_per_cpu_second > 0) {
            add_pair(&table, &ratio);
            add_quotient(&table, ratio.requests_per_cpu_second);
            add_quotient(&table, ratio.idle_size);
            add_quotient(&table, ratio.idle_growth);
        }
    }
    return print_below(&table, out);
}

/* ---- output ---- */

static int finish(FILE *out, int code, struct rf_error *err)
{
    if (code == -ENOMEM) {
        return rf_error_set(err, code, "report: out of memory");
    }
    if (code < 0 || fflush(out) != 0 || ferror(out)) {
        return rf_error_set(err, -EIO, "report: cannot write");
    }
    return 0;
}

int rf_bench_report_table(const struct rf_bench_report *report, FILE *out, struct rf_error *err)
{
    char command[RF_BENCH_COMMAND_SIZE];
    (void)fprintf(out, "command  %s\n",
                  rf_bench_plain_text(report->command, command, sizeof(command)));
    rf_bench_environment_print(report->environment, out);
    (void)fputc('\n', out);
    static int (*const tables[])(const struct rf_bench_report *, FILE *) = {
        print_results, print_ratios, print_costs, print_cost_ratios};
    int code = 0;
    for (size_t i = 0; code == 0 && i < sizeof(tables) / sizeof(tables[0]); i++) {
        code = tables[i](report, out);
    }
    return finish(out, code, err);
}

/* A zero duration gives an infinite rate, which JSON cannot represent. */
static json_t *number_or_null(double value)
{
    return isfinite(value) ? json_real(value) : json_null();
}

static json_t *positive_or_null(double value)
{
    return isfinite(value) && value > 0 ? json_real(value) : json_null();
}

static json_t *count_or_null(bool is_known, uint64_t count)
{
    return is_known ? json_integer((json_int_t)count) : json_null();
}

static json_t *us(uint64_t ns)
{
    return json_real((double)ns / 1000);
}

/* Takes ownership of `values`, which is NULL after an allocation failure. */
static int add_all(json_t *object, json_t *values)
{
    const int code = values == NULL ? -1 : json_object_update(object, values);
    json_decref(values);
    return code;
}

/* The load's parameters, in the order of the CSV columns. */
static json_t *load_json(const struct bench_result *result)
{
    return json_pack("{s:s, s:s?, s:i, s:i, s:i, s:i, s:s, s:b, s:o}", "name", result->name,
                     "engine", result->engine, "connections", (int)result->connections, "depth",
                     (int)result->depth, "threads", (int)result->threads, "keys_per_request",
                     (int)result->keys_per_request, "client_engine", result->client_engine,
                     "busy_poll", (int)result->busy_poll, "rate", positive_or_null(result->rate));
}

static json_t *counts_json(const struct bench_result *result)
{
    return json_pack("{s:o, s:o, s:o, s:i, s:f, s:I, s:I, s:I, s:I, s:I, s:I, s:o}",
                     "requests_per_second", number_or_null(result->requests_per_second),
                     "requests_per_second_min", number_or_null(result->requests_per_second_min),
                     "requests_per_second_max", number_or_null(result->requests_per_second_max),
                     "rounds", (int)result->rounds, "duration_s", (double)result->duration_ns / 1e9,
                     "requests", (json_int_t)result->requests, "bytes_sent",
                     (json_int_t)result->bytes_sent, "bytes_received",
                     (json_int_t)result->bytes_received, "checked", (json_int_t)result->checked,
                     "skipped", (json_int_t)result->skipped, "errors", (json_int_t)result->errors,
                     "ratio", positive_or_null(result->ratio));
}

static json_t *latencies_json(const struct rf_histogram *latencies)
{
    return json_pack("{s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o}", "min_us",
                     us(rf_histogram_min_ns(latencies)), "mean_us",
                     us(rf_histogram_mean_ns(latencies)), "p50_us",
                     us(rf_histogram_quantile_ns(latencies, 500000)), "p90_us",
                     us(rf_histogram_quantile_ns(latencies, 900000)), "p99_us",
                     us(rf_histogram_quantile_ns(latencies, 990000)), "p999_us",
                     us(rf_histogram_quantile_ns(latencies, 999000)), "p9999_us",
                     us(rf_histogram_quantile_ns(latencies, 999900)), "max_us",
                     us(rf_histogram_max_ns(latencies)));
}

static json_t *costs_json(const struct bench_result *result)
{
    const struct bench_idle *idle = &result->idle;
    return json_pack("{s:o, s:o, s:s?, s:i, s:o, s:o}", "requests_per_cpu_second",
                     positive_or_null(result->requests_per_cpu_second), "server_cpus",
                     positive_or_null(result->server_cpus), "server_busy_poll",
                     busy_poll_of(result), "idle_connections", (int)idle->connections, "idle_kib",
                     count_or_null(idle->connections > 0, idle->with_size / 1024),
                     "idle_bytes_each",
                     idle->connections > 0 ? json_real(growth_of(idle)) : json_null());
}

/* NULL: out of memory. */
static json_t *result_json(const struct bench_result *result)
{
    json_t *object = json_object();
    if (add_all(object, load_json(result)) != 0 || add_all(object, counts_json(result)) != 0 ||
        add_all(object, latencies_json(result->latencies)) != 0 ||
        add_all(object, costs_json(result)) != 0 ||
        add_all(object, json_pack("{s:s?}", "tls", is_tls(result) ? result->tls : NULL)) != 0) {
        json_decref(object);
        return NULL;
    }
    return object;
}

static json_t *ratio_json(const struct rf_bench_ratio *ratio)
{
    json_t *object = json_object();
    if (add_all(object, load_json(ratio->result)) != 0 ||
        add_all(object, json_pack("{s:s, s:s?, s:o, s:o, s:o, s:o}", "over", ratio->other->name,
                                  "over_engine", ratio->other->engine, "requests_per_second",
                                  positive_or_null(ratio->requests_per_second), "p50",
                                  positive_or_null(ratio->p50), "p99", positive_or_null(ratio->p99),
                                  "p999", positive_or_null(ratio->p999))) != 0 ||
        add_all(object, json_pack("{s:o, s:o, s:o}", "requests_per_cpu_second",
                                  positive_or_null(ratio->requests_per_cpu_second), "idle_kib",
                                  positive_or_null(ratio->idle_size), "idle_bytes_each",
                                  positive_or_null(ratio->idle_growth))) != 0) {
        json_decref(object);
        return NULL;
    }
    return object;
}

static int fill_arrays(const struct rf_bench_report *report, json_t *results, json_t *ratios)
{
    for (size_t i = 0; i < report->results_count; i++) {
        if (json_array_append_new(results, result_json(&report->results[i])) != 0) {
            return -ENOMEM;
        }
    }
    struct rf_bench_ratio ratio;
    for (size_t position = 0; rf_bench_report_next_ratio(report, &position, &ratio);) {
        if (json_array_append_new(ratios, ratio_json(&ratio)) != 0) {
            return -ENOMEM;
        }
    }
    return 0;
}

int rf_bench_report_json(const struct rf_bench_report *report, FILE *out, struct rf_error *err)
{
    char command[RF_BENCH_COMMAND_SIZE];
    json_t *results = json_array();
    json_t *ratios = json_array();
    int code = fill_arrays(report, results, ratios);
    json_t *root = json_pack("{s:s, s:s, s:o, s:O, s:O}", "version", RF_VERSION, "command",
                             rf_bench_plain_text(report->command, command, sizeof(command)),
                             "environment", rf_bench_environment_json(report->environment),
                             "results", results, "ratios", ratios);
    if (root == NULL) {
        code = -ENOMEM;
    }
    if (code == 0 &&
        (json_dumpf(root, out, JSON_INDENT(2) | REAL_DIGITS) != 0 || fputc('\n', out) == EOF)) {
        code = -EIO;
    }
    json_decref(root);
    json_decref(ratios);
    json_decref(results);
    return finish(out, code, err);
}

/* Null is empty. Strings are our own names, and need no quoting. */
static int print_csv_value(const json_t *value, FILE *out)
{
    if (json_is_null(value)) {
        return 0;
    }
    if (json_is_string(value)) {
        return fputs(json_string_value(value), out) < 0 ? -EIO : 0;
    }
    return json_dumpf(value, out, JSON_ENCODE_ANY | REAL_DIGITS) != 0 ? -EIO : 0;
}

static int print_csv_line(json_t *object, bool is_heading, FILE *out)
{
    const char *separator = "";
    const char *key = NULL;
    json_t *value = NULL;
    json_object_foreach(object, key, value)
    {
        if (fputs(separator, out) < 0 ||
            (is_heading ? fputs(key, out) : print_csv_value(value, out)) < 0) {
            return -EIO;
        }
        separator = ",";
    }
    return fputc('\n', out) == EOF ? -EIO : 0;
}

int rf_bench_report_csv(const struct rf_bench_report *report, FILE *out, struct rf_error *err)
{
    int code = 0;
    for (size_t i = 0; code == 0 && i < report->results_count; i++) {
        json_t *object = result_json(&report->results[i]);
        if (object == NULL) {
            code = -ENOMEM;
        } else if (i == 0) {
            code = print_csv_line(object, true, out);
        }
        if (code == 0) {
            code = print_csv_line(object, false, out);
        }
        json_decref(object);
    }
    return finish(out, code, err);
}
