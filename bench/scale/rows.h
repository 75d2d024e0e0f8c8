/* SPDX-License-Identifier: MIT
 *
 * rows.h - the measurements of regfast bench scale. Each runs unchanged against all systems.
 */
#pragma once

#include "bench/scale/cluster.h"

/* In the order of measurement. */
enum rf_bench_row {
    RF_BENCH_REGISTRATION,
    RF_BENCH_REST,
    RF_BENCH_MEMORY,
    RF_BENCH_PROPAGATION,
    RF_BENCH_WATCHERS,
    RF_BENCH_DISK,
    RF_BENCH_JOIN,
    RF_BENCH_CHANGE,
    RF_BENCH_ROWS,
};

extern const char *const rf_bench_row_names[RF_BENCH_ROWS];

/* A row gives up to three figures. The names end in their units. */
enum rf_bench_figure {
    RF_BENCH_PROPAGATION_P50_MS,
    RF_BENCH_PROPAGATION_P99_MS,
    RF_BENCH_REGISTRATION_CPU_US,
    RF_BENCH_REGISTRATIONS_PER_S,
    RF_BENCH_CHANGE_CPU_US,
    RF_BENCH_CHANGE_SMALL_CPU_US,
    RF_BENCH_CHANGE_GROWTH,
    RF_BENCH_MEMORY_MIB,
    RF_BENCH_MEMBER_BYTES,
    RF_BENCH_REST_CPU_PERCENT,
    RF_BENCH_RENEWALS_PER_S,
    RF_BENCH_DISK_STEADY_BYTES,
    RF_BENCH_DISK_BURST_BYTES,
    RF_BENCH_JOIN_MS,
    RF_BENCH_WATCHERS_CPU_MS,
    RF_BENCH_WATCHERS_LAST_MS,
    RF_BENCH_FIGURES,
};

constexpr int RF_BENCH_SCALE_DURATION_MS_MAX = 10 * 60 * 1000; /* each change needs a port number */

/* All counts are at least 1. */
struct rf_bench_scale_config {
    uint32_t rows; /* a bit for each rf_bench_row */
    uint32_t members, groups, members_per_connection;
    uint32_t renewal_ms;      /* 0: as the libraries of each system */
    uint32_t matched_members; /* in the group of RF_BENCH_CHANGE */
    uint32_t watchers, watchers_per_connection;
    uint32_t duration_ms; /* of RF_BENCH_REST and of RF_BENCH_PROPAGATION */
    bool has_store;       /* the registries keep their leases in three etcd nodes */
    const char *data_dir;
};

/*
 * Measures the selected rows once, on new clusters like `model`, and shows `title` in the progress
 * on standard error. Sets the figures of those rows, and model->version. A figure that the system
 * lacks is NAN.
 * Errors: -EINTR a signal has arrived; any failure of a node or a request.
 */
[[nodiscard]] int rf_bench_scale_round(const struct rf_bench_scale_config *config,
                                       struct rf_bench_cluster *model, const char *title,
                                       double ret_figures[RF_BENCH_FIGURES], struct rf_error *err);
