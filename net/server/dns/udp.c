/* SPDX-License-Identifier: MIT */
#include "net/server/dns/udp.h"

#include <string.h>
#include <sys/param.h>

#include "core/base/clock.h"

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

static struct msghdr message_of(struct rf_dns_datagram *datagram, struct iovec *bytes)
{
    return (struct msghdr){.msg_name = &datagram->peer,
                           .msg_namelen = datagram->peer_size,
                           .msg_iov = bytes,
                           .msg_iovlen = 1,
                           .msg_control = datagram->control,
                           .msg_controllen = datagram->control_size};
}

/* Fills `received`, and returns how many. An oversized datagram is truncated, and thus malformed.
 */
static size_t receive(struct rf_dns_udp *udp)
{
    struct mmsghdr messages[RF_DNS_BATCH_MAX];
    struct iovec bytes[RF_DNS_BATCH_MAX];
    for (size_t i = 0; i < RF_DNS_BATCH_MAX; i++) {
        struct rf_dns_datagram *datagram = &udp->received[i];
        datagram->peer_size = sizeof(datagram->peer);
        datagram->control_size = sizeof(datagram->control);
        bytes[i] = (struct iovec){datagram->query, sizeof(datagram->query)};
        messages[i].msg_hdr = message_of(datagram, &bytes[i]);
    }
    const int count = recvmmsg(udp->fd, messages, RF_DNS_BATCH_MAX, MSG_DONTWAIT, nullptr);
    for (int i = 0; i < count; i++) {
        struct rf_dns_datagram *datagram = &udp->received[i];
        datagram->peer_size = messages[i].msg_hdr.msg_namelen;
        datagram->control_size = messages[i].msg_hdr.msg_controllen;
        datagram->query_size = messages[i].msg_len;
        datagram->wait_end_ns = udp->source->now_ns + RF_DNS_RING_WAIT_MS * RF_MS;
        struct cmsghdr *control = CMSG_FIRSTHDR(&messages[i].msg_hdr);
        if (control != nullptr) {
            set_reply_source(control);
        }
    }
    return count < 0 ? 0 : (size_t)count;
}

/* A reply that cannot be sent is skipped: its client will retry. */
static void send_all(struct rf_dns_udp *udp, struct mmsghdr *messages, size_t count)
{
    for (size_t at = 0; at < count;) {
        const int sent = sendmmsg(udp->fd, messages + at, (unsigned)(count - at), MSG_DONTWAIT);
        rf_counter_add(&udp->source->counters->dns_io_errors, sent <= 0);
        at += sent <= 0 ? 1 : (size_t)sent;
    }
}

/* Answers the first `count` received queries, or lets them wait. */
static void answer(struct rf_dns_udp *udp, size_t count)
{
    struct rf_dns_datagram *datagrams = udp->received;
    struct mmsghdr messages[RF_DNS_BATCH_MAX];
    struct iovec bytes[RF_DNS_BATCH_MAX];
    size_t replies_count = 0;
    for (size_t i = 0; i < count; i++) {
        const bool has_room = udp->waiting_count < RF_DNS_WAITING_MAX;
        uint8_t *reply = udp->replies[replies_count];
        const size_t size = rf_dns_source_answer(udp->source, RF_DNS_UDP, datagrams[i].query,
                                                 datagrams[i].query_size, reply,
                                                 has_room ? datagrams[i].wait_end_ns : 0);
        if (size == RF_DNS_WAITING) {
            udp->waiting[udp->waiting_count++] = datagrams[i];
        } else if (size > 0) {
            bytes[replies_count] = (struct iovec){reply, size};
            messages[replies_count].msg_hdr = message_of(&datagrams[i], &bytes[replies_count]);
            replies_count++;
        }
    }
    send_all(udp, messages, replies_count);
}

void rf_dns_udp_serve(struct rf_dns_udp *udp)
{
    answer(udp, receive(udp));
}

void rf_dns_udp_retry(struct rf_dns_udp *udp)
{
    const size_t total = udp->waiting_count;
    udp->waiting_count = 0; /* those that still wait move to the front */
    for (size_t at = 0; at < total; at += RF_DNS_BATCH_MAX) {
        const size_t count = MIN(total - at, RF_DNS_BATCH_MAX);
        memcpy(udp->received, &udp->waiting[at], count * sizeof(udp->received[0]));
        answer(udp, count);
    }
}
