/* SPDX-License-Identifier: MIT
 *
 * registries.h - the registries that a client may ask: which one is next, and when.
 *
 * The registry whose last failure is oldest is next, so each one is tried before any is tried
 * again. Registries that have not failed keep their order: the given one, or a random one, which
 * spreads the clients. After each failure in a row a registry rests longer.
 *
 * Given registries come before discovered ones. Behind a port forward the address of a discovered
 * registry may lead nowhere. So until it has answered, it also comes after each registry that is
 * known to be there.
 */
#ifndef RF_CLIENT_CONNECTION_REGISTRIES_H
#define RF_CLIENT_CONNECTION_REGISTRIES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"
#include "core/base/random.h"
#include "core/value/address.h"

enum {
    RF_REGISTRIES_CONFIGURED_MAX = 16, /* enough for any cluster; bounds the time of one call */
    RF_REGISTRIES_MAX = 32,            /* with those that were discovered */
    RF_REGISTRY_TEXT_SIZE = RF_HOST_SIZE_MAX + 16, /* host, brackets, colon, port, NUL */
    RF_REGISTRY_BACKOFF_MS_MIN = 50,               /* after the first failure, +-50 % */
    RF_REGISTRY_AVOID_MS = 30 * 1000,              /* enough to hear of all members */
    RF_REGISTRY_BACKOFF_MS_MAX = 2000,             /* after many */
};

struct rf_registry {
    struct rf_host_port host_port;
    char text[RF_REGISTRY_TEXT_SIZE]; /* "HOST:PORT", as it was given */
    uint64_t rank;                    /* of two that have not failed the lower one is first */
    struct rf_address first;          /* of its name: the one to begin with; ip_size 0: any */
    bool is_configured;               /* by the program: stays, whoever is discovered */
    bool is_discovered;               /* by the last list that was discovered */
    bool has_answered;                /* at least once */
    uint32_t failures;                /* in a row */
    uint64_t failed_ns;               /* 0: never */
    uint64_t backoff_ns;              /* until then it rests */
    uint64_t avoid_until_ns;          /* until then others are better: they know more members */
};

struct rf_registries {
    struct rf_random random;
    bool in_order;
    uint64_t ranked; /* the next rank, if they are in order */
    size_t count;
    struct rf_registry entries[RF_REGISTRIES_MAX];
};

/* Reads "HOST:PORT,HOST:PORT,...". Errors: -EINVAL. */
RF_NODISCARD int rf_registries_init(struct rf_registries *registries, const char *text,
                                    bool in_order, uint64_t seed, struct rf_error *err);

/*
 * Registries that were discovered: between begin and end, add each. What was discovered before and
 * is not any more goes, but for `current` (may be NULL). Bad ones, and more than there is room for
 * beside those before, are left out.
 * Returns where `current` is now.
 */
void rf_registries_discovery_begin(struct rf_registries *registries);
void rf_registries_discovery_add(struct rf_registries *registries, const char *text);
struct rf_registry *rf_registries_discovery_end(struct rf_registries *registries,
                                                struct rf_registry *current);

/* The one to try next. */
struct rf_registry *rf_registries_next(struct rf_registries *registries);
const struct rf_registry *rf_registries_next_const(const struct rf_registries *registries);

/* This registry knows fewer members than we do. Returns whether another one is worth a try. If all
 * have been tried, the client stays with the last one for a while. */
bool rf_registries_mark_incomplete(const struct rf_registries *registries,
                                   struct rf_registry *registry, uint64_t now_ns);

/* This registry does not hear the others. Returns whether to look for a better one: once, until the
 * doubt is over. That may be the same one, as an address can stand for several. */
bool rf_registries_mark_stale(struct rf_registry *registry, uint64_t now_ns);

/* A registry has closed its connection, so its machine is there: discovered registries that have
 * never answered are not tried before it is tried again. */
void rf_registries_postpone_unproven(struct rf_registries *registries, uint64_t now_ns);

/* It could not be reached, or its connection was lost. `up_ns` is since when it has been
 * connected, 0: it was not; having been of use for some time it begins anew with its rests. */
void rf_registries_failed(struct rf_registries *registries, struct rf_registry *registry,
                          uint64_t up_ns, uint64_t now_ns);

#endif
