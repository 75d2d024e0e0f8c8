/* SPDX-License-Identifier: MIT
 *
 * counters.h - the counters of the DNS thread.
 */
#ifndef RF_NET_PROTOCOL_DNS_COUNTERS_H
#define RF_NET_PROTOCOL_DNS_COUNTERS_H

#include "core/metrics/counters.h"

/* X(field, metric family, label values): see core/metrics/counters.h. */
#define RF_DNS_COUNTERS(X)                                                        \
    X(dns_queries_udp, regfast_requests_total, "dns_queries_udp")                 \
    X(dns_queries_tcp, regfast_requests_total, "dns_queries_tcp")                 \
    X(dns_malformed, regfast_requests_total, "dns_malformed")                     \
    X(dns_replies_not_found, regfast_requests_total, "dns_replies_not_found")     \
    X(dns_replies_unavailable, regfast_requests_total, "dns_replies_unavailable") \
    X(dns_replies_refused, regfast_requests_total, "dns_replies_refused")         \
    X(dns_replies_truncated, regfast_dns_replies_truncated_total, "")             \
    X(dns_connections_open, regfast_dns_connections_open, "")                     \
    X(dns_connections_evicted, regfast_dns_connections_evicted_total, "")         \
    X(dns_io_errors, regfast_io_errors_total, "dns")

RF_COUNTERS_STRUCT(rf_dns_counters, RF_DNS_COUNTERS);

enum { RF_DNS_COUNTERS_COUNT = RF_COUNTERS_COUNT(RF_DNS_COUNTERS) };

extern const struct rf_counter_info rf_dns_counters_info[RF_DNS_COUNTERS_COUNT];

#endif
