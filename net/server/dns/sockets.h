/* SPDX-License-Identifier: MIT
 *
 * sockets.h - the two sockets of a DNS port.
 */
#pragma once

#include "core/base/error.h"
#include "core/encoding/address.h"

constexpr int RF_DNS_PORT_DEFAULT = 8600;

struct rf_dns_sockets {
    int udp; /* bound */
    int tcp; /* listens at the same address */
};

/*
 * Opens both on "HOST:PORT" or "HOST". An empty host means all IPv4 and IPv6 addresses, and port 0
 * any free port.
 * Ownership: the caller closes them.
 * Errors:    -EINVAL, -EHOSTUNREACH the address; -EADDRINUSE, -EACCES, ...
 * Cost:      may block to resolve a host name, and for a second if the port is in use.
 */
[[nodiscard]] int rf_dns_sockets_open(const char *addr, struct rf_dns_sockets *ret_sockets,
                                      struct rf_error *err);

/* Sets the options that the server needs; another process may have opened the sockets. */
[[nodiscard]] int rf_dns_sockets_prepare(const struct rf_dns_sockets *sockets);
