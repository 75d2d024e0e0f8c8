/* SPDX-License-Identifier: MIT
 *
 * context.h - what answers are made from, and how far a client can trust them.
 */
#ifndef RF_NET_SERVICE_CONTEXT_H
#define RF_NET_SERVICE_CONTEXT_H

#include <stdbool.h>
#include <stdint.h>

#include "core/catalog/catalog.h"
#include "net/base/buffer.h"
#include "net/service/counters.h"
#include "net/service/info.h"
#include "net/service/watches.h"

/* A registry that reaches none of the others is ready after this time, if services have joined it.
 * Otherwise the last registry of a cluster could never come back. */
enum { RF_READY_ALONE_MS = 60 * 1000 };

/* Of one batch, inside one epoch section. The pointers but `catalog` outlive all connections. */
struct rf_service_context {
    const struct rf_catalog *catalog;
    const struct rf_info_source *info;
    struct rf_server_counters *counters; /* the worker's own */
    struct rf_watches *watches;          /* the worker's own */
    struct rf_buffer_pool *pool;         /* the worker's own */
    uint64_t now_ns;
    uint64_t timeout_ns; /* with a client that neither ends its request nor takes its reply */
    bool is_stopping;
    uint64_t goodbye_ns; /* while stopping: clients may ask until then */
};

/* Whether the registry knows all of a group (may be NULL). One that has not joined yet cannot say
 * that there is no such group. */
bool rf_is_sound(const struct rf_catalog *catalog, const struct rf_group *group);

/* Why a registry whose contact is not good cannot answer. A static text. */
const char *rf_unavailable_text(const struct rf_catalog *catalog);

/* Why new clients should go to another registry, as a static text. NULL: this one is ready. */
const char *rf_unready_text(const struct rf_service_context *context);

#endif
