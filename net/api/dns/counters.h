/* SPDX-License-Identifier: MIT
 *
 * counters.h - the counters of the DNS thread.
 */
#pragma once

#include "core/metrics/counters.h"
#include "net/service/code.h"

/* X(field, metric family, label values): see core/metrics/counters.h. */
#define RF_DNS_COUNTERS(X)                                                      \
    X(dns_replies_truncated, regfast_dns_replies_truncated_total, "")           \
    X(dns_connections_open, regfast_dns_connections_open, "")                   \
    X(dns_connections_evicted, regfast_connections_closed_total, "dns_evicted") \
    X(dns_io_errors, regfast_io_errors_total, "dns")

struct rf_dns_counters {
    alignas(64) RF_DNS_COUNTERS(RF_COUNTER_FIELD) /* first: read as an array */
        struct rf_request_counters requests;
};

constexpr int RF_DNS_COUNTERS_COUNT = RF_COUNTERS_COUNT(RF_DNS_COUNTERS);

extern const struct rf_counter_info rf_dns_counters_info[RF_DNS_COUNTERS_COUNT];
