/* SPDX-License-Identifier: MIT
 *
 * udp.h - DNS over UDP.
 */
#ifndef RF_NET_SERVER_DNS_UDP_H
#define RF_NET_SERVER_DNS_UDP_H

#include "net/server/dns/source.h"

struct rf_dns_udp {
    struct rf_dns_source *source;
    int fd;
    uint8_t reply[RF_DNS_REPLY_SIZE_MAX];
};

/* Answers a bounded number of pending queries, each from its destination address. Never blocks. */
void rf_dns_udp_serve(struct rf_dns_udp *udp);

#endif
