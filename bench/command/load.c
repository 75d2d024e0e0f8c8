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
#include "bench/fixture/process.h"
#include "bench/fixture/respond.h"
#include "bench/fixture/targets.h"
#include "bench/load/thread.h"
#include "core/base/clock.h"

/* Measures one point of `server` and prints it. */
static int measure_and_print(struct rf_bench_context *context, const struct rf_bench_target *target)
{
    struct bench_result result = {0};
    struct rf_error first_error = {0};
    struct rf_error err = {0};
    struct rf_bench_load_config config = context->options.load;
    int code = rf_bench_target_measure(target, &config, context->options.check, &result,
                                       &first_error, &err);
    if (code < 0) {
        return rf_bench_fail(&err);
    }
    code = rf_bench_print(context, &result, 1, &first_error);
    rf_bench_result_fini(&result);
    return code;
}

/* Measures the given server, or else a ceiling that is started here. */
static int run(struct rf_bench_context *context, enum rf_bench_protocol protocol, bool is_ours)
{
    const struct rf_bench_options *options = &context->options;
    const struct rf_bench_load_config *load = &options->load;
    struct rf_bench_target target = {0};
    struct rf_error err = {0};
    struct rf_bench_workload_config workload = options->workload;
    workload.protocol = protocol;
    (void)snprintf(target.server, sizeof(target.server), "%s", load->server);
    struct rf_credentials credentials = {0};
    workload.credentials = &credentials;
    target.access = options->access;
    int code =
        protocol == RF_BENCH_REGISTRY ? rf_credentials_init(&credentials, &target.access, &err) : 0;
    if (code == 0) {
        code = rf_bench_workload_init(&target.workload, &workload, &err);
    }
    if (code == 0 && is_ours) {
        code = rf_bench_target_start_ceiling(&target, load->engine, load->connections,
                                             load->busy_poll, options->server_cpu_number, &err);
    }
    if (code == 0) {
        code = rf_bench_target_prepare(&target, options->check, &err);
    }
    if (code == RF_ENOTFOUND) {
        struct rf_error hint = {0};
        (void)rf_error_set(&hint, code, "%.160s; select one with -group, see regfast groups",
                           err.text);
        err = hint;
    }
    code = code < 0 ? rf_bench_fail(&err) : measure_and_print(context, &target);
    rf_bench_target_fini(&target);
    rf_credentials_fini(&credentials);
    return code;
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
    struct rf_error err = {0};
    const struct rf_bench_fake_members_config config = {
        .registry = options->gossip,
        .group = options->workload.group,
        .members_count = options->registry.members_count,
        .replicas = options->registry.replicas,
        .churn_ns = options->churn_ms * RF_MS,
    };
    int code = rf_bench_fake_members_new(&config, &fakes, &err);
    if (code < 0) {
        return rf_bench_fail(&err);
    }
    (void)printf("members=%u group=%s\n", config.members_count, config.group);
    if (fflush(stdout) != 0) {
        (void)rf_error_set(&err, -EIO, "cannot write to standard output");
        rf_bench_fake_members_free(fakes);
        return rf_bench_fail(&err);
    }
    while (true) {
        (void)pause(); /* until a signal ends the process */
    }
}

int rf_bench_command_respond(struct rf_bench_context *context)
{
    const struct rf_bench_options *options = &context->options;
    struct rf_error err = {0};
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
