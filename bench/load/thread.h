/* SPDX-License-Identifier: MIT
 *
 * thread.h - one thread of the load generator: its connections, its loop, its counts.
 */
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "bench/load/channel.h"
#include "bench/load/config.h"
#include "bench/load/replies.h"
#include "bench/load/series.h"
#include "core/metrics/histogram.h"

/* The state of the start barrier, at which threads wait after their setup. */
enum rf_bench_barrier {
    RF_BENCH_BARRIER_CLOSED,
    RF_BENCH_BARRIER_OPEN,    /* the start and end times are set */
    RF_BENCH_BARRIER_ABANDON, /* a thread failed to set up, so all exit */
};

/* Shared between the threads and their parent. */
struct rf_bench_shared {
    const struct rf_bench_load_config *config;
    pthread_mutex_t mutex;
    pthread_cond_t changed; /* signals a change of the next two fields */
    uint32_t ready_count;   /* threads that finished or failed their setup */
    enum rf_bench_barrier barrier;
    uint64_t start_ns, measure_ns;
    _Atomic(uint64_t) stop_ns; /* an interruption makes it earlier, even than `measure_ns` */
    struct rf_bench_series series;
    _Atomic(const struct rf_bench_oracle *) oracle;
    _Atomic(uint32_t) ended_count; /* threads that exited; all do if the server is gone */
};

struct rf_bench_counts {
    uint64_t requests; /* requests whose latency is recorded */
    uint64_t answered; /* replies during the measurement; lags in an overloaded open loop */
    uint64_t bytes_sent, bytes_received;
};

struct rf_bench_thread {
    struct rf_bench_shared *shared;
    uint32_t index;
    pthread_t id;
    struct rf_bench_channel *channels; /* its connections; the thread takes their descriptors */
    uint32_t connections_count;

    /* Read by other threads during the run. */
    alignas(64) _Atomic(uint64_t) answered;
    _Atomic(const struct rf_bench_oracle *) oracle_in_use;
    _Atomic(uint64_t) newest_version; /* seen in replies that could not be checked */
    atomic_bool has_doubts;           /* `totals.doubtful` is not 0 */
    _Atomic(uint32_t) second;         /* it adds no more to the earlier seconds of the series */

    /* Valid after the thread has ended. */
    alignas(64) struct rf_histogram latencies;
    struct rf_histogram delays;                        /* of the generator itself */
    uint64_t send_delay_max_ns, depth_limited, unsent; /* as in struct bench_result */
    uint64_t round_trip_ns;        /* the same, but UINT64_MAX if no reply came */
    struct rf_bench_counts counts; /* during the measurement only */
    struct rf_bench_totals totals; /* during the entire run */
    uint64_t lost;                 /* requests without a reply */
    uint64_t lost_connections;     /* including idle ones */
    struct rf_error lost_error;    /* the reason for the loss */
    int code;                      /* negative if the thread could not run; see err */
    struct rf_error err;
};

/* The thread's function; `argument` is a struct rf_bench_thread. */
void *rf_bench_thread_run(void *argument);

/* Pins the calling thread to a CPU. Errors: -EINVAL the CPU is not available to this process. */
[[nodiscard]] int rf_bench_pin(uint32_t cpu, struct rf_error *err);
