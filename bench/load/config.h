/* SPDX-License-Identifier: MIT
 *
 * config.h - the settings of the load generator.
 */
#pragma once

#include <stdint.h>
#include <stdio.h>
#include <sys/types.h>

#include "bench/io/io.h"
#include "bench/load/oracle.h"
#include "bench/load/result.h"
#include "bench/load/workload.h"
#include "core/base/error.h"
#include "core/encoding/address.h"

constexpr int RF_BENCH_CONNECTIONS_MAX = 65536;
constexpr int RF_BENCH_DEPTH_MAX = 65536;
constexpr int RF_BENCH_THREADS_MAX = 256;
constexpr int RF_BENCH_CPUS_MAX = 256;
/* wait for outstanding replies; any still missing are errors */
constexpr int RF_BENCH_DRAIN_MS = 2000;

struct rf_bench_load_config {
    const char *server; /* "HOST:PORT" */
    pid_t server_pid;   /* to read its CPU time; 0: unknown */
    const struct rf_bench_workload *workload;
    enum rf_bench_engine engine;
    uint32_t connections; /* 1..RF_BENCH_CONNECTIONS_MAX, at least as many as threads */
    uint32_t depth;       /* 1..RF_BENCH_DEPTH_MAX */
    uint32_t threads;     /* 1..RF_BENCH_THREADS_MAX */
    uint64_t rate;        /* requests per second; 0: closed loop */
    uint64_t warmup_ns, duration_ns;
    bool busy_poll;
    uint32_t cpus[RF_BENCH_CPUS_MAX]; /* thread i runs on cpus[i % cpus_count] */
    uint32_t cpus_count;              /* 0: not pinned */
    /*
     * The expected answers; borrowed. NULL disables checking. If there is a client, the oracle is
     * refetched when the group changes.
     */
    struct rf_bench_oracle *oracle;
    struct regfast_client *client;
    FILE *progress; /* NULL: none */
};
