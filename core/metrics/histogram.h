/* SPDX-License-Identifier: MIT
 *
 * histogram.h - a fixed-size latency histogram, in nanoseconds.
 *
 * Buckets are log-linear: each power of two has 128 buckets of equal width, and each value below
 * 256 ns has its own. A quantile is the upper bound of its bucket, so it is at most 1/128 (0.8 %)
 * too high and never too low. The mean uses bucket centres and is within 1/256. Minimum and maximum
 * are exact. There is no running sum: it would cost an addition on the hot path, and wrap within
 * weeks on a busy server.
 *
 * A zeroed struct is an empty histogram. It has one writer. Other threads may read it concurrently,
 * preferably by merging it into their own copy. Each field is read atomically, but a concurrent
 * sample may appear in the buckets and not yet in the maximum, or the reverse.
 */
#pragma once

#include <stdint.h>

#include "core/metrics/counters.h"

constexpr int RF_HISTOGRAM_SUBBITS = 7; /* 2^7 buckets for each power of two */
/* buckets end at 2^36 ns, 69 s: longer than any timeout */
constexpr int RF_HISTOGRAM_RANGE_BITS = 36;
constexpr int RF_HISTOGRAM_BUCKETS_COUNT = (RF_HISTOGRAM_RANGE_BITS - RF_HISTOGRAM_SUBBITS + 1)
                                           << RF_HISTOGRAM_SUBBITS;
/* quantiles are in millionths: 999900 is the 99.99th */
constexpr int RF_HISTOGRAM_PPM = 1000 * 1000;

/*
 * The largest value with a bucket. Larger values go to `over_range`, and read back as the maximum.
 */
constexpr uint64_t RF_HISTOGRAM_VALUE_MAX = (UINT64_C(1) << RF_HISTOGRAM_RANGE_BITS) - 1;

/* About 30 KiB. Cache-line aligned to prevent false sharing: embed it, or use aligned_alloc. */
struct rf_histogram {
    alignas(64) struct rf_counter max_ns;
    struct rf_counter min_complement; /* UINT64_MAX - minimum, so that 0 means empty */
    struct rf_counter over_range;     /* values above RF_HISTOGRAM_VALUE_MAX */
    struct rf_counter buckets[RF_HISTOGRAM_BUCKETS_COUNT];
};

/* The bucket of `value_ns`, which is at most RF_HISTOGRAM_VALUE_MAX. */
static inline uint32_t rf_histogram_index(uint64_t value_ns)
{
    const uint64_t linear = UINT64_C(1)
                            << RF_HISTOGRAM_SUBBITS; /* keeps the argument of clz nonzero */
    const uint32_t shift = 63 - RF_HISTOGRAM_SUBBITS - (uint32_t)__builtin_clzll(value_ns | linear);
    return (shift << RF_HISTOGRAM_SUBBITS) + (uint32_t)(value_ns >> shift);
}

/*
 * Records `count` (at least 1) samples of `value_ns`, such as all requests of a batch.
 * Threads: the owner. Cost: about twenty instructions, two cache lines, no lock.
 */
static inline void rf_histogram_add(struct rf_histogram *histogram, uint64_t value_ns,
                                    uint64_t count)
{
    if (value_ns > rf_counter_get(&histogram->max_ns)) {
        rf_counter_set(&histogram->max_ns, value_ns);
    }
    if (UINT64_MAX - value_ns > rf_counter_get(&histogram->min_complement)) {
        rf_counter_set(&histogram->min_complement, UINT64_MAX - value_ns);
    }
    if (value_ns > RF_HISTOGRAM_VALUE_MAX) {
        rf_counter_add(&histogram->over_range, count);
    } else {
        rf_counter_add(&histogram->buckets[rf_histogram_index(value_ns)], count);
    }
}

/* Records one sample. */
static inline void rf_histogram_record(struct rf_histogram *histogram, uint64_t value_ns)
{
    rf_histogram_add(histogram, value_ns, 1);
}

/* Removes all samples. Threads: the owner. */
void rf_histogram_clear(struct rf_histogram *histogram);

/* Adds the samples of `from`. Threads: the owner of `into`; `from` may be written concurrently. */
void rf_histogram_merge(struct rf_histogram *into, const struct rf_histogram *from);

/*
 * The number of samples, including those over the range. Threads: any. Cost: reads all buckets, as
 * do the mean and the quantile.
 */
uint64_t rf_histogram_count(const struct rf_histogram *histogram);

/* Exact; 0 if empty. Threads: any. Cost: one load. */
uint64_t rf_histogram_min_ns(const struct rf_histogram *histogram);
uint64_t rf_histogram_max_ns(const struct rf_histogram *histogram);

/* 0 if empty. Values over the range count as RF_HISTOGRAM_VALUE_MAX: the true mean is then higher.
 * Threads: any. */
uint64_t rf_histogram_mean_ns(const struct rf_histogram *histogram);

/* The smallest value of a bucket. */
uint64_t rf_histogram_bucket_low_ns(uint32_t index);

/*
 * The quantile `ppm` / 10^6, for ppm in 0..RF_HISTOGRAM_PPM: the sample of rank max(1, ceil(count *
 * ppm / 10^6)), rounded up to its bucket's upper bound and capped at the maximum. RF_HISTOGRAM_PPM
 * gives the exact maximum. 0 if empty. Threads: any.
 */
uint64_t rf_histogram_quantile_ns(const struct rf_histogram *histogram, uint32_t ppm);
