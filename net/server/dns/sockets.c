/* SPDX-License-Identifier: MIT */
#include "net/server/dns/sockets.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <unistd.h>

#include "net/transport/tcp.h"

/* A port that is free for TCP may be taken for UDP. Or systemd is about to close it. */
constexpr int PORT_TRIES = RF_LISTENER_IN_USE_MS / RF_LISTENER_RETRY_MS;
/* For bursts and restarts: some 2500 queries, if net.core.rmem_max allows it. */
constexpr int RECEIVE_BUFFER_SIZE = 1024 * 1024;

static int open_both(const struct rf_address *address, struct rf_dns_sockets *ret_sockets)
{
    struct rf_dns_sockets sockets = {.tcp = rf_socket_bind(address, SOCK_STREAM, nullptr)};
    if (sockets.tcp < 0) {
        return sockets.tcp;
    }
    const struct rf_address bound = rf_socket_address(sockets.tcp);
    sockets.udp = rf_socket_bind(&bound, SOCK_DGRAM, nullptr);
    if (sockets.udp < 0) {
        (void)close(sockets.tcp);
        return sockets.udp;
    }
    *ret_sockets = sockets;
    return 0;
}

int rf_dns_sockets_open(const char *addr, struct rf_dns_sockets *ret_sockets, struct rf_error *err)
{
    struct rf_host_port host_port;
    struct rf_address address;
    int code = rf_host_port_parse_bind(addr, RF_DNS_PORT_DEFAULT, &host_port, err);
    if (code >= 0) {
        code = rf_host_port_resolve_bind(&host_port, &address, err);
    }
    if (code < 0) {
        return rf_error_prefix(err, code, "cannot serve DNS on %s", addr);
    }
    code = open_both(&address, ret_sockets);
    for (int i = 1; code == -EADDRINUSE && i < PORT_TRIES; i++) {
        (void)poll(nullptr, 0, RF_LISTENER_RETRY_MS);
        code = open_both(&address, ret_sockets);
    }
    return code < 0 ? rf_error_prefix(err, rf_socket_explain(code, "-dns", err),
                                      "cannot serve DNS on %s", addr)
                    : 0;
}

int rf_dns_sockets_prepare(const struct rf_dns_sockets *sockets)
{
    const struct rf_address address = rf_socket_address(sockets->tcp);
    const int is_wildcard = rf_address_is_wildcard(&address); /* a query's destination varies */
    const bool is_done =
        (address.ip_size == 4
             ? rf_socket_set(sockets->udp, IPPROTO_IP, IP_PKTINFO, is_wildcard)
             : rf_socket_set(sockets->udp, IPPROTO_IPV6, IPV6_RECVPKTINFO, is_wildcard)) == 0 &&
        rf_socket_set(sockets->udp, SOL_SOCKET, SO_RCVBUF, RECEIVE_BUFFER_SIZE) == 0 &&
        rf_socket_set(sockets->tcp, IPPROTO_TCP, TCP_NODELAY, 1) == 0 &&
        rf_socket_set(sockets->tcp, IPPROTO_TCP, TCP_NOTSENT_LOWAT, RF_LISTENER_UNSENT_MAX) == 0 &&
        fcntl(sockets->tcp, F_SETFL, O_NONBLOCK) == 0;
    return is_done ? 0 : -errno;
}
