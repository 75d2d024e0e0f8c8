/* SPDX-License-Identifier: MIT
 *
 * counters.h - the server's counters. Each worker has its own struct.
 */
#ifndef RF_NET_SERVICE_COUNTERS_H
#define RF_NET_SERVICE_COUNTERS_H

#include "core/metrics/counters.h"

/* X(field, metric family, label values): see core/metrics/counters.h. */
#define RF_SERVER_COUNTERS(X)                                                           \
    X(connections_accepted, regfast_connections_accepted_total, "")                     \
    X(connections_open, regfast_connections_open, "")                                   \
    X(connections_refused, regfast_connections_refused_total, "")                       \
    X(connections_closed_by_peer, regfast_connections_closed_total, "peer")             \
    X(connections_closed_malformed, regfast_connections_closed_total, "malformed")      \
    X(connections_closed_slow, regfast_connections_closed_total, "slow_client")         \
    X(connections_closed_idle, regfast_connections_closed_total, "idle")                \
    X(connections_closed_unknown, regfast_connections_closed_total, "unknown_protocol") \
    X(connections_closed_memory, regfast_connections_closed_total, "buffer_limit")      \
    X(accept_errors, regfast_io_errors_total, "accept")                                 \
    X(io_errors, regfast_io_errors_total, "transfer")                                   \
    X(buffers_exhausted, regfast_receive_buffer_shortages_total, "")                    \
    X(bytes_received, regfast_client_bytes_total, "received")                           \
    X(bytes_sent, regfast_client_bytes_total, "sent")                                   \
    X(requests_match, regfast_requests_total, "requests_match")                         \
    X(requests_match_many, regfast_requests_total, "requests_match_many")               \
    X(requests_owners, regfast_requests_total, "requests_owners")                       \
    X(requests_members, regfast_requests_total, "requests_members")                     \
    X(requests_groups, regfast_requests_total, "requests_groups")                       \
    X(requests_info, regfast_requests_total, "requests_info")                           \
    X(requests_ping, regfast_requests_total, "requests_ping")                           \
    X(requests_watch, regfast_requests_total, "requests_watch")                         \
    X(calls_http, regfast_requests_total, "calls_http")                                 \
    X(calls_grpc, regfast_requests_total, "calls_grpc")                                 \
    X(replies_not_found, regfast_requests_total, "replies_not_found")                   \
    X(replies_malformed, regfast_requests_total, "replies_malformed")                   \
    X(replies_limit, regfast_requests_total, "replies_limit")                           \
    X(replies_unsupported, regfast_requests_total, "replies_unsupported")               \
    X(replies_refused, regfast_requests_total, "replies_refused")                       \
    X(replies_unavailable, regfast_requests_total, "replies_unavailable")               \
    X(keys_matched, regfast_keys_matched_total, "")                                     \
    X(watches_open, regfast_watches_open, "")                                           \
    X(watch_pages, regfast_watch_pages_total, "")                                       \
    X(watch_pages_copied, regfast_watch_cache_hits_total, "")                           \
    X(watch_bytes, regfast_watch_bytes_total, "")                                       \
    X(batches, regfast_worker_batches_total, "")                                        \
    X(waits_blocked, regfast_worker_waits_total, "blocking")                            \
    X(waits_spun, regfast_worker_waits_total, "busy_poll")

RF_COUNTERS_STRUCT(rf_server_counters, RF_SERVER_COUNTERS);

enum { RF_SERVER_COUNTERS_COUNT = RF_COUNTERS_COUNT(RF_SERVER_COUNTERS) };

extern const struct rf_counter_info rf_server_counters_info[RF_SERVER_COUNTERS_COUNT];

#endif
