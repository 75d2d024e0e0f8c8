/* SPDX-License-Identifier: MIT
 *
 * process_metrics.h - the standard process_* metrics of Prometheus, the time, the outcome of
 * reloads, and the number of kept files.
 *
 * The main thread samples them, so that a scrape makes no system calls on a worker.
 */
#pragma once

#include "core/metrics/counters.h"

#define RF_PROCESS_COUNTERS(X)                                          \
    X(last_reload_failed, regfast_last_reload_failed, "")               \
    X(kept_files, regfast_data_dir_kept_files, "")                      \
    X(time_ms, regfast_time_seconds, "")                                \
    X(process_cpu_ms, process_cpu_seconds_total, "")                    \
    X(process_resident_memory_bytes, process_resident_memory_bytes, "") \
    X(process_virtual_memory_bytes, process_virtual_memory_bytes, "")   \
    X(process_open_fds, process_open_fds, "")                           \
    X(process_max_fds, process_max_fds, "")                             \
    X(process_start_time_ms, process_start_time_seconds, "")

RF_COUNTERS_STRUCT(rf_process_counters, RF_PROCESS_COUNTERS);

constexpr int RF_PROCESS_COUNTERS_COUNT = RF_COUNTERS_COUNT(RF_PROCESS_COUNTERS);

extern const struct rf_counter_info rf_process_counters_info[RF_PROCESS_COUNTERS_COUNT];

/* Zero it before the first sample. */
struct rf_process_metrics {
    struct rf_process_counters counters;
    uint64_t next_fd_scan_ns;
};

/* The first call records the start time. A value that cannot be read, for example without /proc,
 * keeps its previous sample. Threads: one. */
void rf_process_metrics_sample(struct rf_process_metrics *metrics);
