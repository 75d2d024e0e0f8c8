/* SPDX-License-Identifier: MIT
 *
 * result.h - the result of one measurement, passed from the load generator to the report.
 */
#pragma once

#include <stdint.h>

#include "core/metrics/histogram.h"

constexpr int RF_BENCH_TLS_TEXT_SIZE = 64;

/* The resident memory of a server's process before and with idle connections. */
struct bench_idle {
    uint32_t connections; /* 0: not measured */
    uint64_t before_size, with_size;
};

/* The replies that arrived in one second. The latencies of the last second also have the requests
 * that were still outstanding at its end. */
struct bench_second {
    uint64_t duration_ns; /* the last one may be shorter */
    uint64_t answered;
    uint64_t p99_ns, max_ns; /* 0: there is no sample */
};

/* One server under one load. */
struct bench_result {
    const char *name;                 /* "ceiling", "registry", "redis" and so on; static */
    const char *engine;               /* the server's: "uring", "epoll" or NULL; static */
    const char *client_engine;        /* the generator's: "uring", "epoll"; static */
    char tls[RF_BENCH_TLS_TEXT_SIZE]; /* the negotiated group and cipher suite; empty: plaintext */
    bool busy_poll;                   /* server and generator spin instead of blocking */
    uint32_t connections;             /* total of all threads */
    uint32_t depth;                   /* requests in flight on each connection */
    uint32_t threads;                 /* of the generator */
    uint32_t keys_per_request;        /* 1: single matches */
    const char *zone;                 /* of the lookups; borrowed; NULL: none */
    bool spread;
    double rate;                /* open loop: target requests per second; 0: closed loop */
    uint64_t duration_ns;       /* without the warm-up */
    uint64_t requests;          /* measured; in an open loop, all that were due */
    double requests_per_second; /* answered */
    uint64_t bytes_sent, bytes_received;
    uint64_t checked; /* answers compared with the local ring */
    uint64_t skipped; /* answers not checked because the group changed */
    uint64_t errors;  /* error replies, wrong answers, lost connections */

    /* How late the generator itself ran. In a closed loop, only the maximum is known. */
    uint64_t generator_delay_p99_ns, generator_delay_max_ns;

    /* These are only for an open loop. */
    uint64_t send_delay_max_ns; /* from the due time until the send, for any reason */
    uint64_t depth_limited;     /* requests that fell due while their connection was full */
    uint64_t unsent;            /* requests that still waited when the generator gave up */
    uint64_t round_trip_ns;     /* the lowest latency, including the warm-up; 0: no reply came */

    struct bench_second *seconds; /* owned by the result */
    uint32_t seconds_count;

    /* These are 0 unless the server's process is known. */
    double requests_per_cpu_second; /* all threads, user and kernel time */
    double server_cpus;             /* CPU utilization; 1 is one full CPU */
    struct bench_idle idle;

    /*
     * Nanoseconds from sending a request (in an open loop, from its due time) to its reply, or
     * until it was given up. Owned by the result; never NULL.
     */
    struct rf_histogram *latencies;
};
