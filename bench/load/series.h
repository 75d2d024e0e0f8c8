/* SPDX-License-Identifier: MIT
 *
 * series.h - the figures of each second of a measurement, from the samples of all threads.
 *
 * A second keeps a histogram only until it is closed. Running out of memory ends the process.
 */
#pragma once

#include <pthread.h>

#include "bench/load/result.h"

struct rf_bench_series {
    struct bench_second *seconds; /* from malloc; the caller may take it, and leave NULL */
    uint32_t closed_count;        /* the seconds whose figures are final */

    /* private */
    uint32_t count;
    pthread_mutex_t mutex;
    struct rf_histogram **latencies; /* of each second; NULL: none yet, or it is closed */
};

/* `duration_ns` is above 0. */
void rf_bench_series_init(struct rf_bench_series *series, uint64_t duration_ns);
void rf_bench_series_fini(struct rf_bench_series *series);

/* Adds one thread's samples to a second that is not closed. Threads: any. */
void rf_bench_series_add(struct rf_bench_series *series, uint32_t second, uint64_t answered,
                         const struct rf_histogram *latencies);

/* Closes the seconds before `end`, to which no thread may add any more. `duration_ns` is that of
 * the whole measurement: at most the initial one. Threads: one. */
void rf_bench_series_close(struct rf_bench_series *series, uint32_t end, uint64_t duration_ns);
