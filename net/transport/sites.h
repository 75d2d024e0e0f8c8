/* SPDX-License-Identifier: MIT
 *
 * sites.h - a worker's connections, grouped by the site of their client (rf_address_site).
 *
 * Threads: one, except where a function says otherwise.
 */
#ifndef RF_NET_TRANSPORT_SITES_H
#define RF_NET_TRANSPORT_SITES_H

#include <stdatomic.h>

#include "core/base/hash_table.h"
#include "core/base/list.h"
#include "core/encoding/address.h"
#include "net/base/alarms.h"

/* Exists while it has connections. */
struct rf_site {
    struct rf_hash_table_link in_table;
    struct rf_address address;
    struct rf_alarm rank;
    uint32_t count;
    struct rf_list connections;

    /* For handshakes.h. */
    uint32_t begun_count;
    struct rf_list queued;
    struct rf_list_link in_turns;
};

/* What the workers can compare of a site. */
struct rf_site_load {
    uint32_t id; /* a hash of its address */
    uint32_t count;
};

/* Zero it, and set `seed`. */
struct rf_sites {
    uint64_t seed; /* secret, and the same for all workers */
    struct rf_hash_table table;
    struct rf_alarms ranks; /* used as a heap: the largest site is first */
    _Atomic(uint64_t) largest;
};

/* It must have no connections. */
void rf_sites_fini(struct rf_sites *sites);

/* Adds a connection from `address`. False: out of memory. Cost: O(log sites). */
RF_NODISCARD bool rf_sites_add(struct rf_sites *sites, const struct rf_address *address,
                               struct rf_list_link *connection);
void rf_sites_remove(struct rf_sites *sites, const struct rf_address *address,
                     struct rf_list_link *connection);

/* NULL: there is no such site. */
struct rf_site *rf_sites_find(const struct rf_sites *sites, const struct rf_address *address);
struct rf_site *rf_sites_largest(const struct rf_sites *sites);

/* The count is 0 if there is no such site. */
struct rf_site_load rf_sites_load(const struct rf_sites *sites, const struct rf_address *address);
struct rf_site_load rf_sites_largest_load(const struct rf_sites *sites); /* Threads: any. */

#endif
