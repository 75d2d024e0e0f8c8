/* SPDX-License-Identifier: MIT
 *
 * sites.h - a worker's connections, grouped by the site of their client (rf_address_site), and by
 * their class.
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

/* What a client has shown of itself. net/server/admission.h says what follows from it. */
enum rf_client_class {
    RF_CLIENT_NEW,       /* it has had no time to send a token yet */
    RF_CLIENT_ANONYMOUS, /* it has had that time */
    RF_CLIENT_TRUSTED,   /* it has sent a token or written a lease, or the registry has no tokens */
};

enum { RF_CLIENT_CLASSES_COUNT = RF_CLIENT_TRUSTED + 1 };

/* The connections of one site and class. */
struct rf_site_share {
    struct rf_alarm rank;
    uint32_t id; /* a hash of the site's address */
    uint32_t count;
    struct rf_list connections;
};

/* Exists while it has connections. */
struct rf_site {
    struct rf_hash_table_link in_table;
    struct rf_address address;
    uint32_t count;
    struct rf_site_share shares[RF_CLIENT_CLASSES_COUNT];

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
    uint32_t changes_count; /* modulo 2^32; orders shares of equal size */
    struct {
        struct rf_alarms ranks; /* used as a heap: the largest share is first */
        _Atomic(uint64_t) largest;
        _Atomic(uint32_t) count;
    } classes[RF_CLIENT_CLASSES_COUNT];
};

/* It must have no connections. */
void rf_sites_fini(struct rf_sites *sites);

/* Adds a connection from `address`. False: out of memory. Cost: O(log sites). */
RF_NODISCARD bool rf_sites_add(struct rf_sites *sites, const struct rf_address *address,
                               enum rf_client_class client_class, struct rf_list_link *connection);
void rf_sites_remove(struct rf_sites *sites, const struct rf_address *address,
                     enum rf_client_class client_class, struct rf_list_link *connection);
void rf_sites_move(struct rf_sites *sites, const struct rf_address *address,
                   enum rf_client_class from, enum rf_client_class to,
                   struct rf_list_link *connection);

/* NULL: there is no such site. */
struct rf_site *rf_sites_find(const struct rf_sites *sites, const struct rf_address *address);

/* Among equals, returns the share that has been unchanged longest. NULL: the class is empty. */
struct rf_site_share *rf_sites_largest(const struct rf_sites *sites,
                                       enum rf_client_class client_class);

/* The count is 0 if there is no such site. */
struct rf_site_load rf_sites_load(const struct rf_sites *sites, const struct rf_address *address,
                                  enum rf_client_class client_class);

/* The largest share of a class, and the number of all its connections. Threads: any. */
struct rf_site_load rf_sites_largest_load(const struct rf_sites *sites,
                                          enum rf_client_class client_class);
uint32_t rf_sites_count(const struct rf_sites *sites, enum rf_client_class client_class);

#endif
