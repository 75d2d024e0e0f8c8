/* SPDX-License-Identifier: MIT
 *
 * result.h - what one measurement found: the load generator makes it, the report
 * prints it.
 */
#ifndef RF_BENCH_LOAD_RESULT_H
#define RF_BENCH_LOAD_RESULT_H

#include <stdbool.h>
#include <stdint.h>

#include "core/metrics/histogram.h"

enum { RF_BENCH_SETTING_SIZE = 16 };

/* The resident memory of a server's process before and with idle connections. */
struct bench_idle {
    uint32_t connections; /* 0: not measured */
    uint64_t before_size, with_size;
};

/*
 * One point: a server under one shape of load. Where several rounds were run, all that is measured
 * is of one of them, the round whose requests_per_second is the median, so that the figures of a
 * row belong together; the errors are those of all rounds.
 */
struct bench_result {
    const char *name;          /* "ceiling", "registry", "redis" and so on; static */
    const char *engine;        /* the server's: "uring", "epoll"; NULL: it has no choice; static */
    const char *client_engine; /* the generator's: "uring", "epoll"; static */
    bool busy_poll;            /* server and generator spin instead of blocking */
    uint32_t connections;      /* of all threads together */
    uint32_t depth;            /* requests in flight on each connection */
    uint32_t threads;          /* of the generator */
    uint32_t keys_per_request; /* 1: single matches */
    uint32_t rounds;
    double rate;                /* open loop: intended requests a second; 0: closed loop */
    uint64_t duration_ns;       /* of the round, without its warm-up */
    uint64_t requests;          /* measured; of an open loop those due in the round, late or not */
    double requests_per_second; /* answered in the round, median; keys: times keys_per_request */
    double requests_per_second_min, requests_per_second_max; /* of the rounds */
    uint64_t bytes_sent, bytes_received;                     /* in the round */
    uint64_t checked; /* answers compared with the local ring, in all rounds */
    uint64_t skipped; /* answers that could not be: the group changed meanwhile */
    uint64_t errors;  /* error replies, wrong answers, lost connections, in all rounds */
    double ratio;     /* of requests_per_second to that of the ceiling of the same shape and engine;
                         0: no ceiling was measured */

    /* These are known of a server that the benchmark has started; otherwise 0. */
    double requests_per_cpu_second; /* of all its threads, kernel included; a median of its own */
    double server_cpus;             /* how many it kept busy */
    char server_busy_poll[RF_BENCH_SETTING_SIZE]; /* a registry's -busy-poll */
    struct bench_idle idle;

    /* Nanoseconds from the send of a request, in an open loop from when it should have been sent,
     * to its reply. Owned by whoever made the result; never NULL. */
    struct rf_histogram *latencies;
};

#endif
