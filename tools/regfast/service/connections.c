/* SPDX-License-Identifier: MIT */
#include "tools/regfast/service/connections.h"

#include <arpa/inet.h>
#include <errno.h>
#include <linux/inet_diag.h>
#include <linux/rtnetlink.h>
#include <linux/sock_diag.h>
#include <linux/tcp.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

constexpr int CONNECT_TIMEOUT_MS = 250;
constexpr int PROBE_AGE_MS_MAX = 500; /* A probe sends nothing, and closes within this time. */
constexpr int DATAGRAM_SIZE = 32 * 1024;

/* The bits of the TCP states. netinet/tcp.h names the states, but conflicts with linux/tcp.h. */
constexpr int ESTABLISHED = 1 << 1;
constexpr int FIN_WAIT1 = 1 << 4;
constexpr int CLOSE_WAIT = 1 << 8;
constexpr int LAST_ACK = 1 << 9;
constexpr int LISTEN = 1 << 10;
constexpr int CLOSING = 1 << 11;
constexpr int ALL_STATES = (1 << 12) - 1;
/* In these states the client has not yet acknowledged the end of the server's data. */
constexpr int UNFINISHED = ESTABLISHED | CLOSE_WAIT | FIN_WAIT1 | LAST_ACK | CLOSING;

struct search {
    const struct cli_port *port;
    uint32_t states;
    uint16_t client_port; /* 0 matches any. */
    bool skips_probes;
};

/* ---- one socket ---- */

/* Another service may use the same port at another address of this host. */
static bool belongs_to(const struct cli_port *port, const struct inet_diag_msg *entry)
{
    if (rf_host_is_any(port->endpoint.host)) {
        return true;
    }
    struct rf_address own = {.ip_size = entry->idiag_family == AF_INET ? 4 : 16,
                             .port = port->endpoint.port};
    memcpy(own.ip, entry->id.idiag_src, own.ip_size);
    own = rf_address_unmapped(&own);
    for (size_t i = 0; i < port->count; i++) {
        const struct rf_address wanted = rf_address_unmapped(&port->addresses[i]);
        if (rf_address_is_wildcard(&own) ? rf_address_is_local(&wanted)
                                         : rf_address_equal(&own, &wanted)) {
            return true;
        }
    }
    return false;
}

/* Returns false if the kernel has not sent the fields that is_probe reads. */
static bool read_info(const struct nlmsghdr *message, struct tcp_info *ret_info)
{
    const uint8_t *bytes = (const uint8_t *)message;
    size_t offset = NLMSG_SPACE(sizeof(struct inet_diag_msg));
    struct rtattr attribute;
    while (offset + sizeof(attribute) <= message->nlmsg_len) {
        memcpy(&attribute, bytes + offset, sizeof(attribute));
        if (attribute.rta_len < sizeof(attribute) ||
            attribute.rta_len > message->nlmsg_len - offset) {
            return false;
        }
        if (attribute.rta_type == INET_DIAG_INFO) {
            const size_t size = MIN(attribute.rta_len - sizeof(attribute), sizeof(*ret_info));
            memcpy(ret_info, bytes + offset + sizeof(attribute), size);
            return size > offsetof(struct tcp_info, tcpi_data_segs_out);
        }
        offset += RTA_ALIGN(attribute.rta_len);
    }
    return false;
}

static bool is_probe(const struct nlmsghdr *message)
{
    struct tcp_info info = {};
    if (!read_info(message, &info) || info.tcpi_data_segs_in > 0) {
        return false;
    }
    const bool was_closed_unused =
        (1 << info.tcpi_state) != ESTABLISHED && info.tcpi_data_segs_out == 0;
    /* Until data arrives, this time counts from the handshake. */
    return was_closed_unused || info.tcpi_last_data_recv < PROBE_AGE_MS_MAX;
}

static bool matches(const struct search *search, struct nlmsghdr *message)
{
    if (search->skips_probes && is_probe(message)) {
        return false;
    }
    return belongs_to(search->port, NLMSG_DATA(message));
}

/* ---- searching. Each function returns 1 at the first match, 0 for none, or an error. ---- */

static int read_replies(int fd, const struct search *search)
{
    uint32_t words[DATAGRAM_SIZE / sizeof(uint32_t)];
    for (;;) {
        const ssize_t size = recv(fd, words, sizeof(words), MSG_DONTWAIT);
        if (size <= 0) {
            return size < 0 ? -errno : -EPROTO;
        }
        size_t offset = 0;
        while (offset < (size_t)size) {
            struct nlmsghdr *message = (struct nlmsghdr *)&words[offset / sizeof(uint32_t)];
            if (!NLMSG_OK(message, (size_t)size - offset)) {
                return -EPROTO;
            }
            if (message->nlmsg_type == NLMSG_DONE || message->nlmsg_type == NLMSG_ERROR) {
                return *(const int *)NLMSG_DATA(message); /* Both begin with an error code or 0. */
            }
            if (matches(search, message)) {
                return 1;
            }
            offset += NLMSG_ALIGN(message->nlmsg_len);
        }
    }
}

/* The kernel filters by state and port, so the sockets of other services are not copied. */
static int find_in_family(const struct search *search, uint8_t family)
{
    const struct {
        struct nlmsghdr head;
        struct inet_diag_req_v2 body;
    } request = {
        .head = {.nlmsg_len = sizeof(request),
                 .nlmsg_type = SOCK_DIAG_BY_FAMILY,
                 .nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP},
        .body = {.sdiag_family = family,
                 .sdiag_protocol = IPPROTO_TCP,
                 .idiag_ext = 1 << (INET_DIAG_INFO - 1),
                 .idiag_states = search->states,
                 .id.idiag_sport = htons(search->port->endpoint.port),
                 .id.idiag_dport = htons(search->client_port)},
    };
    const int fd = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
    if (fd < 0) {
        return -errno;
    }
    const ssize_t size = send(fd, &request, sizeof(request), 0);
    const int code = size < 0 ? -errno : read_replies(fd, search);
    (void)close(fd);
    return code;
}

static int find(const struct search *search, struct rf_error *err)
{
    int code = find_in_family(search, AF_INET);
    if (code == 0) {
        code = find_in_family(search, AF_INET6);
    }
    if (code < 0) {
        return rf_error_set(err, code,
                            "cannot list the connections of port %u (%s), which needs AF_NETLINK "
                            "and the kernel module tcp_diag",
                            search->port->endpoint.port, rf_strerror(code));
    }
    return code;
}

int rf_cli_connections_exist(const struct cli_port *port, struct rf_error *err)
{
    return find(&(struct search){.port = port, .states = UNFINISHED, .skips_probes = true}, err);
}

/* ---- detecting NAT ---- */

/* Returns a connected socket and its own port, or -1. */
static int connect_to(const struct rf_address *address, uint16_t *ret_client_port)
{
    struct sockaddr_storage storage;
    struct sockaddr *sockaddr = (struct sockaddr *)&storage;
    socklen_t size = rf_address_to_sockaddr(address, &storage);
    const int fd = socket(storage.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return -1;
    }
    const struct timeval timeout = {.tv_usec = CONNECT_TIMEOUT_MS * 1000L};
    if (setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof(timeout)) < 0 ||
        connect(fd, sockaddr, size) < 0 || getsockname(fd, sockaddr, &size) < 0) {
        (void)close(fd);
        return -1;
    }
    struct rf_address own;
    rf_address_from_sockaddr(sockaddr, &own);
    *ret_client_port = own.port;
    return fd;
}

/* A listener alone proves little: a container engine listens at a published port, while NAT takes
 * the connections past it. So this looks for the other end of a new connection. It settles for a
 * listener only if it cannot connect, as when the accept queue is full. */
int rf_cli_connections_check(const struct cli_port *port, struct rf_error *err)
{
    struct search search = {.port = port};
    int fd = -1;
    for (size_t i = 0; i < port->count && fd < 0; i++) {
        fd = connect_to(&port->addresses[i], &search.client_port);
    }
    search.states = fd < 0 ? LISTEN : ALL_STATES & ~LISTEN;
    const int code = find(&search, err);
    if (fd >= 0) {
        (void)close(fd);
    }
    if (code == 0) {
        return rf_error_set(
            err, -ENOENT,
            "port %u is not served in this network namespace; run regfast in that of the service",
            port->endpoint.port);
    }
    return code < 0 ? code : 0;
}
