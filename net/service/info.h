/* SPDX-License-Identifier: MIT
 *
 * info.h - what the INFO operation says of a node: who it is, what it publishes, what it counted.
 */
#ifndef RF_NET_SERVICE_INFO_H
#define RF_NET_SERVICE_INFO_H

#include <stdatomic.h>
#include <stdint.h>

#include "core/catalog/catalog.h"
#include "core/metrics/histogram.h"
#include "core/wire/wire.h"
#include "net/service/counters.h"

enum {
    RF_WORKERS_MAX = 256, /* threads; more cores than this gain nothing for one port */

    /* A frame with every row at its longest: texts are cut at RF_INFO_TEXT_SIZE_MAX. */
    RF_INFO_REPLY_SIZE_MAX = 32 * 1024,
    RF_INFO_TEXT_SIZE_MAX = 512, /* a reason or a node's id; both are shorter in practice */
    RF_INFO_OTHERS_MAX = 512,    /* counters besides the server's own, in all tables */
    RF_INFO_VIEWS_MAX = 8,       /* tables of such counters */
};

/* Facts that do not change while a server runs, but for the atomic ones. Borrowed strings. */
struct rf_info_source {
    const char *program_version;
    const char *node_id;
    const char *engine;
    const char *engine_reason;
    _Atomic(const char *) gossip; /* "HOST:PORT" to join the cluster; NULL until it is known */
    _Atomic(bool) is_leaving;
    uint64_t instance; /* of this start, at random, not 0: versions are counted anew by each */
    uint64_t started_ns;
    _Atomic(uint64_t) connections_max;
    unsigned workers_count;
    const struct rf_server_counters *const *counters;  /* one for each worker */
    const struct rf_histogram *const *latencies;       /* likewise: of requests, in the server */
    struct rf_counters_view others[RF_INFO_VIEWS_MAX]; /* of the rest of the program */
    struct rf_status_snapshot *status;                 /* net/service/status.h; may be NULL */
    struct rf_write_queue *writes; /* net/service/write_queue.h; NULL: no writes */
};

struct rf_info_counters {
    const struct rf_counter_info *rows[RF_INFO_OTHERS_MAX + RF_SERVER_COUNTERS_COUNT];
    uint64_t values[RF_INFO_OTHERS_MAX + RF_SERVER_COUNTERS_COUNT];
    size_t count;
};

/* All counters, and the request latency, summed over the workers. Threads: any. */
void rf_info_counters(const struct rf_info_source *source, struct rf_info_counters *ret_counters);
void rf_info_latency(const struct rf_info_source *source, struct rf_histogram *ret_latency);

/*
 * Writes the reply. Returns the size of the frame, or 0 if it does not fit `out_size`, which
 * RF_INFO_REPLY_SIZE_MAX always does.
 * Threads: any; counters are read while their workers count.
 * Cost:    a read of all counters, 30 KiB for each worker: some microseconds each.
 */
size_t rf_info_reply_encode(uint8_t *out, size_t out_size, uint32_t request_id,
                            const struct rf_info_source *source, const struct rf_catalog *catalog,
                            uint64_t now_ns);

#endif
