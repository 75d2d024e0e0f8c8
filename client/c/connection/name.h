/* SPDX-License-Identifier: MIT
 *
 * name.h - the addresses of a registry's host name.
 *
 * A name has at most one lookup, which outlives the connection attempt that has started it. While
 * that lookup is slow, or if it fails, the addresses of the last answer are used.
 *
 * The addresses may be those of several registries, so they can be shuffled to spread the clients.
 */
#pragma once

#include <sys/types.h>

#include "core/os/resolver.h"

constexpr int RF_NAME_WAIT_MS = 500; /* after this time at the latest, a lookup counts as slow */

/* A zeroed struct has never been resolved. */
struct rf_name {
    struct rf_address addresses[RF_LOOKUP_ADDRESSES_MAX]; /* from the last successful lookup */
    int addresses_count;
    bool is_fixed;            /* the caller has set the addresses, and no lookup is made */
    uint64_t shuffle_seed;    /* fixes the order of the addresses; 0: keep the resolver's order */
    struct rf_lookup *lookup; /* the running DNS lookup; NULL: none */
    pid_t process;            /* the process in which that lookup runs, to detect a fork */
    uint64_t slow_ns;         /* from this time of rf_clock_ns on, the lookup counts as slow */
};

/*
 * Starts a lookup unless one is running. Only a new lookup uses `event_fd` and `slow_ns`.
 * Errors: as for rf_lookup_start, but only if the name has no addresses.
 */
[[nodiscard]] int rf_name_refresh(struct rf_name *name, const struct rf_host_port *host_port,
                                  int event_fd, uint64_t slow_ns, struct rf_error *err);

/*
 * After rf_name_refresh: returns 1 if the addresses should be used now, or 0 to wait.
 * Errors: that of the lookup, but only if the name has no addresses.
 */
[[nodiscard]] int rf_name_poll(struct rf_name *name, uint64_t now_ns, struct rf_error *err);

/*
 * Shuffles the addresses in the preferred network, as each lookup does, and puts them before the
 * others of their family. They are those with the same source address as the first one that has a
 * route. A member advertises its source address, so chance must not choose among networks.
 *
 * The same answer always gets the same order, so that a dial can resume where the last one stopped.
 */
void rf_name_shuffle(struct rf_name *name);

/* Abandons the lookup, if there is one. Call it before the struct goes away. */
void rf_name_end_lookup(struct rf_name *name);
