/* SPDX-License-Identifier: MIT
 *
 * connections.h - the TCP connections of a service in this network namespace, from sock_diag(7).
 */
#pragma once

#include "tools/regfast/service/port.h"

/*
 * Checks that the service's connections can be seen from here. Waits up to 250 ms per address.
 * Errors: -ENOENT, they end elsewhere, as behind NAT; any other, the kernel does not list sockets.
 */
[[nodiscard]] int rf_cli_connections_check(const struct cli_port *port, struct rf_error *err);

/*
 * Returns 1 if the service has a connection that may still carry a request or a reply, and 0 if
 * not. Errors: any, the kernel does not list sockets.
 */
[[nodiscard]] int rf_cli_connections_exist(const struct cli_port *port, struct rf_error *err);
