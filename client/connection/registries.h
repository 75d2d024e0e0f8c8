/* SPDX-License-Identifier: MIT
 *
 * registries.h - registry selection and reconnect backoff.
 *
 * The registry whose last failure is oldest comes next, so all are tried before any is retried.
 * Registries that have not failed are used in the configured order, or in a random order to spread
 * clients. The backoff doubles with each consecutive failure.
 *
 * Configured registries come before discovered ones. Behind a port forward a discovered address may
 * be unreachable, so until it has responded it also comes after every registry known to be
 * reachable.
 */
#ifndef RF_CLIENT_CONNECTION_REGISTRIES_H
#define RF_CLIENT_CONNECTION_REGISTRIES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"
#include "core/base/random.h"
#include "core/catalog/freshness.h"
#include "core/value/address.h"

enum {
    RF_REGISTRIES_CONFIGURED_MAX = 16,             /* bounds the duration of one call */
    RF_REGISTRIES_MAX = 32,                        /* including discovered registries */
    RF_REGISTRY_TEXT_SIZE = RF_HOST_SIZE_MAX + 16, /* host, brackets, colon, port, NUL */
    RF_REGISTRY_BACKOFF_MS_MIN = 50,               /* after the first failure, before jitter */
    RF_REGISTRY_AVOID_MS = 30 * 1000,              /* long enough to learn all members */
    RF_REGISTRY_BACKOFF_MS_MAX = 2000,
};

struct rf_registry {
    struct rf_host_port host_port;
    char text[RF_REGISTRY_TEXT_SIZE]; /* "HOST:PORT", as configured */
    uint64_t rank;                    /* breaks ties; lower comes first */
    struct rf_address first;          /* the resolved address to try first; ip_size 0: any */
    bool is_configured;               /* never removed by discovery */
    bool is_discovered;               /* in the latest discovery result */
    bool has_answered;                /* at least once */
    bool has_refused;                 /* the last connection: its TLS or its token */
    uint32_t failures;                /* consecutive */
    uint64_t failed_ns;               /* 0: never */
    uint64_t backoff_ns;              /* end of the backoff */
    uint64_t avoid_until_ns;          /* until then, its data is considered stale or incomplete */
    enum rf_cluster_state state;      /* that it last reported; valid until then, if not current */
};

struct rf_registries {
    struct rf_random random;
    bool in_order;
    uint64_t ranked; /* the next rank, if `in_order` */
    size_t count;
    struct rf_registry entries[RF_REGISTRIES_MAX];
};

/*
 * Parses "HOST:PORT,HOST:PORT,...".
 * Errors: -EINVAL.
 */
RF_NODISCARD int rf_registries_init(struct rf_registries *registries, const char *text,
                                    bool in_order, uint64_t seed, struct rf_error *err);

/*
 * Replaces the discovered registries: call begin, add for each address, and end. Entries that were
 * not added again are removed, except `current` (may be NULL). Invalid addresses are ignored, as
 * are those that do not fit beside the previous entries. `end` returns the new location of
 * `current`.
 */
void rf_registries_discovery_begin(struct rf_registries *registries);
void rf_registries_discovery_add(struct rf_registries *registries, const char *text);
struct rf_registry *rf_registries_discovery_end(struct rf_registries *registries,
                                                struct rf_registry *current);

/* The registry to try next. */
struct rf_registry *rf_registries_next(struct rf_registries *registries);
const struct rf_registry *rf_registries_next_const(const struct rf_registries *registries);

/*
 * Marks a registry that is missing members. Returns whether another one is worth trying. Once all
 * have been tried, the client stays with the last one for a while.
 */
bool rf_registries_mark_incomplete(const struct rf_registries *registries,
                                   struct rf_registry *registry, uint64_t now_ns);

/*
 * Marks a registry that has reported `state`, which is not current. Returns whether to reconnect:
 * once per RF_REGISTRY_AVOID_MS, and whenever another registry has recently reported a better
 * state. Even the same entry is worth reconnecting to, since it may be a load balancer.
 */
bool rf_registries_mark_state(const struct rf_registries *registries, struct rf_registry *registry,
                              enum rf_cluster_state state, uint64_t now_ns);

/*
 * Call when a registry has closed the connection, which proves that its host is reachable. Moves
 * discovered registries that have never responded behind it.
 */
void rf_registries_postpone_unproven(struct rf_registries *registries, uint64_t now_ns);

/*
 * Records a failure and starts the backoff. `up_ns` is when the connection was established, or 0. A
 * connection that lasted long enough resets the backoff.
 */
void rf_registries_failed(struct rf_registries *registries, struct rf_registry *registry,
                          uint64_t up_ns, uint64_t now_ns);

#endif
