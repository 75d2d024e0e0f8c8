/* SPDX-License-Identifier: MIT
 *
 * context.h - everything that a worker needs to serve a request.
 */
#pragma once

#include <stdint.h>

#include "core/catalog/catalog.h"
#include "core/encoding/address.h"
#include "net/base/buffer.h"
#include "net/service/counters.h"
#include "net/service/info.h"
#include "net/service/load/balancers.h"
#include "net/service/load/hot_keys.h"
#include "net/service/watches.h"

struct rf_authorizer;
struct rf_encoder_client;
struct rf_writes;

/* Who sent the request. All zero: a plaintext client on the client port. */
struct rf_principal {
    bool is_admin; /* connected to the admin socket; only then are `uid` and `pid` set */
    uint32_t uid;
    uint32_t pid;
    bool is_tls;
    struct rf_address address; /* the client's address; empty on the admin socket */
};

/* Signals that requests of one worker wait for a ring to be built. rf_service_await_catalog sets
 * both flags. */
struct rf_ring_waits {
    /* The connection that is being served must run again after the next publication. The worker
     * notes that when the batch ends, and clears the flag. */
    bool is_requested;

    atomic_bool is_active; /* Some connection waits, so the publisher must wake the worker. */
};

/* Valid for one batch of requests, inside one epoch section. All pointers except `catalog` outlive
 * the connections. */
struct rf_service_context {
    const struct rf_catalog *catalog;
    const struct rf_info_source *info; /* the registry's identity, limits and write queues */

    /* Each worker has its own of these. */
    struct rf_server_counters *counters;
    struct rf_watches *watches;
    struct rf_writes *writes;
    struct rf_encoder_client *encoder; /* NULL: lists are encoded in place, and not cached */
    struct rf_buffer_pool *pool;
    struct rf_ring_waits *ring_waits;
    struct rf_sampler *sampler;       /* samples lookups for the list of hot keys */
    struct rf_balancers *balancers;   /* per-group state for lookups with a zone or spreading */
    struct rf_authorizer *authorizer; /* NULL without TLS and tokens */

    /* How often the worker has woken the connections that wait for rings. A waiting request tries
     * again when this changes. */
    uint64_t ring_wakes_count;

    struct rf_principal principal;
    uint64_t now_ns;     /* rf_clock_ns at the start of the worker's round */
    uint64_t timeout_ns; /* the time a client has to complete a request, or to read some reply */

    /* The worker has used the budget of this round of its event loop. Only a few simple lookups or
     * writes are answered at once (work.h). Anything else ends the connection's turn. */
    bool is_busy;

    bool is_stopping;      /* The server is shutting down gracefully. */
    uint64_t drain_end_ns; /* while stopping: new requests are served until this time */
};
