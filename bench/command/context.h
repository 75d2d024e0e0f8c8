/* SPDX-License-Identifier: MIT
 *
 * context.h - parsed options and report output, shared by the commands.
 */
#ifndef RF_BENCH_COMMAND_CONTEXT_H
#define RF_BENCH_COMMAND_CONTEXT_H

#include <stdbool.h>
#include <stdint.h>

#include "bench/fixture/peers.h"
#include "bench/load/load.h"
#include "bench/load/result.h"
#include "bench/report/environment.h"
#include "bench/scale/rows.h"
#include "core/base/error.h"

/* Exit codes. */
enum {
    RF_BENCH_OK = 0,
    RF_BENCH_FAILED = 1, /* the measurement failed or had errors */
    RF_BENCH_USAGE = 2,
    RF_BENCH_UNAVAILABLE = 4, /* no server; the same code as in regfast */
};

/* Validated, except for the grid, the protocols and the rows. */
struct rf_bench_options {
    struct rf_bench_workload_config workload;
    struct rf_bench_load_config load;
    struct rf_bench_registry_config registry; /* program NULL: the one next to regfast */
    struct rf_bench_scale_config scale;
    struct rf_credentials_options access; /* of load */
    const char *listen, *distribution, *cpu, *server_cpu, *grid, *gossip, *plot, *protocols,
        *baseline, *rows;
    uint32_t rounds, request_size, churn_ms, idle;
    bool check, peers, tls, quick, json, csv, help, version;
    int server_cpu_number; /* RF_BENCH_NO_CPU: not pinned */
};

struct rf_bench_context {
    struct rf_bench_options options;
    char command[1024]; /* the command line, for the report */
    struct rf_bench_environment environment;
};

/*
 * Locates the registry program: -registry, or else the one next to regfast, whose path is then
 * stored in the options. Fails if the program does not exist.
 */
RF_NODISCARD int rf_bench_find_registry(struct rf_bench_options *options, struct rf_error *err);

/* Prints one line to standard error, and returns the matching exit code. */
int rf_bench_fail(const struct rf_error *err);

/*
 * Prints the results in the selected format. If any has errors, also prints `first_error` and
 * returns RF_BENCH_FAILED.
 */
int rf_bench_print(struct rf_bench_context *context, const struct bench_result *results,
                   size_t count, const struct rf_error *first_error);

#endif
