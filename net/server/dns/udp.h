/* SPDX-License-Identifier: MIT
 *
 * udp.h - DNS over UDP.
 */
#pragma once

#include <netinet/in.h>
#include <sys/socket.h>

#include "net/server/dns/source.h"

constexpr int RF_DNS_BATCH_MAX = 64; /* queries per system call; then TCP has its turn */
/* queries that wait for rings; further ones get SERVFAIL */
constexpr int RF_DNS_WAITING_MAX = 1024;

/* A query with all that its reply needs. It has no pointers, so it can be copied. */
struct rf_dns_datagram {
    union {
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
    } peer;
    socklen_t peer_size;
    size_t control_size;
    alignas(struct cmsghdr) uint8_t control[CMSG_SPACE(sizeof(struct in6_pktinfo))];
    uint64_t wait_end_ns;
    size_t query_size;
    uint8_t query[RF_DNS_QUERY_SIZE_MAX];
};

struct rf_dns_udp {
    struct rf_dns_source *source;
    int fd;
    struct rf_dns_datagram received[RF_DNS_BATCH_MAX];
    uint8_t replies[RF_DNS_BATCH_MAX][RF_DNS_DATAGRAM_SIZE_MAX];
    size_t waiting_count;
    struct rf_dns_datagram waiting[RF_DNS_WAITING_MAX];
};

/* Answers one batch of pending queries, each from its destination address. Never blocks. */
void rf_dns_udp_serve(struct rf_dns_udp *udp);

/* Tries the queries again that wait for rings. */
void rf_dns_udp_retry(struct rf_dns_udp *udp);
