/* SPDX-License-Identifier: MIT */
#include "tools/registry/metrics.h"

#include "core/reconcile/reconciler.h"
#include "net/api/dns/counters.h"
#include "net/lease/shared.h"
#include "net/reconcile/thread.h"
#include "net/service/counters.h"
#include "net/source/gossip_metrics.h"
#include "tools/registry/process_metrics.h"

static void print_series(FILE *stream, enum rf_metric family, const struct rf_counter_info *rows,
                         size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (rows[i].family == family) {
            fprintf(stream, "\t%s\t%s\n", rows[i].name, rows[i].labels);
        }
    }
}

void rf_registry_print_metrics(FILE *stream)
{
    static struct rf_gossip_metrics gossip; /* too large for the stack */
    rf_gossip_metrics_init(&gossip);
    for (enum rf_metric i = 0; i < RF_METRIC_FAMILIES_COUNT; i++) {
        const struct rf_metric_family *family = &rf_metric_families[i];
        fprintf(stream, "%s\t%s\t%s\t%s\n", family->name, family->type, family->labels,
                family->help);
        print_series(stream, i, rf_server_counters_info, RF_SERVER_COUNTERS_COUNT);
        print_series(stream, i, rf_dns_counters_info, RF_DNS_COUNTERS_COUNT);
        print_series(stream, i, rf_source_file_counters_info, RF_EXTERNAL_SOURCES_COUNT);
        print_series(stream, i, rf_reconciler_counters_info, RF_RECONCILER_COUNTERS_COUNT);
        print_series(stream, i, rf_lease_counters_info, RF_LEASE_COUNTERS_COUNT);
        print_series(stream, i, gossip.info, RF_GOSSIP_METRICS_COUNT);
        print_series(stream, i, rf_process_counters_info, RF_PROCESS_COUNTERS_COUNT);
    }
}
