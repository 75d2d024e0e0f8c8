/* SPDX-License-Identifier: MIT
 *
 * prefixes.h - a worker's connections, grouped by the prefix of their client, and by their class.
 *
 * A "prefix" is an IPv4 address or an IPv6 /64 (rf_address_prefix). It counts as one client.
 *
 * Threads: one, except where a function says otherwise.
 */
#pragma once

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

constexpr int RF_CLIENT_CLASSES_COUNT = RF_CLIENT_TRUSTED + 1;

/* The connections of one prefix and class. */
struct rf_prefix_share {
    struct rf_alarm rank;
    uint32_t id; /* a hash of the prefix's address */
    uint32_t count;
    struct rf_list connections;
};

/* Exists while it has connections. */
struct rf_prefix {
    struct rf_hash_table_link in_table;
    struct rf_address address;
    uint32_t count;
    struct rf_prefix_share shares[RF_CLIENT_CLASSES_COUNT];

    /* For handshakes.h. */
    uint32_t begun_count;
    struct rf_list queued;
    struct rf_list_link in_turns;
};

/* What the workers can compare of a prefix. */
struct rf_prefix_load {
    uint32_t id; /* a hash of its address */
    uint32_t count;
};

/* Zero it, and set `seed`. */
struct rf_prefixes {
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
void rf_prefixes_fini(struct rf_prefixes *prefixes);

/* Adds a connection from `address`. False: out of memory. Cost: O(log prefixes). */
[[nodiscard]] bool rf_prefixes_add(struct rf_prefixes *prefixes, const struct rf_address *address,
                                   enum rf_client_class client_class,
                                   struct rf_list_link *connection);
void rf_prefixes_remove(struct rf_prefixes *prefixes, const struct rf_address *address,
                        enum rf_client_class client_class, struct rf_list_link *connection);
void rf_prefixes_move(struct rf_prefixes *prefixes, const struct rf_address *address,
                      enum rf_client_class from, enum rf_client_class to,
                      struct rf_list_link *connection);

/* NULL: there is no such prefix. */
struct rf_prefix *rf_prefixes_find(const struct rf_prefixes *prefixes,
                                   const struct rf_address *address);

/* Among equals, returns the share that has been unchanged longest. NULL: the class is empty. */
struct rf_prefix_share *rf_prefixes_largest(const struct rf_prefixes *prefixes,
                                            enum rf_client_class client_class);

/* The count is 0 if there is no such prefix. */
struct rf_prefix_load rf_prefixes_load(const struct rf_prefixes *prefixes,
                                       const struct rf_address *address,
                                       enum rf_client_class client_class);

/* The largest share of a class, and the number of all its connections. Threads: any. */
struct rf_prefix_load rf_prefixes_largest_load(const struct rf_prefixes *prefixes,
                                               enum rf_client_class client_class);
uint32_t rf_prefixes_count(const struct rf_prefixes *prefixes, enum rf_client_class client_class);
