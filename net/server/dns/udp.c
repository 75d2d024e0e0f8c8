/* SPDX-License-Identifier: MIT */
#include "net/server/dns/udp.h"

#include <netinet/in.h>
#include <string.h>
#include <sys/socket.h>

enum { TURN_QUERIES_MAX = 64 }; /* then TCP has its turn */

/* Makes the destination of a query the source of its reply. For a wildcard socket the kernel may
 * choose another address, and the client would drop the reply. The routes choose the interface. */
static void set_reply_source(struct cmsghdr *control)
{
    if (control->cmsg_level == IPPROTO_IP && control->cmsg_type == IP_PKTINFO) {
        struct in_pktinfo info;
        memcpy(&info, CMSG_DATA(control), sizeof(info));
        info.ipi_spec_dst = info.ipi_addr;
        info.ipi_ifindex = 0;
        memcpy(CMSG_DATA(control), &info, sizeof(info));
    } else if (control->cmsg_level == IPPROTO_IPV6 && control->cmsg_type == IPV6_PKTINFO) {
        struct in6_pktinfo info;
        memcpy(&info, CMSG_DATA(control), sizeof(info));
        info.ipi6_ifindex = IN6_IS_ADDR_LINKLOCAL(&info.ipi6_addr) ? info.ipi6_ifindex : 0;
        memcpy(CMSG_DATA(control), &info, sizeof(info));
    }
}

/* False: no datagram is pending. An oversized one is truncated, and thus malformed. */
static bool serve_one(struct rf_dns_udp *udp)
{
    uint8_t query[RF_DNS_QUERY_SIZE_MAX];
    struct sockaddr_storage peer;
    _Alignas(struct cmsghdr) uint8_t controls[CMSG_SPACE(sizeof(struct in6_pktinfo))] = {0};
    struct iovec bytes = {query, sizeof(query)};
    struct msghdr message = {
        .msg_name = &peer,
        .msg_namelen = sizeof(peer),
        .msg_iov = &bytes,
        .msg_iovlen = 1,
        .msg_control = controls,
        .msg_controllen = sizeof(controls),
    };
    const ssize_t size = recvmsg(udp->fd, &message, MSG_DONTWAIT);
    if (size < 0) {
        return false;
    }
    struct cmsghdr *control = CMSG_FIRSTHDR(&message);
    if (control != NULL) {
        set_reply_source(control);
    }
    bytes.iov_base = udp->reply;
    bytes.iov_len = rf_dns_source_answer(udp->source, RF_DNS_UDP, query, (size_t)size, udp->reply);
    if (bytes.iov_len > 0 && sendmsg(udp->fd, &message, MSG_DONTWAIT) < 0) {
        rf_counter_add(&udp->source->counters->dns_io_errors, 1); /* the client will retry */
    }
    return true;
}

void rf_dns_udp_serve(struct rf_dns_udp *udp)
{
    int count = 0;
    while (count < TURN_QUERIES_MAX && serve_one(udp)) {
        count++;
    }
}
