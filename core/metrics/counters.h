/* SPDX-License-Identifier: MIT
 *
 * counters.h - per-thread counters and gauges, declared by a table.
 *
 * A row is X(field, metric family, label values). The families are in families.h.
 *
 *     #define FOO_COUNTERS(X)                                        \
 *         X(bytes_received, regfast_client_bytes_total, "received")  \
 *         X(watches_open, regfast_watches_open, "")
 *     RF_COUNTERS_STRUCT(foo_counters, FOO_COUNTERS);       in the header: struct foo_counters
 *     RF_COUNTERS_INFO(foo_counters_info, FOO_COUNTERS);    in one .c file: the rows
 *
 * Each thread writes only its own struct. Readers sum the structs of all threads, at any time and
 * without locks: each value is read atomically, but the sum is not a consistent snapshot.
 */
#pragma once

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "core/metrics/families.h"

struct rf_counter {
    _Atomic(uint64_t) value;
};

/* Describes one counter. The strings are static. */
struct rf_counter_info {
    /* Name in the INFO reply, at most 32 bytes. A counter whose name ends in _ms holds
     * milliseconds, and /metrics exports it in seconds. */
    const char *name;
    enum rf_metric family;
    const char *labels; /* comma-separated values for the family's labels; must not need escaping */
};

/* Cache-line aligned to prevent false sharing: embed the struct, or use aligned_alloc. */
#define RF_COUNTERS_STRUCT(struct_name, TABLE) \
    struct struct_name {                       \
        alignas(64) TABLE(RF_COUNTER_FIELD)    \
    }
#define RF_COUNTER_FIELD(name, family, labels) struct rf_counter name;

#define RF_COUNTERS_INFO(array_name, TABLE) \
    const struct rf_counter_info array_name[] = {TABLE(RF_COUNTER_ROW)}
#define RF_COUNTER_ROW(name, family, labels) {#name, RF_METRIC_##family, labels},

/* The number of rows in a table, as a constant expression. */
#define RF_COUNTERS_COUNT(TABLE) (0 TABLE(RF_COUNTER_ONE))
#define RF_COUNTER_ONE(name, family, labels) +1

/* A table with its values. All pointers are borrowed. */
struct rf_counters_view {
    const struct rf_counter_info *info; /* [count] */
    const void *counters;               /* a struct or array of `count` struct rf_counter */
    size_t count;
};

/* A plain load and store, without a locked instruction. Threads: only the owner of the counter. */
static inline void rf_counter_add(struct rf_counter *counter, uint64_t amount)
{
    const uint64_t value = atomic_load_explicit(&counter->value, memory_order_relaxed);
    atomic_store_explicit(&counter->value, value + amount, memory_order_relaxed);
}

/* For gauges. One thread's value may wrap around; the sum over all threads is still correct. */
static inline void rf_counter_subtract(struct rf_counter *counter, uint64_t amount)
{
    rf_counter_add(counter, (uint64_t)0 - amount);
}

static inline void rf_counter_set(struct rf_counter *counter, uint64_t value)
{
    atomic_store_explicit(&counter->value, value, memory_order_relaxed);
}

/* Threads: any. */
static inline uint64_t rf_counter_get(const struct rf_counter *counter)
{
    return atomic_load_explicit(&counter->value, memory_order_relaxed);
}

/* Adds counter i of `counters`, a struct or array of `count` struct rf_counter, to sums[i].
 * Threads: any. */
static inline void rf_counters_add_to(const void *counters, size_t count, uint64_t *sums)
{
    const struct rf_counter *fields = counters;
    for (size_t i = 0; i < count; i++) {
        sums[i] += rf_counter_get(&fields[i]);
    }
}
