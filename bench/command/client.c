/* SPDX-License-Identifier: MIT
 *
 * client.c - regfast bench client.
 */
#include <stdio.h>

#include "bench/client/calls.h"
#include "bench/command/command.h"
#include "bench/load/interrupt.h"
#include "bench/report/report.h"
#include "core/base/countof.h"

static const char *const call_names[] = {
    [RF_BENCH_CALL_MATCH] = "regfast_match",
    [RF_BENCH_CALL_SUBMIT_MATCH] = "regfast_submit_match",
    [RF_BENCH_CALL_MATCH_MANY] = "regfast_match_many",
    [RF_BENCH_CALL_LOCAL_MATCH] = "regfast_local_match",
};

static json_t *result_json(const struct rf_bench_calls_config *row,
                           const struct rf_bench_calls_result *result)
{
    /* clang-format off */
    return json_pack(
        "{s:s, s:i, s:i, s:f, s:I, s:I, s:I, s:f, s:f, s:f, s:f}",
        "call", call_names[row->call],
        "threads", (int)row->threads,
        "keys_in_flight", (int)(row->threads * row->depth),
        "lookups_per_second", (double)result->lookups * 1e9 / (double)result->duration_ns,
        "lookups", (json_int_t)result->lookups,
        "checked", (json_int_t)result->checked,
        "skipped", (json_int_t)result->skipped,
        "p50_us", rf_bench_quantile_us(&result->latencies, 500000),
        "p99_us", rf_bench_quantile_us(&result->latencies, 990000),
        "p999_us", rf_bench_quantile_us(&result->latencies, 999000),
        "max_us", rf_bench_quantile_us(&result->latencies, RF_HISTOGRAM_PPM));
    /* clang-format on */
}

/* Appends the row's result. Each row gets a new oracle, because the group may have changed. */
static int measure(const struct rf_bench_options *options, const struct rf_bench_calls_config *row,
                   json_t *results, struct rf_error *err)
{
    struct rf_bench_target target = {.access = options->access};
    struct rf_bench_calls_result result;
    snprintf(target.server, sizeof(target.server), "%s", options->load.server);
    int code = rf_bench_workload_init(&target.workload, &options->workload, err);
    if (code == 0) {
        code = rf_bench_target_prepare(&target, options->check, err);
    }
    if (code < 0) {
        rf_bench_target_fini(&target);
        return code;
    }
    code = rf_bench_calls_run(&target, row, &result, err);
    rf_bench_target_fini(&target);
    if (code < 0) {
        return rf_error_prefix(err, code, "%s", call_names[row->call]);
    }
    if (result.lookups > 0) {
        (void)json_array_append_new(results, result_json(row, &result));
    }
    return 0;
}

int rf_bench_command_client(struct rf_bench_context *context)
{
    const struct rf_bench_options *options = &context->options;
    const struct rf_bench_load_config *load = &options->load;
    const struct rf_bench_calls_config rows[] = {
        {RF_BENCH_CALL_MATCH, 1, 1, load->warmup_ns, load->duration_ns},
        {RF_BENCH_CALL_MATCH, options->callers, 1, load->warmup_ns, load->duration_ns},
        {RF_BENCH_CALL_SUBMIT_MATCH, 1, options->in_flight, load->warmup_ns, load->duration_ns},
        {RF_BENCH_CALL_MATCH_MANY, 1, options->batch, load->warmup_ns, load->duration_ns},
        {RF_BENCH_CALL_LOCAL_MATCH, 1, 1, load->warmup_ns, load->duration_ns},
    };
    const size_t count = RF_COUNTOF(rows);
    json_auto_t *results = json_array();
    struct rf_error err = {};
    int code = 0;
    for (size_t i = 0; code == 0 && i < count && !rf_bench_is_interrupted(); i++) {
        if (load->progress != nullptr) {
            fprintf(load->progress, "\rmeasuring row %zu of %zu", i + 1, count);
        }
        code = measure(options, &rows[i], results, &err);
    }
    if (load->progress != nullptr) {
        fputs("\r\033[K", load->progress);
    }
    if (code < 0) {
        return rf_bench_fail(&err);
    }
    if (json_array_size(results) == 0) {
        return RF_BENCH_INTERRUPTED;
    }
    return rf_bench_print(context, "client", json_pack("{s:O}", "results", results));
}
