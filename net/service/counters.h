/* SPDX-License-Identifier: MIT
 *
 * counters.h - the server's counters. Each worker has its own struct.
 */
#pragma once

#include "core/metrics/counters.h"
#include "net/service/code.h"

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
    X(connections_closed_evicted, regfast_connections_closed_total, "evicted")          \
    X(connections_closed_silent, regfast_connections_closed_total, "silent")            \
    X(handshakes_completed, regfast_tls_handshakes_total, "completed")                  \
    X(handshakes_failed, regfast_tls_handshakes_total, "failed")                        \
    X(handshakes_abandoned, regfast_tls_handshakes_total, "abandoned")                  \
    X(handshakes_timed_out, regfast_tls_handshakes_total, "timed_out")                  \
    X(handshakes_dropped, regfast_tls_handshakes_total, "dropped")                      \
    X(accept_errors, regfast_io_errors_total, "accept")                                 \
    X(io_errors, regfast_io_errors_total, "transfer")                                   \
    X(buffers_exhausted, regfast_worker_events_total, "buffer_shortage")                \
    X(memory_shortages, regfast_worker_events_total, "memory_shortage")                 \
    X(writes_refused, regfast_worker_events_total, "write_refused")                     \
    X(bytes_received, regfast_client_bytes_total, "received")                           \
    X(bytes_sent, regfast_client_bytes_total, "sent")                                   \
    X(requests_plaintext, regfast_insecure_requests_total, "plaintext")                 \
    X(requests_anonymous, regfast_insecure_requests_total, "anonymous")                 \
    X(keys_matched, regfast_keys_matched_total, "")                                     \
    X(watches_open, regfast_watches_open, "")                                           \
    X(watch_pages, regfast_watch_pages_total, "")                                       \
    X(watch_pages_copied, regfast_reply_cache_total, "watch_page,hit")                  \
    X(bodies_shared, regfast_reply_cache_total, "body,hit")                             \
    X(bodies_encoded, regfast_reply_cache_total, "body,miss")                           \
    X(ring_misses, regfast_reply_cache_total, "ring,miss")                              \
    X(watch_bytes, regfast_watch_bytes_total, "")                                       \
    X(keys_spread, regfast_worker_events_total, "key_spread")                           \
    X(zone_fallbacks, regfast_worker_events_total, "zone_fallback")                     \
    X(renewals_delegated, regfast_worker_events_total, "renewal")                       \
    X(batches, regfast_worker_events_total, "batch")                                    \
    X(waits_blocked, regfast_worker_events_total, "blocking_wait")                      \
    X(waits_spun, regfast_worker_events_total, "busy_wait")

struct rf_server_counters {
    alignas(64) RF_SERVER_COUNTERS(RF_COUNTER_FIELD) /* first: read as an array */
        struct rf_request_counters requests;
    struct rf_counter shortage_ns; /* when `memory_shortages` last grew; 0: never */
};

constexpr int RF_SERVER_COUNTERS_COUNT = RF_COUNTERS_COUNT(RF_SERVER_COUNTERS);

extern const struct rf_counter_info rf_server_counters_info[RF_SERVER_COUNTERS_COUNT];
