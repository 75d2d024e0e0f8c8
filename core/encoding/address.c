/* SPDX-License-Identifier: MIT */
#include "core/encoding/address.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netdb.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "core/base/text.h"

constexpr int IPV4_SIZE = 4;
constexpr int IPV6_SIZE = 16;
constexpr int PORT_MAX = 65535;

static const uint8_t mapped_prefix[12] = {[10] = 0xff, [11] = 0xff}; /* RFC 4291, 2.5.5.2 */

/* The four bytes of a plain or IPv4-mapped address, or NULL. */
static const uint8_t *ipv4_of(const struct rf_address *address)
{
    if (address->ip_size == IPV4_SIZE) {
        return address->ip;
    }
    if (address->ip_size == IPV6_SIZE &&
        memcmp(address->ip, mapped_prefix, sizeof(mapped_prefix)) == 0) {
        return address->ip + sizeof(mapped_prefix);
    }
    return nullptr;
}

bool rf_address_equal(const struct rf_address *a, const struct rf_address *b)
{
    return a->ip_size == b->ip_size && a->port == b->port && memcmp(a->ip, b->ip, a->ip_size) == 0;
}

struct rf_address rf_address_unmapped(const struct rf_address *address)
{
    const uint8_t *ipv4 = ipv4_of(address);
    struct rf_address unmapped = {.port = address->port};
    unmapped.ip_size = ipv4 != nullptr ? IPV4_SIZE : address->ip_size;
    memcpy(unmapped.ip, ipv4 != nullptr ? ipv4 : address->ip, unmapped.ip_size);
    return unmapped;
}

struct rf_address rf_address_prefix(const struct rf_address *address)
{
    struct rf_address prefix = rf_address_unmapped(address);
    if (prefix.ip_size == IPV6_SIZE) {
        memset(prefix.ip + IPV6_SIZE / 2, 0, IPV6_SIZE / 2);
    }
    prefix.port = 0;
    return prefix;
}

const char *rf_address_format(const struct rf_address *address, char text[RF_ADDRESS_TEXT_SIZE])
{
    char ip[INET6_ADDRSTRLEN];
    if (address->ip_size == IPV4_SIZE &&
        inet_ntop(AF_INET, address->ip, ip, sizeof(ip)) != nullptr) {
        snprintf(text, RF_ADDRESS_TEXT_SIZE, "%s:%u", ip, address->port);
    } else if (address->ip_size == IPV6_SIZE &&
               inet_ntop(AF_INET6, address->ip, ip, sizeof(ip)) != nullptr) {
        snprintf(text, RF_ADDRESS_TEXT_SIZE, "[%s]:%u", ip, address->port);
    } else {
        snprintf(text, RF_ADDRESS_TEXT_SIZE, "-");
    }
    return text;
}

bool rf_address_is_wildcard(const struct rf_address *address)
{
    static const uint8_t zeros[IPV6_SIZE];
    const uint8_t *ipv4 = ipv4_of(address);
    return ipv4 != nullptr
               ? memcmp(ipv4, zeros, IPV4_SIZE) == 0
               : address->ip_size == IPV6_SIZE && memcmp(address->ip, zeros, IPV6_SIZE) == 0;
}

socklen_t rf_address_to_sockaddr(const struct rf_address *address, struct sockaddr_storage *ret)
{
    const uint8_t *ipv4 = ipv4_of(address);
    memset(ret, 0, sizeof(*ret));
    if (ipv4 != nullptr) {
        struct sockaddr_in sin = {.sin_family = AF_INET, .sin_port = htons(address->port)};
        memcpy(&sin.sin_addr, ipv4, IPV4_SIZE);
        memcpy(ret, &sin, sizeof(sin));
        return sizeof(sin);
    }
    if (address->ip_size == IPV6_SIZE) {
        struct sockaddr_in6 sin6 = {.sin6_family = AF_INET6, .sin6_port = htons(address->port)};
        memcpy(&sin6.sin6_addr, address->ip, IPV6_SIZE);
        memcpy(ret, &sin6, sizeof(sin6));
        return sizeof(sin6);
    }
    return 0;
}

void rf_address_from_sockaddr(const struct sockaddr *sockaddr, struct rf_address *ret_address)
{
    struct rf_address address = {};
    if (sockaddr->sa_family == AF_INET) {
        struct sockaddr_in sin;
        memcpy(&sin, sockaddr, sizeof(sin));
        memcpy(address.ip, &sin.sin_addr, IPV4_SIZE);
        address.ip_size = IPV4_SIZE;
        address.port = ntohs(sin.sin_port);
    } else if (sockaddr->sa_family == AF_INET6) {
        struct sockaddr_in6 sin6;
        memcpy(&sin6, sockaddr, sizeof(sin6));
        memcpy(address.ip, &sin6.sin6_addr, IPV6_SIZE);
        address.ip_size = IPV6_SIZE;
        address.port = ntohs(sin6.sin6_port);
    }
    *ret_address = rf_address_unmapped(&address);
}

/* The host and port substrings of an address. */
struct parts {
    const char *host;
    size_t host_size;
    const char *port; /* NULL: none given */
    bool is_bracketed;
};

static int split(const char *text, struct parts *ret, struct rf_error *err)
{
    char quoted[RF_QUOTE_SIZE];
    struct parts parts = {.host = text, .host_size = strlen(text)};
    const char *colon = strchr(text, ':');
    if (strstr(text, "://") != nullptr) {
        return rf_error_set(err, -EINVAL, "address %s: expected HOST:PORT, not a URL",
                            rf_text_quote(text, quoted));
    }
    if (text[0] == '[') {
        const char *bracket = strchr(text, ']');
        if (bracket == nullptr || (bracket[1] != '\0' && bracket[1] != ':')) {
            return rf_error_set(err, -EINVAL, "address %s: expected [IPV6]:PORT",
                                rf_text_quote(text, quoted));
        }
        parts.is_bracketed = true;
        parts.host = text + 1;
        parts.host_size = (size_t)(bracket - parts.host);
        parts.port = bracket[1] == ':' ? bracket + 2 : nullptr;
    } else if (colon != nullptr) {
        if (strchr(colon + 1, ':') != nullptr) {
            return rf_error_set(err, -EINVAL,
                                "address %s: an IPv6 address goes in brackets: [IPV6]:PORT",
                                rf_text_quote(text, quoted));
        }
        parts.host_size = (size_t)(colon - text);
        parts.port = colon + 1;
    }
    *ret = parts;
    return 0;
}

static int parse_port(const char *text, const char *port, unsigned port_min, uint16_t *ret_port,
                      struct rf_error *err)
{
    char quoted[RF_QUOTE_SIZE];
    char port_quoted[RF_QUOTE_SIZE];
    unsigned value = 0;
    const char *c = port;
    for (; *c >= '0' && *c <= '9' && value <= PORT_MAX; c++) {
        value = value * 10 + (unsigned)(*c - '0');
    }
    if (*c != '\0' || c == port || value < port_min || value > PORT_MAX) {
        return rf_error_set(err, -EINVAL, "address %s: port %s: allowed %u..%d",
                            rf_text_quote(text, quoted), rf_text_quote(port, port_quoted), port_min,
                            PORT_MAX);
    }
    *ret_port = (uint16_t)value;
    return 0;
}

static int check_host(const char *text, const struct parts *parts, const char *host, bool is_bind,
                      struct rf_error *err)
{
    char quoted[RF_QUOTE_SIZE];
    struct in6_addr in6;
    if (parts->is_bracketed && inet_pton(AF_INET6, host, &in6) != 1 &&
        !(is_bind && rf_host_is_ip(host))) {
        return rf_error_set(err, -EINVAL, "address %s: the brackets must contain an IPv6 address",
                            rf_text_quote(text, quoted));
    }
    if (!rf_text_is_clean(host) || strpbrk(host, " []/@") != nullptr) {
        return rf_error_set(err, -EINVAL, "address %s: invalid characters in the host name",
                            rf_text_quote(text, quoted));
    }
    return 0;
}

static int parse(const char *text, uint16_t default_port, bool is_bind, struct rf_host_port *ret,
                 struct rf_error *err)
{
    char quoted[RF_QUOTE_SIZE];
    struct parts parts = {}; /* gcc -O2 cannot see that rf_error_set returns its code */
    struct rf_host_port host_port = {.port = default_port};
    int code = split(text, &parts, err);
    if (code != 0) {
        return code;
    }
    if (parts.port == nullptr && (default_port == 0 || text[0] == '\0')) {
        return rf_error_set(err, -EINVAL, "address %s: no port, expected HOST:PORT or [IPV6]:PORT",
                            rf_text_quote(text, quoted));
    }
    if (parts.host_size > RF_HOST_SIZE_MAX) {
        return rf_error_set(err, -EINVAL, "address %s: host of %zu bytes, allowed 0..%d",
                            rf_text_quote(text, quoted), parts.host_size, RF_HOST_SIZE_MAX);
    }
    memcpy(host_port.host, parts.host, parts.host_size);
    code = check_host(text, &parts, host_port.host, is_bind, err);
    if (code == 0 && parts.port != nullptr) {
        code = parse_port(text, parts.port, is_bind ? 0 : 1, &host_port.port, err);
    }
    if (code == 0) {
        *ret = host_port;
    }
    return code;
}

int rf_host_port_parse(const char *text, uint16_t default_port, struct rf_host_port *ret,
                       struct rf_error *err)
{
    return parse(text, default_port, false, ret, err);
}

static int parse_resolvable(const char *text, uint16_t default_port, bool is_bind,
                            struct rf_host_port *ret, struct rf_error *err)
{
    const int code = parse(text, default_port, is_bind, ret, err);
    if (code == 0 && ret->host[0] != '\0' && !rf_host_is_ip(ret->host) &&
        !rf_host_is_name(ret->host)) {
        return rf_error_set(err, -EINVAL, "address %s: expected a host name or an IP address%s",
                            RF_QUOTED(text),
                            is_bind ? "" : "; separate addresses with commas, without quotes");
    }
    return code;
}

int rf_host_port_parse_bind(const char *text, uint16_t default_port, struct rf_host_port *ret,
                            struct rf_error *err)
{
    return parse_resolvable(text, default_port, true, ret, err);
}

int rf_host_port_parse_entry(const char *text, uint16_t default_port, struct rf_host_port *ret,
                             struct rf_error *err)
{
    return parse_resolvable(text, default_port, false, ret, err);
}

const char *rf_host_port_format(const struct rf_host_port *host_port,
                                char text[RF_HOST_PORT_TEXT_SIZE])
{
    bool is_ipv6 = strchr(host_port->host, ':') != nullptr;
    snprintf(text, RF_HOST_PORT_TEXT_SIZE, is_ipv6 ? "[%s]:%u" : "%s:%u", host_port->host,
             (unsigned)host_port->port);
    return text;
}

size_t rf_ip_parse(const void *text, size_t size, uint32_t ret_words[4])
{
    char copy[INET6_ADDRSTRLEN] = "";
    if (size == 0 || size >= sizeof(copy) || memchr(text, '\0', size) != nullptr) {
        return 0;
    }
    memcpy(copy, text, size);
    return inet_pton(AF_INET, copy, ret_words) == 1    ? 4
           : inet_pton(AF_INET6, copy, ret_words) == 1 ? 16
                                                       : 0;
}

bool rf_host_is_ip(const char *host)
{
    struct in6_addr ip;
    return inet_pton(AF_INET, host, &ip) == 1 || inet_pton(AF_INET6, host, &ip) == 1;
}

bool rf_host_is_any(const char *host)
{
    struct rf_address address = {};
    if (inet_pton(AF_INET, host, address.ip) == 1) {
        address.ip_size = IPV4_SIZE;
    } else if (inet_pton(AF_INET6, host, address.ip) == 1) {
        address.ip_size = IPV6_SIZE;
    }
    return host[0] == '\0' || rf_address_is_wildcard(&address);
}

int rf_host_port_resolve(const struct rf_host_port *host_port, struct rf_address *addresses,
                         int addresses_max, struct rf_error *err)
{
    struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
    struct addrinfo *list = nullptr;
    if (host_port->host[0] == '\0') {
        addresses[0] = (struct rf_address){.ip_size = IPV4_SIZE, .port = host_port->port};
        return 1;
    }
    const int status = getaddrinfo(host_port->host, nullptr, &hints, &list);
    char quoted[RF_QUOTE_SIZE];
    if (status != 0) {
        const char *why = status == EAI_SYSTEM ? rf_strerror(-errno) : gai_strerror(status);
        return rf_error_set(err, -EHOSTUNREACH, "host %s: %s",
                            rf_text_quote(host_port->host, quoted), why);
    }
    int count = 0;
    for (const struct addrinfo *info = list; info != nullptr && count < addresses_max;
         info = info->ai_next) {
        struct rf_address address;
        rf_address_from_sockaddr(info->ai_addr, &address);
        if (address.ip_size > 0) {
            address.port = host_port->port;
            addresses[count++] = address;
        }
    }
    freeaddrinfo(list);
    if (count == 0) {
        return rf_error_set(err, -EHOSTUNREACH, "host %s: no IPv4 or IPv6 address",
                            rf_text_quote(host_port->host, quoted));
    }
    return count;
}

struct rf_address rf_address_any(uint16_t port)
{
    const int fd = socket(AF_INET6, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd >= 0) {
        (void)close(fd);
    }
    return (struct rf_address){.ip_size = fd >= 0 ? IPV6_SIZE : IPV4_SIZE, .port = port};
}

int rf_host_port_resolve_bind(const struct rf_host_port *host_port, struct rf_address *ret_address,
                              struct rf_error *err)
{
    if (host_port->host[0] == '\0') {
        *ret_address = rf_address_any(host_port->port);
        return 0;
    }
    const int count = rf_host_port_resolve(host_port, ret_address, 1, err);
    return count < 0 ? count : 0;
}

bool rf_address_is_loopback(const struct rf_address *address)
{
    static const uint8_t one[16] = {[15] = 1};
    const struct rf_address unmapped = rf_address_unmapped(address);
    return unmapped.ip_size == 16 ? memcmp(unmapped.ip, one, sizeof(one)) == 0
                                  : unmapped.ip_size == 4 && unmapped.ip[0] == 127;
}

bool rf_address_is_local(const struct rf_address *address)
{
    const struct rf_address plain = rf_address_unmapped(address);
    const uint8_t *ip = plain.ip;
    return rf_address_is_loopback(&plain) || rf_address_is_wildcard(&plain) ||
           (plain.ip_size == 4 && (ip[0] == 0 || (ip[0] == 169 && ip[1] == 254))) ||
           (plain.ip_size == 16 && ip[0] == 0xfe && (ip[1] & 0xc0) == 0x80);
}

bool rf_host_is_local_ip(const char *host)
{
    struct rf_address address = {};
    address.ip_size = inet_pton(AF_INET, host, address.ip) == 1    ? 4
                      : inet_pton(AF_INET6, host, address.ip) == 1 ? 16
                                                                   : 0;
    return address.ip_size > 0 && rf_address_is_local(&address);
}

bool rf_host_is_name(const char *host)
{
    constexpr int LABEL_SIZE_MAX = 63;
    constexpr int NAME_SIZE_MAX = 253; /* without the final dot */
    const char *at = host;
    size_t size;
    do {
        size = strspn(at, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_");
        if (size == 0 || size > LABEL_SIZE_MAX || at + size - host > NAME_SIZE_MAX) {
            return false;
        }
        at += size;
    } while (*at == '.' && *++at != '\0');
    return *at == '\0' && host[0] != '-';
}
