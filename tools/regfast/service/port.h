/* SPDX-License-Identifier: MIT
 *
 * port.h - the addresses at which a service is checked.
 */
#ifndef RF_TOOLS_REGFAST_SERVICE_PORT_H
#define RF_TOOLS_REGFAST_SERVICE_PORT_H

#include "tools/common/check/check.h"

struct cli_port {
    struct rf_host_port place;
    struct rf_address addresses[RF_CHECK_ADDRESSES_MAX];
    size_t count;
};

/*
 * Resolves `place`, which may block. A place without a host is this machine. Its first address is
 * then the one that libregfast announces to `registries`, and the others are loopback.
 * Errors: -EHOSTUNREACH the name is unknown.
 */
RF_NODISCARD int rf_cli_port_find(const struct rf_host_port *place, const char *registries,
                                  struct cli_port *ret_port, struct rf_error *err);

/* The first of the addresses that takes a connection now, or NULL. It waits a quarter of a second
 * for each address that is silent. */
const struct rf_address *rf_cli_port_knock(const struct cli_port *port);

#endif
