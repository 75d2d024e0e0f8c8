/* SPDX-License-Identifier: MIT
 *
 * guest.h - registration requests for leased members.
 *
 * A leased member does not gossip: the registry that holds its lease (its host) advertises it.
 * `net` creates the requests, and `gossip` executes them.
 */
#ifndef RF_CORE_VALUE_GUEST_H
#define RF_CORE_VALUE_GUEST_H

#include "core/value/address.h"
#include "core/value/member.h"

#define RF_GUEST_CHECK_TAG "checked-by" /* its value is the request's `check` */

enum {
    RF_GUEST_TTL_S_DEFAULT = 30,
    RF_GUEST_TTL_S_MAX = 3600,
    RF_GUESTS_HOSTED_MAX = 4096, /* per registry: gossip spreads about 100 per second */
    RF_GUESTS_MAX = 16384,       /* per node: about 3 MB in each push/pull */
};

/* These values are sent on the wire. */
enum rf_guest_op {
    RF_GUEST_PUT,    /* register, update or renew */
    RF_GUEST_RENEW,  /* renew an existing lease without changes */
    RF_GUEST_DELETE, /* deregister */
};

enum { RF_GUEST_OPS_COUNT = RF_GUEST_DELETE + 1 };

/* State of a request that was forwarded to the member's host. Zeroed if it was not forwarded. */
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

    /* For RF_GUEST_PUT. An empty string means unset. */
    char addr[RF_NAME_SIZE_MAX + 1];
    char check[RF_NAME_SIZE_MAX + 1];
    char placement[RF_NAME_SIZE_MAX + 1];
    char hash_key[RF_NAME_SIZE_MAX + 1];
    bool has_weight;
    uint32_t weight;
    uint32_t ttl_s; /* on completion of any request: the member's TTL */

    /* Written by gossip. */
    char via[RF_NAME_SIZE_MAX + 1]; /* on completion: the member's host */
    struct rf_guest_forward forward;
};

#endif
