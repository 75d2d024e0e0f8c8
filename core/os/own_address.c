/* SPDX-License-Identifier: MIT */
#include "core/os/own_address.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <linux/in6.h>
#include <net/if.h>
#include <string.h>
#include <unistd.h>

constexpr int PORT_ANY = 9; /* nothing is sent, but some kernels reject port 0 */

/* Documentation addresses (RFC 5737, RFC 3849), which only the default route matches. */
static const struct rf_address remote_addresses[] = {
    {.ip = {192, 0, 2, 1}, .ip_size = 4, .port = PORT_ANY},
    {.ip = {0x20, 0x01, 0x0d, 0xb8, [15] = 1}, .ip_size = 16, .port = PORT_ANY},
};

/* Whether another host can use this address. */
static bool is_usable(const struct rf_address *address)
{
    bool is_link_local =
        address->ip_size == 16 && address->ip[0] == 0xfe && (address->ip[1] & 0xc0) == 0x80;
    return address->ip_size > 0 && !is_link_local && !rf_address_is_loopback(address) &&
           !rf_address_is_wildcard(address);
}

struct rf_address rf_source_toward(const struct rf_address *peer)
{
    struct rf_address to = *peer;
    to.port = PORT_ANY;
    struct sockaddr_storage sockaddr;
    socklen_t size = rf_address_to_sockaddr(&to, &sockaddr);
    struct rf_address source = {};
    int fd = socket(sockaddr.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return source;
    }
    if (sockaddr.ss_family == AF_INET6) {
        /* Prefer a stable address: temporary ones (RFC 8981) expire. Failure is harmless. */
        int preference = IPV6_PREFER_SRC_PUBLIC;
        (void)setsockopt(fd, IPPROTO_IPV6, IPV6_ADDR_PREFERENCES, &preference, sizeof(preference));
    }
    bool is_found = connect(fd, (const struct sockaddr *)&sockaddr, size) == 0;
    size = sizeof(sockaddr);
    is_found = is_found && getsockname(fd, (struct sockaddr *)&sockaddr, &size) == 0;
    close(fd);
    if (is_found) {
        rf_address_from_sockaddr((const struct sockaddr *)&sockaddr, &source);
        source.port = 0;
    }
    return source;
}

/* Finds the source address toward `peer`. Returns whether another host can use it. */
static bool find_by_route(const struct rf_address *peer, struct rf_address *ret_address)
{
    *ret_address = rf_source_toward(peer);
    return is_usable(ret_address);
}

/* Appends the addresses that are not in the list yet, up to `count_max`. Returns the new count. */
static size_t add_interfaces(int family, struct rf_address *addresses, size_t count,
                             size_t count_max)
{
    struct ifaddrs *list = nullptr;
    if (getifaddrs(&list) != 0) {
        return count;
    }
    for (const struct ifaddrs *at = list; at != nullptr && count < count_max; at = at->ifa_next) {
        /* A bridge without containers is up, but not running. */
        const unsigned wanted = IFF_UP | IFF_RUNNING;
        if (at->ifa_addr == nullptr || at->ifa_addr->sa_family != family ||
            (at->ifa_flags & wanted) != wanted) {
            continue;
        }
        rf_address_from_sockaddr(at->ifa_addr, &addresses[count]);
        bool is_new = is_usable(&addresses[count]);
        for (size_t i = 0; i < count; i++) {
            is_new &= !rf_address_equal(&addresses[i], &addresses[count]);
        }
        count += is_new;
    }
    freeifaddrs(list);
    return count;
}

static bool find_by_interface(int family, struct rf_address *ret_address)
{
    return add_interfaces(family, ret_address, 0, 1) == 1;
}

size_t rf_own_addresses(struct rf_address ret_addresses[RF_OWN_ADDRESSES_MAX])
{
    size_t count = find_by_route(&remote_addresses[0], &ret_addresses[0]);
    count += find_by_route(&remote_addresses[1], &ret_addresses[count]);
    count = add_interfaces(AF_INET, ret_addresses, count, RF_OWN_ADDRESSES_MAX);
    return add_interfaces(AF_INET6, ret_addresses, count, RF_OWN_ADDRESSES_MAX);
}

/* Prefers IPv4, unless that address is link-local: an IPv6 pod may have one only for egress. */
static bool find_by_default_route(bool ipv4_only, struct rf_address *ret_address)
{
    const bool has_ipv4 = find_by_route(&remote_addresses[0], ret_address);
    if (ipv4_only || (has_ipv4 && !rf_address_is_local(ret_address))) {
        return has_ipv4;
    }
    struct rf_address ipv6;
    if (!find_by_route(&remote_addresses[1], &ipv6)) {
        return has_ipv4;
    }
    *ret_address = ipv6;
    return true;
}

enum rf_own_source rf_own_address(const struct rf_address *peer, bool ipv4_only,
                                  struct rf_address *ret_address)
{
    if (peer != nullptr && peer->ip_size > 0) {
        const struct rf_address to = rf_address_unmapped(peer);
        if ((to.ip_size == 4 || !ipv4_only) && find_by_route(&to, ret_address)) {
            return RF_OWN_ROUTE;
        }
    }
    if (find_by_default_route(ipv4_only, ret_address)) {
        return RF_OWN_ROUTE;
    }
    if (find_by_interface(AF_INET, ret_address) ||
        (!ipv4_only && find_by_interface(AF_INET6, ret_address))) {
        return RF_OWN_INTERFACE;
    }
    *ret_address = (struct rf_address){.ip = {127, 0, 0, 1}, .ip_size = 4};
    return RF_OWN_LOOPBACK;
}

bool rf_address_is_remote(const struct rf_address *address)
{
    const struct rf_address to = rf_address_unmapped(address);
    if (rf_address_is_loopback(&to) || rf_address_is_wildcard(&to)) {
        return false;
    }
    struct rf_address source;
    if (!find_by_route(&to, &source)) {
        return true;
    }
    source.port = to.port;
    return !rf_address_equal(&source, &to);
}

struct rf_address rf_first_peer(const char *const *peers, size_t peers_count)
{
    for (size_t i = 0; i < peers_count; i++) {
        struct rf_host_port host_port;
        struct rf_address address = {.port = PORT_ANY};
        if (rf_host_port_parse(peers[i], PORT_ANY, &host_port, nullptr) < 0) {
            continue; /* reported when joining */
        }
        if (inet_pton(AF_INET, host_port.host, address.ip) == 1) {
            address.ip_size = 4;
        } else if (inet_pton(AF_INET6, host_port.host, address.ip) == 1) {
            address.ip_size = 16;
        }
        if (is_usable(&address)) {
            return address;
        }
    }
    return (struct rf_address){};
}

int rf_resolve_own(const struct rf_host_port *host_port, struct rf_address *ret_address,
                   struct rf_error *err)
{
    static const uint8_t debian[4] = {127, 0, 1, 1};
    struct rf_address address;
    struct in_addr literal;
    int code = rf_host_port_resolve_bind(host_port, &address, err);
    if (code < 0) {
        return code;
    }
    if (inet_pton(AF_INET, host_port->host, &literal) != 1 && address.ip_size == 4 &&
        memcmp(address.ip, debian, sizeof(debian)) == 0) {
        memset(address.ip, 0, sizeof(address.ip));
    }
    *ret_address = address;
    return 0;
}
