/* SPDX-License-Identifier: MIT
 *
 * context.h - what the commands share: what their command line says, and how a report is printed.
 */
#ifndef RF_BENCH_COMMAND_CONTEXT_H
#define RF_BENCH_COMMAND_CONTEXT_H

#include <stdbool.h>
#include <stdint.h>

#include "bench/fixture/peers.h"
#include "bench/load/load.h"
#include "bench/load/result.h"
#include "bench/report/environment.h"
#include "core/base/error.h"

/* Exit codes. */
enum {
    RF_BENCH_OK = 0,
    RF_BENCH_FAILED = 1, /* nothing was measured, or there were errors in what was */
    RF_BENCH_USAGE = 2,
    RF_BENCH_UNAVAILABLE = 4, /* no server, as regfast has it */
};

/* As given, and checked but for the grid and the protocols. */
struct rf_bench_options {
    struct rf_bench_workload_config workload;
    struct rf_bench_load_config load;
    struct rf_bench_registry_config registry; /* program NULL: the one beside regfast */
    const char *listen, *distribution, *cpu, *server_cpu, *grid, *gossip, *plot, *protocols,
        *baseline;
    uint32_t rounds, request_size, churn_ms, idle;
    bool check, peers, quick, json, csv, help, version;
    int server_cpu_number; /* RF_BENCH_NO_CPU: none */
};

/* Everything a command needs to run and to report. */
struct rf_bench_context {
    struct rf_bench_options options;
    char command[1024]; /* as it was called */
    struct rf_bench_environment environment;
};

/* Makes sure that there is a program for the registry: the one of -registry, otherwise the one
 * beside regfast, which is noted in the options. Errors: there is none. */
RF_NODISCARD int rf_bench_find_registry(struct rf_bench_options *options, struct rf_error *err);

/* One line on standard error; returns the exit code that fits. */
int rf_bench_fail(const struct rf_error *err);

/* Prints results as the options say. Returns an exit code: RF_BENCH_FAILED if one of them has
 * errors, of which `first_error` is told. */
int rf_bench_print(struct rf_bench_context *context, const struct bench_result *results,
                   size_t count, const struct rf_error *first_error);

#endif
