/* SPDX-License-Identifier: MIT
 *
 * load.c - regfast bench load, ceiling, members and respond.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "bench/command/command.h"
#include "bench/fixture/fake_members.h"
#include "bench/fixture/idle_memory.h"
#include "bench/fixture/process.h"
#include "bench/fixture/respond.h"
#include "bench/fixture/targets.h"
#include "bench/load/interrupt.h"
#include "bench/load/thread.h"
#include "bench/report/report.h"
#include "core/base/clock.h"

/* Measures the target's memory, if that is wanted, and then runs the load once. */
static int measure(const struct rf_bench_options *options, const struct rf_bench_target *target,
                   struct bench_result *ret_result, struct rf_error *ret_first_error,
                   struct rf_error *err)
{
    struct rf_bench_load_config config = options->load;
    config.server = target->server;
    config.server_pid = target->pid;
    config.workload = &target->workload;
    config.oracle = target->oracle;
    config.client = target->client;
    struct bench_idle idle = {};
    int code =
        options->idle > 0 ? rf_bench_idle_memory_measure(target, options->idle, &idle, err) : 0;
    if (code == 0) {
        code = rf_bench_load_run(&config, ret_result, ret_first_error, err);
    }
    ret_result->name = rf_bench_protocol_names[target->workload.config.protocol];
    ret_result->engine = target->engine;
    ret_result->idle = idle;
    return code;
}

/* The results of all rates so far. */
struct outcome {
    json_t *results;
    uint64_t requests, errors;
    struct rf_error first_error;
};

static int add_result(const struct rf_bench_options *options, const struct rf_bench_target *target,
                      struct outcome *outcome, struct rf_error *err)
{
    struct bench_result result = {};
    const int code = measure(options, target, &result, &outcome->first_error, err);
    if (code == 0 && result.duration_ns > 0) {
        outcome->requests += result.requests;
        outcome->errors += result.errors;
        (void)json_array_append_new(outcome->results, rf_bench_result_json(&result));
    }
    rf_bench_result_fini(&result);
    return code;
}

/* Returns the exit code. */
static int print_outcome(struct rf_bench_context *context, const struct outcome *outcome)
{
    struct rf_error err = {};
    if (outcome->errors > 0) {
        (void)rf_error_set(
            &err, -EIO, "%llu requests, %llu errors%s%s", (unsigned long long)outcome->requests,
            (unsigned long long)outcome->errors,
            outcome->first_error.code != 0 ? ", the first: " : "", outcome->first_error.text);
    } else if (outcome->requests == 0) {
        (void)rf_error_set(&err, -EIO, RF_BENCH_NO_ANSWER);
    }
    if (outcome->requests == 0) {
        context->options.plot = nullptr; /* there is nothing to draw */
    }
    const int code =
        rf_bench_print(context, "load", json_pack("{s:O}", "results", outcome->results));
    return code == RF_BENCH_OK && err.code < 0 ? rf_bench_fail(&err) : code;
}

/* Measures the given server at one rate, or else a ceiling that is started here. */
static int run_rate(const struct rf_bench_options *options, enum rf_bench_protocol protocol,
                    bool is_ours, struct outcome *outcome, struct rf_error *err)
{
    const struct rf_bench_load_config *load = &options->load;
    struct rf_bench_target target = {.pid = (pid_t)options->pid};
    struct rf_bench_workload_config workload = options->workload;
    workload.protocol = protocol;
    snprintf(target.server, sizeof(target.server), "%s", load->server);
    struct rf_credentials credentials = {};
    workload.credentials = &credentials;
    target.access = options->access;
    int code =
        protocol != RF_BENCH_CEILING ? rf_credentials_init(&credentials, &target.access, err) : 0;
    if (code == 0) {
        code = rf_bench_workload_init(&target.workload, &workload, err);
    }
    if (code == 0 && is_ours) {
        code = rf_bench_target_start_ceiling(&target, load->engine, load->connections,
                                             load->busy_poll, options->server_cpu_number, err);
    }
    if (code == 0) {
        code = rf_bench_target_prepare(&target, options->check, err);
    }
    if (code == 0) {
        code = add_result(options, &target, outcome, err);
    }
    rf_bench_target_fini(&target);
    rf_credentials_fini(&credentials);
    return code;
}

/* After a failure or an interruption, the rates that were measured until then are still printed. */
static int run(struct rf_bench_context *context, enum rf_bench_protocol protocol, bool is_ours)
{
    struct rf_bench_options *options = &context->options;
    struct outcome outcome = {.results = json_array()};
    struct rf_error err = {};
    int code = 0;
    for (size_t i = 0; code == 0 && i < options->rates_count && !rf_bench_is_interrupted(); i++) {
        options->load.rate = options->rates[i];
        code = run_rate(options, protocol, is_ours, &outcome, &err);
    }
    const int status =
        json_array_size(outcome.results) > 0 ? print_outcome(context, &outcome) : RF_BENCH_FAILED;
    json_decref(outcome.results);
    return code < 0 ? rf_bench_fail(&err) : status;
}

int rf_bench_command_load(struct rf_bench_context *context)
{
    return run(context, context->options.workload.protocol, false);
}

int rf_bench_command_ceiling(struct rf_bench_context *context)
{
    return run(context, RF_BENCH_CEILING, true);
}

int rf_bench_command_members(struct rf_bench_context *context)
{
    const struct rf_bench_options *options = &context->options;
    struct rf_bench_fake_members *fakes;
    struct rf_error err = {};
    struct rf_bench_fake_members_config config = options->members;
    config.group = options->workload.group;
    config.churn_ns = options->churn_ms * RF_MS;
    int code = rf_bench_fake_members_new(&config, &fakes, &err);
    if (code < 0) {
        return rf_bench_fail(&err);
    }
    printf("members=%u group=%s\n", config.members_count, config.group);
    if (rf_bench_end_printing() != RF_BENCH_OK) {
        rf_bench_fake_members_free(fakes);
        return RF_BENCH_FAILED;
    }
    while (true) {
        (void)pause(); /* until a signal ends the process */
    }
}

int rf_bench_command_respond(struct rf_bench_context *context)
{
    const struct rf_bench_options *options = &context->options;
    struct rf_error err = {};
    int code = options->server_cpu_number == RF_BENCH_NO_CPU
                   ? 0
                   : rf_bench_pin((uint32_t)options->server_cpu_number, &err);
    if (code == 0) {
        const struct rf_bench_respond_config config = {
            .listen = options->listen,
            .engine = options->load.engine,
            .connections = options->load.connections,
            .request_size = options->request_size,
            .keys_per_request = options->workload.keys_per_request,
            .busy_poll = options->load.busy_poll,
        };
        code = rf_bench_respond(&config, &err);
    }
    (void)code; /* it returns only on error */
    return rf_bench_fail(&err);
}
