/* SPDX-License-Identifier: MIT
 *
 * context.h - parsed options and report output, shared by the commands.
 */
#pragma once

#include <jansson.h>
#include <stdint.h>

#include "bench/fixture/fake_members.h"
#include "bench/load/load.h"
#include "bench/scale/rows.h"
#include "core/base/error.h"
#include "tools/common/options.h"

/* Exit codes. */
constexpr int RF_BENCH_OK = 0;
constexpr int RF_BENCH_FAILED = 1; /* the measurement failed or had errors */
constexpr int RF_BENCH_USAGE = 2;
constexpr int RF_BENCH_UNAVAILABLE = 4;   /* no server; the same code as in regfast */
constexpr int RF_BENCH_INTERRUPTED = 130; /* as shells report SIGINT */

constexpr int RF_BENCH_RATES_MAX = 64;

/* Validated, except for the grid, the protocols and the rows. */
struct rf_bench_options {
    struct rf_bench_workload_config workload;
    struct rf_bench_load_config load;
    struct rf_bench_fake_members_config members;
    struct rf_bench_scale_config scale;
    struct rf_credentials_options access; /* of load and client */
    const char *registry;                 /* the program; NULL: the one next to regfast */
    const char *registry_arguments;       /* separated by spaces; may be NULL */
    const char *listen, *distribution, *cpu, *server_cpu, *grid, *plot, *protocols, *baseline,
        *rows;
    uint64_t rates[RF_BENCH_RATES_MAX]; /* each becomes `load.rate` in turn */
    size_t rates_count;
    uint32_t rounds, request_size, churn_ms, idle, pid;
    uint32_t callers, in_flight, batch; /* of client */
    bool check, peers, tls, quick, json, csv, help, version;
    int server_cpu_number; /* RF_BENCH_NO_CPU: not pinned */
};

struct rf_bench_context {
    struct rf_bench_options options;
    const struct rf_options *table; /* from which `options` was parsed */
    const struct rf_options_given *given;
    json_t *report; /* has version, command and environment from the start */
};

/*
 * Locates the registry program: -registry, or else the one next to regfast, whose path is then
 * stored in the options. Fails if the program does not exist.
 */
[[nodiscard]] int rf_bench_find_registry(struct rf_bench_options *options, struct rf_error *err);

/* Prints one line to standard error, and returns the matching exit code. */
int rf_bench_fail(const struct rf_error *err);

/* Flushes standard output, and returns the exit code. Prints a failure. */
int rf_bench_end_printing(void);

/* Tests before a measurement that its report can be printed and plotted. Prints a failure. */
bool rf_bench_can_print(const struct rf_bench_options *options);

/*
 * Adds the object `fields` to the report, prints the report in the selected format, and plots it.
 * `kind` is as for scripts/report.py. Returns the exit code.
 * Ownership: takes `fields`, which must not be NULL.
 */
int rf_bench_print(struct rf_bench_context *context, const char *kind, json_t *fields);
