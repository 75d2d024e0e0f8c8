/* SPDX-License-Identifier: MIT
 *
 * registries.h - registry selection and reconnect backoff.
 *
 * The registry whose last failure is oldest comes next, so all are tried before any is retried.
 * Registries that have not failed are used in the configured order, or in a random order to spread
 * clients. The backoff doubles with each consecutive failure.
 *
 * Configured registries come before discovered ones, and are never forgotten. A discovered one is
 * unproven until it has responded: behind NAT or a load balancer its address may be unreachable.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "client/c/connection/name.h"
#include "core/base/error.h"
#include "core/base/random.h"
#include "core/base/slice.h"
#include "core/catalog/freshness.h"
#include "core/encoding/address.h"

constexpr int RF_REGISTRIES_CONFIGURED_MAX = 16;             /* bounds the duration of one call */
constexpr int RF_REGISTRIES_MAX = 32;                        /* including discovered registries */
constexpr int RF_REGISTRY_TEXT_SIZE = RF_HOST_SIZE_MAX + 16; /* host, brackets, colon, port, NUL */
constexpr int RF_REGISTRY_BACKOFF_MS_MIN = 50;  /* after the first failure, before jitter */
constexpr int RF_REGISTRY_AVOID_MS = 30 * 1000; /* long enough to learn all members */
constexpr int RF_REGISTRY_BACKOFF_MS_MAX = 2000;

struct rf_registry {
    struct rf_host_port host_port;
    struct rf_name name;
    char text[RF_REGISTRY_TEXT_SIZE]; /* "HOST:PORT", as configured; "": the entry is free */
    const char *trusted_host; /* the configured host through which it was discovered, or its own */
    uint64_t rank;            /* breaks ties; lower comes first */
    struct rf_address first;  /* the resolved address to try first; ip_size 0: any */
    bool is_configured;       /* never removed by discovery */
    bool is_discovered;       /* a registry has listed it, at any time */
    bool is_gone;             /* it seems to have left the cluster */
    bool is_in_use;           /* a lease has a connection to it, so discovery keeps it */
    bool has_answered;        /* at least once */
    bool has_refused;         /* the last connection: its TLS or its token */
    uint32_t failures;        /* consecutive */
    uint64_t failed_ns;       /* 0: never */
    uint64_t backoff_ns;      /* end of the backoff */
    uint64_t avoid_until_ns;  /* until then, its data is considered stale or incomplete */
    enum rf_cluster_state state; /* that it last reported; valid until then, if not current */
};

struct rf_registries {
    struct rf_random random;
    bool in_order;
    uint64_t ranked;         /* the next rank, if `in_order` */
    size_t count;            /* of the entries that are not free */
    size_t configured_count; /* the first entries */
    struct rf_registry entries[RF_REGISTRIES_MAX];
};

/*
 * Parses "HOST:PORT,HOST:PORT,...".
 * Errors: -EINVAL.
 */
[[nodiscard]] int rf_registries_init(struct rf_registries *registries, const char *text,
                                     bool in_order, uint64_t seed, struct rf_error *err);

/* Abandons the lookups of their names. `registries` may be all zero. */
void rf_registries_fini(struct rf_registries *registries);

/*
 * Applies a reply to REGISTRIES from `current`. Only a list that `is_complete` removes entries, and
 * no entry moves. Invalid addresses are ignored, as are those that do not fit.
 */
void rf_registries_discover(struct rf_registries *registries, struct rf_registry *current,
                            struct rf_slice list, bool is_complete);

static inline bool rf_registry_is_unproven(const struct rf_registry *registry)
{
    return !registry->is_configured && !registry->has_answered;
}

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

/* Moves the registries that are gone behind one that fails at `now_ns`, and optionally the unproven
 * ones too. */
void rf_registries_postpone(struct rf_registries *registries, bool includes_unproven,
                            uint64_t now_ns);

/*
 * Records a failure and starts the backoff. `up_ns` is when the connection was established, or 0. A
 * connection that lasted long enough resets the backoff.
 */
void rf_registries_failed(struct rf_registries *registries, struct rf_registry *registry,
                          uint64_t up_ns, uint64_t now_ns);
