/* SPDX-License-Identifier: MIT
 *
 * port.h - the addresses at which a service is checked.
 */
#pragma once

#include "net/outbound/check/check.h"

struct cli_port {
    struct rf_host_port endpoint;
    struct rf_address addresses[RF_CHECK_ADDRESSES_MAX];
    size_t count;
};

/*
 * Resolves `endpoint`, which may block. An empty host means this host: the first address is then
 * its address toward `registries`. One of the other family may follow, and the last two are
 * loopback. Errors: -EHOSTUNREACH, unknown host.
 */
[[nodiscard]] int rf_cli_port_find(const struct rf_host_port *endpoint, const char *registries,
                                   struct cli_port *ret_port, struct rf_error *err);

/*
 * Removes the loopback addresses of an empty host, unless the cluster is on loopback: the first of
 * `registries` is given as such, and listens at no other address.
 */
void rf_cli_port_limit_loopback(struct cli_port *port, const char *registries);

/* Whether a member with the address `addr` chooses its host by trying `endpoint`. */
bool rf_cli_port_decides_host(const struct rf_host_port *endpoint, const char *addr);

/* The first address that accepts a connection, or NULL. Waits up to 250 ms per address. */
const struct rf_address *rf_cli_port_probe(const struct cli_port *port);

/* Whether all addresses refuse. A busy server, whose accept queue is full, is silent instead. */
bool rf_cli_port_is_closed(const struct cli_port *port);
