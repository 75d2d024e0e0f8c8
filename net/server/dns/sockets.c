/* SPDX-License-Identifier: MIT */
#include "net/server/dns/sockets.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

#include "net/transport/tcp.h"

enum {
    /* A port that is free for TCP may be taken for UDP. Or systemd is about to close it. */
    PORT_TRIES = RF_LISTENER_IN_USE_MS / RF_LISTENER_RETRY_MS,
    /* For bursts and restarts: some 2500 queries, if net.core.rmem_max allows it. */
    RECEIVE_BUFFER_SIZE = 1024 * 1024,
};

static bool set_option(int fd, int level, int option, int value)
{
    return setsockopt(fd, level, option, &value, sizeof(value)) == 0;
}

/* UDP gets no SO_REUSEADDR: with it a second registry could take the port without an error. */
static int open_socket(const struct rf_address *address, int type)
{
    struct sockaddr_storage sockaddr;
    const socklen_t size = rf_address_to_sockaddr(address, &sockaddr);
    const int fd = socket(sockaddr.ss_family, type | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return -errno;
    }
    if ((type == SOCK_DGRAM || set_option(fd, SOL_SOCKET, SO_REUSEADDR, 1)) &&
        (sockaddr.ss_family == AF_INET || set_option(fd, IPPROTO_IPV6, IPV6_V6ONLY, 0)) &&
        bind(fd, (const struct sockaddr *)&sockaddr, size) == 0 &&
        (type == SOCK_DGRAM || listen(fd, RF_LISTENER_BACKLOG) == 0)) {
        return fd;
    }
    const int code = -errno;
    (void)close(fd);
    return code;
}

static int open_both(const struct rf_address *address, struct rf_dns_sockets *ret_sockets)
{
    struct rf_dns_sockets sockets = {.tcp = open_socket(address, SOCK_STREAM)};
    if (sockets.tcp < 0) {
        return sockets.tcp;
    }
    const struct rf_address bound = rf_dns_sockets_address(&sockets);
    sockets.udp = open_socket(&bound, SOCK_DGRAM);
    if (sockets.udp < 0) {
        (void)close(sockets.tcp);
        return sockets.udp;
    }
    *ret_sockets = sockets;
    return 0;
}

static const char *explain(int code)
{
    switch (code) {
    case -EADDRINUSE:
        return "the port is in use: stop the program that uses it, or choose another -dns";
    case -EADDRNOTAVAIL:
        return "this host does not have that address: choose another -dns";
    case -EACCES:
        return "ports below 1024 need the capability CAP_NET_BIND_SERVICE: choose another -dns";
    default:
        return strerror(-code);
    }
}

int rf_dns_sockets_open(const char *addr, struct rf_dns_sockets *ret_sockets, struct rf_error *err)
{
    struct rf_host_port host_port;
    struct rf_address address;
    int code = rf_host_port_parse_bind(addr, RF_DNS_PORT_DEFAULT, &host_port, err);
    code = code < 0 ? code : rf_host_port_resolve_bind(&host_port, &address, err);
    if (code < 0) {
        return rf_error_prefix(err, code, "cannot serve DNS on %s", addr);
    }
    code = open_both(&address, ret_sockets);
    for (int i = 1; code == -EADDRINUSE && i < PORT_TRIES; i++) {
        (void)poll(NULL, 0, RF_LISTENER_RETRY_MS);
        code = open_both(&address, ret_sockets);
    }
    return code < 0 ? rf_error_set(err, code, "cannot serve DNS on %s: %s", addr, explain(code))
                    : 0;
}

int rf_dns_sockets_prepare(const struct rf_dns_sockets *sockets)
{
    const struct rf_address address = rf_dns_sockets_address(sockets);
    const struct rf_address unmapped = rf_address_unmapped(&address);
    const int is_wildcard = rf_address_is_wildcard(&unmapped); /* a query's destination varies */
    const bool is_done =
        (address.ip_size == 4
             ? set_option(sockets->udp, IPPROTO_IP, IP_PKTINFO, is_wildcard)
             : set_option(sockets->udp, IPPROTO_IPV6, IPV6_RECVPKTINFO, is_wildcard)) &&
        set_option(sockets->udp, SOL_SOCKET, SO_RCVBUF, RECEIVE_BUFFER_SIZE) &&
        set_option(sockets->tcp, IPPROTO_TCP, TCP_NODELAY, 1) &&
        set_option(sockets->tcp, IPPROTO_TCP, TCP_NOTSENT_LOWAT, RF_LISTENER_UNSENT_MAX) &&
        fcntl(sockets->tcp, F_SETFL, O_NONBLOCK) == 0;
    return is_done ? 0 : -errno;
}

struct rf_address rf_dns_sockets_address(const struct rf_dns_sockets *sockets)
{
    struct sockaddr_storage sockaddr = {0};
    socklen_t size = sizeof(sockaddr);
    struct rf_address address;
    (void)getsockname(sockets->tcp, (struct sockaddr *)&sockaddr, &size); /* failed: no address */
    rf_address_from_sockaddr((const struct sockaddr *)&sockaddr, &address);
    return address;
}
