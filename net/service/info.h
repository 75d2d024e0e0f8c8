/* SPDX-License-Identifier: MIT
 *
 * info.h - the registry's identity and statistics, for the INFO operation and /metrics.
 */
#pragma once

#include <stdatomic.h>
#include <stdint.h>

#include "core/catalog/catalog.h"
#include "core/metrics/histogram.h"
#include "core/wire/wire.h"
#include "net/service/counters.h"

constexpr int RF_WORKERS_MAX = 256; /* more threads gain nothing on one port */

constexpr int RF_INFO_REPLY_SIZE_MAX = 36 * 1024; /* a frame with every row at its maximum size */
constexpr int RF_INFO_TEXT_SIZE_MAX = 512;        /* longer values are truncated */
constexpr int RF_INFO_OTHERS_MAX = 384; /* counters besides the server's own, in all tables */
constexpr int RF_INFO_VIEWS_MAX = 8;    /* tables of such counters */

/* Constant while the server runs, except for the atomic fields. All pointers are borrowed. */
struct rf_info_source {
    const char *program_version;
    const char *node_id;       /* the name of this registry */
    const char *engine;        /* "uring" or "epoll" */
    const char *engine_reason; /* why that engine was chosen, as text */
    const char *http_hosts;    /* comma-separated names allowed in the Host header; may be NULL */
    const char *advertise;     /* "HOST:PORT", whose host is allowed there too; may be NULL */
    bool is_loopback;          /* the client port is bound to a loopback address */
    _Atomic(const char *) gossip; /* "HOST:PORT" for joining the cluster; NULL until it is known */
    _Atomic(bool) is_leaving;     /* Readiness probes fail, but requests are still served. */
    _Atomic(const char *) hung_thread; /* the static name of a thread that hangs; NULL: none does */
    uint64_t instance;   /* random and not 0; identifies this run, as versions restart from 1 */
    uint64_t started_ns; /* the server's start, from rf_clock_ns */
    uint64_t started_wall_ns;               /* the server's start, from rf_clock_wall_ns */
    _Atomic(bool) requires_tls;             /* Without TLS, only RF_ACCESS_HEALTH is allowed. */
    _Atomic(uint64_t) connections_max;      /* the limit for all workers together */
    _Atomic(int64_t) certificate_end_s;     /* when the certificate expires, Unix time; 0: no TLS */
    _Atomic(int64_t) certificate_overdue_s; /* when its renewal is overdue; see rf_tls_validity */
    _Atomic(int64_t) required_end_s;        /* when every client refuses it; see rf_tls_validity */
    _Atomic(uint64_t) tokens_digest;        /* a hash of the tokens file; 0: there is none */

    /* The workers that serve the client port. */
    unsigned workers_count;
    const struct rf_server_counters *const *counters; /* [workers_count] */
    const struct rf_histogram *const *latencies;      /* [workers_count] */

    struct rf_counters_view others[RF_INFO_VIEWS_MAX]; /* the counters of other modules */

    /* Each of these may be NULL. */
    const struct rf_request_counters *dns_requests;
    const struct rf_request_counters *admin_requests;
    struct rf_status_snapshot *status; /* the state of the cluster, for the web UI (status.h) */
    struct rf_write_queue *writes;     /* takes registrations; NULL: they are refused */
    struct rf_write_queue *admin;      /* takes admin requests; NULL: there is no admin socket */
};

/* A snapshot of all counters: rows[i] describes values[i], for i below `count`. */
struct rf_info_counters {
    const struct rf_counter_info *rows[RF_INFO_OTHERS_MAX + RF_SERVER_COUNTERS_COUNT];
    uint64_t values[RF_INFO_OTHERS_MAX + RF_SERVER_COUNTERS_COUNT];
    size_t count;
};

struct rf_info_requests {
    uint64_t counts[RF_VIAS_COUNT][RF_METHODS_COUNT][RF_CODES_COUNT];
};

/* These sum over all threads. Threads: any. */
void rf_info_counters(const struct rf_info_source *source, struct rf_info_counters *ret_counters);
void rf_info_requests(const struct rf_info_source *source, struct rf_info_requests *ret_requests);
void rf_info_latency(const struct rf_info_source *source, struct rf_histogram *ret_latency);

/*
 * Encodes the INFO reply. Returns the size of the frame, or 0 if it does not fit in `out_size`.
 * RF_INFO_REPLY_SIZE_MAX is always enough.
 * Threads: any.
 * Cost:    reads about 40 KiB per worker, which takes a few microseconds each.
 */
size_t rf_info_reply_encode(uint8_t *out, size_t out_size, uint32_t request_id,
                            const struct rf_info_source *source, const struct rf_catalog *catalog,
                            uint64_t now_ns);
