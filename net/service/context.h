/* SPDX-License-Identifier: MIT
 *
 * context.h - everything that a worker needs to serve a request.
 */
#ifndef RF_NET_SERVICE_CONTEXT_H
#define RF_NET_SERVICE_CONTEXT_H

#include <stdbool.h>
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
    struct rf_address address; /* of the client; empty on the admin socket */
};

/* The requests of one worker that wait for rings. */
struct rf_ring_waits {
    bool is_requested;     /* by the connection that is being served, which the worker must wake */
    atomic_bool is_active; /* the publisher must wake the worker */
};

/* Valid for one batch of requests, inside one epoch section. All pointers except `catalog` outlive
 * the connections. */
struct rf_service_context {
    const struct rf_catalog *catalog;
    const struct rf_info_source *info;
    struct rf_server_counters *counters; /* per worker */
    struct rf_watches *watches;          /* per worker */
    struct rf_writes *writes;            /* per worker */
    struct rf_encoder_client *encoder;   /* per worker; may be NULL */
    struct rf_buffer_pool *pool;         /* per worker */
    struct rf_ring_waits *ring_waits;    /* per worker */
    struct rf_sampler *sampler;          /* per worker */
    struct rf_balancers *balancers;      /* per worker */
    struct rf_authorizer *authorizer;    /* per worker; NULL without TLS and tokens */
    uint64_t ring_wakes_count;           /* how often the worker has woken them */
    struct rf_principal principal;
    uint64_t now_ns;
    uint64_t timeout_ns; /* for a client to complete its request, or to read part of its reply */
    /* The worker has done enough for this round. Only a few simple lookups or writes are answered
     * at once (work.h). Anything else ends the connection's turn. */
    bool is_busy;
    bool is_stopping;
    uint64_t drain_end_ns; /* while stopping: new requests are served until then */
};

#endif
