/* SPDX-License-Identifier: MIT
 *
 * counters.h - what the DNS thread counts.
 */
#ifndef RF_NET_PROTOCOL_DNS_COUNTERS_H
#define RF_NET_PROTOCOL_DNS_COUNTERS_H

#include "core/metrics/counters.h"

/* X(kind, name, unit, meaning) */
#define RF_DNS_COUNTERS(X)                                                                         \
    X(TOTAL, dns_queries_udp, "queries", "DNS queries over UDP")                                   \
    X(TOTAL, dns_queries_tcp, "queries", "DNS queries over TCP")                                   \
    X(TOTAL, dns_malformed, "messages", "DNS messages that are no valid queries")                  \
    X(TOTAL, dns_replies_not_found, "replies", "DNS replies: no such name (NXDOMAIN)")             \
    X(TOTAL, dns_replies_unavailable, "replies",                                                   \
      "DNS replies: the registry cannot know (SERVFAIL)")                                          \
    X(TOTAL, dns_replies_refused, "replies", "DNS replies: another zone, or an unknown operation") \
    X(TOTAL, dns_replies_truncated, "replies", "DNS replies without room for all members")         \
    X(GAUGE, dns_connections_open, "connections", "DNS connections open now")                      \
    X(TOTAL, dns_connections_evicted, "connections",                                               \
      "DNS connections closed to make room for a new one")                                         \
    X(TOTAL, dns_io_errors, "errors", "DNS datagrams not sent, and connections not accepted")

RF_COUNTERS_STRUCT(rf_dns_counters, RF_DNS_COUNTERS);

enum { RF_DNS_COUNTERS_COUNT = RF_COUNTERS_COUNT(RF_DNS_COUNTERS) };

extern const struct rf_counter_info rf_dns_counters_info[RF_DNS_COUNTERS_COUNT];

#endif
