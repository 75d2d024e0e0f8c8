/* SPDX-License-Identifier: MIT
 *
 * gossip_metrics.h - a copy of the gossip counters that any thread can read.
 *
 * Names carry the prefix of their table: gossip_, swim_ or serf_.
 */
#pragma once

#include "core/metrics/counters.h"
#include "gossip/gossip.h"

constexpr int RF_GOSSIP_METRICS_COUNT =
    RF_GOSSIP_COUNTERS_COUNT + RF_COUNTERS_COUNT(RF_SWIM_STATS) + RF_COUNTERS_COUNT(RF_SERF_STATS);
constexpr int RF_GOSSIP_METRIC_NAME_SIZE = 32 + 1;

struct rf_gossip_metrics {
    struct rf_counter values[RF_GOSSIP_METRICS_COUNT];
    struct rf_counter_info info[RF_GOSSIP_METRICS_COUNT]; /* constant once initialised */
    char names[RF_GOSSIP_METRICS_COUNT][RF_GOSSIP_METRIC_NAME_SIZE];
};

/* Zeroes the values and builds the names. The struct must not move afterwards. */
void rf_gossip_metrics_init(struct rf_gossip_metrics *metrics);

/*
 * Refreshes the copy. If the gossip thread does not respond, the SWIM and Serf values stay
 * unchanged.
 * Threads: one. Waits for the gossip thread.
 */
void rf_gossip_metrics_copy(struct rf_gossip_metrics *metrics, struct rf_gossip *gossip);

/* Borrowed. Threads: any may read. */
struct rf_counters_view rf_gossip_metrics_view(const struct rf_gossip_metrics *metrics);
