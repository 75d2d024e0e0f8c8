/* SPDX-License-Identifier: MIT
 *
 * guest.h - a guest is a member that does not gossip itself. A registry, its host, speaks for it.
 * An order says what to do with a guest: `net` makes it, and `gossip` carries it out.
 */
#ifndef RF_CORE_VALUE_GUEST_H
#define RF_CORE_VALUE_GUEST_H

#include "core/value/address.h"
#include "core/value/member.h"

#define RF_GUEST_CHECK_TAG "checked-by" /* its value is the `check` of the order */

enum {
    RF_GUEST_TTL_S_DEFAULT = 30,
    RF_GUEST_TTL_S_MAX = 3600,
    RF_GUESTS_HOSTED_MAX = 4096, /* of one registry: gossip tells of some 100 in a second */
    RF_GUESTS_MAX = 16384,       /* that a node remembers: some 3 MB in each push/pull */
};

/* The numbers are on the wire. */
enum rf_guest_op {
    RF_GUEST_PUT,    /* registers, changes or renews */
    RF_GUEST_RENEW,  /* renews a guest that is registered, and changes nothing */
    RF_GUEST_DELETE, /* the guest leaves */
};

enum { RF_GUEST_OPS_COUNT = RF_GUEST_DELETE + 1 };

/* An order that was passed on to the guest's host. Zeroed: it was not. */
struct rf_guest_forward {
    uint64_t id;
    struct rf_address host;
    uint64_t next_ns;
    unsigned tries_count;
};

struct rf_guest_order {
    enum rf_guest_op op;
    char id[RF_NAME_SIZE_MAX + 1];
    char group[RF_NAME_SIZE_MAX + 1];

    /* For RF_GUEST_PUT. An empty text is not given. */
    char addr[RF_NAME_SIZE_MAX + 1];
    char check[RF_NAME_SIZE_MAX + 1];
    char placement[RF_NAME_SIZE_MAX + 1];
    char hash_key[RF_NAME_SIZE_MAX + 1];
    bool has_weight;
    uint32_t weight;
    uint32_t ttl_s; /* when any order is done: that of the guest */

    /* Written by gossip. */
    char via[RF_NAME_SIZE_MAX + 1]; /* when it is done: the host */
    struct rf_guest_forward forward;
};

#endif
