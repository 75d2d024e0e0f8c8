/* SPDX-License-Identifier: MIT */
#include "net/source/gossip_metrics.h"

#include <stdio.h>
#include <string.h>

#include "core/base/assert.h"
#include "core/base/countof.h"

static const struct rf_counter_info swim_info[] = {RF_SWIM_STATS(RF_COUNTER_ROW)};
static const struct rf_counter_info serf_info[] = {RF_SERF_STATS(RF_COUNTER_ROW)};

/* Appends the rows at `index`, with `prefix` before their names. Returns the next free index. */
static size_t add_rows(struct rf_gossip_metrics *metrics, size_t index, const char *prefix,
                       const struct rf_counter_info *rows, size_t count)
{
    size_t prefix_size = strlen(prefix);
    for (size_t i = 0; i < count; i++, index++) {
        bool has_prefix = strncmp(rows[i].name, prefix, prefix_size) == 0;
        int size = snprintf(metrics->names[index], RF_GOSSIP_METRIC_NAME_SIZE, "%s%s",
                            has_prefix ? "" : prefix, rows[i].name);
        RF_ASSERT(size > 0 && size < RF_GOSSIP_METRIC_NAME_SIZE);
        metrics->info[index] = rows[i];
        metrics->info[index].name = metrics->names[index];
    }
    return index;
}

void rf_gossip_metrics_init(struct rf_gossip_metrics *metrics)
{
    memset(metrics, 0, sizeof(*metrics));
    size_t index =
        add_rows(metrics, 0, "gossip_", rf_gossip_counters_info, RF_GOSSIP_COUNTERS_COUNT);
    index = add_rows(metrics, index, "swim_", swim_info, RF_COUNTOF(swim_info));
    index = add_rows(metrics, index, "serf_", serf_info, RF_COUNTOF(serf_info));
    RF_ASSERT(index == RF_GOSSIP_METRICS_COUNT);
}

void rf_gossip_metrics_copy(struct rf_gossip_metrics *metrics, struct rf_gossip *gossip)
{
    uint64_t driver[RF_GOSSIP_COUNTERS_COUNT] = {};
    rf_counters_add_to(rf_gossip_counters(gossip), RF_GOSSIP_COUNTERS_COUNT, driver);
    size_t index = 0;
    for (; index < RF_GOSSIP_COUNTERS_COUNT; index++) {
        rf_counter_set(&metrics->values[index], driver[index]);
    }
    struct rf_serf_stats stats;
    if (rf_gossip_get_serf_stats(gossip, &stats) < 0) {
        return;
    }
#define COPY_SWIM(name, family, labels) rf_counter_set(&metrics->values[index++], stats.swim.name);
#define COPY_SERF(name, family, labels) rf_counter_set(&metrics->values[index++], stats.name);
    RF_SWIM_STATS(COPY_SWIM)
    RF_SERF_STATS(COPY_SERF)
#undef COPY_SWIM
#undef COPY_SERF
    RF_ASSERT(index == RF_GOSSIP_METRICS_COUNT);
}

struct rf_counters_view rf_gossip_metrics_view(const struct rf_gossip_metrics *metrics)
{
    return (struct rf_counters_view){
        .info = metrics->info, .counters = metrics->values, .count = RF_GOSSIP_METRICS_COUNT};
}
