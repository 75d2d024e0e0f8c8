/* SPDX-License-Identifier: MIT
 *
 * own_address.h - detects this host's address, for programs that were not given one.
 */
#pragma once

#include "core/encoding/address.h"

/* How an address was found. Larger values are more reliable. */
enum rf_own_source {
    RF_OWN_LOOPBACK,  /* the host has no other address, and is unreachable from outside */
    RF_OWN_INTERFACE, /* no route to other networks: the first interface that is up */
    RF_OWN_ROUTE,     /* the source address of a route to other hosts */
};

/*
 * Finds the address at which other hosts reach this one: the source address of the route to `peer`,
 * or else of the default route. Sends no packets.
 *
 * `peer` may be NULL, empty or local. `*ret_address` has port 0, is IPv4 if `ipv4_only`, and is
 * never an IPv6 link-local address.
 * Cost: a few microseconds; about 100 without a route.
 */
enum rf_own_source rf_own_address(const struct rf_address *peer, bool ipv4_only,
                                  struct rf_address *ret_address);

/*
 * Lists the addresses that other hosts can use, with port 0: those of the default routes, and then
 * those of the interfaces, with IPv4 first. Returns their number.
 */
constexpr int RF_OWN_ADDRESSES_MAX = 16;
size_t rf_own_addresses(struct rf_address ret_addresses[RF_OWN_ADDRESSES_MAX]);

/*
 * Returns the source address, with port 0, that the kernel would use to reach `peer`. It is empty
 * if there is no route, or if no socket can be opened. Sends no packets.
 */
struct rf_address rf_source_toward(const struct rf_address *peer);

/* Whether an address, whatever its port, belongs to another host. */
bool rf_address_is_remote(const struct rf_address *address);

/*
 * Returns the first of `peers` ("HOST:PORT" or "HOST") that is the IP address of another host, or
 * an empty address. Names are skipped, because resolving them may take seconds.
 */
struct rf_address rf_first_peer(const char *const *peers, size_t peers_count);

/*
 * Resolves a local address like rf_host_port_resolve_bind. Debian's /etc/hosts maps the host name
 * to 127.0.1.1, which other hosts cannot reach; such a name gives 0.0.0.0 instead.
 * Errors: -EHOSTUNREACH with the resolver's message.
 */
[[nodiscard]] int rf_resolve_own(const struct rf_host_port *host_port,
                                 struct rf_address *ret_address, struct rf_error *err);
