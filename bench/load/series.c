/* SPDX-License-Identifier: MIT */
#include "bench/load/series.h"

#include "core/base/alloc.h"
#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/scope.h"

/* The last one may be partial. */
static uint32_t seconds_count(uint64_t duration_ns)
{
    return (uint32_t)((duration_ns + RF_S - 1) / RF_S);
}

void rf_bench_series_init(struct rf_bench_series *series, uint64_t duration_ns)
{
    const uint32_t count = seconds_count(duration_ns);
    *series = (struct rf_bench_series){.seconds = rf_alloc(count * sizeof(*series->seconds)),
                                       .count = count,
                                       .mutex = PTHREAD_MUTEX_INITIALIZER,
                                       .latencies = rf_alloc(count * sizeof(*series->latencies))};
}

void rf_bench_series_fini(struct rf_bench_series *series)
{
    for (uint32_t i = 0; i < series->count; i++) {
        free(series->latencies[i]);
    }
    free(series->latencies);
    free(series->seconds);
}

void rf_bench_series_add(struct rf_bench_series *series, uint32_t second, uint64_t answered,
                         const struct rf_histogram *latencies)
{
    RF_ASSERT(second < series->count);
    RF_LOCK(&series->mutex);
    if (series->latencies[second] == nullptr) {
        series->latencies[second] =
            RF_MUST(aligned_alloc(alignof(struct rf_histogram), sizeof(*latencies)));
        rf_histogram_clear(series->latencies[second]);
    }
    rf_histogram_merge(series->latencies[second], latencies);
    series->seconds[second].answered += answered;
}

void rf_bench_series_close(struct rf_bench_series *series, uint32_t end, uint64_t duration_ns)
{
    const uint32_t count = seconds_count(duration_ns);
    for (uint32_t i = series->closed_count; i < end && i < count; i++) {
        struct bench_second *second = &series->seconds[i];
        second->duration_ns = i + 1 < count ? RF_S : duration_ns - i * RF_S;
        if (series->latencies[i] != nullptr) {
            second->p99_ns = rf_histogram_quantile_ns(series->latencies[i], 990000);
            second->max_ns = rf_histogram_max_ns(series->latencies[i]);
            free(series->latencies[i]);
            series->latencies[i] = nullptr;
        }
        series->closed_count++;
    }
}
