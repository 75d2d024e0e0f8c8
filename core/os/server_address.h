/* SPDX-License-Identifier: MIT
 *
 * server_address.h - finds the address of this host at which a server accepts connections.
 *
 * client/go/address.go has the same rules.
 */
#pragma once

#include "core/base/error.h"
#include "core/encoding/address.h"

/* Starts zeroed. */
struct rf_server_address {
    struct rf_address address; /* to advertise */
    bool is_open;              /* the server has accepted a connection there */
    const char *loopback_host; /* not NULL: it was found only there, which is not advertised */
};

/* Is told of a change before the member advertises it. It must not block. */
typedef void rf_server_callback(void *context, const struct rf_server_address *server);

/*
 * Chooses the first address at which the server listens: `guess`, which has its port, then the
 * host's other addresses. Other hosts would take a loopback address for their own, so those follow
 * only if `is_cluster_on_loopback`, and come first if `guess` is one. While the server listens at
 * none, the result is `guess`. Returns whether the address or `loopback_host` has changed.
 *
 * An address that is open is not tried again, so repeated calls make no connections to the server,
 * and it may restart without a change.
 * Cost: microseconds for each address; 250 ms once if the server's accept queue is full.
 */
bool rf_server_address_update(struct rf_server_address *server, const struct rf_address *guess,
                              bool is_cluster_on_loopback);

/* Compares the addresses and `loopback_host`. */
bool rf_server_address_equal(const struct rf_server_address *a, const struct rf_server_address *b);

/* Returns "127.0.0.1" or "[::1]" if something listens at this port there, or else NULL. */
const char *rf_find_loopback_host(uint16_t port);

/* Names the remedies for a server that is at `loopback_host` instead of `addr`, which is HOST:PORT.
 * Returns -EADDRNOTAVAIL. */
int rf_server_loopback_error(const char *loopback_host, const char *addr, struct rf_error *err);

/* Whether something listens at this port on an address that other hosts can reach. */
bool rf_port_is_public(uint16_t port);
