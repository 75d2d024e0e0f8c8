/* SPDX-License-Identifier: MIT
 *
 * server_address.h - finds the address of this host at which a server accepts connections.
 *
 * client/go/address.go has the same rules.
 */
#ifndef RF_CORE_OS_SERVER_ADDRESS_H
#define RF_CORE_OS_SERVER_ADDRESS_H

#include "core/encoding/address.h"

/* Starts zeroed. */
struct rf_server_address {
    struct rf_address address; /* to advertise */
    bool is_open;              /* the server has accepted a connection there */
};

/* Is told of a change before the member advertises it. It must not block. */
typedef void rf_server_callback(void *context, const struct rf_server_address *server);

/*
 * Chooses the first address at which the server listens: `guess`, which has its port, then the
 * host's other addresses, and then loopback. If `guess` is a loopback address, those come first.
 * While the server listens nowhere, the result is `guess`. Returns whether the address has changed.
 *
 * An address that is open is not tried again, so repeated calls make no connections to the server,
 * and it may restart without a change.
 * Cost: microseconds for each address; 250 ms once if the server's accept queue is full.
 */
bool rf_server_address_update(struct rf_server_address *server, const struct rf_address *guess);

/* Whether something listens at this port on an address that other hosts can reach. */
bool rf_port_is_public(uint16_t port);

#endif
