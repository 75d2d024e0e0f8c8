/* SPDX-License-Identifier: MIT
 *
 * address.h - IP addresses with ports, and HOST:PORT strings.
 *
 * Addresses are not normalized: a 4-byte IPv4 address and its 16-byte mapped form are different
 * values, because Serf peers compare the bytes.
 */
#pragma once

#include <netinet/in.h>
#include <stdint.h>
#include <sys/socket.h>

#include "core/base/error.h"

constexpr int RF_HOST_SIZE_MAX = 255;         /* longest DNS name */
constexpr int RF_ADDRESS_TEXT_SIZE = 46 + 10; /* INET6_ADDRSTRLEN, brackets, colon, port */
constexpr int RF_HOST_PORT_TEXT_SIZE = RF_HOST_SIZE_MAX + 9; /* brackets, colon, port, NUL */

struct rf_address {
    uint8_t ip[16];
    uint8_t ip_size; /* 4 or 16; 0: no address */
    uint16_t port;
};

bool rf_address_equal(const struct rf_address *a, const struct rf_address *b);

/*
 * Converts an IPv4-mapped address to 4 bytes. Use it for comparisons only: addresses that peers
 * advertised are forwarded unchanged.
 */
struct rf_address rf_address_unmapped(const struct rf_address *address);

/*
 * The prefix that identifies one client for rate limits: an IPv4 address (plain or mapped), or an
 * IPv6 /64. The port is 0.
 */
struct rf_address rf_address_prefix(const struct rf_address *address);

/* "10.0.0.1:80", "[::1]:80"; "-" for no address. Returns `text`. */
const char *rf_address_format(const struct rf_address *address, char text[RF_ADDRESS_TEXT_SIZE]);

/* Whether it is 0.0.0.0 or ::, which mean all interfaces and cannot be advertised. */
bool rf_address_is_wildcard(const struct rf_address *address);

/*
 * Convert to and from socket addresses. An IPv4-mapped address becomes a plain one, either way. An
 * empty address gives size 0. A family other than AF_INET and AF_INET6 gives an empty address.
 */
socklen_t rf_address_to_sockaddr(const struct rf_address *address, struct sockaddr_storage *ret);
void rf_address_from_sockaddr(const struct sockaddr *sockaddr, struct rf_address *ret_address);

struct rf_host_port {
    char host[RF_HOST_SIZE_MAX + 1]; /* without brackets; empty: any */
    uint16_t port;
};

/*
 * Parses "HOST:PORT", ":PORT" and "[V6]:PORT"; with `default_port` > 0 also "HOST" and "[V6]".
 * Errors: -EINVAL; the message quotes `text` and names the invalid part.
 */
[[nodiscard]] int rf_host_port_parse(const char *text, uint16_t default_port,
                                     struct rf_host_port *ret, struct rf_error *err);

/* As rf_host_port_parse_entry, for a bind address. It may also have port 0 (any free port), and an
 * IPv4 address in brackets, so that a template such as "[$IP]:PORT" serves both families. */
[[nodiscard]] int rf_host_port_parse_bind(const char *text, uint16_t default_port,
                                          struct rf_host_port *ret, struct rf_error *err);

/* As rf_host_port_parse, for an address that a user has configured. Its host must be an IP address,
 * a host name, or empty, or else a wrong separator would become a name that never resolves. */
[[nodiscard]] int rf_host_port_parse_entry(const char *text, uint16_t default_port,
                                           struct rf_host_port *ret, struct rf_error *err);

/* Formats "HOST:PORT" or "[V6]:PORT". Returns `text`. */
const char *rf_host_port_format(const struct rf_host_port *host_port,
                                char text[RF_HOST_PORT_TEXT_SIZE]);

/* Parses an IP literal of `size` bytes, without a NUL. Returns the size of the address, 4 or 16,
 * whose bytes are then in `ret_words` in network order; 0 for any other text. */
size_t rf_ip_parse(const void *text, size_t size, uint32_t ret_words[4]);

/* Whether `host` is an IPv4 or IPv6 literal. */
bool rf_host_is_ip(const char *host);

/* Whether `host` is a DNS name: labels of 1..63 letters, digits, '-' and '_', the first not
 * beginning with '-', and optionally a final dot. */
bool rf_host_is_name(const char *host);

/* Whether `host` means all interfaces: it is empty, or a wildcard address in any notation. */
bool rf_host_is_any(const char *host);

/*
 * Resolves a host with getaddrinfo, to at most `addresses_max` addresses. An empty host gives
 * 0.0.0.0. Returns the count, at least 1. It may block for seconds: never call it on a gossip or
 * worker thread.
 * Errors: -EHOSTUNREACH with the resolver's message.
 */
[[nodiscard]] int rf_host_port_resolve(const struct rf_host_port *host_port,
                                       struct rf_address *addresses, int addresses_max,
                                       struct rf_error *err);

/* The wildcard for both address families, [::]; 0.0.0.0 if this process cannot open IPv6 sockets.
 */
struct rf_address rf_address_any(uint16_t port);

/* Resolves a listen address as rf_host_port_resolve does, but an empty host gives rf_address_any.
 * Returns 0 on success. */
[[nodiscard]] int rf_host_port_resolve_bind(const struct rf_host_port *host_port,
                                            struct rf_address *ret_address, struct rf_error *err);

/* The type of rf_host_port_resolve, for substituting another resolver. */
typedef int rf_resolve(const struct rf_host_port *host_port, struct rf_address *addresses,
                       int addresses_max, struct rf_error *err);

/* Whether it is in 127.0.0.0/8 (plain or mapped) or is ::1. */
bool rf_address_is_loopback(const struct rf_address *address);

/* Whether only this host or its link can reach it: a loopback, unspecified or link-local address,
 * plain or mapped. */
bool rf_address_is_local(const struct rf_address *address);

/* The same for an IP literal. False for a name. */
bool rf_host_is_local_ip(const char *host);
